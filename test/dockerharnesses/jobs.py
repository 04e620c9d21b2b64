"""What the scripts for SWE-ReX and OpenHands share. They run in a directory that the Go test has prepared."""

import json
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# One of these tests fails until FIX has run. The output has no times, so that it is the same in each run.
RUN_TESTS = "(set -o pipefail; python3 -m pytest --color=no -rA --tb=no tests/test_more.py::LastTests | grep -oE '^(PASSED|FAILED) [^ ]+')"
FIX = """sed -i "s/if hasattr(iterable, '__reversed__'):/if getattr(iterable, '__reversed__', None):/" more_itertools/more.py"""


def wait_at_gate(job: int) -> None:
    """Tells the test that the job has its container, and waits until the test lets it go on."""
    Path(f"arrived-{job}").touch()
    while not Path("gate-open").exists():
        time.sleep(0.05)


def run_jobs(count: int, work: Callable[[int], list[object]]) -> None:
    """Runs all jobs at once, and saves their results in results.json."""
    with ThreadPoolExecutor(count) as pool:
        results = list(pool.map(work, range(count)))
    Path("results.json").write_text(json.dumps(results, indent=1))
