"""Estimates which files of its context a Dockerfile reads. When in doubt, the answer is that it reads a file."""

import fnmatch
import json
import os
import posixpath
import re
import shlex
from collections.abc import Iterator
from pathlib import Path

_INSTRUCTION = re.compile(r"^\s*(?:ONBUILD\s+)?(COPY|ADD|RUN)\s+((?:--\S+\s+)*)(.*)", re.IGNORECASE)
_UNCLEAR = re.compile(r"""[$\[\\"'`]|\*\*""")  # A variable, or syntax that this module does not interpret.


def _sources(text: str) -> Iterator[str]:
    """Yields the sources of COPY, ADD and bind mounts in all stages. A source that cannot be parsed counts as the whole context."""
    escape = "`" if re.search(r"^\s*#\s*escape\s*=\s*`", text, re.IGNORECASE | re.MULTILINE) else "\\"
    lines = "".join(line + "\n" for line in text.replace("\r\n", "\n").split("\n") if line.strip() and not line.lstrip().startswith("#"))
    for line in re.sub(re.escape(escape) + r"[ \t]*\n", "", lines).split("\n"):
        if not (match := _INSTRUCTION.match(line)):
            continue
        instruction, flags, arguments = match.groups()
        if instruction.upper() == "RUN":
            for mount in re.findall(r"--mount=(\S+)", flags):
                options = {key.lower(): value for key, _, value in (option.partition("=") for option in mount.split(","))}
                if options.get("type", "bind").lower() not in ("cache", "tmpfs", "secret", "ssh") and not options.get("from"):
                    yield options.get("source") or options.get("src") or "."
        elif not re.search(r"--from=\S", flags):
            try:
                words = json.loads(arguments) if arguments.startswith("[") else shlex.split(arguments.replace(escape, "$"))
            except ValueError:
                words = [".", "."]
            yield from map(str, words[:-1])


def _reaches(root: Path, source: str, name: str) -> bool:
    """Reports whether a source is name, is above or below it, or may lead there through a link."""
    parts = [part for part in posixpath.normpath("/" + source).split("/") if part]
    clear = next((index for index, part in enumerate(parts) if _UNCLEAR.search(part)), len(parts))
    if all(fnmatch.fnmatch(own, part) for own, part in zip(name.split("/"), parts[:clear], strict=False)):
        return True
    matches = [root]
    for part in parts[:clear]:
        matches = [path / child for path in matches if os.access(path, os.R_OK) and path.is_dir() for child in fnmatch.filter(os.listdir(path), part)]
        for link in filter(os.path.islink, matches):
            reached, own = Path(os.path.realpath(link)), Path(os.path.realpath(root), name)
            if own.is_relative_to(reached) or reached.is_relative_to(own):
                return True
    return False


def may_read(text: str, root: Path, name: str) -> bool:
    """Reports whether the Dockerfile with that text may read name, a file or directory in the context root."""
    return any(_reaches(root, source, name) for source in _sources(text))
