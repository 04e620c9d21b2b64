import os
import re
import subprocess
import sys
from pathlib import Path

from support import child_environment

from paddock_sandbox import Client
from paddock_sandbox._errors import STREAM_STATUS

DOCS = Path(__file__).resolve().parents[3] / "docs"


def test_the_examples_of_the_reference(client: Client, tmp_path: Path) -> None:
    """The guides' examples run in test/manual."""
    (tmp_path / "src").mkdir()
    (tmp_path / "src/words.txt").write_text("one two\n")
    program = "\n".join(re.findall(r"(?s)```python\n(.*?)```", (DOCS / "reference/python.md").read_text()))
    program = program.replace('create("base")', f"create(image={os.environ['TEST_PYTHON_IMAGE']!r}, wait=600)")
    before = {box.id for box in client.sandboxes()}
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, env=child_environment(), capture_output=True, text=True)
    for box in client.sandboxes():
        if box.id not in before:
            box.delete()
    assert (done.returncode, done.stderr) == (0, "")
    assert "Serving HTTP" in done.stdout and "sandbox_not_found" in done.stdout


def test_errors_in_streams_have_the_documented_status() -> None:
    documented = {code: int(status) for code, status in re.findall(r"\| `(\w+)` \| [\w ]+ \| (\d+) \|", (DOCS / "faults.md").read_text())}
    assert STREAM_STATUS.items() <= documented.items()
