"""Finds what a commit needs besides Git objects: its submodules and its Git LFS files."""

import os
import posixpath
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from tempfile import TemporaryFile
from typing import IO
from urllib.parse import quote, unquote_to_bytes

from .git import Git, RepositoryError, records, unusable

_MAX_SETTINGS = 4 << 20  # bytes of .gitattributes or .gitmodules
_POINTER_SIZES = range(100, 1025)

# Pointers with extensions do not match, because only another program can decode their content.
_POINTER = re.compile(
    rb"[\r\n]*version https://(?:git-lfs|hawser)\.github\.com/spec/v1[\r\n]+oid sha256:([0-9a-f]{64})[\r\n]+size \+?0*([1-9]\d{0,17})[\r\n]*"
)


@dataclass(frozen=True)
class Submodule:
    path: str
    commit: str
    name: str
    """It is empty unless .gitmodules has a valid entry for the path."""
    skipped: bool
    """The entry has `update = none`."""


@dataclass(frozen=True)
class LFSFile:
    path: str
    oid: str
    size: int


@dataclass(frozen=True)
class Tree:
    submodules: list[Submodule]
    lfs_files: list[LFSFile]


async def scan_tree(git: Git, commit: str) -> Tree:
    with TemporaryFile() as attributes, TemporaryFile() as small_files:
        links, modules_file = dict[str, str](), ""

        def sort_entries(output: IO[bytes]) -> None:
            nonlocal modules_file
            for entry in records(output, b"\0"):
                info, _, path = entry.partition("\t")
                mode, kind, object_id, digits = info.split()
                size = int(digits) if digits.isdigit() else 0
                if not _is_below(path):
                    continue
                if kind == "commit":
                    links[path] = object_id
                elif not mode.startswith("100") or size > _MAX_SETTINGS:
                    continue
                elif path == ".gitmodules":
                    modules_file = object_id
                elif posixpath.basename(path) == ".gitattributes":
                    attributes.write(f"{object_id}\n".encode())
                elif size in _POINTER_SIZES:
                    small_files.write(f"{object_id} {quote(os.fsencode(path))}\n".encode())

        await git.read(sort_entries, "ls-tree", "-r", "-l", "-z", "--full-tree", commit)
        submodules = await _describe_submodules(git, links, modules_file) if links else []
        read_blobs = ("cat-file", "--buffer", "--batch=%(objectsize) %(rest)")
        uses_lfs = await git.read(lambda output: sum(b"filter=lfs" in data for _, data in _blobs(output)), *read_blobs, stdin=attributes)
        return Tree(submodules, await git.read(_pointers, *read_blobs, stdin=small_files) if uses_lfs else [])


def _is_below(path: str) -> bool:
    """Reports whether a path stays below the directory that it starts from."""
    return not {"", ".", ".."} & set(path.split("/"))


def _blobs(output: IO[bytes]) -> Iterator[tuple[str, bytes]]:
    while header := output.readline():
        size, _, path = header.rstrip().partition(b" ")
        if path == b"missing" and len(size) >= 40:  # Git prints the ID of an object that it cannot read, in place of its size.
            raise unusable(f"the Git object {size[:12].decode()} is damaged", "check the repository with `git fsck`, or clone it again")
        yield os.fsdecode(unquote_to_bytes(path)), output.read(int(size) + 1)[:-1]


def _pointers(output: IO[bytes]) -> list[LFSFile]:
    return [LFSFile(path, pointer[1].decode(), int(pointer[2])) for path, data in _blobs(output) if (pointer := _POINTER.fullmatch(data))]


async def _describe_submodules(git: Git, links: dict[str, str], modules_file: str) -> list[Submodule]:
    settings = dict[str, str]()

    def read(output: IO[bytes]) -> None:
        for setting in records(output, b"\0"):
            key, _, value = setting.partition("\n")
            settings[key] = value

    if modules_file:
        with suppress(RepositoryError):  # The settings before a malformed one still count.
            await git.read(read, "config", "--no-includes", "--null", "--list", "--blob", modules_file)
    names = dict[str, str]()  # by path
    for key, value in settings.items():
        entry = re.fullmatch(r"submodule\.(.*)\.path", key)
        if entry and _is_below(posixpath.normpath(entry[1])) and ".." not in entry[1].split("/"):
            path = posixpath.normpath(value)
            names[path] = max(entry[1], names.get(path, ""))
    return [
        Submodule(path, commit, names.get(path, ""), skipped=settings.get(f"submodule.{names.get(path, '')}.update") == "none")
        for path, commit in links.items()
    ]
