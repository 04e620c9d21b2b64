"""Runs the asynchronous implementation for callers that block."""

import asyncio
import os
import sys
from collections import deque
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from queue import Empty, SimpleQueue
from typing import Any, TypeVar

from ._errors import ConflictError, PaddockError
from ._loop import run_here, running_loop, shared_loop
from ._shutdown import is_left_behind, prepare_for_finalizer
from ._tasks import background, to_caller

T = TypeVar("T")
W = TypeVar("W")

_STUCK_SECONDS = 20

# The loops whose threads are waiting for a blocking call. One of the SDK's loops is here during a finalizer's call, and is not stuck.
_waiting: list[asyncio.AbstractEventLoop | None] = []

# The loop's thread sends the caller functions to run, and then None. Unlike a lock or a condition, this queue is safe in signal handlers.
Mailbox = SimpleQueue[Callable[[], None] | None]


class _Unattended(Exception):
    """The loop's thread will not answer, so there is no use in waiting for a cleanup."""

    def __init__(self, message: str, remedy: str) -> None:
        self.error = ConflictError("state_conflict", message, remedy)


def _wait(loop: asyncio.AbstractEventLoop, mailbox: Mailbox, process: int) -> None:
    unanswered: list[None] = []
    while True:
        if os.getpid() != process:
            raise _Unattended("the call belongs to the process that forked this one", "make the call again")
        try:
            errand = mailbox.get(timeout=1)
        except Empty:
            if loop not in _waiting:
                unanswered.append(None)
            if len(unanswered) > _STUCK_SECONDS or loop.is_closed():
                raise _Unattended("the SDK's thread is blocked", "do not make calls while holding a lock that it needs") from None
            loop.call_soon_threadsafe(unanswered.clear)
            continue
        if errand is None:
            return
        errand()


def call(work: Coroutine[Any, Any, T], creates: bool = False) -> T:
    """Returns the result of work. After an interruption such as Ctrl-C, it first waits for the cleanup."""
    _waiting.append(blocked := running_loop())
    try:
        if loop := shared_loop():
            return _call_on(loop, work, creates)
        if sys.is_finalizing():
            prepare_for_finalizer()
        return run_here(work)
    except _Unattended as failure:
        raise failure.error from None
    except PaddockError as error:
        if is_left_behind():  # The exit has removed what this thread was using. SystemExit ends a thread without a traceback.
            raise SystemExit(1) from error
        raise
    finally:
        _waiting.remove(blocked)


def _call_on(loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, T], creates: bool) -> T:
    mailbox, process = Mailbox(), os.getpid()
    tasks: list[asyncio.Task[T]] = []

    def begin() -> None:
        to_caller.set(mailbox.put)
        tasks.append(background(work))
        tasks[0].add_done_callback(lambda _: mailbox.put(None))

    async def undo() -> None:
        if not tasks:
            return work.close()
        tasks[0].cancel()
        outcome: Any = (await asyncio.gather(tasks[0], return_exceptions=True))[0]
        if creates and not isinstance(outcome, BaseException):  # The cancellation came too late.
            await outcome._discard()

    try:
        loop.call_soon_threadsafe(begin)
        _wait(loop, mailbox, process)
    except BaseException as interruption:
        if os.getpid() == process and not loop.is_closed():
            undone = Mailbox()
            loop.call_soon_threadsafe(lambda: background(undo()).add_done_callback(lambda _: undone.put(None)))
            if not isinstance(interruption, _Unattended):
                _wait(loop, undone, process)
        raise
    return tasks[0].result()


def iterate(source: AsyncIterator[T]) -> Iterator[T]:
    """The event loop closes a source that is abandoned."""
    process = os.getpid()

    async def step() -> list[T]:
        async for item in source:
            return [item]
        return []

    while items := call(step()):
        yield items[0]
        if os.getpid() != process:
            raise ConflictError("state_conflict", "the iterator belongs to the process that forked this one", "start a new one")


def drain(batches: AsyncIterator[deque[T]]) -> Iterator[T]:
    """Is like `iterate`, but saves the switch of threads for all items of a batch except the first."""
    for batch in iterate(batches):
        while batch:
            yield batch.popleft()


def wrap(kind: type[W], inner: object) -> W:
    wrapper = object.__new__(kind)
    vars(wrapper)["_inner"] = inner
    return wrapper
