"""Merges an untrusted archive into a local directory, by the rules of `paddock sandbox cp`. It writes nothing outside that directory."""

import errno
import os
import re
import shutil
import stat
import sys
import tarfile
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field

from ._links import LinkWalk, Name, check_target, marked_time
from ._local import Budget, SparseWriter, create, part_name
from ._receive import FAILURES, Feed, Steps
from ._tarstream import Entry, next_entry, read_content, refused

_MAX_NAME = 4096
_MAX_DEPTH = 512
_LINKS_PER_STEP = 100
# On Windows, such a name is a path, a device, or another spelling of a different name.
_NOT_ON_WINDOWS = re.compile(r"[\\:]|[. ]$|^(con|conin\$|conout\$|prn|aux|nul|(com|lpt)[0-9¹²³]) *(\.|$)", re.IGNORECASE)


class _Directory:
    """An open directory. Its descriptor keeps a write inside it even if another download replaces a parent by a link.

    Windows has no such descriptors, so `fd` is None there, and `at` returns a whole path.
    """

    def __init__(self, name: str, parent: "_Directory | None" = None) -> None:
        self._path: str = os.path.join(parent._path, name) if parent else name
        self.fd: int | None = None
        if sys.platform != "win32":
            self.fd = os.open(name, os.O_RDONLY | os.O_DIRECTORY | (os.O_NOFOLLOW if parent else 0), dir_fd=parent.fd if parent else None)

    def close(self) -> None:
        fd, self.fd = self.fd, None
        if fd is not None:
            os.close(fd)

    def at(self, name: str) -> str:
        return os.path.join(self._path, name) if sys.platform == "win32" else name

    def status(self, name: str) -> os.stat_result | None:
        try:
            return os.lstat(self.at(name), dir_fd=self.fd)
        except FileNotFoundError:
            return None

    def touch(self, name: str, nanoseconds: int) -> None:
        """Sets a time, and does not follow a link. Windows cannot set the time of a link."""
        if nanoseconds:
            with suppress(OverflowError):
                if sys.platform != "win32":
                    os.utime(name, ns=(nanoseconds, nanoseconds), dir_fd=self.fd, follow_symlinks=False)
                elif not os.path.islink(self.at(name)):
                    os.utime(self.at(name), ns=(nanoseconds, nanoseconds))

    def set_mode(self, mode: int) -> None:
        if self.fd is not None:
            os.chmod(self.fd, mode)

    @contextmanager
    def replacing(self, name: str, entry: Entry) -> Iterator[str]:
        """Yields the name at which to create an entry. An existing file, link or empty directory stays until that is complete."""
        old = self.status(name)
        part = part_name() if old else name
        try:
            yield part
            if old and stat.S_ISDIR(old.st_mode):
                self._remove_empty(name, entry)
            if old:
                os.replace(self.at(part), self.at(name), src_dir_fd=self.fd, dst_dir_fd=self.fd)
        except FAILURES as error:
            if not isinstance(error, FileExistsError):  # Otherwise another program has just created the file.
                with suppress(OSError):
                    os.unlink(self.at(part), dir_fd=self.fd)
            raise

    def _remove_empty(self, name: str, entry: Entry) -> None:
        try:
            os.rmdir(self.at(name), dir_fd=self.fd)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                raise
            raise refused(f"has the entry {entry.name!r}, which would replace a non-empty directory", "remove that directory first") from None


def _split(name: str) -> Name:
    parts = tuple(part for part in name.split("/") if part not in ("", "."))
    if not name or name[0] == "/" or ".." in parts or "\0" in name:
        raise refused(f"has the name {name[:200]!r}, which is not inside the directory")
    if len(name) > _MAX_NAME or len(parts) > _MAX_DEPTH:
        raise refused(f"has the name {name[:200]!r}..., which is too long or too deep")
    if os.name == "nt" and any(map(_NOT_ON_WINDOWS.search, parts)):
        raise refused(f"has the name {name[:200]!r}, which Windows does not allow")
    return parts


@dataclass
class TreeTarget:
    """The local directory of a download. A failure removes it if the download has created it."""

    path: str
    outside_links: bool = False
    left_out: dict[str, str] = field(default_factory=dict)  # the links that may lead outside, with their targets

    def store(self, feed: Feed, budget: Budget) -> Steps[None]:
        check_target(self.path)
        created = True
        try:
            os.makedirs(self.path)
        except FileExistsError:
            created = False
        try:
            with closing(_Directory(self.path)) as root, closing(_Unpacker(self, root, created, budget)) as unpacker:
                yield from unpacker.run(feed)
        except FAILURES:
            if created:
                shutil.rmtree(self.path, ignore_errors=True)
                self.left_out.clear()
            raise


class _Unpacker:
    def __init__(self, target: TreeTarget, root: _Directory, created: bool, budget: Budget) -> None:
        self._target, self._root, self._created, self._budget = target, root, created, budget
        self._current: tuple[Name, _Directory] = (), root  # Most entries have the same parent as the one before.
        self._directories: dict[Name, tuple[int, int]] = {}  # These get their modes and times last, so that read-only ones can be filled.
        self._links: dict[Name, Entry] = {}  # These are created last, when it is known where each leads.

    def close(self) -> None:
        self._enter((), self._root)

    def run(self, feed: Feed) -> Steps[None]:
        try:
            is_first = True
            while entry := (yield from next_entry(feed)):
                name = _split(entry.name)
                self._budget.take(entry.size, 0 if is_first and not name else 1)
                is_first = False
                self._links.pop(name, None)  # A later entry replaces an earlier one.
                with self._naming(name):
                    yield from self._add(name, entry, feed)
            yield from self._create_links()
        except FAILURES:
            if not self._created:  # Otherwise the target is removed, which read-only directories would prevent.
                with suppress(Exception):
                    self._finish()
            raise
        self._finish()

    @contextmanager
    def _naming(self, name: Name) -> Iterator[None]:
        """Gives a local error the whole path of the entry."""
        try:
            yield
        except OSError as error:
            raise OSError(error.errno, error.strerror, os.path.join(self._target.path, *name)) from None

    def _add(self, name: Name, entry: Entry, feed: Feed) -> Steps[None]:
        if entry.kind == tarfile.DIRTYPE:
            return self._directory(name, entry) if name else self._top(entry)
        if not name:
            raise refused("is not that of a directory")
        parent = self._open(name[:-1], make_missing=True)
        if entry.kind == tarfile.REGTYPE:
            with parent.replacing(name[-1], entry) as part:
                with create(parent.at(part), 0o600, parent.fd) as file:
                    writer = SparseWriter(file)
                    yield from read_content(feed, entry, writer.write)
                    writer.finish()
                    os.chmod(parent.at(part) if parent.fd is None else file.fileno(), entry.mode)
                parent.touch(part, entry.time * 10**9)
        elif entry.kind == tarfile.SYMTYPE:
            if not 0 < len(entry.link) <= _MAX_NAME or "\0" in entry.link:
                raise refused(f"has the link {entry.name!r}, whose target is empty, invalid or too long")
            self._links[name] = entry
        elif entry.kind != tarfile.LNKTYPE:
            raise refused(f"has the entry {entry.name!r}, which is a device, a pipe or of an unknown type")
        elif (source := _split(entry.link)) in self._links:
            self._links[name] = self._links[source]
        else:
            self._hard_link(source, name, entry, stat.S_IFREG)

    def _enter(self, name: Name, directory: _Directory) -> None:
        previous = self._current[1]
        self._current = name, directory
        if previous is not self._root:
            previous.close()

    def _open(self, name: Name, *, make_missing: bool = False) -> _Directory:
        """Returns a directory without following a link. It stays open until the next call."""
        if name[: len(self._current[0])] != self._current[0]:
            self._enter((), self._root)
        while self._current[0] != name:
            parent, child = self._current[1], name[: len(self._current[0]) + 1]
            status = parent.status(child[-1])
            if child in self._links or not (stat.S_ISDIR(status.st_mode) if status else make_missing):
                raise refused(f"has an entry below {'/'.join(child)!r}, which is a symbolic link or is not a directory")
            if not status:
                self._budget.take(0, 1)
                os.mkdir(parent.at(child[-1]), 0o755, dir_fd=parent.fd)
            self._enter(child, _Directory(child[-1], parent))
        return self._current[1]

    def _top(self, entry: Entry) -> None:
        mode = stat.S_IMODE(os.stat(self._target.path).st_mode)
        if self._created:
            self._directories[()] = entry.mode & mode, entry.time  # Without the umask, a copy of /tmp would be open to everyone.
        elif not (mode | entry.mode) & 0o200:  # An earlier download of this read-only directory may have created the target.
            self._directories[()] = mode, 0
            with suppress(OSError):
                self._root.set_mode(mode | 0o200)

    def _directory(self, name: Name, entry: Entry) -> None:
        parent = self._open(name[:-1], make_missing=True)
        old, path = parent.status(name[-1]), parent.at(name[-1])
        if old and not stat.S_ISDIR(old.st_mode):
            os.unlink(path, dir_fd=parent.fd)
            old = None
        if not old:
            with suppress(FileExistsError):  # Another download has just created it.
                os.mkdir(path, 0o777 if os.name == "nt" else 0o700, dir_fd=parent.fd)
        elif old.st_mode & 0o700 != 0o700:
            self._unlock(parent, name, stat.S_IMODE(old.st_mode))
        self._directories[name] = entry.mode, entry.time

    def _unlock(self, parent: _Directory, name: Name, mode: int) -> None:
        """Lets the owner fill an existing read-only directory. If this fails, an entry in the directory reports why."""
        with suppress(OSError, NotImplementedError, ValueError):
            if mode & 0o400:
                self._open(name).set_mode(mode | 0o700)
            else:  # The directory cannot be opened. Not every system supports this call.
                os.chmod(parent.at(name[-1]), mode | 0o700, dir_fd=parent.fd, follow_symlinks=False)

    def _hard_link(self, source: Name, name: Name, entry: Entry, kind: int) -> None:
        with closing(_Directory(".", self._open(source[:-1]))) as origin:
            status = origin.status(source[-1]) if source and source != name else None
            if not status or stat.S_IFMT(status.st_mode) != kind:
                raise refused(f"has the hard link {entry.name!r}, whose target is not a file in the directory")
            parent = self._open(name[:-1])
            if (old := parent.status(name[-1])) and os.path.samestat(old, status):
                return  # A rename would keep both names.
            with parent.replacing(name[-1], entry) as part:
                follow = os.link not in os.supports_follow_symlinks  # Only the default is allowed then.
                os.link(origin.at(source[-1]), parent.at(part), src_dir_fd=origin.fd, dst_dir_fd=parent.fd, follow_symlinks=follow)

    def _planned(self, name: Name) -> str | None:
        return self._links[name].link if name in self._links else None

    def _create_links(self) -> Steps[None]:
        first_names: dict[Entry, Name] = {}  # Names that share an entry are hard links to one link.
        for count, name in enumerate(sorted(self._links), 1):
            if count % _LINKS_PER_STEP == 0:
                yield False
            entry, walk = self._links[name], LinkWalk(self._target.path, self._planned, name)
            is_unsafe = walk.outside or walk.unstable
            if is_unsafe and not self._target.outside_links:
                self._target.left_out["/".join(name)] = entry.link
                continue
            with self._naming(name):
                if entry in first_names:
                    self._hard_link(first_names[entry], name, entry, stat.S_IFLNK)
                else:
                    first_names[entry] = name
                    parent = self._open(name[:-1])
                    with parent.replacing(name[-1], entry) as part:
                        os.symlink(entry.link, parent.at(part), dir_fd=parent.fd)
                        parent.touch(part, entry.time * 10**9)
                if is_unsafe:
                    self._open(name[:-1]).touch(name[-1], marked_time(entry.time))

    def _finish(self) -> None:
        self._links.clear()
        for name, (mode, time) in reversed(self._directories.items()):
            with self._naming(name):
                if name and not ((status := self._open(name[:-1]).status(name[-1])) and stat.S_ISDIR(status.st_mode)):
                    continue  # A later entry has replaced it.
                directory = self._open(name)
                directory.touch(".", time * 10**9)
                directory.set_mode(mode)
