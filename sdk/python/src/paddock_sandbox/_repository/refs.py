"""Chooses the branches and tags to upload, and computes the keys by which other clones find the upload."""

import hashlib
import os
import posixpath
from dataclasses import dataclass
from urllib.parse import quote, unquote, urlsplit

from .git import Git, records

HEADS, ORIGIN, TAGS = "refs/heads/", "refs/remotes/origin/", "refs/tags/"


@dataclass(frozen=True)
class Refs:
    head: str
    default_branch: str
    by_name: dict[str, str]

    def tips(self) -> list[str]:
        return sorted({self.head, *self.by_name.values()})


async def choose_refs(git: Git, branch: str, head: str) -> Refs:
    """Chooses the branch of `head`, if it has one, the default branch, and the tags in their history or in that of the remote's branches.

    Other branches may be private, so they are left out.
    """
    remote = f"refs/remotes/{await _main_remote(git)}/"
    known, chosen = await _list(git, HEADS, remote), dict[str, str]()

    def add(name: str) -> bool:
        local, tracking = known.get(HEADS + name, ""), known.get(remote + name, "")
        if local or tracking:
            chosen[HEADS + name], chosen[ORIGIN + name] = local or tracking, tracking or local
        return bool(local or tracking)

    if branch:
        known[HEADS + branch] = head
        add(branch)
    default = (await git.ask("symbolic-ref", "--quiet", remote + "HEAD")).removeprefix(remote)
    if not add(default):
        default = ""
    # The remote's HEAD may be only what another local clone had checked out, so a conventional branch is added as well.
    for name in "main", "master", await git.config("init.defaultBranch"), "trunk", "develop":
        if add(name):
            default = default or name
            break
    tips = sorted({head, *chosen.values(), *(tip for name, tip in known.items() if name.startswith(remote))})
    for start in range(0, len(tips), 500):  # The length of a command line is limited.
        chosen |= await _list(git, *(f"--merged={tip}" for tip in tips[start : start + 500]), TAGS)
    return Refs(head, default or branch, chosen)


async def _list(git: Git, *args: str) -> dict[str, str]:
    command = ("for-each-ref", "--format=%(refname) %(objectname)", *args)
    return await git.read(lambda output: dict(line.split(" ") for line in records(output, b"\n")), *command)


async def _main_remote(git: Git) -> str:
    """Returns the name of the remote that the sandbox knows as origin."""
    names = (await git.ask("remote")).split()
    return names[0] if names and "origin" not in names else "origin"


async def repository_keys(git: Git, head: str) -> list[str]:
    """Returns the digests of where the repository came from and of its first commit. The first key identifies the repository.

    A server's address identifies it best, because forks share a first commit and shallow clones lack it.
    """
    root = await git.text("rev-list", "--first-parent", "--max-parents=0", head, "--")
    place = await git.config(f"remote.{await _main_remote(git)}.url") or await git.shared_directory()
    url = urlsplit(https_url(place))
    if url.netloc:
        place = url.netloc.lower() + unquote(url.path, errors="surrogateescape")
    keys = [posixpath.normpath(posixpath.normpath(place.removeprefix("file://")).removesuffix(".git"))]
    if root not in await git.shallow_boundary():
        keys.insert(1 if url.netloc else 0, root)
    return [hashlib.sha256(os.fsencode(key)).hexdigest() for key in keys]


def https_url(address: str) -> str:
    """Returns the https URL at which a Git host usually serves a repository, without any login. For a local path it returns an empty string."""
    host, colon, path = address.partition(":")
    if colon and "/" not in host and not path.startswith(("//", ":")):
        address = f"ssh://{host}/{path.removeprefix('/')}"
    try:
        url = urlsplit(address)
        port = url.port
    except ValueError:
        return ""
    if not url.hostname or url.scheme not in ("https", "http", "git", "ssh", "git+ssh"):
        return ""
    host = url.netloc.rpartition("@")[2]
    if url.scheme != "https":
        host = host.removesuffix(":" if port is None else f":{port}")
    return f"https://{host}" + quote(os.fsencode(url.path), safe="/%!$&'()*+,:;=@[]")
