"""Background tasks, cleanup that survives cancellation, and the pauses between retries."""

import asyncio
import logging
import random
import time
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

import anyio

T = TypeVar("T")

log = logging.getLogger("paddock_sandbox")

_running: set[asyncio.Task[Any]] = set()  # an event loop holds its tasks only weakly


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


class Backoff:
    """Paces the attempts since a first failure."""

    def __init__(self) -> None:
        self._failed_at: float | None = None
        self._delay = 0.025

    async def wait(self, patience: float) -> bool:
        """Pauses before another attempt, unless the first failure was `patience` seconds ago."""
        if self._failed_at is None:
            self._failed_at = time.monotonic()
        if time.monotonic() - self._failed_at >= patience:
            return False
        await asyncio.sleep(self._delay * random.uniform(0.5, 1))
        self._delay = min(2 * self._delay, 1)
        return True
