"""Builds each distinct environment once. Its template has an alias that is derived from its content."""

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError
from .._tasks import background, finish, log
from .lease import Lease, connect

Make = Callable[[AsyncClient], Awaitable[str]]


@dataclass
class _Work:
    task: asyncio.Task[str]
    source: object
    waiters: int = 0


_work: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, _Work]] = WeakKeyDictionary()
_building: set[str] = set()
_built: set[str] = set()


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
        work = current[alias] = _Work(background(_provide(alias, make, rebuild)), source)
    work.waiters += 1
    try:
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
    restarts = 0
    async with connect() as client:
        while (rebuild and alias not in _built) or not (found := await find(client, alias)):
            _building.add(alias)
            try:
                found = await make(client)
                _built.add(alias)
                break
            except PaddockError as error:
                restarts += error.code == "credentials_needed"  # a restart of the server has lost them
                # A build does not wait for quota, but the other work of this process will free some.
                busy = error.code == "quota_exceeded" and (Lease.count or len(_building) > 1)
                if not (busy or (error.code == "credentials_needed" and restarts < 4)):
                    raise
                log.info("will build %s again: %s", alias, error)
            finally:
                _building.discard(alias)
            await asyncio.sleep(5)
    return found
