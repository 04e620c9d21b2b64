"""Sandboxes that last as long as the process that uses them."""

import asyncio
import math
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from .. import models
from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError
from .._sandbox import AsyncSandbox
from .._tasks import background, log

GIB = 1024
_TIMEOUT = 600  # after its harness was killed
_LONGEST_WAIT = 24 * 3600  # the harness has a limit of its own


def connect() -> AsyncClient:
    return AsyncClient(retry_time=120)


def policy(*, internet: bool = False, allow: Sequence[str] = ()) -> models.NetworkConfig:
    return models.NetworkConfig(allow_internet_access=internet, allow_out=list(allow))


@dataclass(frozen=True)
class Size:
    """What a task asks for, in cores and MiB. Docker would not limit the rest, so the defaults are generous."""

    stated_cpu: float | None = None
    stated_memory: int | None = None
    stated_disk: int | None = None

    @property
    def cpu(self) -> float:
        return self.stated_cpu or 1

    @property
    def memory(self) -> int:
        return self.stated_memory or 2 * GIB

    @property
    def disk(self) -> int:
        return self.stated_disk or 10 * GIB


class Lease:
    """A sandbox whose timeout is renewed until `end`. A trial's has no idle pause, which would stop its servers."""

    running = ended = 0  # the trials of this process

    def __init__(self, box: AsyncSandbox, is_trial: bool) -> None:
        Lease.running += is_trial
        self._is_trial = is_trial
        self.box, self._renewal = box, background(self._renew())

    @classmethod
    async def create(
        cls,
        client: AsyncClient,
        template: str,
        *,
        cpu: float,
        memory: int,
        disk: int,
        network: models.NetworkConfig,
        labels: Mapping[str, str],
        builds: str | None = None,
        env: Mapping[str, str] | None = None,
        args: Sequence[str] | None = None,
        cwd: str | None = None,
        shm: str | None = None,
    ) -> "Lease":
        """A sandbox that `builds` a template has that name, and frees its room while its commit is converted."""
        box = await client.create(
            template,
            name=builds,
            wait=_LONGEST_WAIT,
            cpu=cpu,
            memory=f"{memory}Mi",
            disk=f"{disk}Mi",
            shm=shm,
            timeout=_TIMEOUT,
            idle_pause=10 if builds else math.inf,
            env=env,
            labels=labels,
            network=replace(network, allow_public_traffic=False),
            args=args,
            cwd=cwd,
        )
        return cls(box, not builds)

    async def _renew(self) -> None:
        while True:
            await asyncio.sleep(_TIMEOUT / 10)
            try:
                await self.box.set_timeout(_TIMEOUT)
            except NotFoundError:
                return
            except PaddockError as error:
                log.info("could not renew sandbox %s: %s", self.box.id, error)

    async def end(self, *, keep: bool = False) -> None:
        """Deletes the sandbox, or leaves it without a timeout."""
        self._renewal.cancel()
        try:
            await (self.box.set_timeout(math.inf) if keep else self.box._discard())
        finally:
            Lease.running, Lease.ended = Lease.running - self._is_trial, Lease.ended + self._is_trial
