"""Build contexts: the Dockerfile, and the files that .dockerignore leaves."""

import asyncio
import hashlib
import os
import posixpath
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from ._archive import pack
from ._errors import NotFoundError, invalid
from ._http import Json, Response, Transport
from ._login import read_text
from ._transfer import from_file

Rule = tuple[re.Pattern[str], bool]  # a pattern, and whether it excludes

_TOKEN = re.compile(r"\*\*/?|\\.|\[(?:\\.|[^\]\\])+\]|.")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


def _translate(token: str) -> str:
    if token == "[":
        raise re.error("unclosed [")
    return _WILDCARDS.get(token) or (token if token[0] == "[" else re.escape(token[-1]))


def parse_ignore(text: str) -> list[Rule]:
    rules = []
    for line in text.split("\n"):
        if line.startswith("#") or not (line := line.strip()):
            continue
        pattern = posixpath.normpath(line.removeprefix("!").strip()).lstrip("/")
        try:  # a pattern also matches all that is below a directory
            rules.append((re.compile("".join(map(_translate, _TOKEN.findall(pattern))) + "(?:/.*)?", re.DOTALL), line[0] != "!"))
        except re.error as error:
            raise invalid(f".dockerignore has the invalid pattern {line!r}: {error}", "correct the pattern") from None
    return rules


def select(root: Path, rules: list[Rule], prefix: str = "") -> Iterator[str]:
    for name in sorted(os.listdir(root / prefix)):
        name = prefix + name
        last = max((i for i, (pattern, _) in enumerate(rules) if pattern.fullmatch(name)), default=-1)
        excluded = last >= 0 and rules[last][1]
        if not excluded:
            yield name
        if (root / name).is_dir() and not (root / name).is_symlink() and not (excluded and all(excludes for _, excludes in rules[last:])):
            for below in select(root, rules, name + "/"):
                if excluded:  # a later rule has included some of its content again
                    excluded = False
                    yield name
                yield below


def read_rules(root: Path, dockerfile: Path | None) -> list[Rule]:
    candidates = [*([Path(f"{dockerfile}.dockerignore")] if dockerfile else []), root / ".dockerignore"]
    return next((parse_ignore(read_text(file)) for file in candidates if file.exists()), [])


def _write(root: Path, dockerfile: Path | None, archive: IO[bytes]) -> str:
    """Equal files give an equal archive, which is uploaded once."""
    digest = hashlib.sha256()
    for data in pack(root, select(root, read_rules(root, dockerfile)), times=False):
        digest.update(data)
        archive.write(data)
    return f"sha256:{digest.hexdigest()}"


def _find_dockerfile(root: Path | None, name: str | os.PathLike[str] | None) -> Path:
    if name:
        return Path(root or "", name)
    for default in ("Dockerfile", "dockerfile", "Containerfile"):
        if root and (root / default).is_file():
            return root / default
    raise invalid(f"{root} has no Dockerfile" if root else "there is nothing to build", "pass a context with a Dockerfile, dockerfile, text or image")


async def prepare(http: Transport, root: Path | None, dockerfile: str | os.PathLike[str] | None, text: str | None) -> Json:
    """Uploads a context unless the server has it, and returns the fields of a build that describe it."""
    file = None
    if text is None:
        file = _find_dockerfile(root, dockerfile)
        text = read_text(file)
    if root is None:
        return {"dockerfile": text}
    with tempfile.TemporaryFile() as archive:
        ref = await asyncio.to_thread(_write, root, file, archive)
        try:
            await http.get(f"/cube/uploads/{ref}")
        except NotFoundError:
            headers = {"Content-Length": str(archive.tell()), "Content-Type": "application/octet-stream"}
            archive.seek(0)
            await http.request("PUT", f"/cube/uploads/{ref}", Response.json, content=from_file(archive), headers=headers)
    return {"dockerfile": text, "context": [ref], "whole_context": True}
