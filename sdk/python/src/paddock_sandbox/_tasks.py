"""Background tasks and threads, cleanup that survives cancellation, warnings, and the pauses between retries."""

import asyncio
import contextvars
import inspect
import logging
import os
import random
import sys
import threading
import time
import warnings
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, ParamSpec, TypeVar

import anyio

from ._output import printable

T = TypeVar("T")
P = ParamSpec("P")

log = logging.getLogger("paddock_sandbox")

# This makes a warning point at the line where the program called this package, which Python 3.11 cannot do.
_AT_THE_CALLER: dict[str, Any] = {"skip_file_prefixes": (os.path.dirname(__file__) + os.sep,)} if sys.version_info >= (3, 12) else {}

_running: set[asyncio.Task[Any]] = set()  # an event loop holds its tasks only weakly

# During a blocking call, this hands a function to the thread that waits for the call, which then runs it.
to_caller: contextvars.ContextVar[Callable[[Callable[[], None]], None] | None] = contextvars.ContextVar("to_caller", default=None)


def background(work: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
    task = asyncio.create_task(work)
    _running.add(task)
    task.add_done_callback(_running.discard)
    return task


async def finish(work: Callable[[], Coroutine[Any, Any, object]]) -> None:
    """Completes work, which must be safe to repeat, however often the caller is cancelled. It then passes the cancellation on."""
    cancelled: asyncio.CancelledError | None = None
    task = background(work())
    with anyio.CancelScope(shield=True):  # AnyIO would cancel again at every await
        while not task.done() or task.cancelled():
            if task.cancelled():  # a closing event loop cancels every task
                task = background(work())
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError as error:
                cancelled = error
    if cancelled:
        raise cancelled from task.exception()
    task.result()


def start_thread(function: Callable[[], object]) -> bool:
    """Starts a thread that does not delay the program's exit. It returns False if Python can no longer run one."""
    if sys.is_finalizing():  # Before Python 3.12, the start would wait forever.
        return False
    try:
        threading.Thread(target=function, name="paddock", daemon=True).start()
    except RuntimeError:
        return False
    return True


async def in_thread(function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls a function that may block, without blocking the event loop. If the caller is cancelled, the function continues.

    `asyncio.to_thread` would fail once the main thread has ended, and a function that is stuck there would keep the program alive.
    """
    loop, context = asyncio.get_running_loop(), contextvars.copy_context()
    finished, results, failures = asyncio.Event(), list[T](), list[BaseException]()

    def work() -> None:
        try:
            results.append(context.run(function, *args, **kwargs))
        except BaseException as failure:
            failures.append(failure)
        with suppress(RuntimeError):  # The event loop has been closed.
            loop.call_soon_threadsafe(finished.set)

    if not start_thread(work):
        work()
    await finished.wait()
    if failures:
        raise failures.pop()
    return results.pop()


async def call_back(function: Callable[[T], object], items: Sequence[T]) -> None:
    """Passes each item to a caller's function. For a blocking call, the function runs in the thread that made the call."""
    post = to_caller.get()
    if not post:
        for item in items:
            if inspect.isawaitable(result := function(item)):
                await result
    elif items:
        loop, finished = asyncio.get_running_loop(), asyncio.Event()

        def errand() -> None:
            for item in items:
                if inspect.iscoroutine(result := function(item)):
                    result.close()
                    raise TypeError("a blocking call needs an ordinary function as its callback; use AsyncClient for an async one")
            loop.call_soon_threadsafe(finished.set)

        post(errand)
        await finished.wait()


class PaddockWarning(UserWarning):
    """A call has worked, but probably not in the way that its caller expects."""


def warn(message: str) -> None:
    """Issues a `PaddockWarning` in the thread that made the call."""
    issue = partial(warnings.warn, printable(message), PaddockWarning, **_AT_THE_CALLER)
    if post := to_caller.get():
        post(issue)
    else:
        issue()


class Backoff:
    """Paces the attempts since a first failure."""

    def __init__(self, longest: float = 1) -> None:
        self._failed_at: float | None = None
        self._delay, self._longest = 0.025, longest

    async def wait(self, patience: float) -> bool:
        """Pauses before another attempt, unless the first failure was `patience` seconds ago."""
        if self._failed_at is None:
            self._failed_at = time.monotonic()
        if time.monotonic() - self._failed_at >= patience:
            return False
        await asyncio.sleep(self._delay * random.uniform(0.5, 1))
        self._delay = min(2 * self._delay, self._longest)
        return True
