"""Packs directory trees as tar archives, in bounded memory."""

import os
import stat
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import IO

from ._errors import invalid

CHUNK = 1 << 20


def _header(path: Path, name: str, status: os.stat_result, mode_bits: int, times: bool) -> tarfile.TarInfo | None:
    """Returns None for a socket, a pipe or a device."""
    info = tarfile.TarInfo(name)
    info.mode = 0o755 if os.name == "nt" else status.st_mode & mode_bits
    info.mtime = status.st_mtime_ns // 10**9 if times else 0
    if stat.S_ISREG(status.st_mode):
        info.size = status.st_size
    elif stat.S_ISDIR(status.st_mode):
        info.type = tarfile.DIRTYPE
    elif stat.S_ISLNK(status.st_mode):
        info.type, info.linkname = tarfile.SYMTYPE, os.readlink(path)
    else:
        return None
    return info


def _content(file: IO[bytes], path: Path, size: int) -> Iterator[bytes]:
    left = size
    while left:
        if not (data := file.read(min(left, CHUNK))):
            raise invalid(f"{path} shrank while it was being copied", "copy it again when nothing writes to it")
        left -= len(data)
        yield data
    yield bytes(-size % tarfile.BLOCKSIZE)


def _entry(path: Path, info: tarfile.TarInfo) -> Iterator[bytes]:
    if not info.size:
        yield info.tobuf(tarfile.PAX_FORMAT)
        return
    with path.open("rb") as file:  # This comes first, so that a missing file leaves no header behind.
        yield info.tobuf(tarfile.PAX_FORMAT)
        yield from _content(file, path, info.size)


def _batches(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Joins the pieces of an archive into large chunks, and ends the archive."""
    batch: list[bytes] = []
    size = 0
    for data in pieces:
        batch.append(data)
        size += len(data)
        if size >= CHUNK:
            yield b"".join(batch)
            batch, size = [], 0
    yield b"".join([*batch, bytes(2 * tarfile.BLOCKSIZE)])


def pack(root: Path, names: Iterable[str], *, times: bool) -> Iterator[bytes]:
    """Yields the archive of a build context. The digests of templates depend on its bytes, so equal files must always give the same."""

    def pieces() -> Iterator[bytes]:
        for name in names:
            path = root / name
            if info := _header(path, name, path.lstat(), 0o777, times):
                yield from _entry(path, info)

    return _batches(pieces())


def pack_copy(root: Path, names: Iterable[str], skipped: set[str]) -> Iterator[bytes]:
    """Yields the archive that `paddock sandbox cp` would send. It also has root itself, hard links and all bits of the modes.

    The names of sockets, pipes and devices are added to `skipped`. A file that is deleted meanwhile is ignored.
    """

    def pieces() -> Iterator[bytes]:
        first_names: dict[tuple[int, int], str] = {}
        if top := _header(root, ".", root.stat(), 0o7777, True):
            yield from _entry(root, top)
        for name in names:
            path = root / name
            try:
                status = path.lstat()
                if not (info := _header(path, name, status, 0o7777, True)):
                    skipped.add(name)
                    continue
                inode = status.st_dev, status.st_ino
                if inode in first_names and status.st_nlink > 1:
                    info.type, info.linkname, info.size = tarfile.LNKTYPE, first_names[inode], 0
                yield from _entry(path, info)
            except FileNotFoundError:
                continue
            if status.st_nlink > 1 and status.st_ino and not info.isdir():
                first_names.setdefault(inode, name)

    return _batches(pieces())
