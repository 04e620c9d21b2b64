"""The event loops on which this package does the work of callers that have none."""

import asyncio
import os
import socket
import sys
import threading
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from types import FrameType
from typing import Any, TypeVar

from ._tasks import in_thread, start_thread, to_caller

T = TypeVar("T")

# These are kept by process ID, because a forked child inherits the loops but must not run them.
_shared: dict[int, asyncio.AbstractEventLoop] = {}
_spare: dict[int, list[asyncio.AbstractEventLoop]] = {}

# The connections of a loop that never closes must outlive their client, so that the loop, and not the garbage collector, closes them.
kept_open: set[object] = set()

_this_thread = threading.local()
_interrupted: list[asyncio.AbstractEventLoop | None] = []  # These loops wait for a finalizer that has made a call in their thread.


def is_interrupted(loop: asyncio.AbstractEventLoop) -> bool:
    return loop in _interrupted


def is_own(loop: asyncio.AbstractEventLoop) -> bool:
    return loop is _shared.get(os.getpid())


def _is_logging() -> bool:
    frame: FrameType | None = sys._getframe()
    while frame and frame.f_globals.get("__name__") != "logging":
        frame = frame.f_back
    return frame is not None


def look_up_names_in_threads(loop: asyncio.AbstractEventLoop) -> None:
    """Makes a loop independent of Python's thread pool, which refuses work once the main thread has ended."""

    async def getaddrinfo(*args: Any, **kwargs: Any) -> Any:
        return await in_thread(lambda: socket.getaddrinfo(*args, **kwargs))

    with suppress(TypeError):  # A loop that is written in C, such as uvloop's, does not use that pool.
        vars(loop)["getaddrinfo"] = getaddrinfo


def _new_loop() -> asyncio.AbstractEventLoop:
    if sys.platform == "win32":
        loop = asyncio.ProactorEventLoop()
    else:
        loop = asyncio.SelectorEventLoop()  # Asking asyncio for its default would import a module, which fails in a late finalizer.
    look_up_names_in_threads(loop)
    return loop


def _serve(loop: asyncio.AbstractEventLoop) -> None:
    _this_thread.serves = os.getpid()
    while _shared.get(os.getpid()) is loop:
        with suppress(KeyboardInterrupt, SystemExit):  # A task that raises one of these stops the loop, and still reports it.
            loop.run_forever()


def shared_loop() -> asyncio.AbstractEventLoop | None:
    """Returns the loop that runs in a thread of its own, or None if the calling thread must not wait for that thread.

    The thread no longer runs when Python is shutting down. A finalizer may run in that very thread. A finalizer
    or a signal handler may also have interrupted `logging`, whose locks the thread needs.
    """
    process = os.getpid()
    if sys.is_finalizing() or _is_logging() or getattr(_this_thread, "serves", 0) == process:
        return None
    if loop := _shared.get(process):
        return loop
    loop = _new_loop()
    if _shared.setdefault(process, loop) is not loop:  # Another thread was faster.
        loop.close()
        return _shared.get(process)
    try:
        if start_thread(partial(_serve, loop)):
            return loop
    except BaseException:  # After Ctrl-C, it is unknown whether the thread has started.
        del _shared[process]
        raise
    del _shared[process]
    loop.close()
    return None


@contextmanager
def _outside_of_any_loop() -> Iterator[None]:
    """Hides the event loop that a finalizer has interrupted, so that the thread can run another one."""
    outer = asyncio._get_running_loop()
    task = asyncio.current_task(outer) if outer and sys.version_info >= (3, 14) else None  # Earlier versions keep this by loop.
    if outer and task:
        asyncio._leave_task(outer, task)
    asyncio._set_running_loop(None)
    _interrupted.append(outer)
    try:
        yield
    finally:
        _interrupted.remove(outer)
        asyncio._set_running_loop(outer)
        if outer and task:
            asyncio._enter_task(outer, task)


def run_here(work: Coroutine[Any, Any, T]) -> T:
    """Returns the result of work, which it runs in the calling thread."""

    async def unrelated_to_any_call() -> T:
        to_caller.set(None)
        return await work

    spare = _spare.setdefault(os.getpid(), [])
    with _outside_of_any_loop():
        try:
            loop = spare.pop()
        except IndexError:
            loop = _new_loop()
        task = loop.create_task(unrelated_to_any_call())
        try:
            return loop.run_until_complete(task)
        finally:
            if task.cancel():  # Ctrl-C has interrupted the loop.
                loop.run_until_complete(asyncio.wait([task]))
            spare.append(loop)
