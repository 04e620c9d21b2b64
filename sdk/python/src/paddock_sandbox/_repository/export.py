"""Uploads a commit with its history, submodules and LFS files, and the manifest that lists those parts."""

import asyncio
import dataclasses
import io
import json
import os
import posixpath
import re
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from .._errors import InvalidError, NotFoundError, PaddockError
from .._http import Json
from .._tasks import in_thread, warn
from .git import Git, RepositoryError, as_unicode, list_paths, unusable
from .packs import Pack, upload_objects
from .refs import HEADS, choose_refs, repository_keys
from .tree import LFSFile, Submodule, scan_tree
from .uploads import Uploads, digest_of

_MAGIC = b"# v1 paddock repository\n"
_MAX_MANIFEST = 8 << 20
_MAX_SUBMODULES, _MAX_NESTING = 500, 8


async def export(uploads: Uploads, git: Git, branch: str, commit: str, visible: bool) -> str:
    """Uploads what the server lacks, and returns the URL that a run can start from. `branch` is empty for a tag.

    With `visible`, the user expects the files of the working tree, so it is an error to leave out any that this clone has.
    """
    top = await git.ask("rev-parse", "--show-toplevel") or git.directory  # A bare repository has no work tree.
    git = git.at(top, GIT_NO_REPLACE_OBJECTS="1", GIT_GRAFT_FILE="/nonexistent")
    keys = await repository_keys(git, commit)
    parts = _Parts(uploads, await _earlier_packs(uploads, keys))
    await parts.add_repository(git, "", branch, commit, 0)
    for omission in parts.omissions:
        if visible:
            raise unusable(omission, 'pass ref="HEAD" to go on without them')
        warn(omission)
    manifest = _encode(_without_empty({"keys": keys, "repositories": parts.repositories, "lfs": sorted(parts.lfs)}))
    if len(manifest) > _MAX_MANIFEST:
        remedy = "pass the https:// URL of the repository as `repository`"
        raise InvalidError("object_too_large", "the repository has too many tags or LFS files to upload", remedy)
    digest, _ = await uploads.add(manifest)
    return f"paddock-upload://{digest}"


def _without_empty(fields: Json) -> Json:
    return {name: value for name, value in fields.items() if value}


def _encode(manifest: Json) -> bytes:
    """Returns the same bytes as the CLI, whose JSON escapes a few more characters than Python's."""
    text = as_unicode(json.dumps(manifest, ensure_ascii=False, separators=(",", ":")))
    return _MAGIC + re.sub("[<>&\u2028\u2029]", lambda match: f"\\u{ord(match[0]):04x}", text).encode()


async def _earlier_packs(uploads: Uploads, keys: list[str]) -> dict[str, list[list[Pack]]]:
    """Returns the packs that each recent upload had for the repository, whose path is empty, and for the path of each submodule."""
    found = defaultdict[str, list[list[Pack]]](list)
    for digest in dict.fromkeys([digest for key in keys for digest in await uploads.recent(key)]):
        # The server may just have removed the manifest, or a later release may have written it in another form.
        with suppress(NotFoundError, ValueError, LookupError, TypeError, AttributeError):
            content = io.BytesIO()
            await uploads.download(digest, content)
            for repository in json.loads(content.getvalue().removeprefix(_MAGIC))["repositories"]:
                packs = [Pack(pack["sha256"], pack["size"], pack["objects"], pack["index"]) for pack in repository["packs"]]
                found[repository.get("path", "")].append(packs)
    return found


class _Parts:
    """Uploads the parts of a manifest, and notes each that it must leave out."""

    def __init__(self, uploads: Uploads, earlier: dict[str, list[list[Pack]]]) -> None:
        self._uploads, self._earlier = uploads, earlier
        self.repositories: list[Json] = []
        self.lfs: set[str] = set()  # the OIDs that the server has
        self.omissions: list[str] = []  # what this clone has and the upload lacks

    async def add_repository(self, git: Git, path: str, branch: str, commit: str, depth: int) -> None:
        """Adds the repository that is at `path` in the checkout, and its submodules."""
        refs = await choose_refs(git, branch, commit)
        packed = await upload_objects(self._uploads, git, refs.tips(), self._earlier.get(as_unicode(path), []))
        tree = await scan_tree(git, commit)
        default_tip = refs.by_name.get(HEADS + refs.default_branch, commit)
        on_default_branch = (await scan_tree(git, default_tip)).lfs_files if not path and default_tip != commit else []
        await self._add_lfs(git, path, tree.lfs_files + on_default_branch)
        if missing := [posixpath.join(path, file.path) for file in tree.lfs_files if file.oid not in self.lfs]:
            warn(f"these LFS files stay pointers: {list_paths(missing, len(missing))}; if this clone lacks their content, run `git lfs fetch`")
        entry = {
            "path": path,
            "head": commit,
            "branch": branch,
            "default": refs.default_branch,
            "refs": {name: refs.by_name[name] for name in sorted(refs.by_name, key=os.fsencode)},
            "shallow": packed.shallow,
            "packs": [dataclasses.asdict(pack) for pack in packed.packs],
            "surplus": packed.surplus,
        }
        self.repositories.append(_without_empty(entry))
        for submodule in tree.submodules:
            where = posixpath.join(path, submodule.path)
            if reason := await self._add_submodule(git, submodule, where, depth + 1):
                warn(f"submodule {where} is not included: {reason}")

    async def _add_submodule(self, parent: Git, submodule: Submodule, path: str, depth: int) -> str:
        """Returns the reason if this clone lacks a submodule that the checkout should have."""
        if not submodule.name:
            return ".gitmodules has no valid entry for it"
        if as_unicode(path).encode() != os.fsencode(path):
            self.omissions.append(f"submodule {path} is not included: its path is not UTF-8")
            return ""
        git = parent.at(os.path.join(parent.directory, submodule.path), GIT_DIR=".git", GIT_WORK_TREE=".")
        if not await git.commit(submodule.commit):  # The submodule may be cloned without being checked out here.
            git = git.at(os.path.join(await parent.shared_directory(), "modules", submodule.name), GIT_DIR=".")
            if not await git.commit(submodule.commit):
                return (
                    "" if submodule.skipped else f"this clone lacks its commit {submodule.commit[:12]}; run `git submodule update --init --recursive`"
                )
        if depth > _MAX_NESTING or len(self.repositories) > _MAX_SUBMODULES:
            self.omissions.append(f"submodule {path} is not included: the limit is {_MAX_SUBMODULES} submodules, {_MAX_NESTING} deep")
            return ""
        repositories, lfs = list(self.repositories), set(self.lfs)
        try:
            await self.add_repository(git, path, "", submodule.commit, depth)
        except RepositoryError as error:
            self.repositories, self.lfs = repositories, lfs
            self.omissions.append(f"submodule {path} is not included: {error}")
        return ""

    async def _add_lfs(self, git: Git, path: str, files: list[LFSFile]) -> None:
        """Uploads the LFS files that the server lacks and this clone has."""
        by_oid = dict[str, LFSFile]()
        for file in files:
            by_oid.setdefault(file.oid, file)
        wanted = [oid for oid in by_oid if oid not in self.lfs]
        if not wanted:
            return
        for start in range(0, len(wanted), 8):
            some = wanted[start : start + 8]
            for oid, stored in zip(some, await asyncio.gather(*map(self._uploads.has, some), return_exceptions=True), strict=True):
                if isinstance(stored, BaseException):
                    raise stored
                if stored:
                    self.lfs.add(oid)
        storage = os.path.join(await git.shared_directory(), await git.config("lfs.storage") or "lfs", "objects")
        for oid, file in by_oid.items():
            try:
                for place in os.path.join(storage, oid[:2], oid[2:4], oid), os.path.join(git.directory, file.path):
                    if oid not in self.lfs and await self._upload_lfs(place, file):
                        self.lfs.add(oid)
            except PaddockError as error:
                if error.code != "object_too_large":
                    raise
                self.omissions.append(f"the LFS file {posixpath.join(path, file.path)} exceeds the server's objects.max_upload_mib")

    async def _upload_lfs(self, place: str, file: LFSFile) -> bool:
        """Uploads the file at `place` if it has the content that the pointer names."""
        try:
            if await in_thread(os.path.getsize, place) != file.size:  # This also excludes a pipe or a device, which could block.
                return False
            content = await in_thread(Path(place).open, "rb")
        except OSError:
            return False
        with content:
            if await in_thread(digest_of, content) != (file.oid, file.size):
                return False
            await self._uploads.put(content, file.oid, file.size)
        return True
