"""Commands and files of one of a task's containers."""

import codecs
import posixpath
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from .._errors import CapacityError, CommandError
from .._output import Result
from .._process import AsyncProcess, feed
from .._sandbox import AsyncSandbox
from .._tasks import background

Listener = Callable[[str, Literal["stdout", "stderr"]], Awaitable[None]]


@dataclass(frozen=True)
class Exec:
    """A command to run."""

    argv: Sequence[str]
    cwd: str | None = None
    user: str | None = None
    env: Mapping[str, str] = field(default_factory=dict)
    stdin: bytes | str | None = None
    timeout: float | None = None


class NotStartedError(Exception):
    """A command's program, directory or user is unusable. `status` is what Docker would return."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.denied = "permission denied" in message or "is not an executable file" in message
        self.unknown_user = "invalid username" in message or "unable to find user" in message
        self.status = 126 if self.denied or self.unknown_user else 127


class Container(ABC):
    """`own_limit` says that the sandbox's memory is what the task asked for, so that running out of it is part of the task."""

    def __init__(self, box: AsyncSandbox, own_limit: bool) -> None:
        self.box, self._own_limit = box, own_limit

    async def run(self, command: Exec, max_output: int, listener: Listener | None = None) -> Result:
        """Kills the command at its timeout, or if the call is cancelled."""
        async with self._start(command) as process:
            feeder = None if command.stdin is None else background(feed(process, command.stdin))
            try:
                result = await (_follow(process, max_output, listener) if listener else process.wait(max_output=max_output))
            finally:
                if feeder and not feeder.cancel() and not feeder.cancelled() and (failure := feeder.result()):
                    raise failure
        if result.reason.startswith("pids"):
            raise CapacityError("no_capacity", f"sandbox {self.box.id} has reached its limit of processes", "give the task more memory")
        if not self._own_limit and (result.reason.startswith("oom") or await self._had_memory_kill()):
            raise CapacityError(
                "no_capacity", f"sandbox {self.box.id} ran out of memory, at a limit that is not the task's", "give the task more memory"
            )
        return await self._check(result)

    async def _launch(self, command: Exec) -> AsyncProcess:
        """Only the time that the command runs counts toward its timeout, so that a restart of the master does not end a trial."""
        request = self.box._command(command.argv, command.cwd, command.user, command.env)
        return await self.box._start(request, command.stdin is not None, command.timeout, patient=True)

    async def _had_memory_kill(self) -> bool:
        """A command reports only the kills while it runs, and not those of a server between commands."""
        usage = await self.box._http.get("/cube/sandbox/metrics", sandbox_id=self.box.id)
        return any(sandbox.get("oom_kills") for sandbox in usage.get("data") or ())

    async def _check(self, result: Result) -> Result:
        return result

    @abstractmethod
    def _start(self, command: Exec) -> AbstractAsyncContextManager[AsyncProcess]: ...

    @abstractmethod
    async def upload(self, source: Path, target: str) -> None:
        """Copies a file, or the content of a directory, for root. It creates the target's parents."""

    @abstractmethod
    async def download(self, source: str, target: Path) -> None:
        """Copies a file, or the content of a directory."""


def absolute(path: str) -> str:
    """Resolves a path as `docker cp` does."""
    return posixpath.join("/", path)


async def _follow(process: AsyncProcess, max_output: int, listener: Listener) -> Result:
    decoders = {stream: codecs.getincrementaldecoder("utf-8")("replace") for stream in ("stdout", "stderr")}
    with suppress(CommandError):  # wait raises it again, with the output
        async for output in process:
            process._keep(output, max_output)
            if text := decoders[output.stream].decode(output.data):
                await listener(text, output.stream)
    return await process.wait(max_output=max_output)
