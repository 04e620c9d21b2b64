"""Moves data between local files and requests. Disks are used from threads, which keeps the event loop free."""

import os
import posixpath
import re
import stat
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from pathlib import Path
from typing import IO

from . import _archive, _ignore
from ._errors import PaddockError, invalid, unavailable
from ._http import Content, Json, Repeat, Response, Transport
from ._local import Budget, FileTarget, open_source, wait_until_ready
from ._receive import receive
from ._tasks import in_thread, warn
from ._unpack import TreeTarget

FILES = "/cube/sandbox/files"

_NOT_UTF8 = re.compile("[\ud800-\udfff]")  # Python represents the invalid bytes of a file's name in this way.


def from_thread(source: Callable[[], Iterator[bytes]]) -> Content:
    """A source that is waiting for data yields an empty chunk now and then, so that a cancellation frees its thread."""

    async def content() -> AsyncIterator[bytes]:
        chunks = source()
        while (data := await in_thread(lambda: next(chunks, None))) is not None:
            if data:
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
        while (data := file.read(_archive.CHUNK)) != b"":
            if data is None:  # A pipe or a device has no data yet.
                wait_until_ready(file.fileno())
            yield data or b""

    return from_thread(chunks)


def _check_names(query: Json) -> None:
    for key in ("path", "user"):
        if _NOT_UTF8.search(query.get(key) or ""):
            raise invalid(f"the {key} {query[key]!r} is not valid UTF-8", "use another name, or copy the directory that holds the file")


def some(names: Sequence[str], shown: int = 3) -> str:
    """Lists the first few names."""
    return ", ".join(name[:400] for name in names[:shown]) + (f", and {len(names) - shown} more" if len(names) > shown else "")


async def _put(http: Transport, query: Json, content: bytes | Content) -> Json:
    _check_names(query)
    headers = {"Content-Type": "application/x-tar" if "archive" in query else "application/octet-stream"}
    return await http.request("PUT", FILES, Response.json, query=query, content=content, headers=headers, repeat=Repeat.ORDERED, host_outage=True)


async def put(http: Transport, query: Json, content: bytes | Content) -> None:
    await _put(http, query, content)


async def upload(http: Transport, query: Json, source: str, exclude: Sequence[str] = ()) -> None:
    rules, source = _ignore.parse_ignore("\n".join(exclude), "exclude"), source or "."
    file = await in_thread(lambda: None if os.path.isdir(source) else open_source(source))
    if file is None:
        root, skipped = Path(source), set[str]()
        await put(http, query | {"archive": "true"}, from_thread(lambda: _archive.pack_copy(root, _ignore.select(root, rules), skipped)))
        if skipped:
            warn(f"the upload of {source} skipped sockets, pipes or devices: {some(sorted(skipped))}")
        return
    with file:
        name = os.path.basename(source)
        if _ignore.deciding_rule(rules, name) is not None:
            raise invalid(f"exclude matches {source}, which is all that there is to upload", "remove the pattern, or upload the file's directory")
        await _upload_file(http, query, file, name)


async def _upload_file(http: Transport, query: Json, file: IO[bytes], name: str) -> None:
    if query["path"].endswith("/"):
        query = query | {"path": query["path"] + name}
    elif not _NOT_UTF8.search(name):  # The master rejects an invalid name even when it does not need it.
        query = query | {"name": name}
    status, mode = os.fstat(file.fileno()), None
    if stat.S_ISREG(status.st_mode):
        mode = 0o755 if os.name == "nt" else status.st_mode & 0o777
        query = query | {"mode": f"{mode:o}"}
    while stat.S_ISFIFO(status.st_mode) and not await in_thread(wait_until_ready, file.fileno()):
        pass  # Until a writer has opened the pipe, a read would report its end.
    answer = await _put(http, query, from_file(file))
    if mode not in (None, 0o644) and not answer.get("mode_supported"):
        warn(f"{name} was copied without its mode {mode:04o}, because the sandbox's guest is too old; use chmod in the sandbox")


async def _save(response: Response, target: FileTarget, budget: Budget) -> None:
    text = response.headers.get("X-Paddock-Mode", "")
    mode = int(text, 8) if re.fullmatch("[0-7]{1,3}", text) else None
    await receive(response, lambda feed: target.store(feed, mode, budget))


async def save(response: Response, target: Path, verify: Callable[[Path], None] | None = None) -> None:
    """Replaces target only with a complete file."""
    await _save(response, FileTarget(str(target), verify=verify), Budget(str(target)))


async def download(
    http: Transport, query: Json, target: str, max_size: int | None = None, max_entries: int | None = None, outside_links: bool = False
) -> dict[str, str]:
    """Returns the links that it has left out, with their targets."""
    for name, limit in ("max_size", max_size), ("max_entries", max_entries):
        if limit is not None and limit < 0:
            raise invalid(f"{name} is {limit}", "pass a number that is not negative, or None for no limit")
    _check_names(query)
    source, target = query["path"], target or "."
    file, tree = FileTarget(target, posixpath.basename(source)), TreeTarget(target, outside_links)

    async def save_file(response: Response) -> None:
        if file.streamed:
            message = f"the download of {source} was interrupted, and cannot be repeated because {target} is a pipe or a device"
            raise unavailable(message, remedy="discard what it has received, and download the file again")
        Budget(source, max_size, max_entries).take(int(response.headers.get("Content-Length", 0)), 1)  # This fails before anything is written.
        await _save(response, file, Budget(source, max_size))

    async def save_tree(response: Response) -> None:
        await receive(response, lambda feed: tree.store(feed, Budget(source, max_size, max_entries)))

    try:
        await http.request("GET", FILES, save_file, query=query, host_outage=True)
    except PaddockError as error:
        if error.code != "file_is_directory":
            raise
        await http.request("GET", FILES, save_tree, query=query | {"archive": "true"}, host_outage=True)
    return tree.left_out
