"""Commands and files of one of a task's containers."""

import codecs
import os
import posixpath
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Literal

from .. import _transfer
from .._errors import CommandError, PaddockError
from .._http import Json
from .._output import Result
from .._process import AsyncProcess, feed
from .._sandbox import AsyncSandbox
from .._tasks import background
from .downloads import Room

Listener = Callable[[str, Literal["stdout", "stderr"]], Awaitable[None]]

_TOUCH = 'if [ -d "$1" ]; then set -- "$1/$2" "$2" "$3"; fi; touch -c -d "@$3" "$1"'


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
    def __init__(self, box: AsyncSandbox) -> None:
        self.box = box

    async def run(self, command: Exec, max_output: int, listener: Listener | None = None) -> Result:
        """Kills the command at its timeout, or if the call is cancelled."""
        async with self._start(command) as process:
            feeder = None if command.stdin is None else background(feed(process, command.stdin))
            try:
                result = await (_follow(process, max_output, listener) if listener else process.wait(max_output=max_output))
            finally:
                if feeder and not feeder.cancel() and not feeder.cancelled() and (failure := feeder.result()):
                    raise failure
        if result.signal:  # The end of a sandbox also kills its commands, and that must not pass for a result.
            await self.usage()
        return await self._check(result)

    async def _launch(self, command: Exec) -> AsyncProcess:
        """Only the time that the command runs counts toward its timeout, so that a restart of the master does not end a trial."""
        request = self.box._command(command.argv, command.cwd, command.user, command.env)
        return await self.box._start(request, command.stdin is not None, command.timeout, patient=True)

    async def await_turn(self) -> None:
        """Returns when a sandbox that shares its GPUs has them. Any call would wait for that, but only a command reports its wait."""
        if self.box.info.idle_pause_ms:
            with suppress(NotStartedError):  # An image without a shell has had its turn too.
                async with self._start(Exec(["/bin/sh", "-c", ":"], "/")) as process:
                    await process.wait()

    async def usage(self) -> Json:
        """Measures the sandbox. This waits through an outage, and fails if the sandbox is gone."""
        answer = await self.box._http.get("/cube/sandbox/metrics", host_outage=True, sandbox_id=self.box.id)
        usage: Json = next(iter(answer.get("data") or ()), {})
        return usage

    async def _put(self, source: Path, target: str) -> None:
        """Copies into the sandbox itself. Like `docker cp`, it keeps the modification time of a single file too."""
        await self.box.upload(source, target, user="root")
        if source.is_file():  # noqa: ASYNC240
            modified = int(source.stat().st_mtime)  # noqa: ASYNC240
            try:
                await self.box.run(["/bin/sh", "-c", _TOUCH, "sh", target, source.name, str(modified)], user="root", cwd="/")
            except PaddockError as error:
                if error.code != "command_not_found":  # An image without a shell still gets its file.
                    raise

    async def _get(self, source: str, target: Path, room: Room) -> None:
        """Copies out of the sandbox itself, without the links that lead out of the copy. A single file also keeps its time."""
        await _transfer.download(self.box._http, self.box._file(source, "root"), str(target), room.size, room.entries)
        if target.is_file():  # noqa: ASYNC240
            with suppress(ValueError, OverflowError):  # The time is missing or out of range.
                entry = (await self.box._http.get("/cube/sandbox/files/info", host_outage=True, **self.box._file(source, "root")))["entry"]
                modified = datetime.fromisoformat(entry.get("modified_at", "")).replace(microsecond=0).timestamp()
                os.utime(target, (modified, modified))

    async def _check(self, result: Result) -> Result:
        return result

    @abstractmethod
    def _start(self, command: Exec) -> AbstractAsyncContextManager[AsyncProcess]: ...

    @abstractmethod
    async def upload(self, source: Path, target: str) -> None:
        """Copies a file, or the content of a directory, for root. It creates the target's parents."""

    @abstractmethod
    async def download(self, source: str, target: Path, room: Room) -> None:
        """Copies a file, or the content of a directory. It fails with "object_too_large" if that exceeds the room."""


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
