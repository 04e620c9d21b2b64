"""A sandbox."""

import asyncio
import io
import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import IO, Literal
from urllib.parse import urlsplit

from . import _transfer, models
from ._build import AsyncBuild
from ._command import Command
from ._create import create
from ._errors import CommandError, ConflictError, InvalidError, NotFoundError, PaddockError, from_detail, unavailable
from ._forward import AsyncForward
from ._http import Json, Repeat, Response, Transport
from ._output import Result
from ._process import MAX_OUTPUT, AsyncProcess
from ._tasks import background, finish, log
from ._wire import argv, cores, decode, encode, lifetime, request_id, whole

_LONGEST_COMMAND = 24 * 3600


def snapshot_id(snapshot: models.Snapshot | str) -> str:
    return snapshot if isinstance(snapshot, str) else snapshot.snapshot_id


class AsyncSandbox:
    """A sandbox, from `Client.create` or `Client.get`. Leaving a `with` block deletes it, unless `reuse` has found it."""

    def __init__(self, http: Transport, info: object, reused: bool = False) -> None:
        self._http, self._info, self._reused = http, decode(models.SandboxInfo, info), reused

    def __repr__(self) -> str:
        return f"<sandbox {self.id}>"

    async def __aenter__(self) -> "AsyncSandbox":
        return self

    async def __aexit__(self, *exception: object) -> None:
        if self._reused:
            return
        if exception and exception[0]:
            await self._discard()
        else:
            await self.delete()

    @property
    def id(self) -> str:
        """The sandbox's ID."""
        return self._info.sandbox_id

    @property
    def name(self) -> str:
        """The sandbox's name, or "" if it has none."""
        return self._info.name

    @property
    def info(self) -> models.SandboxInfo:
        """The state as of the last call that read or changed it."""
        return self._info

    async def refresh(self) -> models.SandboxInfo:
        """Reads the current state, with the tokens."""
        self._info = decode(models.SandboxInfo, (await self._http.get("/cube/sandbox/info", sandbox_id=self.id, tokens="true")).get("sandbox"))
        return self._info

    async def delete(self) -> None:
        """Deletes the sandbox unless it is gone. A cancellation takes effect afterward."""
        with suppress(NotFoundError):
            await finish(lambda: self._http.delete("/cube/sandbox", {"sandbox_id": self.id}, Repeat.ALWAYS))

    async def run(
        self,
        command: str | Sequence[str],
        *,
        cwd: str | None = None,
        user: str | None = None,
        env: Mapping[str, str] | None = None,
        stdin: bytes | str | IO[bytes] | None = None,
        timeout: float | None = None,
        check: bool = False,
        max_output: int = MAX_OUTPUT,
    ) -> Result:
        """Runs a command to its end. A string goes to /bin/sh, and a list is a program and its arguments.

        After `timeout` seconds, by default a day, it is killed with `CommandTimeoutError`. It is also killed if the
        call is cancelled. With `check`, a nonzero status raises `CommandError`. The result has the last `max_output`
        bytes of each stream. If the connection is lost, the command continues and the call reattaches.
        """
        async with await self.start(command, cwd=cwd, user=user, env=env, stdin=stdin is not None, timeout=timeout) as process:
            feeder = None if stdin is None else background(feed(process, stdin))
            try:
                result = await process.wait(max_output=max_output)
            finally:
                if feeder and not feeder.cancel() and not feeder.cancelled():
                    feeder.result()
        if check and result.exit_code:
            error = CommandError("command_failed", f"the command exited with status {result.exit_code}", cause=result.stderr.strip()[-2000:])
            error.result = result
            raise error
        return result

    async def start(
        self,
        command: str | Sequence[str],
        *,
        cwd: str | None = None,
        user: str | None = None,
        env: Mapping[str, str] | None = None,
        stdin: bool = False,
        timeout: float | None = None,
    ) -> AsyncProcess:
        """Starts a command as `run` does, to stream its output and, with `stdin`, its input."""
        limit = whole("timeout", _LONGEST_COMMAND if timeout is None else timeout, 1000)
        running = Command(self._http, self._command(command, cwd, user, env) | {"timeout_ms": limit}, stdin)
        try:
            await running.started()
        except BaseException:
            await finish(running.stop)
            raise
        if running.error and not running.pid:
            raise running.error
        return AsyncProcess(running, stdin)

    async def spawn(
        self, command: str | Sequence[str], *, cwd: str | None = None, user: str | None = None, env: Mapping[str, str] | None = None
    ) -> int:
        """Starts a command that outlives this client, such as a server, and returns its process ID. Its output is discarded."""

        async def receive(response: Response) -> int:
            for line in (await response.read()).splitlines():
                if "error" in (event := json.loads(line.strip() or "{}")):
                    raise from_detail(event["error"])
                if "pid" in event:
                    return int(event["pid"])
            raise unavailable("the response has no process ID")

        body, headers = json.dumps(self._command(command, cwd, user, env) | {"detach": True}).encode(), {"Content-Type": "application/json"}
        return await self._http.request("POST", "/cube/sandbox/exec", receive, content=body, headers=headers, repeat=Repeat.NEVER)

    async def read(self, path: str, *, user: str | None = None, max_size: int | None = None) -> bytes:
        """Returns a file's content. Beyond `max_size` bytes it fails with "object_too_large". `download` takes files of any size."""

        async def receive(response: Response) -> bytes:
            content = io.BytesIO()
            async for chunk in response.chunks():
                content.write(chunk)
                if max_size is not None and content.tell() > max_size:
                    raise InvalidError("object_too_large", f"{path} has more than {max_size} bytes", "raise max_size, or download the file")
            return content.getvalue()

        return await self._http.request("GET", _transfer.FILES, receive, query=self._file(path, user), host_outage=True)

    async def write(self, path: str, data: bytes | str | IO[bytes], *, user: str | None = None, mode: int | None = None) -> None:
        """Writes a file, and creates its parent directories. `mode` is for a new file."""
        source = data.encode() if isinstance(data, str) else data
        content = source if isinstance(source, bytes) else _transfer.from_file(source)
        await _transfer.put(self._http, self._file(path, user) | {"mode": None if mode is None else f"{mode:o}"}, content)

    async def listdir(self, path: str, *, user: str | None = None) -> list[models.DirectoryEntry]:
        """Returns a directory's entries, ordered by name."""
        entries = await self._http.pages("/cube/sandbox/directory", host_outage=True, **self._file(path, user))
        return [decode(models.DirectoryEntry, entry) for entry in entries]

    async def upload(self, source: str | os.PathLike[str], target: str, *, user: str | None = None) -> None:
        """Copies a local file, or the content of a local directory, into the sandbox, with permission bits and links."""
        await _transfer.upload(self._http, self._file(target, user), Path(source))

    async def download(self, source: str, target: str | os.PathLike[str], *, user: str | None = None) -> None:
        """Copies a file, or the content of a directory, out of the sandbox. Links stay links, and nothing is written through one."""
        await _transfer.download(self._http, self._file(source, user), Path(target))

    async def url(self, port: int) -> str:
        """Returns the URL of a port at the cluster's proxy."""
        self._check_port(port, await self.refresh())
        proxy = urlsplit((await self._http.get("/cube/endpoints"))["endpoints"].get("proxy_url", ""))
        if not proxy.netloc:
            raise InvalidError(
                "unsupported", "the master does not know the proxy's address", "use forward, or ask the operator to set console.port_url"
            )
        return f"{proxy.scheme}://{port}-{self.id}.{proxy.netloc}/"

    async def forward(self, port: int, *, local_port: int = 0) -> AsyncForward:
        """Makes a TCP port available on 127.0.0.1, through the master. By default the local port is a free one."""
        self._check_port(port, await self.refresh())
        forward = AsyncForward(self._http, self.id, port)
        await forward._listen(local_port)
        return forward

    async def update(
        self, *, network: models.NetworkConfig | None = None, ports: Sequence[int] | None = None, labels: Mapping[str, str] | None = None
    ) -> None:
        """Replaces the network policy, the exposed ports or the labels."""
        await self._change("update", {"cube_network_config": network, "exposed_ports": ports, "labels": labels})

    async def resize(self, *, cpu: float | None = None, memory: str | None = None) -> None:
        """Gives the running sandbox more CPU or memory."""
        await self._change("resize", {"cpu": cores(cpu), "mem": memory})

    async def set_timeout(self, timeout: float, *, on_timeout: Literal["kill", "pause"] | None = None) -> None:
        """Sets the idle timeout in seconds, counted from now. `math.inf` removes it."""
        await self._change("timeout", {"timeout": lifetime(timeout), "on_timeout": on_timeout})

    async def pause(self, *, memory: bool | None = None, durable: bool = False) -> None:
        """Saves the sandbox and frees its CPU and memory. `memory=False` saves only files. `durable` waits for a copy in the object store."""
        await self._change("pause", {"memory": memory, "durable": durable})

    async def resume(self) -> None:
        """Resumes the sandbox unless it is running."""
        await self._change("resume", {})

    async def snapshot(self, *, name: str | None = None, memory: bool | None = None, durable: bool = False) -> models.Snapshot:
        """Saves the state as `pause` does, but the sandbox keeps running. The snapshot outlives it."""
        body = {"requestID": request_id(), "sandbox_id": self.id, "name": name, "memory": memory, "durable": durable}
        return decode(models.Snapshot, (await self._http.post("/cube/sandbox/snapshot", body, Repeat.ALWAYS)).get("snapshot"))

    async def rollback(self, snapshot: models.Snapshot | str) -> None:
        """Returns to one of the sandbox's snapshots."""
        await self._change("rollback", {"snapshot_id": snapshot_id(snapshot)}, Repeat.NEVER)

    async def clone(self, count: int = 1, *, memory: bool | None = None, timeout: float | None = None) -> "list[AsyncSandbox]":
        """Creates `count` copies, or none. They outlive this sandbox, and have its idle timeout unless `timeout` is given."""
        body = {"sandbox_id": self.id, "count": whole("count", count), "memory": memory, "timeout": lifetime(timeout)}

        async def accept(answer: Json) -> list[AsyncSandbox]:
            copies = [await self._http.get("/cube/sandbox/info", sandbox_id=copy["sandbox_id"], tokens="true") for copy in answer["data"]]
            return [AsyncSandbox(self._http, copy.get("sandbox")) for copy in copies]

        return await create(self._http, "/cube/sandbox/clone", body, accept)

    async def commit(self, *, alias: str | None = None) -> AsyncBuild:
        """Starts to build a template from the sandbox's files."""
        body = {"requestID": request_id(), "sandbox_id": self.id, "alias": alias}
        return AsyncBuild(self._http, await self._http.post("/cube/sandbox/commit", body, Repeat.ALWAYS))

    async def _discard(self) -> None:
        """Deletes the sandbox without replacing the exception that is under way."""
        try:
            await self.delete()
        except PaddockError as error:
            log.warning("sandbox %s may remain: %s", self.id, error)

    async def _change(self, action: str, fields: Json, repeat: Repeat = Repeat.ORDERED) -> None:
        answer = await self._http.post(f"/cube/sandbox/{action}", {"sandbox_id": self.id, **fields}, repeat)
        self._info = decode(models.SandboxInfo, answer.get("sandbox"))

    def _command(self, command: str | Sequence[str], cwd: str | None, user: str | None, env: Mapping[str, str] | None) -> Json:
        return dict(encode({"sandbox_id": self.id, "command": argv(command), "cwd": cwd, "user": user, "envs": env}))

    def _file(self, path: str, user: str | None) -> Json:
        return {"sandbox_id": self.id, "path": path, "user": user}

    def _check_port(self, port: int, info: models.SandboxInfo) -> None:
        if info.status in ("TERMINATING", "TERMINATED"):
            raise NotFoundError("sandbox_gone", f"sandbox {self.id} has terminated", "create another")
        if info.exposed_ports and port not in info.exposed_ports:
            raise ConflictError("port_not_open", f"sandbox {self.id} does not expose port {port}", "add it with update(ports=...)")


async def feed(process: AsyncProcess, source: bytes | str | IO[bytes]) -> None:
    try:
        if isinstance(source, bytes | str):
            await process.write(source)
        else:
            while data := await asyncio.to_thread(source.read, 1 << 16):
                await process.write(data)
    except Exception:
        process._command.abandon()  # it must not take partial input for the whole
        raise
    await process.close_stdin()
