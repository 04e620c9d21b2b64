"""Builds each distinct environment once. Its template has an alias that is derived from its content."""

import asyncio
import hashlib
import json
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError
from .._tasks import background, finish
from . import progress
from .lease import Lease, connect

Make = Callable[[AsyncClient], Awaitable[str]]


@dataclass
class _Work:
    task: asyncio.Task[str]
    source: object
    progress: progress.Progress
    waiters: int = 0


_work: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, _Work]] = WeakKeyDictionary()
_building: set[str] = set()
_built: set[str] = set()
_NO_ROOM = ("quota_exceeded", "no_capacity", "insufficient_capacity", "disk_full", "template_cache_full")


def alias_for(kind: str, *content: object) -> str:
    return f"eval-{kind}-{hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]}"


async def find(client: AsyncClient, alias: str) -> str | None:
    try:
        template = await client.template(alias)
    except NotFoundError:
        return None
    return template.template_id if template.status in ("READY", "PARTIALLY_READY") else None


async def once(alias: str, make: Make, rebuild: bool = False, source: object = None) -> str:
    """Returns the ID of the template with the alias, which `make` builds if there is none. A process rebuilds it at most once.

    Concurrent callers share one attempt, and those with the same `source` also its failure. The last one that is cancelled cancels it.
    """
    current = _work.setdefault(asyncio.get_running_loop(), {})
    if not (work := current.get(alias)):
        shared = progress.Progress()
        with shared.as_current():
            work = current[alias] = _Work(background(_provide(alias, make, rebuild)), source, shared)
    work.waiters += 1
    try:
        with work.progress.followed_by(progress.current()):
            return await asyncio.shield(work.task)
    except PaddockError:
        if work.source == source:
            raise
    finally:
        work.waiters -= 1
        if (work.task.done() or not work.waiters) and current.get(alias) is work:
            del current[alias]
            if work.task.cancel():
                await finish(lambda: asyncio.wait([work.task]))
    return await once(alias, make, rebuild, source)


async def _provide(alias: str, make: Make, rebuild: bool) -> str:
    """A build does not wait long for room. One that competed with this process's other work is repeated when some of that has ended."""
    restarts = 0
    async with connect() as client:
        if (not rebuild or alias in _built) and (found := await find(client, alias)):
            return found
        while True:
            before, alone = _finished(), not _busy()
            _building.add(alias)
            try:
                made = await make(client)
                _built.add(alias)
                return made
            except PaddockError as error:
                failure = error
            finally:
                _building.discard(alias)
            restarts += failure.code == "credentials_needed"  # a restart of the server has lost them
            if failure.code in _NO_ROOM and (not alone or _busy() or _finished() != before):
                progress.current().wait_for(f"other trials or builds to end, because the build of {alias} lacked room: {failure}")
                while _busy() and _finished() == before:  # noqa: ASYNC110
                    await asyncio.sleep(random.uniform(0.5, 2))
            elif failure.code != "credentials_needed" or restarts > 3:
                raise failure


def _busy() -> bool:
    return bool(Lease.running or _building)


def _finished() -> int:
    return Lease.ended + len(_built)
