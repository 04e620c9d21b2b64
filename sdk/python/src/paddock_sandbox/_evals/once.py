"""Builds each distinct environment once. Its template's alias begins with a digest of its content, and ends with the name of a task."""

import asyncio
import hashlib
import json
import random
import re
import secrets
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from weakref import WeakKeyDictionary

from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError
from .._tasks import Backoff, background
from . import progress
from .lease import Lease, connect

Make = Callable[[AsyncClient], Awaitable[str]]


@dataclass
class _Work:
    task: asyncio.Task[str]
    source: object
    progress: progress.Progress
    waiters: int = 0
    expiry: asyncio.TimerHandle | None = None


_work: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, _Work]] = WeakKeyDictionary()
_building: set[str] = set()
_built: set[str] = set()
_UNATTENDED = 600  # A build that nobody waits for continues for this many seconds, so that a trial's retry can join it.
_NO_ROOM = ("quota_exceeded", "no_capacity", "insufficient_capacity", "disk_full", "template_cache_full")


@dataclass(frozen=True)
class Name:
    """The name of an environment. Tasks with the same `prefix` share one template, which has the `alias` of the first of them."""

    prefix: str
    task: str = ""

    @classmethod
    def of(cls, kind: str, task: str, *content: object) -> "Name":
        return cls(f"eval-{kind}-{hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:20]}", task)

    def alias(self, rebuild: bool = False) -> str:
        """A rebuild gets an alias of its own, because the template that it replaces could not be found for cleanup without one."""
        words = re.findall("[a-z0-9]+", self.task.rpartition("/")[2].lower())  # A published task's name begins with its publisher.
        return "-".join([self.prefix + (secrets.token_hex(2) if rebuild else ""), *words])[:64].rstrip("-")


async def find(client: AsyncClient, alias: str) -> str | None:
    try:
        template = await client.template(alias)
    except NotFoundError:
        return None
    return template.template_id if template.status in ("READY", "PARTIALLY_READY") else None


async def find_shared(client: AsyncClient, name: Name) -> str | None:
    """Returns the newest template of an environment, whichever task has built it."""
    for listed in await client._http.pages("/cube/template", alias=name.prefix, status="READY,PARTIALLY_READY"):
        if await find(client, listed["alias"]) == listed["template_id"]:  # An operator's list also has the templates of other tenants.
            return str(listed["template_id"])
    return None


async def once(name: Name, make: Make, rebuild: bool = False, source: object = None) -> str:
    """Returns the ID of the environment's template, which `make` builds if there is none. A process rebuilds it at most once.

    Concurrent callers share one attempt, and those with the same `source` also its failure. The attempt outlives callers that are cancelled.
    """
    current = _work.setdefault(asyncio.get_running_loop(), {})
    if not (work := current.get(name.prefix)) or work.task.done():
        shared = progress.Progress()
        with shared.as_current():
            work = current[name.prefix] = _Work(background(_provide(name, make, rebuild)), source, shared)
        work.task.add_done_callback(lambda task: task.cancelled() or task.exception())  # Nobody may be left to read its error.

    def forget() -> None:
        work.task.cancel()
        if current.get(name.prefix) is work:
            del current[name.prefix]

    if work.expiry and not work.waiters:
        work.expiry.cancel()
        progress.current().note("Joining the build that an earlier attempt has started")
    work.waiters += 1
    try:
        with work.progress.followed_by(progress.current()):
            return await asyncio.shield(work.task)
    except PaddockError:
        if work.source == source:
            raise
    finally:
        work.waiters -= 1
        if work.task.done():
            forget()
        elif not work.waiters:
            work.expiry = asyncio.get_running_loop().call_later(_UNATTENDED, forget)
    return await once(name, make, rebuild, source)


async def _provide(name: Name, make: Make, rebuild: bool) -> str:
    """A build does not wait long for room. One that competed with this process's other work is repeated when some of that has ended."""
    restarts, outage = 0, Backoff()
    async with connect() as client:
        if (not rebuild or name.prefix in _built) and (found := await find_shared(client, name)):
            return found
        while True:
            before, alone = _finished(), not _busy()
            _building.add(name.prefix)
            try:
                made = await make(client)
                _built.add(name.prefix)
                return made
            except PaddockError as error:
                failure = error
            finally:
                _building.discard(name.prefix)
            restarts += failure.code == "credentials_lost"
            if failure.code in _NO_ROOM and (not alone or _busy() or _finished() != before):
                progress.current().wait_for(f"other trials or builds to end, because the build of {name.alias()} lacked room: {failure}")
                while _busy() and _finished() == before:  # noqa: ASYNC110
                    await asyncio.sleep(random.uniform(0.5, 2))
            elif failure.code == "peer_unavailable" and "template center at " in failure.message:  # A wrong address has this code too.
                progress.current().wait_for(f"the template center, which does not answer: {failure}")
                if not await outage.wait(client._http.retry_time):
                    raise failure
            elif failure.code == "credentials_lost" and restarts <= 3:
                progress.current().note(f"Building {name.alias()} again, because a restart of the server has ended the build: {failure}")
            else:
                raise failure


def _busy() -> bool:
    return bool(Lease.running or _building)


def _finished() -> int:
    return Lease.ended + len(_built)
