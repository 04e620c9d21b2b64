"""An environment with one container, which is the sandbox itself."""

import asyncio
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from .. import models
from .._client import AsyncClient
from .._errors import PaddockError
from .._http import Json, Repeat
from .._process import AsyncProcess
from . import health, progress, templates
from .container import Container, Exec, NotStartedError, absolute
from .downloads import Room
from .lease import GIB, Lease, Size

# Docker takes up to 1.5 seconds from a container's start to its first command, and published tasks start their servers in that time.
_HEAD_START = 1.5
_LONGEST_HEAD_START = 5  # Programs start more slowly in a sandbox, so one that is still computing gets more time.
_IDLE_COMMANDS = ("", "sh -c sleep infinity", "sleep infinity", "tail -f /dev/null", "bash", "/bin/bash", "sh", "/bin/sh", "python3")


class Single(Container):
    @asynccontextmanager
    async def _start(self, command: Exec) -> AsyncIterator[AsyncProcess]:
        try:
            process = await self._launch(command)
        except PaddockError as error:
            if error.code not in ("invalid_input", "command_not_found"):
                raise
            raise NotStartedError(error.message.partition(f": {error.code}")[0]) from error
        async with process:
            yield process

    async def upload(self, source: Path, target: str) -> None:
        await self.await_turn()
        await self._put(source, absolute(target))

    async def download(self, source: str, target: Path, room: Room) -> None:
        await self.await_turn()
        await self._get(absolute(source), target, room)


async def start(
    client: AsyncClient,
    source: templates.Dockerfile | str,
    size: Size,
    *,
    args: Sequence[str] | None,
    env: Mapping[str, str],
    network: models.NetworkConfig,
    labels: Mapping[str, str],
    cwd: str | None = None,
    shm: str | None = None,
    rebuild: bool = False,
    task: str = "",
    volumes: Sequence[models.NamedVolumeMount] | None = None,
) -> tuple[Lease, Single]:
    """`args` replace the image's CMD, and follow its ENTRYPOINT."""
    if isinstance(source, str):
        template = await templates.of_image(source, rebuild, task)
        await templates.report_ignored(client, template)
    else:
        template = await templates.of_dockerfile(
            source, memory=f"{max(size.memory, 2 * GIB)}Mi", disk=f"{max(size.disk, 8 * GIB)}Mi", rebuild=rebuild, task=task
        )
    check = await health.check_of(client, template) if isinstance(source, str) else None  # A build makes a probe of it.
    planned = await _plan(client, template, args)
    lease = await Lease.create(
        client,
        template,
        cpu=size.cpu,
        memory=size.memory,
        disk=size.disk,
        network=network,
        labels=labels,
        env=env,
        args=args,
        cwd=cwd or planned.get("working_dir") or "/",  # Without a WORKDIR, Docker's commands start in /, and Paddock's in the home directory.
        shm=shm,
        driver=size.defaults.driver,
        volumes=volumes,
        gpus=size.gpus,
        stated=size,
    )
    container = Single(lease.box)
    try:
        if check:
            await health.wait(container, check)
        elif " ".join(planned.get("command") or ()) not in _IDLE_COMMANDS:
            await _give_head_start(container)
    except BaseException:
        await lease.end()
        raise
    return lease, container


async def _plan(client: AsyncClient, template: str, args: Sequence[str] | None) -> Json:
    """Returns the settings that a sandbox would have, among them its start command and its directory."""
    body = {"template_id": template, "containers": None if args is None else [{"args": args}]}
    return dict((await client._http.post("/cube/sandbox/preview", body, Repeat.ALWAYS))["cubelet_request"])


async def _give_head_start(container: Single) -> None:
    progress.current().wait_for(f"the entrypoint of the sandbox {container.box.id} to get its head start")
    deadline, interval = time.monotonic() + _LONGEST_HEAD_START, 0.3
    await asyncio.sleep(_HEAD_START - interval)
    used = (await container.usage()).get("cpu_us", 0)
    while time.monotonic() < deadline:
        await asyncio.sleep(interval)
        before, used = used, (await container.usage()).get("cpu_us", 0)
        if used - before < 0.05 * interval * 1e6:  # It has used less than a twentieth of a core.
            return
