"""A container of Docker in a sandbox."""

import posixpath
import re
import uuid
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from .._errors import NotFoundError, PaddockError, UnavailableError
from .._output import Result
from .._process import AsyncProcess
from .._sandbox import AsyncSandbox
from .._tasks import finish
from .container import Container, Exec, NotStartedError, absolute
from .downloads import Room

DOCKER = "/usr/bin/docker"

# The end of `docker exec` does not end its command, so the command's session is found by a variable.
_MARK = "PADDOCK_EXEC"
_KILL = r"""first=$(grep -lszxF "$1" /proc/[0-9]*/environ | cut -d/ -f3 | sort -n | head -n 1)
session=$(ps -o sid= -p "$first") && [ $session -gt 1 ] && pkill -KILL -s $session"""

# Docker's client prints one of these words when it loses its daemon. A task's command may print them too.
_DAEMON_TROUBLE = re.compile(rb"docker|daemon|containerd|EOF|connection reset", re.IGNORECASE)


class ServiceStoppedError(Exception):
    """A command was given to a container that does not run."""


class Service(Container):
    def __init__(self, box: AsyncSandbox, container: str) -> None:
        super().__init__(box)
        self.container = container

    @asynccontextmanager
    async def _start(self, command: Exec) -> AsyncIterator[AsyncProcess]:
        mark, has_input = f"{_MARK}={uuid.uuid4().hex}", command.stdin is not None
        options = {"--workdir": command.cwd, "--user": command.user, "--interactive": "true" if has_input else None, "--env": mark}
        flags = [f"{flag}={value}" for flag, value in options.items() if value] + [f"--env={name}={value}" for name, value in command.env.items()]
        try:
            argv = [DOCKER, "exec", *flags, self.container, *command.argv]
            async with await self._launch(Exec(argv, user="root", stdin=command.stdin, timeout=command.timeout)) as process:
                yield process
        except BaseException:
            with suppress(PaddockError):
                await finish(lambda: self.box.run(["/bin/sh", "-c", _KILL, "sh", mark], user="root", timeout=60))
            raise

    async def _check(self, result: Result) -> Result:
        output = (result.stdout_bytes[:1000] + result.stderr_bytes[:1000]).decode(errors="replace").strip()
        if result.exit_code in (126, 127) and output.startswith(("OCI runtime exec failed", "unable to find user")):
            raise NotStartedError(output)
        if result.exit_code == 1 and output.startswith("Error response from daemon: container") and "is not running" in output:
            await self._check_daemon()
            raise ServiceStoppedError(output)
        if result.signal:  # The client reports the signal of the task's command as a plain status, so this one hit the client itself.
            raise UnavailableError("command_lost", f"Docker's client in sandbox {self.box.id} was killed by {result.signal}", "run the trial again")
        if result.exit_code and _DAEMON_TROUBLE.search(result.stderr_bytes[-1000:]):
            await self._check_daemon()
        return result

    async def _check_daemon(self) -> None:
        """The template restarts a daemon that has ended, and says so in the sandbox's log. The task's containers do not survive that."""
        answers = not (await self._docker("version", check=False)).exit_code
        if not answers or [line async for line in self.box.logs() if line.startswith(("dockerd exited", "containerd exited"))]:
            raise UnavailableError("command_lost", f"Docker has stopped in sandbox {self.box.id}", "run the trial again")

    async def _docker(self, *arguments: str, check: bool = True) -> Result:
        return await self.box.run([DOCKER, *arguments], user="root", check=check)

    @asynccontextmanager
    async def _staged(self, name: str) -> AsyncIterator[str]:
        directory = f"/var/tmp/copy-{uuid.uuid4().hex}"
        try:
            yield f"{directory}/{name}"
        finally:
            with suppress(PaddockError):
                await finish(lambda: self.box.run(["rm", "-rf", directory], user="root"))

    async def upload(self, source: Path, target: str) -> None:
        target, is_directory = absolute(target), source.is_dir()  # noqa: ASYNC240
        async with self._staged(source.name or "files") as staged:
            await self._put(source, staged)
            copy = "cp", "--quiet", staged + "/." * is_directory, f"{self.container}:{target}"
            if (await self._docker(*copy, check=False)).exit_code:
                await self._docker("exec", "--user=root", self.container, "mkdir", "-p", target if is_directory else posixpath.dirname(target))
                await self._docker(*copy)

    async def download(self, source: str, target: Path, room: Room) -> None:
        async with self._staged(posixpath.basename(posixpath.normpath(source)).strip(".") or "files") as staged:
            script = 'mkdir "${2%/*}" && exec docker cp --quiet --follow-link "$1" "$2"'
            result = await self.box.run(["/bin/sh", "-c", script, "sh", f"{self.container}:{absolute(source)}", staged], user="root")
            if result.exit_code:
                missing = "Could not find the file" in result.stderr
                raise NotFoundError("file_not_found", result.stderr.strip()) if missing else PaddockError("command_failed", result.stderr.strip())
            await self._get(staged, target, room)

    async def stop(self) -> None:
        await self._docker("stop", self.container)
