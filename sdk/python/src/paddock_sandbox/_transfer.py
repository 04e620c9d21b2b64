"""Moves data between local files and requests. Disks are used from threads, which keeps the event loop free."""

import os
import tempfile
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import IO

from . import _archive
from ._errors import PaddockError, invalid
from ._http import Content, Json, Repeat, Response, Transport
from ._tasks import in_thread

FILES = "/cube/sandbox/files"


def from_thread(source: Callable[[], Iterator[bytes]]) -> Content:
    async def content() -> AsyncIterator[bytes]:
        chunks = source()
        while data := await in_thread(next, chunks, b""):
            yield data

    return content


def from_file(file: IO[bytes]) -> Content:
    """Reads from the current position. A further attempt needs a file that can seek."""
    start = file.tell() if file.seekable() else None
    used = False

    def chunks() -> Iterator[bytes]:
        nonlocal used
        if start is not None:
            file.seek(start)
        elif used:
            raise invalid("the upload was interrupted, and its source cannot be read again", "upload it again")
        used = True
        while data := file.read(_archive.CHUNK):
            yield data

    return from_thread(chunks)


async def put(http: Transport, query: Json, content: bytes | Content) -> None:
    headers = {"Content-Type": "application/x-tar" if "archive" in query else "application/octet-stream"}
    await http.request("PUT", FILES, Response.json, query=query, content=content, headers=headers, repeat=Repeat.ORDERED, host_outage=True)


async def upload(http: Transport, query: Json, local: str, exclude: object = ()) -> None:
    if exclude:
        raise invalid("exclusions are not supported", "omit them")
    source = Path(local)
    if await in_thread(source.is_dir):
        await put(http, query | {"archive": "true"}, from_thread(lambda: _archive.pack(source, _archive.walk(source), times=True)))
        return
    with await in_thread(source.open, "rb") as file:
        mode = 0o755 if os.name == "nt" else os.fstat(file.fileno()).st_mode & 0o777
        await put(http, query | {"name": source.name, "mode": f"{mode:o}"}, from_file(file))


async def _copy(response: Response, file: IO[bytes]) -> None:
    batch = bytearray()
    async for chunk in response.chunks():
        batch += chunk
        if len(batch) >= _archive.CHUNK:
            await in_thread(file.write, bytes(batch))
            batch.clear()
    file.write(batch)
    file.flush()


async def save(response: Response, target: Path, verify: Callable[[Path], None] | None = None) -> None:
    """Replaces target only with a complete file."""
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.parent / f".paddock-{uuid.uuid4().hex}"
    try:
        with partial.open("xb") as file:
            await _copy(response, file)
        if verify:
            await in_thread(verify, partial)
        if mode := response.headers.get("X-Paddock-Mode"):
            partial.chmod(int(mode, 8) & 0o777)
        partial.replace(target)
    finally:
        partial.unlink(missing_ok=True)


async def download(
    http: Transport, query: Json, local: str, max_size: int | None = None, max_entries: int | None = None, outside_links: bool = True
) -> None:
    if max_size is not None or max_entries is not None or not outside_links:
        raise invalid("bounds are not supported", "omit them")
    target = Path(local)

    async def save_file(response: Response) -> None:
        await save(response, target / Path(query["path"]).name if await in_thread(target.is_dir) else target)

    async def save_tree(response: Response) -> None:
        await in_thread(target.mkdir, parents=True, exist_ok=True)
        with tempfile.TemporaryFile(dir=target) as archive:  # the default directory may be in memory
            await _copy(response, archive)
            archive.seek(0)
            await in_thread(_archive.unpack, archive, target)

    try:
        return await http.request("GET", FILES, save_file, query=query, host_outage=True)
    except PaddockError as error:
        if error.code != "file_is_directory":
            raise
    await http.request("GET", FILES, save_tree, query=query | {"archive": "true"}, host_outage=True)
