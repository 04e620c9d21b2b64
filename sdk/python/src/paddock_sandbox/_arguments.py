"""Checks the arguments of public methods against their annotations, before any work begins."""

import dataclasses
import functools
import inspect
import math
import operator
import os
import types
import typing
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from numbers import Real
from typing import Any, Protocol, TypeVar

from . import models
from ._errors import wrong_type

C = TypeVar("C", bound=type)


class Readable(Protocol):
    """A text or binary stream."""

    def read(self, size: int, /) -> bytes | str: ...


AnyPath = str | bytes | os.PathLike[str] | os.PathLike[bytes]
CommandLine = AnyPath | Sequence[AnyPath]
Environment = Mapping[str, AnyPath] | Mapping[bytes, AnyPath]
Data = str | bytes | bytearray | memoryview
Source = Data | Readable

_NAMES: dict[Any, str] = {
    type(None): "None",
    bool: "a bool",
    float: "a number",
    int: "an int",
    str: "a str",
    bytearray: "a bytes-like object",
    memoryview: "a bytes-like object",
    os.PathLike: "a path",
    Readable: "a text or binary stream",
    Callable: "a function",
    tuple: "a pair of str",
}


class _Mismatch(Exception):
    """`found` describes the value, or the part of it, that is not of an accepted type."""

    def __init__(self, value: object, found: str = "") -> None:
        self.inside, self.found = bool(found), found or ("None" if value is None else type(value).__name__)


def _describe(hint: Any) -> str:
    kind, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
    if kind in (types.UnionType, typing.Union):
        names = list(dict.fromkeys(map(_describe, parts)))
        return f"{', '.join(names[:-1])} or {names[-1]}"
    if kind is typing.Literal:
        return ", ".join(map(repr, parts))
    if kind is Sequence:
        return f"a list in which each item is ({_describe(parts[0])})"
    if kind is Mapping:
        return f"a mapping from {parts[0].__name__} to ({_describe(parts[1])})"
    return _NAMES.get(kind) or "models." * dataclasses.is_dataclass(kind) + str(kind.__name__)


def _accept(hint: Any, value: Any) -> Any:
    """Returns the value in the form that the implementation expects, or raises `_Mismatch`."""
    kind, parts = typing.get_origin(hint) or hint, typing.get_args(hint)
    if kind in (types.UnionType, typing.Union):
        mismatch = _Mismatch(value)
        for part in parts:
            try:
                return _accept(part, value)
            except _Mismatch as failure:
                mismatch = failure if failure.inside and not mismatch.inside else mismatch
        raise mismatch
    if kind in (Sequence, Mapping, tuple):
        return _accept_items(kind, parts, value)
    if kind is bool and (isinstance(value, int) or type(value).__name__ in ("bool", "bool_")):  # NumPy has a type of its own.
        return bool(value)
    if kind in (int, float) and hasattr(type(value), "__index__"):
        return operator.index(value)
    if kind in (int, float) and isinstance(value, Real | Decimal):
        number = float(value)
        if kind is float or number == math.inf:
            return number
        if number.is_integer():
            return int(number)
    elif kind is memoryview:
        try:
            return memoryview(value)
        except TypeError:
            pass
    elif kind is Readable:
        if callable(getattr(value, "read", None)):
            return value
    elif isinstance(value, str if kind is typing.Literal else kind):
        return value
    elif dataclasses.is_dataclass(kind) and kind is not models.Snapshot and isinstance(value, Mapping):
        return value  # It has the fields as the API names them.
    raise _Mismatch(value)


def _accept_items(kind: Any, parts: tuple[Any, ...], value: Any) -> Any:
    if kind is Sequence and isinstance(value, str | bytes | os.PathLike):
        return [_accept(parts[0], value)]  # A lone string is one item, and not a list of characters.
    if isinstance(value, str) or not isinstance(value, Iterable) or isinstance(value, Mapping) != (kind is Mapping) or hasattr(value, "read"):
        raise _Mismatch(value)
    try:
        if isinstance(value, Mapping):
            return {_accept(parts[0], key): None if item is None else _accept(parts[1], item) for key, item in value.items()}
        items = [_accept(parts[0], item) for item in value]
    except _Mismatch as failure:
        raise _Mismatch(value, f"{type(value).__name__} that contains {failure.found}") from None
    if kind is tuple and len(items) != len(parts):
        raise _Mismatch(value, f"{type(value).__name__} of length {len(items)}")
    return items


def _checking(method: Callable[..., Any]) -> Callable[..., Any]:
    parameters = inspect.signature(method).parameters
    positional = [name for name, parameter in parameters.items() if parameter.kind is parameter.POSITIONAL_OR_KEYWORD]
    label = method.__qualname__.removeprefix("Async").removesuffix(".__init__")

    def accept(name: str, value: Any) -> Any:
        parameter = parameters.get(name)
        if not parameter or parameter.annotation is parameter.empty:  # Python itself reports an unknown name.
            return value
        if value is None and parameter.default is not parameter.empty:
            return parameter.default
        try:
            return _accept(parameter.annotation, value)
        except _Mismatch as mismatch:
            raise wrong_type(f"{label}() argument {name!r}", _describe(parameter.annotation), mismatch.found) from None

    def call(*args: Any, **kwargs: Any) -> Any:
        named = map(accept, positional, args)
        return method(*named, *args[len(positional) :], **{name: accept(name, value) for name, value in kwargs.items()})

    async def call_and_wait(*args: Any, **kwargs: Any) -> Any:
        return await call(*args, **kwargs)

    return functools.wraps(method)(call_and_wait if inspect.iscoroutinefunction(method) else call)


def checked(owner: C) -> C:
    """Makes each public method of a class raise `TypeError` for an argument that its annotation does not allow."""
    for name, method in list(vars(owner).items()):
        is_public = not name.startswith("_") or (name == "__init__" and owner.__name__ == "AsyncClient")
        if is_public and inspect.isfunction(method) and len(inspect.signature(method).parameters) > 1:
            setattr(owner, name, _checking(method))
    return owner
