import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from support import IMAGE, child_environment

from paddock_sandbox import Client
from paddock_sandbox._errors import STREAM_STATUS

DOCS = Path(__file__).resolve().parents[3] / "docs"


def examples(guide: str) -> list[str]:
    return re.findall(r"(?s)```python\n(.*?)```", (DOCS / f"guides/{guide}.md").read_text())


@pytest.fixture(scope="module")
def app(client: Client) -> None:
    client.build(image=IMAGE, alias="app").wait()


@pytest.fixture
def project(app: None, client: Client, tmp_path: Path) -> Iterator[Path]:
    (tmp_path / "src").mkdir()
    (tmp_path / "src/words.txt").write_text("one two\n")
    (tmp_path / "Dockerfile").write_text(f"FROM {IMAGE}\nCOPY src /app\n")
    before = {box.id for box in client.sandboxes()}
    yield tmp_path
    for box in client.sandboxes():
        if box.id not in before:
            box.delete()
            for snapshot in client.snapshots(sandbox_id=box.id):
                client.delete_snapshot(snapshot)


def output_of(directory: Path, *parts: str) -> str:
    program = "\n".join([f"repository = {os.environ['TEST_REPOSITORY']!r}", *parts])
    done = subprocess.run([sys.executable, "-c", program], cwd=directory, env=child_environment(), capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_the_examples_of_the_guide(project: Path) -> None:
    with_python = f"create(image={os.environ['TEST_PYTHON_IMAGE']!r}, wait=600)"
    printed = output_of(project, *(example.replace('create("app")', with_python) for example in examples("python")))
    assert "Serving HTTP" in printed and "sandbox_not_found" in printed


@pytest.mark.parametrize(
    "guide", re.findall(r"\]\((\w+)\.md\)", re.findall(r"(?s)The guides have examples.*?```", (DOCS / "guides/python.md").read_text())[0])
)
def test_the_example_of_a_main_guide(project: Path, guide: str) -> None:
    printed = {"guest": "stdout b'hello\\n'", "builds": "100% ", "runs": "turnEnded", "waiting": "'task 2\\n'", "proxy": "://8080-"}
    assert printed.get(guide, "") in output_of(project, examples("python")[1], examples(guide)[0])


def test_errors_in_streams_have_the_documented_status() -> None:
    documented = {code: int(status) for code, status in re.findall(r"\| `(\w+)` \| [\w ]+ \| (\d+) \|", (DOCS / "faults.md").read_text())}
    assert STREAM_STATUS.items() <= documented.items()
