"""Local files as the source or the target of a copy. These functions block, so they run in threads."""

import errno
import io
import os
import select
import stat
import sys
import time
import uuid
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from ._errors import InvalidError, invalid
from ._links import check_target
from ._receive import FAILURES, Feed, Steps

_ZEROS = bytes(4096)  # This is the smallest hole on common file systems.
_WAIT = 0.05  # A thread waits this many seconds for a pipe, and then lets its caller check for a cancellation.

if sys.platform == "win32":
    _BINARY, _NO_WAIT = os.O_BINARY, 0
else:
    _BINARY, _NO_WAIT = 0, os.O_NONBLOCK | os.O_NOCTTY


@dataclass
class Budget:
    """Counts the bytes and entries of one download against the caller's limits."""

    source: str
    max_size: int | None = None
    max_entries: int | None = None
    size: int = 0
    entries: int = 0

    def take(self, size: int, entries: int = 0) -> None:
        self.size += size
        self.entries += entries
        if self.max_size is not None and self.size > self.max_size:
            raise InvalidError("object_too_large", f"{self.source} has more than {self.max_size} bytes", "raise max_size, or download less")
        if self.max_entries is not None and self.entries > self.max_entries:
            raise InvalidError("object_too_large", f"{self.source} has more than {self.max_entries} entries", "raise max_entries, or download less")


def part_name() -> str:
    return f".paddock-{uuid.uuid4().hex}"


def create(name: str, mode: int, directory: int | None = None) -> io.FileIO:
    """Creates a file that must not exist. It has no buffer, which a forked child could flush."""
    return io.FileIO(os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | _BINARY, mode, dir_fd=directory), "wb")


class SparseWriter:
    """Fills an empty regular file. It skips blocks of zeros, which become holes if the file system supports them."""

    def __init__(self, file: io.FileIO) -> None:
        self._file = file
        self._size = 0  # bytes received
        self._position = 0  # the file's own offset

    def write(self, data: bytes) -> None:
        view, start, at = memoryview(data), 0, 0
        zeros = _ZEROS[self._size % len(_ZEROS) :]  # The first block may have begun in the previous call.
        while at < len(data):
            end = at + len(zeros)
            if data.startswith(zeros if end <= len(data) else zeros[: len(data) - at], at):
                self._put(view[start:at], self._size + start)
                start = end
            at, zeros = end, _ZEROS
        self._put(view[start:], self._size + start)
        self._size += len(data)

    def _put(self, run: memoryview, offset: int) -> None:
        if not run:
            return
        if offset != self._position:
            self._file.seek(offset)
        self._position = offset + len(run)
        while run:
            run = run[self._file.write(run) :]

    def finish(self) -> None:
        """Gives the file its full length, which it lacks if it ends in zeros."""
        if self._position != self._size:
            self._file.truncate(self._size)


def wait_until_ready(descriptor: int, *, to_write: bool = False) -> bool:
    """Waits briefly for a pipe or a device. A pipe is ready to be read only after a writer has sent data or has left."""
    if sys.platform == "win32":
        return True
    poller = select.poll()
    poller.register(descriptor, select.POLLOUT if to_write else select.POLLIN)
    return bool(poller.poll(1000 * _WAIT))


def open_source(path: str) -> io.BufferedReader:
    """Opens a file without waiting for a pipe's writer. Reading a pipe that has no data then returns None."""
    return io.BufferedReader(io.FileIO(path, opener=lambda name, flags: os.open(name, flags | _NO_WAIT)))


def _open_stream(path: str) -> Steps[io.FileIO]:
    while True:
        try:
            return io.FileIO(os.open(path, os.O_WRONLY | _BINARY | _NO_WAIT), "wb")
        except OSError as error:
            if error.errno != errno.ENXIO or not stat.S_ISFIFO(os.stat(path).st_mode):
                raise
        time.sleep(_WAIT)  # The pipe has no reader yet.
        yield False


@dataclass
class FileTarget:
    """The local file of a download, which follows the rules of `paddock sandbox cp`."""

    path: str
    name: str | None = None  # The file gets this name if path is a directory, or ends in a slash.
    verify: Callable[[Path], None] | None = None
    streamed: bool = False  # A pipe or a device has received data, which cannot be taken back.

    def store(self, feed: Feed, mode: int | None, budget: Budget) -> Steps[None]:
        path = self.path
        if self.name is not None and (os.path.isdir(path) or not os.path.basename(path)):
            path = os.path.join(path, self.name)
        check_target(path)
        if (parent := os.path.dirname(path)) and not os.path.lexists(parent):
            os.makedirs(parent, exist_ok=True)
        try:
            old = os.stat(path).st_mode
        except FileNotFoundError:
            if os.path.islink(path):
                raise invalid(f"the target {path} is a symbolic link to a missing file", "remove the link, or name that file") from None
        else:
            if stat.S_ISDIR(old):
                raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR), path)
            if not stat.S_ISREG(old):
                return (yield from self._stream(feed, path, budget))
            mode = old & 0o777
        yield from self._replace(feed, os.path.realpath(path), mode, budget)

    def _replace(self, feed: Feed, path: str, mode: int | None, budget: Budget) -> Steps[None]:
        """Replaces the file only with a complete one."""
        part = os.path.join(os.path.dirname(path), part_name())
        try:
            with create(part, 0o666 if mode is None else 0o600) as file:  # A private file is never readable by others.
                writer = SparseWriter(file)
                while data := (yield from feed.some()):
                    budget.take(len(data))
                    writer.write(data)
                writer.finish()
            if self.verify:
                self.verify(Path(part))
            if mode is not None:
                os.chmod(part, mode)
            os.replace(part, path)
        except FAILURES as error:
            with suppress(OSError):
                os.unlink(part)
            if isinstance(error, OSError) and error.filename in (None, part):
                error.filename = path  # The caller does not know the temporary name.
            raise

    def _stream(self, feed: Feed, path: str, budget: Budget) -> Steps[None]:
        if self.verify:
            raise invalid(f"the target {path} is a pipe or a device, so what it receives cannot be verified", "name a regular file")
        with (yield from _open_stream(path)) as file:
            self.streamed = True
            while data := (yield from feed.some()):
                budget.take(len(data))
                rest, pause = memoryview(data), time.monotonic() + _WAIT
                while rest := rest[file.write(rest) or 0 :]:
                    wait_until_ready(file.fileno(), to_write=True)
                    if time.monotonic() >= pause:
                        yield False
                        pause = time.monotonic() + _WAIT
