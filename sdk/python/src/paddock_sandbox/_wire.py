"""Conversions between Python's values and the API's JSON."""

import dataclasses
import math
import os
import re
import types
import typing
import uuid
from collections.abc import Iterable, Mapping
from functools import cache
from numbers import Integral, Real
from pathlib import PurePath
from typing import Any, TypeVar

from . import models
from ._arguments import AnyPath, CommandLine, Environment
from ._errors import invalid, unavailable, wrong_type

T = TypeVar("T")


@cache
def _fields(model: Any) -> list[tuple[str, str, Any]]:
    hints = typing.get_type_hints(model, vars(models))  # In a late finalizer, the module is no longer in `sys.modules`.
    return [(f.name, f.metadata.get("json", f.name), hints[f.name]) for f in dataclasses.fields(model)]


def _decode(kind: Any, value: Any) -> Any:
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin in (types.UnionType, typing.Union):
        return _decode(arguments[0], value)
    if origin is list:
        return [_decode(arguments[0], item) for item in value]
    if isinstance(kind, type) and dataclasses.is_dataclass(kind):
        return kind(**{name: _decode(hint, value[key]) for name, key, hint in _fields(kind) if value.get(key) is not None})
    return value


def decode(model: type[T], value: Any) -> T:
    """Builds a model. It ignores the fields of later releases."""
    try:
        return typing.cast(T, _decode(model, value))
    except (AttributeError, TypeError) as error:
        raise unavailable(f"the response has no valid {model.__name__}", error) from error


def text(value: AnyPath) -> str:
    """Returns a name, an argument or a path for a sandbox. The API carries only Unicode, and would silently replace anything else."""
    if not isinstance(value, str | bytes | os.PathLike):
        raise wrong_type("a path, an argument or a variable", "a str, bytes or a path", type(value).__name__)
    given = value.as_posix() if isinstance(value, PurePath) else os.fspath(value)
    if isinstance(given, str) and given.isascii():
        return given
    try:
        return (given.encode(errors="surrogateescape") if isinstance(given, str) else given).decode()
    except UnicodeError:  # The message omits the text, which may be a secret.
        raise invalid("a name, an argument or a variable is not valid UTF-8", "pass other bytes in a file or as the command's input") from None


def texts(values: AnyPath | Iterable[AnyPath] | None) -> list[str]:
    """A lone string is one item, and not a list of characters."""
    if values is None:
        return []
    return [text(value) for value in values] if isinstance(values, Iterable) and not isinstance(values, str | bytes) else [text(values)]


def variables(env: Environment | None) -> dict[str, str]:
    return {text(name): text(value) for name, value in (env or {}).items() if value is not None}


def encode(value: Any) -> Any:
    """Returns JSON's types. Fields that are None are left out."""
    if value is None or isinstance(value, int | float):  # In a late finalizer, `Real` may have forgotten these types.
        return value
    if isinstance(value, str | bytes | os.PathLike):
        return text(value)
    if isinstance(value, Real):
        return int(value) if isinstance(value, Integral) else float(value)
    if dataclasses.is_dataclass(value):
        value = {f.metadata.get("json", f.name): getattr(value, f.name) for f in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {encode(key): encode(item) for key, item in value.items() if item is not None}
    if isinstance(value, Iterable):
        return [encode(item) for item in value]
    raise wrong_type("each value in a request", "a str, a path, a number, a bool, a list, a mapping or a model", type(value).__name__)


def request_id() -> str:
    return f"py-{uuid.uuid4().hex}"


def whole(name: str, amount: float | None, per_unit: int = 1) -> int | None:
    """Rounds up, because zero has a meaning of its own in the API."""
    if amount is None:
        return None
    if not hasattr(amount, "__float__"):
        raise wrong_type(name, "a number", type(amount).__name__)
    if not 0 < amount < math.inf:
        raise invalid(f"{name} is {amount!r}", "pass a positive number")
    return max(1, math.ceil(round(amount * per_unit, 6)))


def lifetime(timeout: float | None) -> int | None:
    return -1 if timeout == math.inf else whole("timeout", timeout)


def cores(cpu: float | None) -> str | None:
    return None if cpu is None else f"{whole('cpu', cpu, 1000)}m"


def size_bytes(size: str | None) -> int | None:
    if size is None:
        return None
    match = re.fullmatch(r"(\d+(?:\.\d+)?)([kKMGT])(i?)", size)
    if not match:
        raise invalid(f"{size!r} is not a size", 'use Ki, Mi, Gi or Ti, as in "512Mi"')
    return math.ceil(float(match[1]) * math.pow(1024 if match[3] else 1000, "KMGT".index(match[2].upper()) + 1))


def argv(command: CommandLine) -> list[str]:
    """A string is for the shell, and a lone path is a program."""
    if isinstance(command, str | bytes):
        return ["/bin/sh", "-c", text(command)]
    return texts(command)


def gpu(count: int | None, models: Iterable[str] | None) -> dict[str, Any] | None:
    if count is None and models:
        raise invalid("gpu_types needs a number of cards", "also pass gpu=1")
    if count is not None and type(count) is not int:
        raise invalid(f"gpu is {count!r}, which is not a number of whole cards", "to share a card, let sandboxes take turns with idle_pause")
    return None if count is None else {"count": count, "types": texts(models)}


def container(
    cpu: float | None,
    memory: str | None,
    shm: str | None,
    cards: dict[str, Any] | None,
    command: CommandLine | None,
    cwd: AnyPath | None,
    user: str | None,
    capabilities: Iterable[str] | None,
) -> dict[str, Any]:
    """The settings that a sandbox and a template share."""
    security: dict[str, Any] = {"capabilities": {"add": capabilities}} if capabilities else {}
    if ids := re.fullmatch(r"(\d+)(?::(\d+))?", user or ""):
        security |= {"run_as_user": {"value": int(ids[1])}, "run_as_group": {"value": int(ids[2])} if ids[2] else None}
    elif user:
        security["run_as_username"] = user
    settings = {
        "resources": encode({"cpu": cores(cpu), "mem": memory, "shm": shm, "gpu": cards}) or None,
        "command": None if command is None else argv(command),
        "working_dir": None if cwd is None else text(cwd),
        "security_context": security or None,
    }
    return dict(encode(settings))


def registry_login(auth: tuple[str, str] | None) -> dict[str, str]:
    return dict(zip(("registry_username", "registry_password"), texts(auth), strict=True)) if auth else {}
