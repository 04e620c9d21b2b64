"""A sandbox."""

import io
import json
import math
import os
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Literal
from urllib.parse import urlsplit

from . import _sources, _transfer, models
from ._arguments import AnyPath, CommandLine, Environment, Source
from ._blocks import ends_block, watch_block
from ._build import AsyncBuild
from ._command import Command, Watch, send_signal
from ._create import create
from ._errors import CommandError, InvalidError, NotFoundError, from_detail, invalid, unavailable, wrong_type
from ._forks import Clones, Snapshot, delete_after_snapshots, snapshot_id, take_snapshot
from ._forward import AsyncForward, wait_for_port
from ._http import Interrupted, Json, Repeat, Response, Transport
from ._output import Line, LineSplitter, Output, Result, tail
from ._process import AsyncProcess, communicate, connected
from ._shutdown import Owner, main_thread_has_ended
from ._socket import Socket
from ._tasks import finish, warn
from ._wire import argv, cores, decode, encode, lifetime, request_id, size_bytes, text, texts, variables, whole

_LONGEST_COMMAND = 24 * 3600


class AsyncSandbox:
    """A sandbox, from `Client.create` or `Client.get`. A `with` block deletes only one that was created to be thrown away.

    It can be pickled, together with its client's API key. A `with` block on such a copy, or in a forked child, deletes nothing.
    """

    def __init__(self, http: Transport, info: object, keep: bool = False, *, created: bool = False) -> None:
        self._http, self._info, self._keep = http, decode(models.SandboxInfo, info), keep
        self._created = created
        self._owner = self._new_owner()

    def _new_owner(self) -> Owner:
        return Owner(f"sandbox {self.id}", partial(delete_after_snapshots, self._http, self.id))

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_owner"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._owner = self._new_owner()
        self._owner.process = None

    def __repr__(self) -> str:
        return f"<sandbox {self.id}>"

    async def __aenter__(self) -> "AsyncSandbox":
        self._enter()
        return self

    @ends_block
    async def __aexit__(self, *exception: object) -> None:
        if not self._keep:
            await self._owner.leave(failing=bool(exception and exception[0]))

    def _enter(self) -> None:
        is_open = watch_block()
        if not self._keep:
            self._owner.enter(is_open)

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
        if self._owner.process not in (None, os.getpid()) and main_thread_has_ended():
            return  # A forked child that exits also runs the `atexit` functions and the finalizers of its parent.
        with suppress(NotFoundError):
            await finish(lambda: self._http.delete("/cube/sandbox", {"sandbox_id": self.id}, Repeat.ALWAYS))

    async def run(
        self,
        command: CommandLine,
        *,
        cwd: AnyPath | None = None,
        user: str | int | None = None,
        env: Environment | None = None,
        stdin: Source | None = None,
        timeout: float | None = None,
        check: bool = False,
        max_output: int | None = None,
        on_line: Callable[[Line], object] | None = None,
    ) -> Result:
        """Runs a command to its end. A string goes to /bin/sh, and a list is a program and its arguments.

        After `timeout` seconds, by default a day, it is killed with `CommandTimeoutError`. It is also killed if the
        call is cancelled. With `check`, a nonzero status raises `CommandError`. So does a stream of more than
        16 MiB, unless `max_output` says how many of its last bytes to keep. `on_line` gets each line of both streams as it
        arrives. If the connection is lost, the command continues and the call reattaches.
        """
        stdin = None if stdin is None else _sources.accept(stdin)
        async with await self.start(command, cwd=cwd, user=user, env=env, stdin=stdin is not None, timeout=timeout) as process:
            result = await communicate(process, stdin, max_output, on_line)
        if check and result.exit_code:
            output = "\n".join(shown for data in (result.stdout_bytes, result.stderr_bytes) if (shown := tail(data).strip()))
            error = CommandError("command_failed", f"the command {result._ending()}", cause=output)
            error.result = result
            raise error
        return result

    async def start(
        self,
        command: CommandLine,
        *,
        cwd: AnyPath | None = None,
        user: str | int | None = None,
        env: Environment | None = None,
        stdin: bool = False,
        timeout: float | None = None,
    ) -> AsyncProcess:
        """Starts a command as `run` does, to stream its output and, with `stdin=True`, its input."""
        if stdin not in (True, False, None):  # The command would wait for input that never comes.
            raise wrong_type("the stdin of start()", "a bool", type(stdin).__name__)
        return await self._start(self._command(command, cwd, user, env), stdin, timeout)

    async def _start(self, request: Json, stdin: bool, timeout: float | None, patient: bool = False) -> AsyncProcess:
        if timeout is not None and timeout > _LONGEST_COMMAND:
            raise invalid(f"timeout is {timeout!r}, but a command may run for at most a day", "omit it, or use `spawn()`, which has no limit")
        limit = whole("timeout", _LONGEST_COMMAND if timeout is None else timeout, 1000)
        return await connected(Command(self._http, request | {"timeout_ms": limit}, stdin, patient), stdin)

    async def spawn(self, command: CommandLine, *, cwd: AnyPath | None = None, user: str | int | None = None, env: Environment | None = None) -> int:
        """Starts a command that outlives this client, such as a server, and returns its process ID for `attach` and `kill`."""

        async def receive(response: Response) -> int:
            for line in (await response.read()).splitlines():
                if "error" in (event := json.loads(line.strip() or "{}")):
                    raise from_detail(event["error"])
                if "pid" in event:
                    return int(event["pid"])
            raise unavailable("the response has no process ID")

        request = self._command(command, cwd, user, env)
        body, headers = json.dumps(request | {"detach": True}).encode(), {"Content-Type": "application/json"}
        return await self._http.request("POST", "/cube/sandbox/exec", receive, content=body, headers=headers, repeat=Repeat.NEVER)

    async def commands(self) -> list[models.CommandInfo]:
        """Returns the running commands of all clients, and those from `spawn` that have recently ended, oldest first."""
        return [decode(models.CommandInfo, item) for item in await self._http.pages("/cube/sandbox/commands", host_outage=True, sandbox_id=self.id)]

    async def attach(self, pid: int) -> AsyncProcess:
        """Follows a command that any program has started, beginning with the output that the sandbox still has."""
        return await connected(Watch(self._http, self.id, pid), stdin=False)

    async def kill(self, pid: int, signal: int = 9) -> None:
        """Sends a Linux signal to the command with this process ID and to its children, unless it has ended."""
        await send_signal(self._http, self.id, pid, signal)

    async def incidents(self) -> models.Incidents:
        """Returns what Paddock or its surroundings did to the sandbox, also after it has ended. It waits for an unreachable host."""
        return decode(models.Incidents, await self._http.get("/cube/sandbox/incidents", host_outage=True, sandbox_id=self.id, strict="true"))

    async def logs(self, *, tail: int | None = None, follow: bool = False) -> AsyncIterator[str]:
        """Yields the lines that the start command has printed, or its last `tail` lines. With `follow`, it continues until the sandbox stops."""
        query = {"sandbox_id": self.id, "tail": whole("tail", tail), "follow": str(follow).lower()}
        socket, splitter = await Socket.open(self._http, "/cube/sandbox/logs", query), LineSplitter()
        try:
            while isinstance(message := await socket.receive(), bytes):
                for line in splitter.add(Output("stdout", message[1:])):
                    yield str(line)
        except Interrupted as failure:
            raise failure.error from failure.__cause__
        finally:
            socket.abort()
        for line in splitter.flush():
            yield str(line)

    async def read(self, path: AnyPath, *, user: str | int | None = None, max_size: int | str | None = None) -> bytes:
        """Returns a file's content. Beyond `max_size` bytes it fails with "object_too_large". `download` takes files of any size."""
        limit = size_bytes(max_size) if isinstance(max_size, str) else max_size

        async def receive(response: Response) -> bytes:
            content = io.BytesIO()
            async for chunk in response.chunks():
                content.write(chunk)
                if limit is not None and content.tell() > limit:
                    raise InvalidError("object_too_large", f"{text(path)} has more than {limit} bytes", "raise max_size, or download the file")
            return content.getvalue()

        return await self._http.request("GET", _transfer.FILES, receive, query=self._file(path, user), host_outage=True)

    async def write(self, path: AnyPath, data: Source, *, user: str | int | None = None, mode: int | None = None) -> None:
        """Writes a file, and creates its parent directories. Text is written as UTF-8. `mode` is for a new file."""
        content = _sources.content(_sources.accept(data))
        await _transfer.put(self._http, self._file(path, user) | {"mode": None if mode is None else f"{mode:o}"}, content)

    async def listdir(self, path: AnyPath, *, user: str | int | None = None) -> list[models.DirectoryEntry]:
        """Returns a directory's entries, ordered by name."""
        entries = await self._http.pages("/cube/sandbox/directory", host_outage=True, **self._file(path, user))
        return [decode(models.DirectoryEntry, entry) for entry in entries]

    async def exists(self, path: AnyPath, *, user: str | int | None = None) -> bool:
        """Reports whether a file or a directory exists. Like `os.path.exists`, it follows symbolic links."""
        try:
            await self._http.get(f"{_transfer.FILES}/info", host_outage=True, **self._file(path, user))
        except NotFoundError as error:
            if error.code != "file_not_found":
                raise
            return False
        return True

    async def mkdir(self, path: AnyPath, *, user: str | int | None = None) -> None:
        """Creates a directory and its parents, unless it exists."""
        await self._http.request("PUT", "/cube/sandbox/directory", Response.json, query=self._file(path, user), repeat=Repeat.ORDERED)

    async def remove(self, path: AnyPath, *, recursive: bool = False, user: str | int | None = None) -> None:
        """Removes a file, a link or an empty directory. With `recursive`, it also removes a directory with all of its content."""
        query = self._file(path, user) | {"recursive": recursive or None}
        await self._http.request("DELETE", _transfer.FILES, Response.json, query=query, repeat=Repeat.NEVER)

    async def upload(self, source: AnyPath, target: AnyPath, *, user: str | int | None = None, exclude: Sequence[str] = ()) -> None:
        """Copies a local file, or the content of a local directory, into the sandbox, with permission bits and links.

        `exclude` has patterns as in .dockerignore, such as ".git" or "**/*.pyc".
        """
        await _transfer.upload(self._http, self._file(target, user), os.fsdecode(source), texts(exclude))

    async def download(
        self,
        source: AnyPath,
        target: AnyPath,
        *,
        user: str | int | None = None,
        max_size: int | str | None = None,
        max_entries: int | None = None,
        outside_links: bool = False,
    ) -> None:
        """Copies a file, or the content of a directory, out of the sandbox. Links stay links.

        Beyond `max_size` bytes or `max_entries` entries, it fails with "object_too_large". It leaves out the links that
        may lead outside the download, and names them in a warning, unless `outside_links` is true.
        """
        limit = size_bytes(max_size) if isinstance(max_size, str) else max_size
        left_out = await _transfer.download(self._http, self._file(source, user), os.fsdecode(target), limit, max_entries, outside_links)
        if links := _transfer.some([f"{name} -> {to}" for name, to in left_out.items()], 100):
            warn(f"the download left out symbolic links that may lead outside {os.fsdecode(target)}: {links}; outside_links=True keeps them")

    async def wait_for_port(self, port: int, *, timeout: float = 60) -> None:
        """Waits until a server in the sandbox accepts connections. After `timeout` seconds it raises `WaitTimeoutError`."""
        if timeout != math.inf:
            whole("timeout", timeout)

        await wait_for_port(self._http, self.id, port, timeout, self._check_alive)

    async def url(self, port: int | str) -> str:
        """Exposes a port to anyone who reaches the cluster's proxy and has the URL, and returns that URL."""
        await self._check_alive()
        proxy = urlsplit((await self._http.get("/cube/endpoints"))["endpoints"].get("proxy_url", ""))
        if not proxy.netloc:
            raise InvalidError(
                "unsupported", "the master does not know the proxy's address", "use forward, or ask the operator to set console.port_url"
            )
        if self._info.exposed_ports and int(port) not in self._info.exposed_ports:
            await self._change("update", {"add_exposed_port": int(port)})
        return f"{proxy.scheme}://{port}-{self.id}.{proxy.netloc}/"

    async def forward(self, port: int | str, *, local_port: int = 0) -> AsyncForward:
        """Makes a TCP port available on 127.0.0.1, through the master. By default the local port is a free one."""
        await self._check_alive()
        forward = AsyncForward(self._http, self.id, int(port))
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

    async def snapshot(self, *, name: str | None = None, memory: bool | None = None, durable: bool = False) -> Snapshot:
        """Saves the state as `pause` does, but the sandbox keeps running. The snapshot outlives it, unless you use it in a `with` block."""
        body = {"requestID": request_id(), "sandbox_id": self.id, "name": name, "memory": memory, "durable": durable}
        return await take_snapshot(self._http, body)

    async def rollback(self, snapshot: models.Snapshot | str) -> None:
        """Returns to one of the sandbox's snapshots, which a string names by its ID or its name."""
        await self._change("rollback", {"snapshot_id": snapshot_id(snapshot)}, Repeat.NEVER)

    async def clone(self, count: int = 1, *, memory: bool | None = None, timeout: float | None = None) -> "Clones[AsyncSandbox]":
        """Creates `count` copies, or none. They have this sandbox's idle timeout unless `timeout` is given.

        They outlive this sandbox, unless you use the list in a `with` block.
        """
        body = {"sandbox_id": self.id, "count": whole("count", count), "memory": memory, "timeout": lifetime(timeout)}

        async def accept(answer: Json) -> Clones[AsyncSandbox]:
            copies = [await self._http.get("/cube/sandbox/info", sandbox_id=copy["sandbox_id"], tokens="true") for copy in answer["data"]]
            return Clones(AsyncSandbox(self._http, copy.get("sandbox"), created=True) for copy in copies)

        return await create(self._http, "/cube/sandbox/clone", body, accept)

    async def commit(self, *, alias: str | None = None) -> AsyncBuild:
        """Starts to build a template from the sandbox's files."""
        body = {"requestID": request_id(), "sandbox_id": self.id, "alias": alias}
        return AsyncBuild(self._http, await self._http.post("/cube/sandbox/commit", body, Repeat.ALWAYS))

    async def _discard(self) -> None:
        """Deletes a sandbox that this client has created, without replacing the exception that is under way."""
        if self._created:
            await self._owner.leave(failing=True)

    async def _change(self, action: str, fields: Json, repeat: Repeat = Repeat.ORDERED) -> None:
        answer = await self._http.post(f"/cube/sandbox/{action}", {"sandbox_id": self.id, **fields}, repeat)
        self._info = decode(models.SandboxInfo, answer.get("sandbox"))

    def _command(self, command: CommandLine, cwd: AnyPath | None, user: str | int | None, env: Environment | None) -> Json:
        options = {"cwd": None if cwd is None else text(cwd), "user": None if user is None else str(user), "envs": variables(env) or None}
        return dict(encode({"sandbox_id": self.id, "command": argv(command), **options}))

    def _file(self, path: AnyPath, user: str | int | None) -> Json:
        return {"sandbox_id": self.id, "path": text(path), "user": None if user is None else str(user)}

    async def _check_alive(self) -> None:
        if (await self.refresh()).status in ("TERMINATING", "TERMINATED"):
            raise NotFoundError("sandbox_gone", f"sandbox {self.id} has terminated", "create another")
