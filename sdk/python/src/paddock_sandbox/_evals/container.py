"""Commands and files of one of a task's containers."""

import asyncio
import codecs
import math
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
from .._errors import CapacityError, CommandError, PaddockError
from .._http import Json
from .._output import Result
from .._process import AsyncProcess, feed
from .._sandbox import AsyncSandbox
from .._tasks import background
from .downloads import Room

Listener = Callable[[str, Literal["stdout", "stderr"]], Awaitable[None]]

_FULL = 0.98  # A file system refuses writes before all of its bytes are used.
_SAMPLE_INTERVAL = 3  # A program that fills the disk may clean up before it ends, so the disk is also measured meanwhile.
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
    """`own_limit` says that the sandbox's memory is what the task asked for, so that running out of it is part of the task.

    `own_disk` says the same of its disk. The task may then fill it during a command, but the harness cannot work if it stays full.
    """

    def __init__(self, box: AsyncSandbox, own_limit: bool, own_disk: bool = False) -> None:
        self.box, self._own_limit, self._own_disk = box, own_limit, own_disk
        self._disk_peak = 0.0  # the largest share of the disk that was seen in use

    async def run(self, command: Exec, max_output: int, listener: Listener | None = None) -> Result:
        """Kills the command at its timeout, or if the call is cancelled."""
        async with self._start(command) as process:
            feeder = None if command.stdin is None else background(feed(process, command.stdin))
            sampler = background(self._sample_disk())
            try:
                result = await (_follow(process, max_output, listener) if listener else process.wait(max_output=max_output))
            finally:
                sampler.cancel()
                if feeder and not feeder.cancel() and not feeder.cancelled() and (failure := feeder.result()):
                    raise failure
        if result.reason.startswith("pids"):
            raise CapacityError("no_capacity", f"sandbox {self.box.id} has reached its limit of processes", "give the task more memory")
        usage = await self.usage()  # A command reports only the kills while it runs, and not those of a server between commands.
        if not self._own_limit and (result.reason.startswith("oom") or usage.get("oom_kills")):
            raise CapacityError(
                "no_capacity", f"sandbox {self.box.id} ran out of memory, at a limit that is not the task's", "give the task more memory"
            )
        if _disk_share(usage) >= _FULL or (not self._own_disk and self._had_full_disk(result)):
            message = f"sandbox {self.box.id} has filled its disk of {self.box.info.disk_bytes >> 20} MiB, which Docker would not have limited"
            raise CapacityError("sandbox_disk_full", message, "give the task more storage")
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
        self._disk_peak = max(self._disk_peak, _disk_share(usage))
        return usage

    def _had_full_disk(self, result: Result) -> bool:
        refused_write = any(b"No space left on device" in output for output in (result.stdout_bytes, result.stderr_bytes))
        return self._disk_peak >= (0.5 if refused_write else _FULL)  # The message alone could be about another file system.

    async def _sample_disk(self) -> None:
        while True:
            await asyncio.sleep(_SAMPLE_INTERVAL)
            with suppress(PaddockError):
                await self.usage()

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


def _disk_share(usage: Json) -> float:
    return float(usage.get("disk_bytes", 0) / (usage.get("disk_limit_bytes") or math.inf))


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
