"""Tunnels from a local port to a port of a sandbox."""

import asyncio
import struct
from contextlib import suppress
from socket import SO_LINGER, SOL_SOCKET

from ._errors import PaddockError
from ._http import Interrupted, Repeat, Transport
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
        self._server.close()
        for tunnel in self._tunnels:
            tunnel.cancel()
        await asyncio.gather(*self._tunnels, return_exceptions=True)

    async def _listen(self, port: int) -> None:
        self._server = await asyncio.start_server(self._accept, "127.0.0.1", port)
        self._port: int = self._server.sockets[0].getsockname()[1]

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        tunnel = background(self._tunnel(reader, writer))
        self._tunnels.add(tunnel)
        tunnel.add_done_callback(self._tunnels.discard)
        tunnel.add_done_callback(lambda _: writer.close())

    async def _dial(self) -> Socket:
        backoff = Backoff()
        while True:
            try:
                socket = await Socket.dial(self._http, "/cube/sandbox/forward", self._query)
                try:
                    await socket.ready()
                except BaseException:
                    socket.abort()
                    raise
                socket.silent_limit *= 6  # a tunnel cannot be reattached
                return socket
            except (Interrupted, PaddockError) as failure:
                if not await backoff.wait(self._http.patience(failure, Repeat.ALWAYS)):
                    raise

    async def _tunnel(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        async def send() -> None:
            with suppress(OSError):
                while data := await reader.read(MAX_DATA):
                    await socket.send(data)
            await socket.send({"eof": True})

        try:
            socket = await self._dial()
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
