"""Conversions between Python's values and the API's JSON."""

import dataclasses
import math
import re
import types
import typing
import uuid
from collections.abc import Iterable, Mapping
from functools import cache
from typing import Any, TypeVar

from ._errors import invalid, unavailable

T = TypeVar("T")


@cache
def _fields(model: Any) -> list[tuple[str, str, Any]]:
    hints = typing.get_type_hints(model)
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


def encode(value: Any) -> Any:
    """Returns JSON's types. Fields that are None are left out."""
    if dataclasses.is_dataclass(value):
        value = {f.metadata.get("json", f.name): getattr(value, f.name) for f in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return {key: encode(item) for key, item in value.items() if item is not None}
    if isinstance(value, Iterable) and not isinstance(value, str | bytes):
        return [encode(item) for item in value]
    return value


def request_id() -> str:
    return f"py-{uuid.uuid4().hex}"


def whole(name: str, amount: float | None, per_unit: int = 1) -> int | None:
    """Rounds up, because zero has a meaning of its own in the API."""
    if amount is None:
        return None
    if isinstance(amount, str) or not 0 < amount < math.inf:
        raise invalid(f"{name} is {amount!r}", "pass a positive number")
    return max(1, math.ceil(round(amount * per_unit, 6)))


def lifetime(timeout: float | None) -> int | None:
    return -1 if timeout == math.inf else whole("timeout", timeout)


def cores(cpu: float | None) -> str | None:
    return None if cpu is None else f"{whole('cpu', cpu, 1000)}m"


def size_bytes(size: str | None) -> int | None:
    if size is None:
        return None
    match = re.fullmatch(r"(\d+(?:\.\d+)?)([KMGT])i", str(size))
    if not match:
        raise invalid(f"{size!r} is not a size", 'use Ki, Mi, Gi or Ti, as in "512Mi"')
    return math.ceil(float(match[1]) * (1 << 10 * ("KMGT".index(match[2]) + 1)))


def strings(values: Iterable[str] | None) -> list[str] | None:
    """Takes a lone string as one item, and not as its characters."""
    return None if values is None else [values] if isinstance(values, str) else list(values)


def argv(command: str | Iterable[str]) -> list[str]:
    return ["/bin/sh", "-c", command] if isinstance(command, str) else list(command)


def container(
    cpu: float | None,
    memory: str | None,
    shm: str | None,
    command: str | Iterable[str] | None,
    cwd: str | None,
    user: str | None,
    capabilities: Iterable[str] | None,
) -> dict[str, Any]:
    """The settings that a sandbox and a template share."""
    for name, size in ("memory", memory), ("shm", shm):
        if not isinstance(size, str | None):
            raise invalid(f"{name} is {size!r}", 'pass a string with a unit, such as "512Mi"')
    security: dict[str, Any] = {"capabilities": {"add": strings(capabilities)}} if capabilities else {}
    if ids := re.fullmatch(r"(\d+)(?::(\d+))?", user or ""):
        security |= {"run_as_user": {"value": int(ids[1])}, "run_as_group": {"value": int(ids[2])} if ids[2] else None}
    elif user:
        security["run_as_username"] = user
    settings = {
        "resources": encode({"cpu": cores(cpu), "mem": memory, "shm": shm}) or None,
        "command": None if command is None else argv(command),
        "working_dir": cwd,
        "security_context": security or None,
    }
    return dict(encode(settings))


def registry_login(auth: tuple[str, str] | None) -> dict[str, str]:
    return {"registry_username": auth[0], "registry_password": auth[1]} if auth else {}
