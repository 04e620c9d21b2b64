"""Works on the testbed through SWE-ReX's Docker deployment, and saves what each job saw.

usage: with_swe_rex.py IMAGE JOBS
"""

import asyncio
import sys

from jobs import FIX, RUN_TESTS, run_jobs, wait_at_gate
from swerex.deployment.docker import DockerDeployment
from swerex.exceptions import CommandTimeoutError
from swerex.runtime.abstract import (
    BashAction,
    BashInterruptAction,
    Command,
    CreateBashSessionRequest,
    ReadFileRequest,
    UploadRequest,
    WriteFileRequest,
)


async def work(image: str, job: int) -> list[object]:
    seen: list[object] = []
    deployment = DockerDeployment(image=image, startup_timeout=900)
    await deployment.start()
    runtime = deployment.runtime

    async def shell(command: str, timeout: float = 300) -> None:
        result = await runtime.run_in_session(BashAction(command=command, check="silent", timeout=timeout))
        seen.append([command, result.exit_code, result.output])

    try:
        await runtime.create_session(CreateBashSessionRequest(startup_timeout=60))
        await shell(f"cd /testbed && export JOB={job}")
        wait_at_gate(job)
        await shell("echo $JOB $PWD $(id -un); test -t 0")
        await runtime.upload(UploadRequest(source_path="tests.diff", target_path="/tmp/tests.diff"))
        await shell("git apply /tmp/tests.diff")
        await shell(RUN_TESTS)
        await shell(FIX)
        await shell(RUN_TESTS)
        try:
            await shell("sleep 600", timeout=1)
        except CommandTimeoutError:
            await runtime.run_in_session(BashInterruptAction(timeout=30))
            seen.append("interrupted")
        await shell("git --no-pager diff --no-color more_itertools")

        text = "".join(f"line {n} of job {job}: é\n" for n in range(100_000))
        await runtime.write_file(WriteFileRequest(path="/tmp/large.txt", content=text))
        back = await runtime.read_file(ReadFileRequest(path="/tmp/large.txt", encoding="utf-8"))
        assert back.content == text, "the file came back changed"
        result = await runtime.execute(Command(command=["sh", "-c", "wc -l </tmp/large.txt; echo warning >&2; exit 3"]))
        seen.append([result.exit_code, result.stdout, result.stderr])
    finally:
        await deployment.stop()
    return seen


if __name__ == "__main__":
    run_jobs(int(sys.argv[2]), lambda job: asyncio.run(work(sys.argv[1], job)))
