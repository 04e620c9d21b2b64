"""Reads an untrusted tar archive while it arrives. The module tarfile would need a thread that waits for the data."""

import os
import sys
import tarfile
from collections.abc import Callable
from dataclasses import dataclass

from ._errors import InvalidError
from ._receive import Feed, Steps

_BLOCK = tarfile.BLOCKSIZE
_MAX_EXTRA = 1 << 20  # This bounds the extended headers of one entry, and what follows the archive's end.
_LONG_NAMES = {tarfile.GNUTYPE_LONGNAME: b"path", tarfile.GNUTYPE_LONGLINK: b"linkpath"}


@dataclass(frozen=True, eq=False, slots=True)
class Entry:
    name: str
    kind: bytes  # one of tarfile's types
    mode: int  # only the permission bits
    time: int  # in seconds; 0 means none
    size: int
    link: str


def refused(why: str, remedy: str = "remove that entry, or download to an empty directory") -> InvalidError:
    return InvalidError("archive_refused", f"the sandbox's archive {why}", remedy)


def _corrupt(why: object) -> InvalidError:
    return refused(f"is corrupt: {why}", "download it again")


def _read(feed: Feed, size: int) -> Steps[bytes]:
    data = yield from feed.exactly(size)
    if len(data) < size:
        raise _corrupt("it ends early")
    return data


def _pax_records(data: bytes) -> dict[bytes, bytes]:
    """Each record has the form "LENGTH KEY=VALUE\\n"."""
    records, start = {}, 0
    while start < len(data):
        space = data.index(b" ", start, start + 20)
        end = start + int(data[start:space])
        if end <= space or data[end - 1 : end] != b"\n":
            raise ValueError("an extended header has a wrong length")
        key, _, value = data[space + 1 : end - 1].partition(b"=")
        if key.startswith(b"GNU.sparse."):
            raise ValueError("it has a file in GNU's sparse format, which no guest sends")
        records[key], start = value, end
    return records


def _entry(info: tarfile.TarInfo, records: dict[bytes, bytes]) -> Entry:
    kind = tarfile.REGTYPE if info.type == tarfile.AREGTYPE else info.type
    size = int(records.get(b"size") or info.size) if kind == tarfile.REGTYPE else 0
    if size < 0:
        raise ValueError("a file has a negative size")
    time = int(records[b"mtime"].partition(b".")[0][:30]) if records.get(b"mtime") else int(info.mtime)
    name, link = os.fsdecode(records.get(b"path") or info.name), os.fsdecode(records.get(b"linkpath") or info.linkname)
    return Entry(name, kind, info.mode & 0o777, time, size, link)


def next_entry(feed: Feed) -> Steps[Entry | None]:
    """Reads a header. After the last entry, it returns None once the response is complete."""
    records: dict[bytes, bytes] = {}
    extra = 0
    while (block := (yield from _read(feed, _BLOCK))) != bytes(_BLOCK):
        try:
            info = tarfile.TarInfo.frombuf(block, sys.getfilesystemencoding(), "surrogateescape")
            if info.type not in (tarfile.XHDTYPE, tarfile.XGLTYPE, *_LONG_NAMES):
                return _entry(info, records)
            extra += _BLOCK + info.size
            if info.size < 0 or extra > _MAX_EXTRA:
                raise ValueError("an extended header is too long")
            data = (yield from _read(feed, info.size + -info.size % _BLOCK))[: info.size]
            if info.type == tarfile.XHDTYPE:
                records |= _pax_records(data)
            elif info.type in _LONG_NAMES:
                records[_LONG_NAMES[info.type]] = data.partition(b"\0")[0]
        except (tarfile.TarError, ValueError) as error:
            raise _corrupt(error) from None
    rest = yield from feed.exactly(_MAX_EXTRA)
    if not _BLOCK <= len(rest) < _MAX_EXTRA or any(rest):
        raise _corrupt("it does not end as an archive does")
    return None


def read_content(feed: Feed, entry: Entry, write: Callable[[bytes], None]) -> Steps[None]:
    left = entry.size
    while left:
        if not (data := (yield from feed.some(left))):
            raise _corrupt("it ends early")
        write(data)
        left -= len(data)
    yield from _read(feed, -entry.size % _BLOCK)
