"""Finds where downloaded symbolic links lead, and keeps later downloads from writing through the unsafe ones.

The CLI applies the same rules, in internal/platform/treetar/links.go, and each recognizes the other's marks.
"""

import os
import stat
import time
from collections.abc import Callable

from ._errors import invalid

# A link that a download must not follow has this many nanoseconds in its modification time. The time is the only
# attribute of a link that an ordinary user can set.
_MARK = 100
_MAX_STEPS = 256  # This bounds the names that are looked up to find where one link leads.
_MAX_FOLLOWED = 64  # No system follows this many links for one path.

Name = tuple[str, ...]  # the parts of a path below the target directory


def marked_time(seconds: int) -> int:
    """Returns a link's time in nanoseconds, with the mark. A file system would round a time that it cannot store, and so remove the mark."""
    return (seconds if 0 < seconds < 2**31 - 1 else int(time.time())) * 10**9 + _MARK


def check_target(target: str) -> None:
    """Raises an error if the local path leads through a link that an earlier download has marked."""
    if os.name == "nt":
        return  # Links have no marks there.
    at, rest, followed = "/" if target.startswith("/") else ".", target, 0
    while rest and followed < _MAX_FOLLOWED:
        part, _, rest = rest.partition("/")
        path = os.path.normpath(os.path.join(at, part))
        try:
            to, status = os.readlink(path), os.lstat(path)
        except OSError:
            at = path
            continue
        if status.st_mtime_ns % 10**9 == _MARK:
            raise invalid(
                f"the target leads through the symbolic link {path!r} -> {to!r}, which an earlier download left",
                "remove the link, or name the place that it leads to if you trust it",
            )
        followed += 1
        rest = f"{to}/{rest}"
        if to.startswith("/"):
            at = "/"


class LinkWalk:
    """Finds where one link below root will lead. `planned` gives the target of a link that does not exist yet."""

    def __init__(self, root: str, planned: Callable[[Name], str | None], link: Name) -> None:
        self.outside = False  # The link leaves root, or the walk could not find out.
        self.unstable = False  # A ".." follows a name that a later download could replace, and so redirect the link.
        self._root, self._planned, self._steps = root, planned, 0
        try:
            self._follow(link, self._target(link) or ".", ())
        except OSError:
            self.outside = True

    def _follow(self, link: Name, target: str, active: tuple[Name, ...]) -> Name | None:
        """Returns the name that a link leads to, or None for a loop and for a link that leads outside."""
        if link in active:
            return None
        parts = target.replace(os.sep, "/").split("/")
        if not parts[0] or os.path.splitdrive(target)[0]:
            self.outside = True
            return None
        at, after_name, after_link = link[:-1], False, False
        for part in parts:
            self._steps += 1
            if self._steps > _MAX_STEPS or (part == ".." and not at):
                self.outside = True
                return None
            if part == "..":
                self.unstable = self.unstable or after_link or (after_name and not self._has_entries(at))
                at = at[:-1]
            elif part not in ("", "."):
                at, after_name = (*at, part), True
                if (following := self._target(at)) is not None:
                    if (reached := self._follow(at, following, (*active, link))) is None:
                        return None
                    at, after_link = reached, True
        return at

    def _target(self, name: Name) -> str | None:
        if (target := self._planned(name)) is not None:
            return target
        path = os.path.join(self._root, *name)
        try:
            return os.readlink(path) if stat.S_ISLNK(os.lstat(path).st_mode) else None
        except (FileNotFoundError, NotADirectoryError):
            return None

    def _has_entries(self, name: Name) -> bool:
        """A non-empty directory is the only thing that no download replaces."""
        try:
            with os.scandir(os.path.join(self._root, *name)) as entries:
                return any(entries)
        except OSError:
            return False
