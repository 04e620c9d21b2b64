"""Requests to the master, with the retries that are safe for each."""

import asyncio
import enum
import errno
import json
import os
import ssl
import time
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable, Mapping
from contextlib import aclosing, asynccontextmanager, suppress
from typing import Any, TypeVar
from urllib.parse import quote

import httpcore
import httpx

from ._errors import PaddockError, UnavailableError, from_detail, invalid, unavailable
from ._login import Target
from ._loop import is_own, kept_open, look_up_names_in_threads
from ._output import printable
from ._remedies import for_python
from ._shutdown import main_thread_has_ended
from ._tasks import Backoff, background, log
from ._wire import encode

T = TypeVar("T")
Json = dict[str, Any]
Content = Callable[[], AsyncIterator[bytes]]  # called for each attempt

_SILENCE = 60  # seconds; the master sends keepalives while it works on a request
_REFUSED = 0.3  # how long to try an address that has never answered, which is probably wrong
_ALWAYS_READ = 256 << 10  # The master reads this much of a request that it has refused.
_TIMEOUTS = httpx.Timeout(_SILENCE, connect=15).as_dict()
_HEADERS = {"User-Agent": "paddock-sandbox", "X-Paddock-Keepalive": "true", "Accept-Encoding": "identity", "Cache-Control": "no-cache, no-store"}


class Repeat(enum.Enum):
    """When a request may be sent again although it may have had its effect."""

    NEVER = enum.auto()
    ORDERED = enum.auto()  # unless it timed out: a frozen master could still apply it, after a later write
    ALWAYS = enum.auto()


class Interrupted(Exception):
    """A failure of a connection or a load balancer, as opposed to an answer from the master."""

    def __init__(self, error: PaddockError, *, sent: bool = True, silent: bool = False) -> None:
        self.error, self.sent, self.silent = error, sent, silent


def segment(text: str) -> str:
    if text in ("", ".", ".."):
        raise invalid(f"{text!r} is not an ID", "pass the ID that the server returned")
    return quote(text, safe="")


def _lacks_descriptors(cause: object) -> bool:
    for _ in range(10):
        if not isinstance(cause, BaseException) or getattr(cause, "errno", None) == errno.EMFILE:
            break
        cause = cause.__cause__ or cause.__context__
    return getattr(cause, "errno", None) == errno.EMFILE


class _Counted:
    """A request's body. `size` is how many bytes have been sent so far."""

    def __init__(self, chunks: AsyncIterator[bytes]) -> None:
        self._chunks, self.size = chunks, 0

    async def __aiter__(self) -> AsyncIterator[bytes]:
        async for chunk in self._chunks:
            self.size += len(chunk)
            yield chunk


class Response:
    """A response, which the master may have deferred behind keepalives."""

    def __init__(self, raw: httpx.Response) -> None:
        self.status, self.headers = raw.status_code, raw.headers
        self._chunks, self._unread = raw.aiter_bytes(), b""

    async def begin(self) -> None:
        if self.headers.get("Content-Type") != "application/x-paddock-deferred":
            return
        while b"\n" not in self._unread:
            chunk = await anext(self._chunks, None)
            if chunk is None:
                raise httpx.ReadError("the response ended early")
            self._unread = (self._unread + chunk).lstrip(b"\n")
        line, _, self._unread = self._unread.partition(b"\n")
        head = json.loads(line)
        self.status, self.headers = head["status"], httpx.Headers({name: values[0] for name, values in (head["header"] or {}).items() if values})

    async def chunks(self) -> AsyncIterator[bytes]:
        size = len(self._unread)
        if self._unread:
            yield self._unread
        async for chunk in self._chunks:
            size += len(chunk)
            yield chunk
        if size < int(self.headers.get("Content-Length", 0)):
            raise httpx.ReadError("the response ended early")

    async def read(self) -> bytes:
        return b"".join([chunk async for chunk in self.chunks()])

    async def json(self) -> Json:
        try:
            answer = dict(json.loads(await self.read() or "{}"))
        except (ValueError, TypeError) as error:
            raise unavailable("the response is not from a Paddock master", error) from error
        for warning in answer.get("warnings") or ():
            log.warning("%s", printable(for_python(warning)))
        return answer


class Transport:
    def __init__(self, target: Target, retry_time: float) -> None:
        self.target, self.retry_time = target, retry_time
        self.reached = False
        self._pools: dict[asyncio.AbstractEventLoop, httpx.AsyncHTTPTransport] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return Transport, (self.target, self.retry_time), {"reached": self.reached}

    def __del__(self) -> None:
        """Closes the connections of a client that was dropped without `close`."""
        for loop, pool in self._pools.items():
            if loop.is_running():
                loop.call_soon_threadsafe(self._close_in_background, pool)

    @staticmethod
    def _close_in_background(pool: httpx.AsyncHTTPTransport) -> None:
        kept_open.discard(pool)
        background(pool.aclose())

    def loop(self) -> asyncio.AbstractEventLoop:
        """Returns the running event loop, ready to make a connection."""
        loop = asyncio.get_running_loop()
        if main_thread_has_ended():
            look_up_names_in_threads(loop)
        return loop

    def _pool(self) -> httpx.AsyncHTTPTransport:
        """Connections belong to an event loop, and a client may outlive one.

        An `httpx.AsyncClient` would log each request, and so wait for the log's lock, which a finalizer that makes a call may hold.
        """
        loop = self.loop()
        if loop not in self._pools:
            for other in list(self._pools):
                if other.is_closed():
                    self._pools.pop(other, None)
            self._pools[loop] = httpx.AsyncHTTPTransport(
                verify=self.target.tls or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT),  # plain HTTP need not load any CA
                trust_env=False,
                proxy=self.target.proxy or None,
                limits=httpx.Limits(max_connections=None, max_keepalive_connections=20),
            )
            if is_own(loop):
                kept_open.add(self._pools[loop])
        return self._pools[loop]

    async def close(self) -> None:
        if pool := self._pools.pop(asyncio.get_running_loop(), None):
            kept_open.discard(pool)
            await pool.aclose()

    def refusal(self, status: int, body: bytes) -> Exception:
        try:
            error = from_detail(json.loads(body)["error"], status)
        except (ValueError, LookupError, TypeError, AttributeError):
            server = "the proxy or the server" if self.target.proxy else "the server"
            error = self._unavailable(f"{server} at {self.target.address} answered with status {status}, and not as a Paddock master")
            return Interrupted(error) if status in (500, 502, 503, 504) else error
        self.reached = True
        return error

    def broken(self, cause: BaseException, *, sent: bool, silent: bool = False) -> Interrupted:
        self.reached = self.reached or sent
        return Interrupted(self._unavailable(f"the connection to the master at {self.target.address} failed", cause), sent=sent, silent=silent)

    def _unavailable(self, message: str, cause: object = "") -> PaddockError:
        error = unavailable(message, cause)
        unused = [name for name, value in os.environ.items() if value and name.upper() in ("HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY")]
        if _lacks_descriptors(cause):
            error.remedy = "close some processes or files, or raise this program's limit of open files with `ulimit -n`"
        elif self.target.proxy:
            error.remedy += "; the connection goes through the proxy of proxy= or PADDOCK_CLIENT_PROXY, so check its address, login and rules too"
        elif unused:
            error.remedy += f"; the client does not use {unused[0]}, so set proxy= or PADDOCK_CLIENT_PROXY if only a proxy leads to the master"
        return error

    def note_gpu_wait(self) -> None:
        """Is called each second while a command waits for its sandbox to get a card."""

    def patience(self, failure: Interrupted | PaddockError, repeat: Repeat, host_outage: bool = False) -> float:
        """Returns for how many seconds a request that failed in this way is tried again."""
        if isinstance(failure, Interrupted) and not failure.sent:
            return self.retry_time if self.reached else min(self.retry_time, _REFUSED)
        if repeat is Repeat.NEVER:
            return 0
        if isinstance(failure, Interrupted):
            return 0 if failure.silent and repeat is Repeat.ORDERED else self.retry_time
        if failure.code == "store_unavailable":
            return self.retry_time / 3  # enough to reach another master; an outage of all should be reported
        return self.retry_time if failure.code == "server_stopping" or (failure.code == "host_unreachable" and host_outage) else 0

    @asynccontextmanager
    async def open(
        self, method: str, path: str, query: Json | None, headers: Mapping[str, str], content: bytes | AsyncIterable[bytes] | None = None
    ) -> AsyncGenerator[Response, None]:
        """Makes one attempt, and yields a successful response."""
        key = self.target.key
        credential = {} if not key else {"Authorization": f"Bearer {key}"} if path.startswith("/api/") else {"X-API-KEY": key}
        url, headers = self.target.address + path, {**_HEADERS, **credential, **headers}
        request = httpx.Request(method, url, params=encode(query), headers=headers, content=content, extensions={"timeout": _TIMEOUTS})
        try:
            async with aclosing(await self._pool().handle_async_request(request)) as raw:
                response = Response(raw)
                await response.begin()
                if response.status >= 300:
                    raise self.refusal(response.status, await response.read())
                self.reached = True
                yield response
        except (httpx.TransportError, ssl.SSLError) as error:
            sent = not isinstance(error, httpx.ConnectError | httpx.ConnectTimeout | httpx.ProxyError)
            raise self.broken(error, sent=sent, silent=isinstance(error, httpx.TimeoutException)) from error

    async def request(
        self,
        method: str,
        path: str,
        receive: Callable[[Response], Awaitable[T]],
        *,
        query: Json | None = None,
        content: bytes | Content | None = None,
        headers: Mapping[str, str] | None = None,
        repeat: Repeat = Repeat.ALWAYS,
        host_outage: bool = False,
        wait: float = 0,
        if_gone: Callable[[], T] | None = None,
    ) -> T:
        """Sends a request until `receive` accepts a response.

        `wait` extends the retries of a request that waits in the master. `if_gone` supplies the result
        of a delete whose earlier attempt turns out to have succeeded.
        """
        backoff, began, repeated, headers = Backoff(), time.monotonic(), False, dict(headers or {})
        while True:
            if repeated and wait:
                headers["X-Paddock-Elapsed-Ms"] = str(int((time.monotonic() - began) * 1000))
            body = _Counted(content()) if callable(content) else content
            try:
                async with self.open(method, path, query, headers, body) as response:
                    return await receive(response)
            except (Interrupted, PaddockError) as failure:
                is_large = method == "PUT" and (body.size if isinstance(body, _Counted) else len(body or b"")) > _ALWAYS_READ
                if is_large and isinstance(failure, Interrupted) and failure.sent and not failure.silent:
                    await self._raise_refusal(path, query, headers)
                error = failure.error if isinstance(failure, Interrupted) else failure
                if repeated and if_gone and error.code.endswith("not_found"):
                    return if_gone()
                patience = self.patience(failure, repeat, host_outage)
                error._without_effect = not repeated and not (failure.sent if isinstance(failure, Interrupted) else error.code == "peer_unavailable")
                repeated = repeated or not isinstance(failure, Interrupted) or failure.sent
                if patience and repeated and time.monotonic() - began < wait:
                    patience = wait
                if not await backoff.wait(patience):
                    raise error from failure.__cause__

    async def _raise_refusal(self, path: str, query: Json | None, headers: Mapping[str, str]) -> None:
        """Sends only the headers of a failed upload again, and raises the master's refusal if there is one.

        The master refuses some uploads without reading them, such as one to a sandbox that is gone. The next
        write then fails, and asyncio discards the response, so the refusal looks like a lost connection.
        """

        async def no_content() -> AsyncIterator[bytes]:
            yield b""
            raise httpcore.WriteError  # This is the only way to make httpx read the response before the request is complete.

        # The length keeps the upload incomplete. Without "close", the master would wait for content before it sends the refusal.
        headers = {"Content-Length": str(2 * _ALWAYS_READ), **headers, "Connection": "close"}

        async def ask() -> None:
            async with self.open("PUT", path, query, headers, no_content()):
                pass

        with suppress(Interrupted, UnavailableError, TimeoutError):
            await asyncio.wait_for(ask(), 2)  # A master that accepts the upload waits for its content.

    async def get(self, path: str, /, *, host_outage: bool = False, **query: Any) -> Json:
        return await self.request("GET", path, Response.json, query=query, host_outage=host_outage)

    async def post(self, path: str, body: Json, repeat: Repeat, *, wait: float = 0, headers: Mapping[str, str] | None = None) -> Json:
        headers = {"Content-Type": "application/json", **(headers or {})}
        return await self.request("POST", path, Response.json, content=json.dumps(encode(body)).encode(), headers=headers, repeat=repeat, wait=wait)

    async def delete(self, path: str, body: Json, repeat: Repeat) -> None:
        headers, content = {"Content-Type": "application/json"}, json.dumps(encode(body)).encode()
        await self.request("DELETE", path, Response.json, content=content, headers=headers, repeat=repeat, host_outage=True, if_gone=dict)

    async def pages(self, path: str, /, **query: Any) -> list[Json]:
        items: list[Json] = []
        cursor = None
        while True:
            page = await self.get(path, cursor=cursor, **query)
            items += page.get("data") or ()
            if not (cursor := page.get("next") or page.get("next_cursor")):
                return items
