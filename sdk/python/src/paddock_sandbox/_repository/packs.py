"""Finds which objects of one repository the server lacks, and uploads them as a Git pack.

It compares objects and not commits, so it also finds what a rebased branch or another shallow clone has in common.
"""

import binascii
import hashlib
import shutil
from array import array
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from tempfile import TemporaryFile
from typing import IO

from .._tasks import in_thread, warn
from .git import Git, RepositoryError, unusable
from .uploads import Uploads

_MAX_PACKS = 32  # for one repository
_DELTA_BASES = 4  # how many uploaded commits git may store new files as differences from
_KEY = 20  # A pack's index has this many bytes from the start of each object's ID.


@dataclass(frozen=True)
class Pack:
    """An uploaded pack, with the fields that it has in a manifest."""

    sha256: str
    size: int
    objects: int
    index: str


@dataclass(frozen=True)
class Packed:
    packs: list[Pack]
    shallow: list[str]
    """The commits whose parents are absent."""
    surplus: bool
    """The packs also have objects that the checkout must not have."""


def _key(line: bytes) -> bytes:
    """Returns the key of a line that starts with an object's ID."""
    return binascii.a2b_hex(line[: 2 * _KEY])


class _Objects:
    """The sorted keys of a listing of objects. A set would take five times as much memory."""

    def __init__(self, listing: IO[bytes]) -> None:
        groups = defaultdict[bytes, bytearray](bytearray)
        listing.seek(0)
        for key in map(_key, listing):
            groups[key[:2]] += key
        self.count = 0
        self._groups: dict[bytes, tuple[int, bytearray]] = {}  # by their first two bytes: the position of the first key, and the keys
        for prefix, group in sorted(groups.items()):
            group[:] = b"".join(sorted(group[at : at + _KEY] for at in range(0, len(group), _KEY)))
            self._groups[prefix] = self.count, group
            self.count += len(group) // _KEY

    def position(self, key: bytes) -> int:
        """Returns -1 for a key that is absent."""
        first, group = self._groups.get(key[:2], (0, b""))
        at = group.find(key)
        return -1 if at < 0 or at % _KEY else first + at // _KEY

    def __iter__(self) -> Iterator[bytearray]:
        for _, group in self._groups.values():
            for at in range(0, len(group), _KEY):
                yield group[at : at + _KEY]


async def upload_objects(uploads: Uploads, git: Git, tips: list[str], earlier: list[list[Pack]]) -> Packed:
    """Makes the server have all that `tips` reach. It builds on the best of the lists of packs that earlier uploads had."""
    with TemporaryFile() as tips_file, TemporaryFile() as listing:
        tips_file.writelines(f"{tip}\n".encode() for tip in tips)
        await _list_objects(git, tips_file, listing)
        needed = await in_thread(_Objects, listing)
        shallow = [commit for commit in await git.shallow_boundary() if needed.position(_key(commit.encode())) >= 0]
        packer = _Packer(uploads, git, tips_file, listing, needed)
        candidates = [await packer.reusable(packs) for packs in earlier]
        packs = max([[], *candidates], key=lambda packs: (packer.count(packs), -_size(packs)))
        if packer.count(packs) == needed.count:
            return Packed(packs, shallow, packer.has_surplus(packs))
        packs = _make_room(packs)
        return Packed([*packs, await packer.upload_rest(packs)], shallow, packer.has_surplus(packs))


async def _list_objects(git: Git, tips: IO[bytes], listing: IO[bytes]) -> None:
    """Writes the objects that `tips` reach to `listing`. For a partial clone it first fetches the absent trees, and then their files."""
    with TemporaryFile() as missing:

        def split(output: IO[bytes]) -> tuple[int, bytes]:
            count, digest = 0, hashlib.sha256()
            for file in listing, missing:
                file.seek(0)
                file.truncate()
            for line in output:
                if line.startswith(b"?"):
                    count += 1
                    digest.update(line)
                    missing.write(line[1:])
                else:
                    listing.write(line)
            return count, digest.digest()

        before = b""
        while True:
            count, digest = await git.read(split, "rev-list", "--objects", "--missing=print", "--stdin", stdin=tips)
            if not count:
                return
            promisors = await git.ask("config", "--get-regexp", r"^remote\..*\.promisor$")
            remote, partial, _ = promisors.removeprefix("remote.").partition(".promisor ")
            if not partial or digest == before:
                missing.seek(0)
                message = f"{git.directory} lacks the Git object {missing.read(12).decode()}"
                raise unusable(message, "check the repository with `git fsck`, or clone it again")
            before = digest
            warn(f"{git.directory} is a partial clone; fetching {count} objects from {remote}")
            await _fetch(git, remote, missing)


async def _fetch(git: Git, remote: str, objects: IO[bytes]) -> None:
    settings = "-c fetch.negotiationAlgorithm=noop -c http.lowSpeedLimit=1 -c http.lowSpeedTime=300"  # Git would wait forever for a silent server.
    options = "--quiet --no-tags --no-write-fetch-head --no-recurse-submodules --no-auto-gc --filter=blob:none --stdin"
    try:
        await git.text(*settings.split(), "fetch", *options.split(), "--", remote, stdin=objects)
    except RepositoryError as error:
        remedy = "use a full or shallow clone, or pass the https:// URL of the repository as `repository`"
        raise unusable(f"cannot complete the partial clone in {git.directory}", remedy, error.cause) from None


def _size(packs: list[Pack]) -> int:
    return sum(pack.size for pack in packs)


def _make_room(packs: list[Pack]) -> list[Pack]:
    """Drops the small packs at the end of a full list. Their objects go into the next pack."""
    if len(packs) < _MAX_PACKS:
        return packs
    keep = len(packs) - 1
    while keep > 1 and packs[keep - 1].size <= 2 * _size(packs[keep:]):
        keep -= 1
    return packs[:keep]


class _Packer:
    def __init__(self, uploads: Uploads, git: Git, tips: IO[bytes], listing: IO[bytes], needed: _Objects) -> None:
        self._uploads, self._git, self._tips, self._listing, self._needed = uploads, git, tips, listing, needed
        self._matches: dict[Pack, array[int]] = {}  # the positions of the needed objects that each uploaded pack has
        self._size_on_disk = 0  # of the needed objects, once it is measured

    def count(self, packs: list[Pack]) -> int:
        """Returns how many of the needed objects the packs have."""
        return sum(len(self._matches[pack]) for pack in packs)

    def has_surplus(self, packs: list[Pack]) -> bool:
        return any(len(self._matches[pack]) < pack.objects for pack in packs)

    async def reusable(self, earlier: list[Pack]) -> list[Pack]:
        """Returns the start of an earlier upload's packs that is worth building on."""
        packs = []
        for pack in earlier:
            if not await self._match(pack):
                break
            packs.append(pack)
        if self.has_surplus(packs) and not self._size_on_disk:
            self._size_on_disk = int(await self._git.text("rev-list", "--objects", "--disk-usage", "--stdin", stdin=self._tips))
        # The sandbox receives whole packs, so they must not be mostly waste.
        largest = 2 * self._size_on_disk + (1 << 20)
        while packs and (not self.count(packs[-1:]) or (self.has_surplus(packs) and _size(packs) > largest)):
            packs.pop()
        return packs

    async def _match(self, pack: Pack) -> bool:
        """Reads which of the needed objects an uploaded pack has. It returns False if the server no longer has the pack."""
        if pack in self._matches:
            return True
        if not await self._uploads.has(pack.sha256) or not await self._uploads.has(pack.index):
            return False
        with TemporaryFile() as index:
            await self._uploads.download(pack.index, index)
            positions = map(self._needed.position, iter(lambda: index.read(_KEY), b""))
            self._matches[pack] = await in_thread(lambda: array("i", (position for position in positions if position >= 0)))
        return True

    async def upload_rest(self, reused: list[Pack]) -> Pack:
        """Uploads the needed objects that the reused packs lack."""
        with TemporaryFile() as wanted, TemporaryFile() as index, TemporaryFile() as content:
            objects = await in_thread(self._select, reused, wanted, index)
            command = ("pack-objects", "--quiet", "--stdout", "--delta-base-offset")
            await self._git.read(lambda output: shutil.copyfileobj(output, content), *command, stdin=wanted)
            digest, size = await self._uploads.add(content)
            return Pack(digest, size, objects, (await self._uploads.add(index))[0])

    def _select(self, reused: list[Pack], wanted: IO[bytes], index: IO[bytes]) -> int:
        """Writes the input of `git pack-objects` and the new pack's index, and returns the number of its objects."""
        stored = bytearray(self._needed.count)
        for pack in reused:
            for position in self._matches[pack]:
                stored[position] = True
        bases = 0
        self._listing.seek(0)
        for line in self._listing:
            is_commit = b" " not in line
            if not stored[self._needed.position(_key(line))]:
                wanted.write(line[:-1][:500] + b"\n")  # The path after the ID only helps git to find similar files.
            elif is_commit and bases < _DELTA_BASES:
                bases += 1
                wanted.write(b"-" + line)
        index.writelines(key for key, is_stored in zip(self._needed, stored, strict=True) if not is_stored)
        return stored.count(False)
