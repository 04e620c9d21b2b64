"""Works on the testbed through OpenHands' Docker workspace, and saves what each job saw.

usage: with_openhands.py IMAGE JOBS
"""

import random
import sys
from pathlib import Path

from jobs import FIX, RUN_TESTS, run_jobs, wait_at_gate
from openhands.workspace import DockerWorkspace

PROJECT = "/home/openhands/project"


def work(image: str, job: int) -> list[object]:
    seen: list[object] = []
    with DockerWorkspace(server_image=image, working_dir=PROJECT, health_check_timeout=900) as workspace:

        def shell(command: str, cwd: str = PROJECT) -> None:
            result = workspace.execute_command(command, cwd=cwd, timeout=300)
            seen.append([command, result.exit_code, result.stdout, result.stderr])

        shell(f"cp -r /testbed {PROJECT}", cwd="/")
        wait_at_gate(job)
        shell("echo $(id -un) $HOME $SESSION_API_KEY; touch /testbed/forbidden")
        assert workspace.file_upload("tests.diff", "/tmp/tests.diff").success
        shell("git apply /tmp/tests.diff")
        shell(RUN_TESTS)
        shell(FIX)
        workspace.pause()
        workspace.resume()
        shell(RUN_TESTS)
        seen.append([[change.status.value, str(change.path)] for change in workspace.git_changes(PROJECT)])

        data, copy = random.Random(job).randbytes(3 << 20), Path(f"download-{job}")
        assert workspace.file_upload(data, "/tmp/large").success
        assert workspace.file_download("/tmp/large", copy).success
        assert copy.read_bytes() == data, "the file came back changed"
    return seen


if __name__ == "__main__":
    run_jobs(int(sys.argv[2]), lambda job: work(sys.argv[1], job))
