"""Reads the data and the streams that callers pass to `write` and as `stdin`."""

import codecs
import io
import os
import select
import socket
import stat
import sys
import threading
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any, cast

from ._arguments import Data, Readable, Source
from ._errors import invalid, wrong_type
from ._http import Content
from ._tasks import in_thread

_CHUNK = 1 << 20


def accept(source: Any) -> Source:
    """Returns a str, bytes, a view of any other bytes-like object, or a stream."""
    with suppress(TypeError):
        return source if isinstance(source, str | bytes) else memoryview(source)
    if not hasattr(source, "read"):
        raise wrong_type("data", "a str, a bytes-like object or a text or binary stream", type(source).__name__)
    return cast(Readable, source)


def to_bytes(data: Data) -> bytes:
    """Encodes text as UTF-8. It copies a buffer, so that a later change of the buffer does not affect the call."""
    if isinstance(data, str):
        return data.encode()
    return data if isinstance(data, bytes) else bytes(memoryview(data))  # Without the view, a number would become that many zeros.


def _descriptor_that_may_block(stream: Readable) -> int | None:
    """Returns the descriptor of a stream that Python has opened on a pipe, a terminal or a socket without TLS."""
    raw: Any = stream.buffer if isinstance(stream, io.TextIOWrapper) else stream
    raw = raw.raw if isinstance(raw, io.BufferedReader | io.BufferedRandom) else raw
    is_plain_socket = isinstance(raw, socket.SocketIO) and type(getattr(raw, "_sock", None)) is socket.socket
    if is_plain_socket or isinstance(raw, io.FileIO) and not stat.S_ISREG(os.fstat(raw.fileno()).st_mode):
        return int(raw.fileno())
    return None


def _without_decoding(stream: Readable) -> Readable:
    """Returns the bytes below a text pipe, as `subprocess` would use them. Reading text could wait for the end of a line."""
    if isinstance(stream, io.TextIOWrapper) and codecs.lookup(stream.encoding).name == "utf-8" and _descriptor_that_may_block(stream) is not None:
        with suppress(io.UnsupportedOperation):  # This fails if the stream has been read, so that it may hold decoded text.
            stream.reconfigure(encoding=stream.encoding, errors=stream.errors)
            binary: Readable = stream.buffer
            return binary
    return stream


def _read(stream: Any, abandoned: threading.Event) -> bytes:
    """Returns the next piece of a stream.

    For a pipe or a terminal, it first waits for data. A read that was left waiting would hold the
    stream's lock, so that the program could neither close the stream nor exit.
    """
    descriptor = _descriptor_that_may_block(stream)
    if descriptor is None or sys.platform == "win32":
        data = stream.read(_CHUNK)
    else:
        pending = select.poll()
        pending.register(descriptor, select.POLLIN)
        while not pending.poll(100) and not abandoned.is_set():
            pass
        if abandoned.is_set():
            return b""
        data = getattr(stream, "read1", stream.readline if isinstance(stream, io.TextIOWrapper) else stream.read)(_CHUNK)
        while isinstance(data, str) and 0 < len(data) < _CHUNK and not stream.isatty() and pending.poll(0) and (line := stream.readline(_CHUNK)):
            data += line
    if not isinstance(data, str | bytes | bytearray | memoryview):
        raise wrong_type("the result of the stream's read()", "a str or a bytes-like object", type(data).__name__)
    return to_bytes(data)


async def chunks(source: Source) -> AsyncIterator[bytes]:
    """Yields data, or what remains of a stream."""
    if isinstance(source, Data):
        yield to_bytes(source)
        return
    stream, abandoned = _without_decoding(source), threading.Event()
    try:
        while data := await in_thread(_read, stream, abandoned):
            yield data
    finally:
        abandoned.set()


def content(source: Source) -> bytes | Content:
    """Returns the body of a request. A further attempt of the request needs a stream that can seek."""
    if isinstance(source, Data):
        return to_bytes(source)
    stream: Any = source
    start, used = None, False
    with suppress(AttributeError, OSError):  # A text file cannot tell its position while a loop iterates over it.
        start = stream.tell() if stream.seekable() else None

    async def attempt() -> AsyncIterator[bytes]:
        nonlocal used
        if used and start is None:
            raise invalid("the upload was interrupted, and its source cannot be read again", "upload it again")
        if used:
            await in_thread(stream.seek, start)
        used = True
        async for data in chunks(source):
            yield data

    return attempt
