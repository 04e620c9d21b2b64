import os
import re
import subprocess
import sys
from pathlib import Path

import paddock_sandbox
from paddock_sandbox._errors import STREAM_STATUS

DOCS = Path(__file__).resolve().parents[3] / "docs"


def test_the_examples_of_the_guide(tmp_path: Path) -> None:
    examples = re.findall(r"(?s)```python\n(.*?)```", (DOCS / "guides/python.md").read_text())
    program = "\n".join([f"repository = {os.environ['TEST_REPOSITORY']!r}", *examples])
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(Path(paddock_sandbox.__file__).parents[1]), *sys.path[1:]])}
    done = subprocess.run([sys.executable, "-c", program], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")
    for expected in ("stdout b'hello\\n'", "100% ", "turnEnded", "'task 2\\n'", "sandbox_not_found"):
        assert expected in done.stdout


def test_errors_in_streams_have_the_documented_status() -> None:
    documented = {code: int(status) for code, status in re.findall(r"\| `(\w+)` \| [\w ]+ \| (\d+) \|", (DOCS / "faults.md").read_text())}
    assert STREAM_STATUS.items() <= documented.items()
