"""Runs the asynchronous implementation for callers that block, on one event loop in a thread of its own."""

import asyncio
import os
import threading
from collections.abc import AsyncIterator, Coroutine, Iterator
from typing import Any, TypeVar

from ._tasks import background

T = TypeVar("T")
W = TypeVar("W")

_lock = threading.Lock()
_loops: dict[int, asyncio.AbstractEventLoop] = {}  # by process, because a fork does not copy the thread


def _loop() -> asyncio.AbstractEventLoop:
    if loop := _loops.get(os.getpid()):
        return loop
    with _lock:
        if os.getpid() not in _loops:
            _loops[os.getpid()] = asyncio.new_event_loop()
            threading.Thread(target=_loops[os.getpid()].run_forever, name="paddock", daemon=True).start()
        return _loops[os.getpid()]


def call(work: Coroutine[Any, Any, T], creates: bool = False) -> T:
    """Returns the result of work. After an interruption such as Ctrl-C, it first waits for the cleanup."""
    loop, finished = _loop(), threading.Event()
    tasks: list[asyncio.Task[T]] = []

    def begin() -> None:
        tasks.append(background(work))
        tasks[0].add_done_callback(lambda _: finished.set())

    async def undo() -> None:
        for task in tasks:
            task.cancel()
            outcome: Any = (await asyncio.gather(task, return_exceptions=True))[0]
            if creates and not isinstance(outcome, BaseException):  # the cancellation came too late
                for item in outcome if isinstance(outcome, list) else [outcome]:
                    await item._discard()

    try:
        loop.call_soon_threadsafe(begin)
        finished.wait()
    except BaseException:
        asyncio.run_coroutine_threadsafe(undo(), loop).result()
        raise
    return tasks[0].result()


def iterate(source: AsyncIterator[T]) -> Iterator[T]:
    """The event loop closes a source that is abandoned."""

    async def step() -> list[T]:
        async for item in source:
            return [item]
        return []

    while items := call(step()):
        yield items[0]


def wrap(kind: type[W], inner: object) -> W:
    wrapper = object.__new__(kind)
    vars(wrapper)["_inner"] = inner
    return wrapper
