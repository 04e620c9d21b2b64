"""Tunnels from a local port to a port of a sandbox."""

import asyncio
import math
import os
import struct
from collections.abc import Awaitable, Callable
from contextlib import suppress
from socket import SO_LINGER, SOL_SOCKET

from ._errors import PaddockError, WaitTimeoutError
from ._http import Interrupted, Transport
from ._socket import MAX_DATA, Socket
from ._tasks import Backoff, background, log


class AsyncForward:
    """A port on 127.0.0.1 that leads to a port of a sandbox, from `Sandbox.forward`. Leaving a `with` block closes it."""

    def __init__(self, http: Transport, sandbox_id: str, port: int) -> None:
        self._http, self._query = http, {"sandbox_id": sandbox_id, "port": port}
        self._tunnels: set[asyncio.Task[None]] = set()

    async def __aenter__(self) -> "AsyncForward":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @property
    def port(self) -> int:
        """The local port."""
        return self._port

    async def close(self) -> None:
        """Stops listening, and cuts the open connections."""
        owner = self._serving.get_loop()
        if owner is asyncio.get_running_loop():
            self._serving.cancel()
            await asyncio.wait([self._serving, *self._tunnels])
        elif self._process == os.getpid() and not owner.is_closed():  # A forked child leaves its parent's port alone.
            owner.call_soon_threadsafe(self._serving.cancel)

    async def _discard(self) -> None:
        await self.close()

    async def _listen(self, port: int) -> None:
        server = await asyncio.start_server(self._accept, "127.0.0.1", port)
        self._port: int = server.sockets[0].getsockname()[1]

        def stop(_: object) -> None:
            server.close()
            for tunnel in self._tunnels:
                tunnel.cancel()

        # A closing event loop cancels this task. Connections are then refused, and do not wait for a listener that no longer runs.
        self._process, self._serving = os.getpid(), background(asyncio.Event().wait())
        self._serving.add_done_callback(stop)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tunnel = background(self._tunnel(reader, writer))
        self._tunnels.add(tunnel)
        tunnel.add_done_callback(self._tunnels.discard)
        tunnel.add_done_callback(lambda _: writer.close())

    async def _tunnel(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def send() -> None:
            with suppress(OSError):
                while data := await reader.read(MAX_DATA):
                    await socket.send(data)
            await socket.send({"eof": True})

        try:
            socket = await Socket.open(self._http, "/cube/sandbox/forward", self._query)
            sender = background(send())
            try:
                while isinstance(message := await socket.receive(), bytes):
                    writer.write(message[1:])
                    await writer.drain()
                writer.write_eof()
                await sender
            finally:
                sender.cancel()
                socket.abort()
        except (Interrupted, PaddockError) as failure:
            log.warning("forwarding to port %s: %s", self._query["port"], failure.error if isinstance(failure, Interrupted) else failure)
            with suppress(OSError):  # a reset, so that the local program does not take a part for the whole
                writer.get_extra_info("socket").setsockopt(SOL_SOCKET, SO_LINGER, struct.pack("ii", 1, 0))
            writer.transport.abort()
        except OSError:
            pass  # the local program has gone


async def wait_for_port(http: Transport, sandbox_id: str, port: int, timeout: float, check: Callable[[], Awaitable[None]]) -> None:
    """Tries to open a tunnel until that works. `check` first refuses a port that can never open."""

    async def poll() -> Socket | None:
        await check()
        backoff = Backoff(longest=0.25)
        while True:
            try:
                return await Socket.open(http, "/cube/sandbox/forward", {"sandbox_id": sandbox_id, "port": port})
            except PaddockError as error:
                if error.code == "port_loopback_only":
                    return None
                if error.code != "port_not_open":
                    raise
            await backoff.wait(math.inf)

    try:
        tunnel = await asyncio.wait_for(poll(), timeout)
    except TimeoutError:
        message = f"port {port} of sandbox {sandbox_id} accepted no connection within {timeout:g} seconds"
        raise WaitTimeoutError(
            "deadline_exceeded", message, "read the server's output with `attach(pid)`, or with `logs()` for the start command, or raise `timeout=`"
        ) from None
    if tunnel:
        await tunnel.close({"eof": True})  # An abort would reset the connection, which many servers log as an error.
