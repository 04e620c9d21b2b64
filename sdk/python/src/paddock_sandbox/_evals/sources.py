"""Follows a Compose project's references to other files, to find what must be sent with it. Docker Compose reports their mistakes."""

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from .._errors import InvalidError, invalid
from .._login import read_text
from . import access, syntax
from .syntax import expand_leniently
from .tree import Tree

DIRECTORY = "/srv/task"  # The task's directory has this path in the sandbox.
_MAX_FILES = 500
_REMOTE = re.compile(r"\w+://|git@|github\.com/|service:")


def _list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value] if value else []


def _mapping(value: Any) -> dict[str, Any]:
    return value if isinstance(value, dict) else {}


class Sources:
    """The result of reading a project's documents and all that they include or extend."""

    def __init__(self, tree: Tree | None, documents: list[dict[str, Any]], variables: Mapping[str, str]) -> None:
        self.services: dict[str, dict[str, Any]] = {}
        """The services' settings, merged only at their top level."""
        self.outside: set[Path] = set()
        """The files and directories beyond the task's own that it needs, and that the user allows."""
        self.uses: set[tuple[str, bool]] = set()
        """Each variable that is used, and whether the task lacks a value of its own for it."""
        self._tree, self._count = tree, 0
        self._root = access.real(tree.root) if tree else Path(DIRECTORY)
        self.variables = self._with_env_files(variables, [self._root / ".env"])
        """The variables that the project's own files see."""
        for document in documents:
            self._document(document, self._root, self.variables, ())

    def _note(self, value: object, variables: Mapping[str, str]) -> None:
        self.uses.update((name, needed and name not in variables) for name, needed in syntax.uses(value))

    def _path(self, subject: str, text: Any, base: Path, variables: Mapping[str, str], optional: bool = False) -> Path | None:
        """Records a path of a Compose file, and returns it if it is among the files that are sent."""
        if not isinstance(text, str) or not self._tree or text == "/dev/null":
            return None
        text = expand_leniently(text, variables)
        if text == DIRECTORY or text.startswith(DIRECTORY + "/"):
            base, text = self._root, "." + text.removeprefix(DIRECTORY)
        if "\0" in text or text.startswith(("/", "~")) or _REMOTE.match(text):
            if optional:
                return None
            message = f"{subject} needs {text!r}, which is outside the task's directory and is not a relative path"
            raise InvalidError("unsupported", message, "copy the file into the task's directory")
        path = Path(os.path.normpath(base / text))
        return path if self._admit(subject, path, optional) else None

    def _admit(self, subject: str, path: Path, optional: bool) -> bool:
        if path.is_relative_to(self._root) and access.real(path).is_relative_to(self._root):
            return True
        if access.allows(path):
            self.outside.add(access.real(path) if path.is_relative_to(self._root) else path)
            return True
        if not optional:
            raise access.outside(subject, path, self._root)
        return False

    def _read(self, path: Path | None) -> str:
        if not path or not self._tree or not os.path.isfile(path) or self._tree.leaves_out(path):
            return ""
        self._count += 1
        if self._count > _MAX_FILES:
            raise invalid(f"the Compose project reads other files more than {_MAX_FILES} times", "correct the Compose file")
        return read_text(path)

    def _with_env_files(self, variables: Mapping[str, str], files: list[Path]) -> dict[str, str]:
        values: dict[str, str] = {}
        for file in files:
            if self._tree and os.path.isfile(file) and self._admit("the Compose project", file, optional=False):
                for name, value in syntax.env_file(self._read(file)).items():
                    self._note({"environment": {name: value}}, {**values, **variables})
                    if value is not None:
                        values[name] = expand_leniently(value, {**values, **variables})
        return {**values, **variables}

    def _document(self, document: dict[str, Any], base: Path, variables: Mapping[str, str], parents: tuple[object, ...]) -> None:
        self._note(document, variables)
        for entry in _list(document.get("include")):
            self._include(entry if isinstance(entry, dict) else {"path": entry}, base, variables, parents)
        for kind in "secrets", "configs":
            for name, item in _mapping(document.get(kind)).items():
                self._local(f"the entry {name} of {kind}", _mapping(item).get("file"), base, variables, optional=False)
        for name in document["services"]:
            self.services.setdefault(name, {}).update(self._service(name, document, base, variables, parents))

    def _include(self, entry: dict[str, Any], base: Path, variables: Mapping[str, str], parents: tuple[object, ...]) -> None:
        files = [file for text in _list(entry.get("path")) if (file := self._path("an include", text, base, variables))]
        if not files:
            return
        _refuse_cycle(files[0], parents)
        directory = files[0].parent
        if isinstance(stated := entry.get("project_directory"), str):
            directory = Path(os.path.normpath(base / expand_leniently(stated, variables)))
        env_files = [file for text in _list(entry.get("env_file")) if (file := self._path("an include", text, base, variables))]
        variables = self._with_env_files(variables, env_files or [directory / ".env"])
        for file in files:
            for document in syntax.documents(self._read(file)):
                self._document(document, directory, variables, (*parents, files[0]))

    def _service(self, name: str, document: dict[str, Any], base: Path, variables: Mapping[str, str], parents: tuple[object, ...]) -> dict[str, Any]:
        service: dict[str, Any] = document["services"].get(name, {})
        subject, may_be_off = f"service {name}", bool(service.get("profiles"))
        self._note(service, variables)
        for entry in _list(service.get("env_file")):
            text, required = (entry.get("path"), entry.get("required", True)) if isinstance(entry, dict) else (entry, True)
            if file := self._path(subject, text, base, variables, optional=may_be_off or not required):
                self._with_env_files(variables, [file])
        for text in _list(service.get("label_file")):
            self._path(subject, text, base, variables, may_be_off)
        for text in _mounts(service, variables):
            self._local(subject, text, base, variables, may_be_off)
        if service.get("build"):
            build = _mapping(service["build"]) or {"context": service["build"]}
            if context := self._local(subject, build.get("context", "."), base, variables, may_be_off):
                self._local(subject, build.get("dockerfile", "Dockerfile"), context, variables, may_be_off)
            more = build.get("additional_contexts")
            for text in more.values() if isinstance(more, dict) else [str(item).partition("=")[2] for item in _list(more)]:
                self._local(subject, text, base, variables, may_be_off)
        if not service.get("extends"):
            return service
        extends = _mapping(service["extends"]) or {"service": service["extends"]}
        other = expand_leniently(str(extends.get("service")), variables)
        if file := self._path(subject, extends.get("file"), base, variables):
            document, base = syntax.documents(self._read(file))[0], file.parent
        step = f"service {other} of {file or base}"
        _refuse_cycle(step, parents)
        return self._service(other, document, base, variables, (*parents, step)) | service

    def _local(self, subject: str, text: Any, base: Path, variables: Mapping[str, str], optional: bool) -> Path | None:
        """Records a mount or a build context. An absolute path is the sandbox's own, which is checked once Docker Compose has read it."""
        expanded = expand_leniently(str(text), variables)
        return self._path(subject, text, base, variables, optional or expanded.startswith(("/", "~")) or bool(_REMOTE.match(expanded)))


def _mounts(service: Mapping[str, Any], variables: Mapping[str, str]) -> Iterator[Any]:
    for volume in _list(service.get("volumes")):
        if isinstance(volume, dict) and volume.get("type") == "bind":
            yield volume.get("source")
        elif isinstance(volume, str) and (text := expand_leniently(volume, variables)).startswith("."):
            yield text.partition(":")[0].replace("$", "$$")


def _refuse_cycle(step: object, parents: tuple[object, ...]) -> None:
    if step in parents or len(parents) > 50:
        raise invalid(f"the Compose file includes or extends {step} in a cycle", "correct the Compose file")
