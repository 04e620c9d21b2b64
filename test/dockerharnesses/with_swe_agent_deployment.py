"""Fixes a small program in SWE-ReX's Docker deployment, with SWE-agent's default settings, and saves what it saw."""

import asyncio
import json
from pathlib import Path

from swerex.deployment.docker import DockerDeployment
from swerex.runtime.abstract import BashAction, CreateBashSessionRequest, WriteFileRequest

PROGRAM = "answer = 41\nprint(answer)\nraise SystemExit(answer != 42)\n"


async def main() -> None:
    seen: dict[str, object] = {}
    deployment = DockerDeployment(image="python:3.11", python_standalone_dir="/root")
    await deployment.start()

    async def shell(step: str, command: str) -> None:
        result = await deployment.runtime.run_in_session(BashAction(command=command, check="silent", timeout=300))
        seen[step] = [result.exit_code, result.output.strip()]

    try:
        await deployment.runtime.create_session(CreateBashSessionRequest(startup_timeout=60))
        await shell("server", "readlink /usr/local/bin/swerex-remote")
        await deployment.runtime.write_file(WriteFileRequest(path="/root/answer.py", content=PROGRAM))
        await shell("wrong", "python3 /root/answer.py")
        await shell("right", "sed -i s/41/42/ /root/answer.py && python3 /root/answer.py")
    finally:
        await deployment.stop()
    Path("results.json").write_text(json.dumps(seen, indent=1))


asyncio.run(main())
