"""The event loops on which this package does the work of callers that have none."""

import asyncio
import os
import socket
import sys
import threading
from collections.abc import Coroutine
from contextlib import suppress
from functools import partial
from typing import Any, TypeVar

from ._errors import ConflictError
from ._tasks import in_thread, start_thread, to_caller

T = TypeVar("T")

# These are kept by process ID, because a forked child inherits the loops but must not run them.
_shared: dict[tuple[int, int], asyncio.AbstractEventLoop] = {}  # The key is the process ID and the level; see `shared_loop`.
_spare: dict[int, list[asyncio.AbstractEventLoop]] = {}

# The connections of a loop that never closes must outlive their client, so that the loop, and not the garbage collector, closes them.
kept_open: set[object] = set()

_this_thread = threading.local()


def is_own(loop: asyncio.AbstractEventLoop) -> bool:
    return loop in _shared.values()


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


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


def _serve(process: int, level: int, loop: asyncio.AbstractEventLoop) -> None:
    _this_thread.level = level
    while _shared.get((process, level)) is loop:
        with suppress(KeyboardInterrupt, SystemExit):  # A task that raises one of these stops the loop, and still reports it.
            loop.run_forever()


def shared_loop() -> asyncio.AbstractEventLoop | None:
    """Returns a loop that runs in a thread of its own, or None if Python is shutting down and runs no further threads.

    The program's threads share the loop of level 1. The garbage collector may run a finalizer in that loop's
    thread, which cannot wait for itself, so the finalizer's calls go to the loop of the next level.
    """
    key = os.getpid(), getattr(_this_thread, "level", 0) + 1
    if sys.is_finalizing():
        return None
    if loop := _shared.get(key):
        return loop
    loop = _new_loop()
    if _shared.setdefault(key, loop) is not loop:  # Another thread was faster.
        loop.close()
        return _shared.get(key)
    try:
        if start_thread(partial(_serve, *key, loop)):
            return loop
    except BaseException:  # After Ctrl-C, it is unknown whether the thread has started.
        del _shared[key]
        raise
    del _shared[key]
    loop.close()
    return None


def run_here(work: Coroutine[Any, Any, T]) -> T:
    """Returns the result of work, which it runs in the calling thread."""

    async def unrelated_to_any_call() -> T:
        to_caller.set(None)
        return await work

    if running_loop():
        work.close()
        raise ConflictError("state_conflict", "Python cannot start the thread that a blocking call needs inside an event loop", "use AsyncClient")
    spare = _spare.setdefault(os.getpid(), [])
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
