"""A WebSocket to the master. Text messages are JSON, and binary ones a channel's number and data."""

import asyncio
import dataclasses
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any
from urllib.parse import unquote, urlencode, urlsplit

from websockets.asyncio import client
from websockets.asyncio.client import ClientConnection, connect
from websockets.exceptions import InvalidStatus, ProxyError, WebSocketException

from ._errors import PaddockError, from_detail
from ._http import Interrupted, Json, Repeat, Transport
from ._tasks import Backoff, background
from ._wire import encode

MAX_DATA = 64 << 10
_TICK = 2  # seconds between the master's keepalives
_KEEPALIVE_TICKS = 5
_SILENT_TICKS = 5
_UNREADY_TICKS = 30  # a master without its database may send nothing but keepalives
_LIBRARY: Any = client  # for its private parts, which differ between its versions


class _Connect(connect):
    def process_redirect(self, exc: Exception) -> Exception:
        return exc  # a redirect would disclose the key

    async def create_connection(self: Any) -> ClientConnection:
        """Versions 15 and 16 of the library call this method."""
        return await _open(self, _LIBRARY.connect.create_connection, self.protocol_factory, self.connection_kwargs["ssl"])

    async def open_tcp_connection(self: Any) -> ClientConnection:
        """Version 17 calls this one instead."""
        return await _open(self, _LIBRARY.connect.open_tcp_connection, self.factory, self.create_connection_kwargs["ssl"])


async def _open(
    dialer: connect, usual: Callable[[connect], Awaitable[ClientConnection]], factory: Callable[[Any], ClientConnection], tls: Any
) -> ClientConnection:
    """Opens the connection. Before version 17.2, the library would send a proxy's user and password still percent-encoded."""
    if not isinstance(dialer.proxy, str) or "%" not in dialer.proxy:
        return await usual(dialer)
    login, uri = urlsplit(dialer.proxy), _LIBRARY.parse_uri(dialer.uri)
    proxy = dataclasses.replace(_LIBRARY.parse_proxy(dialer.proxy), username=unquote(login.username or ""), password=unquote(login.password or ""))
    transport = await _LIBRARY.connect_http_proxy(proxy, uri, ssl=proxy.scheme == "https" or None)
    connection = factory(uri)
    transport.set_protocol(connection)
    if uri.secure:
        transport = await asyncio.get_running_loop().start_tls(transport, connection, tls, server_hostname=uri.host)
    connection.connection_made(transport)
    return connection


class Socket:
    def __init__(self, http: Transport, connection: ClientConnection) -> None:
        self._http, self._connection = http, connection
        # Counting ticks, unlike time, does not blame the master for a blocked event loop.
        self._ticks = self._silent = self._unready = 0
        self._receiving = self._ready = False
        self.silent_limit = _SILENT_TICKS
        self.on_gpu_wait: Callable[[], None] = lambda: None  # called each second while the sandbox waits for a card
        self._keepalive: asyncio.Task[None] | None = None
        self._timer = asyncio.get_running_loop().call_later(_TICK, self._tick)

    @classmethod
    async def dial(cls, http: Transport, path: str, query: Json) -> "Socket":
        target = http.target
        http.loop()
        try:
            connection = await _Connect(
                f"ws{target.address.removeprefix('http')}{path}?{urlencode(encode(query))}",
                additional_headers={"X-API-KEY": target.key},
                ssl=target.tls,
                proxy=target.proxy or None,
                compression=None,
                open_timeout=30,
                ping_interval=None,
                close_timeout=1,
                max_queue=2,
            )
        except InvalidStatus as error:
            raise http.refusal(error.response.status_code, bytes(error.response.body)) from None
        except (OSError, EOFError, WebSocketException) as error:
            raise http.broken(error, sent=isinstance(error, ConnectionResetError) or not isinstance(error, OSError | ProxyError)) from error
        http.reached = True
        return cls(http, connection)

    @classmethod
    async def open(cls, http: Transport, path: str, query: Json) -> "Socket":
        """Returns a stream that is ready, for the routes at which a client cannot reattach."""
        backoff = Backoff()
        while True:
            try:
                socket = await cls.dial(http, path, query)
                try:
                    await socket.ready()
                except BaseException:
                    socket.abort()
                    raise
                socket.silent_limit *= 6  # There is no second attempt.
                return socket
            except (Interrupted, PaddockError) as failure:
                if not await backoff.wait(http.patience(failure, Repeat.ALWAYS)):
                    raise (failure.error if isinstance(failure, Interrupted) else failure) from failure.__cause__

    @property
    def responsive(self) -> bool:
        """Whether the master's keepalives are arriving."""
        return self._silent <= 1

    def _tick(self) -> None:
        self._ticks += 1
        self._silent += self._receiving
        self._unready += not self._ready
        if self._silent > self.silent_limit or self._unready > _UNREADY_TICKS:
            return self.abort()
        self._timer = asyncio.get_running_loop().call_later(_TICK, self._tick)
        if self._ticks % _KEEPALIVE_TICKS == 0 and (not self._keepalive or self._keepalive.done()):
            self._keepalive = background(self.send({}))

    async def send(self, message: Json | bytes) -> None:
        """Sends a message or input. It leaves failures for the receiving side to report."""
        with suppress(WebSocketException, OSError):
            await self._connection.send(b"\0" + message if isinstance(message, bytes) else json.dumps(message))

    async def receive(self) -> Json | bytes:
        """Returns the next message that is not a keepalive, and raises the errors that the master reports."""
        while True:
            self._receiving, self._silent = True, 0
            try:
                data = await self._connection.recv()
            except WebSocketException as error:
                raise self._http.broken(error, sent=True) from error
            finally:
                self._receiving = False
            if isinstance(data, bytes):
                return data
            message: dict[str, Any] = json.loads(data)
            if "error" in message:
                failure = from_detail(message["error"])
                raise Interrupted(failure) if message.get("reconnect") else failure
            if message.get("waking"):
                self._unready = 0
                if message.get("awaits_gpu"):
                    self._http.note_gpu_wait()
                    self.on_gpu_wait()
            elif message:
                self._ready = True
                return message

    async def ready(self) -> Json:
        message = await self.receive()
        if isinstance(message, bytes) or "ready" not in message:
            raise self._http.broken(ValueError("the stream did not begin as expected"), sent=True).error
        return dict(message["ready"])

    async def close(self, last: Json) -> None:
        """Sends a last message. Closing with unread data would reset the connection, which could destroy that message."""
        timer = asyncio.get_running_loop().call_later(1, self.abort)
        try:
            await self.send(last)
            with suppress(WebSocketException):
                while True:
                    await self._connection.recv()
        finally:
            timer.cancel()
            self.abort()

    def abort(self) -> None:
        self._timer.cancel()
        with suppress(RuntimeError):  # The event loop is closed.
            self._connection.transport.abort()
