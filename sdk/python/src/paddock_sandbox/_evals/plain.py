"""Recognizes a Compose file with one service that a sandbox can run without Docker."""

import math
import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from . import access, gpus, syntax
from .lease import Size
from .project import Project
from .templates import Dockerfile
from .tree import Tree

_HONORED = {"image", "build", "command", "working_dir", "environment", "network_mode", "cpus", "mem_limit", "shm_size", "deploy", "gpus", "runtime"}
_WITHOUT_EFFECT = {"init", "stop_grace_period", "pull_policy"}


@dataclass(frozen=True)
class Plain:
    name: str
    source: Dockerfile | str
    size: Size
    args: list[str] | None
    env: dict[str, str]
    cwd: str | None
    shm: str | None
    online: bool


def recognize(project: Project, here: Tree | None = None) -> Plain | None:
    """Returns None for whatever only Docker Compose reads correctly, which then also reports the file's mistakes.

    `here` is the directory in which a project that was defined in code looks for its build context.
    """
    tree, variables = project.tree, project.environment
    try:
        (document,) = project.documents
        ((name, service),) = _interpolate(document["services"], variables).items()
        _only(document, {"services", "version", "name"})
        _only(service, _HONORED | _WITHOUT_EFFECT)
        _only(service.get("deploy", {}), {"resources"})
        _only(service.get("deploy", {}).get("resources", {}), {"limits", "reservations"})
        _only(service.get("deploy", {}).get("resources", {}).get("reservations", {}), {"devices"})
        if service.get("runtime", "nvidia") != "nvidia":
            return None
        if tree and tree.among([".env"]) and (tree.root / ".env").exists() and project.sources.uses:
            return None
        if not all(isinstance(service.get(key, ""), str) for key in ("image", "working_dir")):
            return None
        shm, base = service.get("shm_size"), tree or here or Tree(Path())
        return Plain(
            name,
            _dockerfile(base, service["build"], variables, confined=bool(tree)) if "build" in service else str(service["image"]),
            replace(size_of(service), gpus=gpus.of_service(name, service)),
            _words(service.get("command")),
            _pairs(service.get("environment"), variables),
            service.get("working_dir"),
            f"{_mebibytes(shm)}Mi" if shm else None,
            {None: True, "bridge": True, "none": False}[service.get("network_mode")],
        )
    except (AttributeError, KeyError, TypeError, ValueError):
        return None


def ignored(project: Project, one: Plain) -> list[str]:
    """Returns what the trial's log should say about the settings that have no effect on a service that runs without Docker."""
    keys = ", ".join(sorted(_WITHOUT_EFFECT.intersection(project.services.get(one.name, ()))))
    return [f"The service {one.name} runs as a sandbox of its own, without Docker, so these settings are ignored: {keys}."] if keys else []


def total_size(project: Project) -> Size:
    """Adds up the services' limits."""
    sizes = []
    for service in project.services.values():
        try:
            sizes.append(
                size_of(_interpolate({key: service[key] for key in ("cpus", "mem_limit", "deploy") if key in service}, project.sources.variables))
            )
        except (AttributeError, TypeError, ValueError):
            continue  # Docker Compose judges it
    return Size(sum(size.stated_cpu or 0 for size in sizes) or None, sum(size.stated_memory or 0 for size in sizes) or None)


def size_of(service: Mapping[str, Any]) -> Size:
    limits = service.get("deploy", {}).get("resources", {}).get("limits", {})
    cpu, memory = service.get("cpus") or limits.get("cpus"), service.get("mem_limit") or limits.get("memory")
    return Size(float(cpu) if cpu else None, _mebibytes(memory) if memory else None)


def _only(settings: Mapping[str, Any], known: set[str]) -> None:
    if any(key not in known and not key.startswith("x-") for key in settings):
        raise ValueError


def _words(command: Any) -> list[str] | None:
    if isinstance(command, str):
        unquoted = re.sub(r"""'[^']*'|"[^"\\]*\"""", "", command)
        if re.search(r"[\\;&|<>`()]", unquoted):
            raise ValueError  # Docker Compose does not split these as a shell would.
        command = shlex.split(command)
    if command is not None and not (isinstance(command, list) and command and all(isinstance(word, str) for word in command)):
        raise ValueError
    return command


def _mebibytes(size: object) -> int:
    if not (match := re.fullmatch(r"([\d.]+) ?([kmgt]?)i?b?", str(size).lower())):
        raise ValueError
    return math.ceil(float(match[1]) * (1 << 10 * " kmgt".index(match[2] or " ")) / (1 << 20))


def _dockerfile(tree: Tree, build: Any, variables: Mapping[str, str], confined: bool) -> Dockerfile:
    build = {"context": build} if isinstance(build, str) else build
    _only(build, {"context", "dockerfile", "target", "args"})
    if not (context := tree.root / build.get("context", ".")).is_dir():
        raise ValueError
    file = build.get("dockerfile", "Dockerfile")
    if confined:  # Code that defines a project can read any file anyway.
        access.check_inside("the build", context, tree.root)
        access.check_inside("the build", context / file, tree.root)
    return Dockerfile(Tree(context, tree.omits, tree.digests), file, build.get("target"), _pairs(build.get("args"), variables))


def _pairs(settings: Any, variables: Mapping[str, str]) -> dict[str, str]:
    if isinstance(settings, list):
        settings = {name: value if equals else None for name, equals, value in (item.partition("=") for item in settings)}
    if not all(isinstance(value, str | None) or type(value) is int for value in (settings or {}).values()):
        raise ValueError  # Docker Compose has its own spelling of such values.
    values = {name: variables.get(name) if value is None else str(value) for name, value in (settings or {}).items()}
    return {name: value for name, value in values.items() if value is not None}


def _interpolate(value: Any, variables: Mapping[str, str]) -> Any:
    if isinstance(value, syntax.Unusual):
        raise ValueError
    if isinstance(value, dict):
        return {key: _interpolate(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [_interpolate(item, variables) for item in value]
    return syntax.expand(value, variables) if isinstance(value, str) else value
