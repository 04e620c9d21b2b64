"""The files and variables of a Compose project. Docker Compose interprets them; this reads only what is needed before it runs."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any

from . import access, syntax
from .sources import Sources
from .tree import Tree

_CHOOSE_IMAGES = ("image", "build", "platform", "profiles")
_PROFILES = "COMPOSE_PROFILES"


@dataclass(frozen=True)
class Project:
    """`files` has the text of each Compose file, in the order of their precedence. Their paths are relative to `tree`."""

    tree: Tree | None
    files: Sequence[str]
    variables: Mapping[str, str]
    mounts: Sequence[str] = ()
    """Directories of the sandbox that services may mount."""

    @cached_property
    def documents(self) -> list[dict[str, Any]]:
        return [document for text in self.files for document in syntax.documents(text)]

    @cached_property
    def _shell(self) -> dict[str, str]:
        """The variables of this process that the task may have."""
        names = access.listed_variables()
        return {name: os.environ[name] for name in sorted({*names, _PROFILES}) if name in os.environ and name not in self.variables}

    @cached_property
    def sources(self) -> Sources:
        """Raises an error if the task needs a file or a variable of this machine that it may not have."""
        sources = Sources(self.tree, self.documents, self._shell | dict(self.variables))
        access.refuse_variables({name for name, lacking in sources.uses if lacking and name in os.environ})
        return sources

    @cached_property
    def environment(self) -> dict[str, str]:
        """The project's variables, and those of this process that it uses and may have. No others leave this machine."""
        used = {_PROFILES, *(name for name, _ in self.sources.uses)}
        return {name: value for name, value in self._shell.items() if name in used} | dict(self.variables)

    @cached_property
    def services(self) -> dict[str, dict[str, Any]]:
        """The settings of the services that the profiles enable, including those of other files. They are merged only at their top level."""
        variables = self.sources.variables
        enabled = {name.strip() for name in variables.get(_PROFILES, "").split(",")}

        def is_enabled(profiles: object) -> bool:
            if not profiles or not isinstance(profiles, list) or "*" in enabled:
                return True
            return any(syntax.expand_leniently(str(profile), variables) in enabled for profile in profiles)

        return {name: service for name, service in self.sources.services.items() if is_enabled(service.get("profiles"))}

    def warnings(self) -> list[str]:
        """Returns what the trial's log should say about the shell's variables."""
        if withheld := sorted({name for name, _ in self.sources.uses if name in os.environ and name not in self.environment}):
            return [f"The task gets its own defaults instead of your shell's {', '.join(withheld)}, which {access.VARIABLES} does not list."]
        return []

    @cached_property
    def outside(self) -> dict[Path, Tree]:
        """The files and directories from beyond the task's own, by the paths at which its Compose files expect them."""
        if not (tree := self.tree):
            return {}
        parts: dict[Path, Tree] = {}
        for path in sorted(self.sources.outside):
            source = access.real(path)
            covered = any(part.root / path.relative_to(above) == source for above, part in parts.items() if path.is_relative_to(above))
            if (source.is_dir() or source.is_file()) and not covered and not tree.leaves_out(source):
                parts[path] = Tree(source, tree.omits, tree.digests)
        return parts

    def images(self) -> object:
        """Returns all that decides which images the project has."""
        services = [(name, service) for document in self.documents for name, service in document["services"].items()]
        indirect = any("include" in document for document in self.documents) or any("extends" in service for _, service in services)
        builds = indirect or any("build" in service for _, service in services)
        names = [name for name in self.tree.names() if builds or name == ".env"] if self.tree else []
        files = self.tree.digest(names, "all files" if builds else ".env") if self.tree and names else None
        if builds and self.tree and self.outside:
            root = access.real(self.tree.root)
            files = repr([files, [(os.path.relpath(path, root), tree.whole_digest()) for path, tree in self.outside.items()]])
        if indirect:
            return files, self.files, self.environment
        parts: list[object] = []
        for name, merged in self.services.items():
            chosen = [{key: service[key] for key in _CHOOSE_IMAGES if key in service} for other, service in services if other == name]
            parts.append([name if "build" in merged else "", *filter(None, chosen)])  # a built image is named after its service
        return files, sorted(set(map(repr, parts))), {name: self.sources.variables.get(name) for name, _ in syntax.uses(parts)}
