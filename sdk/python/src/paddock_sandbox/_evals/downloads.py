"""Bounds what an untrusted sandbox can put into a trial's directory."""

import os
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from .._local import Budget

MAX_ENTRIES = 1_000_000


@dataclass(frozen=True)
class Room:
    """How many bytes, and how many files, directories and links, a download may add."""

    size: int
    entries: int = MAX_ENTRIES

    def left_in(self, directory: Path) -> "Room":
        """Subtracts what the directory already holds."""
        sizes = [entry.stat(follow_symlinks=False).st_size if entry.is_file(follow_symlinks=False) else 0 for entry in _entries(directory)]
        return Room(max(self.size - sum(sizes), 0), max(self.entries - len(sizes), 0))

    def check_archive(self, archive: Path, source: str) -> None:
        """Raises "object_too_large" if a compressed archive would not fit when it is unpacked."""
        budget = Budget(source, self.size, self.entries)
        with tarfile.open(archive, "r:gz") as members:
            largest = 0
            for member in members:
                largest = max(largest, member.size)
                budget.take(largest if member.islnk() else member.size, 1)  # Python makes a copy if it cannot make a hard link.


def remove_outside_links(directory: Path) -> None:
    """Removes the symbolic links below a directory that lead out of it."""
    root = os.path.realpath(directory)
    while outside := [entry.path for entry in _entries(directory) if entry.is_symlink() and not _leads_into(entry.path, root)]:
        for path in outside:  # A removal can change where another link leads, so the search is repeated.
            os.unlink(path)


def _leads_into(link: str, root: str) -> bool:
    return Path(os.path.realpath(link)).is_relative_to(root)


def _entries(directory: Path) -> Iterator[os.DirEntry[str]]:
    """Yields all that is below a directory, without following links. It skips the directories that it cannot read."""
    pending = [os.fspath(directory)]
    while pending:
        try:
            with os.scandir(pending.pop()) as listing:
                entries = list(listing)
        except (FileNotFoundError, PermissionError):
            continue
        pending += [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
        yield from entries
