"""Lets a test cut one client off from the master."""

import asyncio
import dataclasses
from contextlib import suppress
from urllib.parse import urlsplit

from paddock_sandbox import AsyncClient


class Relay:
    """Passes the connections of one trial to the master, so that this trial alone can lose its server."""

    def __init__(self) -> None:
        self._closed_until = 0.0
        self._writers: list[asyncio.StreamWriter] = []

    async def carry(self, client: AsyncClient) -> None:
        self._master = urlsplit(client._http.target.address)
        server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        client._http.target = dataclasses.replace(client._http.target, address=f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}")

    def cut(self, seconds: float = float("inf")) -> None:
        self._closed_until = asyncio.get_running_loop().time() + seconds
        for writer in self._writers:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if asyncio.get_running_loop().time() < self._closed_until:
            return writer.transport.abort()
        self._writers.append(writer)
        far_reader, far_writer = await asyncio.open_connection(self._master.hostname, self._master.port)
        await asyncio.gather(_copy(reader, far_writer), _copy(far_reader, writer))


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
    writer.close()
