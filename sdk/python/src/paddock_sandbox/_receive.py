"""Stores a response on the local disk, in steps that run in threads and that a failure or a cancellation can undo."""

import asyncio
import threading
from collections.abc import Callable, Generator
from contextlib import suppress
from typing import TypeVar

from ._archive import CHUNK
from ._http import Response
from ._tasks import finish, in_thread

T = TypeVar("T")

# A generator of this type does the work of a download. It yields True when it needs more data, and False when it only
# lets its caller check for a cancellation. To abandon it, the caller raises an exception at that point.
Steps = Generator[bool, None, T]

# Steps clean up after these. GeneratorExit is absent on purpose: the garbage collector of a forked child raises it in
# the child's copy of a download, which must not remove its parent's files.
FAILURES = (Exception, KeyboardInterrupt, SystemExit)


class Feed:
    """The part of a response that has arrived and has not been used yet."""

    def __init__(self) -> None:
        self.data, self.position, self.is_last = b"", 0, False

    def some(self, limit: int = 2 * CHUNK) -> Steps[bytes]:
        """Returns up to `limit` bytes, and nothing only at the end."""
        while self.position == len(self.data) and not self.is_last:
            yield True
        data = self.data[self.position : self.position + limit]
        self.position += len(data)
        return data

    def exactly(self, size: int) -> Steps[bytes]:
        """Returns `size` bytes, and fewer only at the end."""
        data = b""
        while len(data) < size and (more := (yield from self.some(size - len(data)))):
            data += more
        return data


class _Abandoned(Exception):
    """The download has failed or has been cancelled."""


async def receive(response: Response, store: Callable[[Feed], Steps[None]]) -> None:
    """Passes a response to `store`. When it returns or raises, no thread uses the disk any more."""
    feed, lock = Feed(), threading.Lock()
    steps = store(feed)

    def step() -> bool | None:
        with lock:
            return next(steps, None)

    def abandon() -> None:
        with lock, suppress(_Abandoned):  # The lock waits for a step that a cancellation has left running.
            steps.throw(_Abandoned())

    async def hand_over(batch: list[bytes], is_last: bool) -> None:
        feed.data, feed.position, feed.is_last = b"".join(batch), 0, is_last
        batch.clear()
        while await in_thread(step) is False:
            pass  # The step has paused only so that a cancellation can take effect.

    try:
        batch: list[bytes] = []
        size = 0
        async for chunk in response.chunks():
            batch.append(chunk)
            size += len(chunk)
            if size >= CHUNK:
                await hand_over(batch, False)
                size = 0
        await hand_over(batch, True)
    except (*FAILURES, asyncio.CancelledError):
        await finish(lambda: in_thread(abandon))
        raise
