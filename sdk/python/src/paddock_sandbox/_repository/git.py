"""Runs git without blocking the event loop, and stops it if the caller is cancelled."""

import dataclasses
import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import IO, TypeVar

from .._errors import InvalidError
from .._output import printable
from .._tasks import finish, in_thread

T = TypeVar("T")

# These variables would direct git to another repository. They are set in hooks, for example.
_LOCATION_VARIABLES = (
    "GIT_DIR",
    "GIT_WORK_TREE",
    "GIT_COMMON_DIR",
    "GIT_INDEX_FILE",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
)

# These settings keep git's memory use low and its packs reproducible. The last keeps it from starting a file system monitor.
_SETTINGS = (
    "core.packedGitWindowSize=8m",
    "core.packedGitLimit=32m",
    "core.deltaBaseCacheLimit=24m",
    "core.bigFileThreshold=32m",
    "pack.windowMemory=32m",
    "pack.deltaCacheSize=8m",
    "pack.threads=1",
    "core.fsmonitor=",
)

_INSTALL = "install git 2.31 or later, or pass the https:// URL of the repository as `repository`"


class RepositoryError(InvalidError):
    """A run cannot start from the local repository as it is."""


def unusable(message: str, remedy: str, cause: str = "") -> RepositoryError:
    return RepositoryError("invalid_input", printable(message), remedy, printable(cause))


def records(output: IO[bytes], end: bytes) -> Iterator[str]:
    """Splits git's output into the records that end with the given byte."""
    unread = b""
    while data := output.read(1 << 16):
        *complete, unread = (unread + data).split(end)
        yield from map(os.fsdecode, complete)


def as_unicode(text: str) -> str:
    """Converts a name from git or the file system for the API. Like the CLI, it replaces each byte that is not UTF-8."""
    return re.sub("[\udc80-\udcff]", "\ufffd", os.fsencode(text).decode(errors="surrogateescape"))


def list_paths(first: list[str], count: int) -> str:
    """Names the first few of `count` files, for a message."""
    return ", ".join(first[:5]) + (f" and {count - 5} more" if count > 5 else "")


def _stop(process: subprocess.Popen[bytes]) -> None:
    """Ends git and the programs that it has started. Git first gets a moment to remove its lock files."""
    if sys.platform == "win32":
        process.kill()
    else:
        with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
            os.killpg(process.pid, signal.SIGTERM)
            process.wait(1)
        with suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, signal.SIGKILL)
    process.wait()


@dataclasses.dataclass(frozen=True)
class Git:
    """Runs commands in the repository that contains `directory`."""

    directory: str
    env: Mapping[str, str] = dataclasses.field(default_factory=dict)

    def at(self, directory: str, **env: str) -> "Git":
        return Git(directory, {**self.env, **env})

    async def read(self, consume: Callable[[IO[bytes]], T], *args: str, stdin: IO[bytes] | None = None) -> T:
        """Passes a command's output to `consume`, which runs in a thread and must read all of it. `stdin` is read from its start."""
        if stdin:
            stdin.flush()
            os.lseek(stdin.fileno(), 0, os.SEEK_SET)
        with tempfile.TemporaryFile() as stderr:
            process = self._start(args, stdin, stderr)

            def work() -> T:
                assert process.stdout
                with process.stdout:
                    result = consume(process.stdout)
                process.wait()
                return result

            try:
                result = await in_thread(work)
            except BaseException:
                await finish(lambda: in_thread(_stop, process))
                raise
            if process.returncode:
                stderr.seek(0)
                cause = " ".join(stderr.read(2048).decode(errors="replace").split()) or f"its status is {process.returncode}"
                raise unusable(f"git failed in {self.directory}", "check the repository with `git fsck`, or clone it again", cause)
            return result

    async def text(self, *args: str, stdin: IO[bytes] | None = None) -> str:
        """Returns a command's output without its final line break."""
        return os.fsdecode(await self.read(lambda output: output.read(), *args, stdin=stdin)).removesuffix("\n")

    async def ask(self, *args: str) -> str:
        """Is like `text`, for a command that fails if there is no answer. It then returns an empty string."""
        try:
            return await self.text(*args)
        except RepositoryError:
            return ""

    async def config(self, key: str) -> str:
        return await self.ask("config", "--get", key)

    async def commit(self, name: str) -> str:
        """Returns the ID of the commit that a name refers to, or an empty string."""
        return await self.ask("rev-parse", "--quiet", "--verify", "--end-of-options", name + "^{commit}")

    async def shared_directory(self) -> str:
        """Returns the Git directory that all worktrees share."""
        return await self.text("rev-parse", "--path-format=absolute", "--git-common-dir")

    async def shallow_boundary(self) -> list[str]:
        """Returns the commits whose parents a shallow clone lacks."""
        path = os.path.join(await self.shared_directory(), "shallow")

        def read() -> list[str]:
            with suppress(FileNotFoundError), open(path, "rb") as file:
                return os.fsdecode(file.read()).split()
            return []

        return await in_thread(read)

    async def check_version(self) -> None:
        version = re.search(r"(\d+)\.(\d+)", await self.ask("version"))
        if version and (int(version[1]), int(version[2])) < (2, 31):
            raise InvalidError("tool_missing", f"git {version[0]} is too old to upload a local repository", _INSTALL)

    def _start(self, args: tuple[str, ...], stdin: IO[bytes] | None, stderr: IO[bytes]) -> subprocess.Popen[bytes]:
        command = ["git", "-C", self.directory, *(word for setting in _SETTINGS for word in ("-c", setting)), *args]
        env = {name: value for name, value in os.environ.items() if name not in _LOCATION_VARIABLES} | {"GIT_TERMINAL_PROMPT": "0", **self.env}
        try:
            # In a session of its own, git cannot wait for a password on the terminal, and can be stopped together with its children.
            return subprocess.Popen(
                command, env=env, stdin=stdin or subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=stderr, start_new_session=True
            )
        except (FileNotFoundError, PermissionError):
            raise InvalidError("tool_missing", "uploading a local repository needs git, which is not on PATH", _INSTALL) from None
