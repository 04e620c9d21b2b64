"""Packs and unpacks directory trees in bounded memory."""

import os
import shutil
import stat
import tarfile
from collections.abc import Iterable, Iterator
from pathlib import Path, PurePath
from typing import IO

from ._errors import InvalidError, invalid

CHUNK = 1 << 20


def walk(root: Path, prefix: str = "") -> Iterator[str]:
    """Yields the names below root in order, each directory before its content. It follows no link."""
    for name in sorted(os.listdir(root / prefix)):
        yield prefix + name
        if stat.S_ISDIR((root / prefix / name).lstat().st_mode):
            yield from walk(root, f"{prefix}{name}/")


def _entry(root: Path, name: str, times: bool) -> Iterator[bytes]:
    path, info = root / name, tarfile.TarInfo(name)
    status = path.lstat()
    info.mode, info.mtime = 0o755 if os.name == "nt" else status.st_mode & 0o777, int(status.st_mtime) if times else 0
    if stat.S_ISREG(status.st_mode):
        info.size = status.st_size
    elif stat.S_ISDIR(status.st_mode):
        info.type = tarfile.DIRTYPE
    elif stat.S_ISLNK(status.st_mode):
        info.type, info.linkname = tarfile.SYMTYPE, os.readlink(path)
    else:
        return  # a socket, a pipe or a device
    yield info.tobuf(tarfile.PAX_FORMAT)
    if left := info.size:
        with path.open("rb") as file:
            while left:
                if not (data := file.read(min(left, CHUNK))):
                    raise invalid(f"{path} shrank while it was being copied", "copy it again when nothing writes to it")
                left -= len(data)
                yield data
        yield bytes(-info.size % tarfile.BLOCKSIZE)


def pack(root: Path, names: Iterable[str], *, times: bool) -> Iterator[bytes]:
    """Yields a tar archive without owners."""
    batch = bytearray()
    for name in names:
        for data in _entry(root, name, times):
            batch += data
            if len(batch) >= CHUNK:
                yield bytes(batch)
                batch.clear()
    yield bytes(batch) + bytes(2 * tarfile.BLOCKSIZE)


def _refused(why: str) -> InvalidError:
    return InvalidError("archive_refused", f"the sandbox's archive {why}", "remove that entry, or download to an empty directory")


def _inside(root: Path, name: str) -> Path:
    """Returns the place of an entry. No link may be on the way to it, because the sandbox may have chosen its target."""
    relative = PurePath(name)
    if relative.anchor or ".." in relative.parts or any((root / parent).is_symlink() for parent in relative.parents):
        raise _refused(f"has the entry {name!r}, which leads out of the directory or through a link")
    return root / relative


def unpack(archive: IO[bytes], root: Path) -> None:
    """Merges an untrusted archive into root. It keeps permission bits and links, and skips devices and pipes."""
    root = root.resolve()
    directories: list[tuple[Path, int]] = []
    try:
        with tarfile.open(fileobj=archive, mode="r:") as tar:
            while entry := tar.next():
                path = _inside(root, entry.name)
                if path == root or entry.isdev():
                    continue
                path.parent.mkdir(parents=True, exist_ok=True)
                if path.is_symlink() or path.is_file():
                    path.unlink()
                if entry.isdir():
                    path.mkdir(exist_ok=True)
                    directories.append((path, entry.mode & 0o777))
                elif entry.issym():
                    path.symlink_to(entry.linkname)
                elif entry.islnk():
                    if (source := _inside(root, entry.linkname)).is_symlink():
                        raise _refused(f"has the entry {entry.name!r}, which is a hard link to a link")
                    os.link(source, path)
                elif content := tar.extractfile(entry):
                    with path.open("xb") as file:
                        shutil.copyfileobj(content, file, CHUNK)
                    path.chmod(entry.mode & 0o777)
                    os.utime(path, (entry.mtime, entry.mtime))
    except tarfile.TarError as error:
        raise _refused(f"is corrupt: {error}") from error
    for path, mode in reversed(directories):
        path.chmod(mode | 0o700)  # so that the owner can download again, and delete the tree
