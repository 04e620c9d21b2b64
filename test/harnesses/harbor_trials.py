"""Runs single trials of Harbor in this process, so that a test can interfere with them."""

import asyncio
import dataclasses
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from urllib.parse import urlsplit

from harbor.models.trial.config import AgentConfig, EnvironmentConfig, TaskConfig, TrialConfig
from harbor.models.trial.result import TrialResult
from harbor.trial.trial import Trial
from paddock_sandbox import AsyncClient

BACKEND = "paddock_sandbox.harbor:PaddockEnvironment"

# Small sandboxes start quickly, and are quickly filled.
os.environ |= {"PADDOCK_EVAL_DEFAULT_CPUS": "0.5", "PADDOCK_EVAL_DEFAULT_MEMORY_MB": "192", "PADDOCK_EVAL_DEFAULT_STORAGE_MB": "32"}


def write_task(name: str, config: str, files: Mapping[str, str]) -> Path:
    root = Path("tasks", name).absolute()
    defaults = {"instruction.md": "Do it.", "task.toml": config, "solution/solve.sh": "", "tests/test.sh": "echo 1 >/logs/verifier/reward.txt"}
    for file, text in {**defaults, **files}.items():
        (root / file).parent.mkdir(parents=True, exist_ok=True)
        (root / file).write_text("#!/bin/bash\n" * file.endswith(".sh") + text + "\n")
    return root


async def run_trial(task: Path, name: str, backend: str = BACKEND, **options: object) -> TrialResult:
    """Runs the task's solution. The trial's directory is trials/NAME."""
    environment = EnvironmentConfig(import_path=backend, kwargs=options)
    config = TrialConfig(
        task=TaskConfig(path=task), trial_name=name, trials_dir=Path("trials"), agent=AgentConfig(name="oracle"), environment=environment
    )
    return await (await Trial.create(config)).run()


class Relay:
    """Passes the connections of one trial to the master, so that this trial alone can lose its server."""

    def __init__(self) -> None:
        self._closed_until = 0.0
        self._writers: list[asyncio.StreamWriter] = []

    async def carry(self, client: AsyncClient) -> None:
        self._master = urlsplit(client._http.target.address)
        server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        client._http.target = dataclasses.replace(client._http.target, address=f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")

    def cut(self, seconds: float = float("inf")) -> None:
        self._closed_until = asyncio.get_running_loop().time() + seconds
        for writer in self._writers:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if asyncio.get_running_loop().time() < self._closed_until:
            return writer.transport.abort()
        self._writers.append(writer)
        far_reader, far_writer = await asyncio.open_connection(self._master.hostname, self._master.port)
        await asyncio.gather(_copy(reader, far_writer), _copy(far_reader, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    writer.close()
