"""Tells an open `with` block from one that the program has chosen not to leave, as it does with `ExitStack.pop_all`."""

import asyncio
import threading
import weakref
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial, update_wrapper
from typing import Any, TypeVar, cast

from ._loop import running_loop

F = TypeVar("F", bound=Callable[..., Any])

_latest_exit: ContextVar[Callable[[], object]] = ContextVar("latest_exit", default=lambda: None)


class _Exit:
    def __init__(self, method: Any) -> None:
        self._method = method

    def __get__(self, instance: object, kind: type | None = None) -> Callable[..., object]:
        held = update_wrapper(partial(self._method.__get__(instance, kind)), self._method)
        _latest_exit.set(weakref.ref(held))
        return held


def ends_block(method: F) -> F:
    """Marks an `__exit__` or `__aexit__`. Python fetches that method just before it enters a block, and holds it until the end."""
    return cast(F, _Exit(method))


def watch_block() -> Callable[[], bool]:
    """Returns a function that tells the program's exit whether it must finish the block that is being entered.

    It must if the block's end is still held, and its thread or task is unfinished. Python itself finishes a generator's blocks.
    """
    held, thread = _latest_exit.get(), threading.current_thread()
    _latest_exit.set(lambda: None)
    if held() is None:  # The program has called `__enter__` itself.
        return lambda: True
    task = asyncio.current_task() if running_loop() else None

    def is_open() -> bool:
        unfinished = not task.done() if task else thread.is_alive() and thread is not threading.current_thread()
        return unfinished and held() is not None

    return is_open
