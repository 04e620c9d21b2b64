"""Sandboxes that last as long as the process that uses them."""

import asyncio
import math
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Literal

from .. import models
from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError, invalid
from .._sandbox import AsyncSandbox
from .._tasks import background, log
from . import progress
from .gpus import GPUs
from .incidents import Incidents
from .outages import WatchedTransport

GIB = 1024
_TIMEOUT = 600  # after its harness was killed
_LONGEST_WAIT = 24 * 3600  # the harness has a limit of its own


def connect() -> AsyncClient:
    client = AsyncClient(retry_time=120)
    client._http = WatchedTransport(client._http.target, client._http.retry_time)
    return client


def policy(*, internet: bool = False, allow: Sequence[str] = ()) -> models.NetworkConfig:
    return models.NetworkConfig(allow_internet_access=internet, allow_out=list(allow))


@dataclass(frozen=True)
class Defaults:
    """The driver, and the cores and MiB of a task that states none. Docker would not limit such a task, so they are generous."""

    driver: str | None = None
    cpu: float = 1
    memory: int = 2 * GIB
    disk: int = 10 * GIB

    @classmethod
    def from_environment(cls) -> "Defaults":
        return cls(
            os.environ.get("PADDOCK_EVAL_DRIVER") or None,
            _positive("PADDOCK_EVAL_DEFAULT_CPUS", cls.cpu),
            math.ceil(_positive("PADDOCK_EVAL_DEFAULT_MEMORY_MB", cls.memory)),
            math.ceil(_positive("PADDOCK_EVAL_DEFAULT_STORAGE_MB", cls.disk)),
        )


def _positive(variable: str, default: float) -> float:
    text = os.environ.get(variable)
    with suppress(ValueError):
        if 0 < (number := float(text or default)) < math.inf:
            return number
    raise invalid(f"{variable} is {text!r}, which is not a positive number", f"set it to a number such as {default}, or unset it")


@dataclass(frozen=True)
class Size:
    """What a task asks for, in cores and MiB."""

    stated_cpu: float | None = None
    stated_memory: int | None = None
    stated_disk: int | None = None
    defaults: Defaults = field(default_factory=Defaults.from_environment)
    gpus: GPUs | None = None

    @property
    def cpu(self) -> float:
        return self.stated_cpu or self.defaults.cpu

    @property
    def memory(self) -> int:
        return self.stated_memory or self.defaults.memory

    @property
    def disk(self) -> int:
        return self.stated_disk or self.defaults.disk


class Lease:
    """A sandbox whose timeout is renewed until `end`.

    It has no idle pause, which would stop a trial's servers, and would save the registry logins in a builder's memory.
    Only a sandbox that shares its GPUs has one.
    """

    running = ended = 0  # the trials of this process

    def __init__(self, box: AsyncSandbox, is_trial: bool) -> None:
        Lease.running += is_trial
        self._is_trial, self.incidents = is_trial, Incidents(box)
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
        driver: str | None = None,
        volumes: Sequence[models.NamedVolumeMount] | None = None,
        gpus: GPUs | None = None,
        stated: Size | None = None,
    ) -> "Lease":
        """A sandbox that `builds` a template has that name. Of its sizes, only those that the task has `stated` are no defaults."""
        default_sizes: list[Literal["memory", "disk"]] = [] if stated and stated.stated_memory else ["memory"]
        default_sizes += [] if stated and stated.stated_disk else ["disk"]
        wanted = f"a sandbox of the template {template} with {cpu:g} CPUs, {memory} MiB of memory and {disk} MiB of disk"
        wanted += f", and {gpus.count} GPUs" if gpus else ""
        progress.current().wait_for(wanted)
        explainer = background(_explain_wait(client, template, wanted))
        try:
            box = await client.create(
                template,
                name=builds,
                wait=_LONGEST_WAIT,
                cpu=cpu,
                memory=f"{memory}Mi",
                disk=f"{disk}Mi",
                shm=shm,
                timeout=_TIMEOUT,
                throwaway=True,
                default_sizes=default_sizes,
                gpu=gpus.count if gpus else None,
                gpu_types=gpus.types if gpus else None,
                idle_pause=(gpus and gpus.idle_pause) or math.inf,
                env=env,
                labels=labels,
                network=replace(network, allow_public_traffic=False),
                args=args,
                cwd=cwd,
                driver=driver,
                volumes=volumes,
            )
        finally:
            explainer.cancel()
        progress.current().note(f"Created the sandbox {box.id} from the template {box.info.template_id}")
        progress.current().wait_for(f"{'the images to be built and pulled' if builds else 'the task to start'} in the sandbox {box.id}")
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


async def _explain_wait(client: AsyncClient, template: str, wanted: str) -> None:
    """Reports why the server keeps a create in its queue."""
    delay, reported = 1, ""
    while True:
        await asyncio.sleep(delay)
        delay = min(2 * delay, 30)
        with suppress(PaddockError):
            for group in await client.queue():
                if group.template_id == template:
                    progress.current().wait_for(f"room for {wanted}: {group.reason}", quietly=group.code == reported)
                    reported = group.code
                    break
