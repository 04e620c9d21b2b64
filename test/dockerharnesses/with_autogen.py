"""Runs code in AutoGen's Docker executor, which mounts a temporary directory, and saves what it saw."""

import asyncio
import json
from pathlib import Path

from autogen_core import CancellationToken
from autogen_core.code_executor import CodeBlock
from autogen_ext.code_executors.docker import DockerCommandLineCodeExecutor


async def main() -> None:
    seen: dict[str, object] = {}
    async with DockerCommandLineCodeExecutor() as executor:

        async def run(step: str, language: str, code: str) -> None:
            result = await executor.execute_code_blocks([CodeBlock(code, language)], CancellationToken())
            seen[step] = [result.exit_code, result.output]

        (executor.work_dir / "numbers").write_text("6 7")
        await run("right", "python", "a, b = open('numbers').read().split()\nprint(int(a) * int(b), file=open('product', 'w'))\nprint('saved')")
        seen["the product outside"] = (executor.work_dir / "product").read_text()
        await run("wrong", "python", "import sys\nsys.exit('no such number')")

        (executor.work_dir / "numbers").write_text("8 9")
        (executor.work_dir / "product").unlink()
        await run("changes from outside", "sh", "cat numbers; test ! -e product")
        await run("changes from inside", "sh", "mkdir plots && mv numbers plots/ && echo kept >/root/note")
        seen["the files outside"] = sorted(
            str(path.relative_to(executor.work_dir)) for path in executor.work_dir.rglob("*") if not path.name.startswith("tmp_code_")
        )

        await executor.restart()
        await run("after a restart", "sh", "cat /root/note plots/numbers")
    Path("results.json").write_text(json.dumps(seen, indent=1))


asyncio.run(main())
