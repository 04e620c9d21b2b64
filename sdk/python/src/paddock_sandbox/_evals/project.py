"""The files and variables of a Compose project. Docker Compose interprets them; this reads only what is needed before it runs."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import yaml

from .._errors import invalid
from .tree import Tree

_CHOOSE_IMAGES = ("image", "build", "platform", "profiles")


def parse(text: str) -> dict[str, Any]:
    """Returns a Compose file's content. Tags such as !reset are ignored."""
    try:
        loader = yaml.SafeLoader(text)
        loader.yaml_multi_constructors = {"!": _untagged}
        content = loader.get_single_data() or {}
    except yaml.YAMLError as error:
        raise invalid(f"the Compose file is not valid YAML: {error}", "correct the file") from None
    services = content.get("services") or {} if isinstance(content, dict) else None
    if not isinstance(services, dict) or not all(isinstance(service or {}, dict) for service in services.values()):
        raise invalid("the Compose file has no mapping of services", "correct the file")
    return dict(content, services={str(name): service or {} for name, service in services.items()})


def _untagged(loader: yaml.SafeLoader, _: str, node: yaml.Node) -> object:
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    return loader.construct_sequence(node, deep=True) if isinstance(node, yaml.SequenceNode) else node.value


def _variables(value: object, key: str = "") -> Iterator[str]:
    """Yields the variables that a part of a file interpolates, or passes on by their name alone."""
    passes_on = key in ("environment", "args")
    if isinstance(value, dict):
        for name, item in value.items():
            yield from [str(name)] if passes_on and item is None else _variables(item, str(name))
    elif isinstance(value, list):
        for item in value:
            yield from _variables(item, key)
    elif isinstance(value, str):
        yield from [value] if passes_on and value.isidentifier() else re.findall(r"\$\{?(\w+)", value.replace("$$", ""))


@dataclass(frozen=True)
class Project:
    """`files` has the text of each Compose file, in the order of their precedence. Their paths are relative to `tree`."""

    tree: Tree | None
    files: Sequence[str]
    variables: Mapping[str, str]
    mounts: Sequence[str] = ()
    """Directories of the sandbox that services may mount."""

    @cached_property
    def _documents(self) -> list[dict[str, Any]]:
        return [parse(text) for text in self.files]

    @cached_property
    def services(self) -> dict[str, dict[str, Any]]:
        """The services' settings, merged only at their top level."""
        merged: dict[str, dict[str, Any]] = {}
        for document in self._documents:
            for name, service in document["services"].items():
                merged.setdefault(name, {}).update(service)
        return merged

    @cached_property
    def environment(self) -> dict[str, str]:
        """The project's variables, and those of this process that the files name. No others leave this machine."""
        named = {name: os.environ[name] for name in _variables(self._documents) if name in os.environ}
        return named | dict(self.variables)

    def images(self) -> object:
        """Returns all that decides which images the project has."""
        services = [(name, service) for document in self._documents for name, service in document["services"].items()]
        indirect = any("include" in document for document in self._documents) or any("extends" in service for _, service in services)
        builds = indirect or any("build" in service for _, service in services)
        names = [name for name in self.tree.names() if builds or name == ".env"] if self.tree else []
        files = self.tree.digest(names, "all files" if builds else ".env") if self.tree and names else None
        if indirect:
            return files, self.files, self.environment
        parts: list[object] = []
        for name, merged in self.services.items():
            chosen = [{key: service[key] for key in _CHOOSE_IMAGES if key in service} for other, service in services if other == name]
            parts.append([name if "build" in merged else "", *filter(None, chosen)])  # a built image is named after its service
        return files, sorted(set(map(repr, parts))), {name: self.environment.get(name) for name in _variables(parts)}
