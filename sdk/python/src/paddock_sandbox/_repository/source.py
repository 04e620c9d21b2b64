"""Turns the path and the ref in a request into a source that the server can read."""

import errno
import os
import re
from dataclasses import dataclass
from typing import IO

from .._errors import InvalidError, NotFoundError, UnavailableError
from .._http import Json, Transport
from .._output import printable
from .._tasks import in_thread, warn
from .._wire import encode
from .export import export
from .git import Git, RepositoryError, as_unicode, list_paths, records, unusable
from .refs import HEADS, ORIGIN, TAGS, https_url
from .uploads import Uploads

_PASS_A_CLONE = "pass an https:// URL or the path of a local clone as `repository`"

# This matches git's short form of an ssh URL, and a URL without its scheme.
_LIKE_A_URL = re.compile(r"[^/]+:|[\w-]+(\.[\w-]+)+/")


@dataclass(frozen=True)
class _Source:
    ref: str
    commit: str
    is_tag: bool = False
    visible: bool = False  # the user expects the files of the working tree


async def resolve(http: Transport, tenant_path: str, body: Json) -> Json:
    """Returns the request to send for a run. If its repository is a local path, this uploads what the server lacks."""
    repository = body.get("repository")
    if not repository or ("://" in repository and not repository.startswith("file://")):
        return body
    try:
        git = await _open(repository)
        source = await _find(git, body.get("ref"))
        if source.visible:
            await _check_committed(git)
        publish = encode(body.get("publish"))
        if publish is not None and not publish.get("disabled"):
            url, ref = await _upstream(git, source)
        else:
            url = await export(Uploads(http, tenant_path), git, "" if source.is_tag else source.ref, source.commit, source.visible)
            ref = source.ref
        found = {"repository": url, "ref": ref, "repositoryName": await _name(git)}
        found |= {"gitName": await git.config("user.name"), "gitEmail": await git.config("user.email")}
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            raise UnavailableError("disk_full", "there is no room for the repository's temporary files", "free disk space, or set TMPDIR") from error
        raise unusable("cannot read the local repository", "check that its files and TMPDIR are accessible", str(error)) from error
    return body | {key: as_unicode(value) or None for key, value in found.items()}


async def _open(repository: str) -> Git:
    git = Git(os.path.abspath(repository.removeprefix("file://")))  # noqa: ASYNC240 (it reads no disk)
    if not await in_thread(os.path.isdir, git.directory):
        if _LIKE_A_URL.match(repository) and not os.path.splitdrive(repository)[0]:  # It may contain a password, so it is not shown.
            raise unusable("`repository` is neither a directory nor an https:// URL", _PASS_A_CLONE)
        raise unusable(f"the repository {git.directory} is not a directory", _PASS_A_CLONE)
    await git.check_version()
    try:
        await git.text("rev-parse", "--git-dir")
    except RepositoryError as error:
        raise unusable(f"{git.directory} is not a Git repository", _PASS_A_CLONE, error.cause) from None
    return git


async def _find(git: Git, ref: str | None) -> _Source:
    """Finds a local branch, or else a branch of origin or a tag. Without a ref, it finds what is checked out."""
    if not isinstance(ref, str | None):
        raise TypeError(f"ref must be a str or None, not {type(ref).__name__}")
    current = (await git.ask("symbolic-ref", "--quiet", "HEAD")).removeprefix(HEADS)
    if not ref or ref == "HEAD":
        source = _Source(current or "detached", await git.commit("HEAD"), visible=not ref)
    else:
        await _check_name(git, ref)
        for prefix in HEADS, ORIGIN, TAGS:
            source = _Source(ref, await git.commit(prefix + ref), is_tag=prefix == TAGS, visible=ref == current)
            if source.commit:
                break
    if not source.commit:
        if not await git.text("rev-list", "--max-count=1", "--all"):
            raise InvalidError("repository_empty", printable(f"the repository in {git.directory} has no commits"), "make a first commit")
        message = printable(f"the repository in {git.directory} has no branch or tag {source.ref}")
        raise NotFoundError("not_found", message, "pass a name that `git branch` or `git tag` lists as `ref`")

    # Git searches the parent directories, and must not find an unrelated repository there.
    in_subdirectory = await git.ask("rev-parse", "--show-prefix")
    if in_subdirectory and await git.commit("HEAD") and not await git.text("ls-tree", "--name-only", "HEAD"):
        raise unusable(f"{git.directory} is not a Git repository, and the repository above it has no files there", _PASS_A_CLONE)
    return source


async def _check_name(git: Git, ref: str) -> None:
    """Rejects what is not a plain name, including revision syntax such as main~1."""
    try:
        valid = len(ref) < 4096 and ref != "@" and not ref.startswith("-") and await git.text("check-ref-format", HEADS + ref) == ""
    except (RepositoryError, ValueError):  # A ValueError means that the name cannot be a program's argument.
        valid = False
    if not valid:
        raise unusable(f"{ref[:200]!r} is not a valid name of a branch or tag", "pass a name that `git branch` or `git tag` lists as `ref`")


async def _check_committed(git: Git) -> None:
    """Rejects a working tree whose tracked files differ from its commit."""

    def summarize(output: IO[bytes]) -> list[str]:
        first, counts = (list[str](), list[str]()), [0, 0]
        for entry in records(output, b"\0"):
            is_untracked = entry.startswith("?? ")
            counts[is_untracked] += 1
            if counts[is_untracked] <= 5:
                first[is_untracked].append(entry[len("XY ") :])
        return [list_paths(names, count) for names, count in zip(first, counts, strict=True)]

    if await git.ask("rev-parse", "--is-inside-work-tree") != "true":
        return
    remedy, options = 'pass ref="HEAD" to go on without them', ("--no-optional-locks", "--no-replace-objects")
    try:
        changed, untracked = await git.read(summarize, *options, "status", "--porcelain", "-z", "--no-renames", "-unormal")
    except RepositoryError as error:
        raise unusable(f"git cannot tell whether {git.directory} has uncommitted changes", remedy, error.cause) from None
    if changed:
        raise unusable(f"{git.directory} has uncommitted changes, which the agent would not get: {changed}", f"commit or stash them, or {remedy}")
    if untracked:
        warn(f"{git.directory} has untracked files, which are not uploaded until you commit them: {untracked}")


async def _upstream(git: Git, source: _Source) -> tuple[str, str]:
    """Returns the URL and the branch of origin that have the source's commit as of the last fetch. A pull request starts from those."""
    url, branch = https_url(await git.ask("remote", "get-url", "origin")), source.ref
    if not url:
        message = f"a pull request needs a Git server, and the clone in {git.directory} has none as its origin"
        raise unusable(message, "pass the https:// URL of the repository as `repository`, or leave out `publish`")
    if not await git.commit(ORIGIN + branch) and await git.config(f"branch.{branch}.remote") == "origin":
        branch = (await git.config(f"branch.{branch}.merge")).removeprefix(HEADS) or branch
    try:
        await git.text("merge-base", "--is-ancestor", source.commit, ORIGIN + branch)
    except RepositoryError:
        message = f"a pull request must start from a branch of origin, and origin has no branch {branch} with commit {source.commit[:12]}"
        raise unusable(message, "push your branch first, or pass a branch of origin as `ref`") from None
    return url, branch


async def _name(git: Git) -> str:
    """Returns the name of the repository's top directory, which is the same for all of its worktrees, as one short line."""
    shared = os.path.join(await in_thread(os.path.realpath, git.directory), await git.text("rev-parse", "--git-common-dir"))
    parent, name = os.path.split(os.path.normpath(shared))  # noqa: ASYNC240 (it reads no disk)
    if name in (".git", ".bare"):
        name = os.path.basename(parent)
    line = re.sub("[\x00-\x1f\x7f-\x9f]", " ", as_unicode(name.removesuffix(".git")))
    return os.fsdecode(line.encode()[:100].decode(errors="ignore").strip().encode())
