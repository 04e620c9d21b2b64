"""An environment with one container, which is the sandbox itself."""

from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from .. import models
from .._client import AsyncClient
from .._errors import PaddockError
from .._http import Repeat
from .._process import AsyncProcess
from . import templates
from .container import Container, Exec, NotStartedError, absolute
from .lease import GIB, Lease, Size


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
        await self.box.upload(source, absolute(target), user="root")

    async def download(self, source: str, target: Path) -> None:
        await self.box.download(absolute(source), target, user="root")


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
) -> tuple[Lease, Single]:
    """`args` replace the image's CMD, and follow its ENTRYPOINT."""
    if isinstance(source, str):
        template = await templates.of_image(source, rebuild)
    else:
        template = await templates.of_dockerfile(
            source, memory=f"{max(size.memory, 2 * GIB)}Mi", disk=f"{max(size.disk, 8 * GIB)}Mi", rebuild=rebuild
        )
    cwd = cwd or await _working_directory(client, template)
    lease = await Lease.create(
        client, template, cpu=size.cpu, memory=size.memory, disk=size.disk, network=network, labels=labels, env=env, args=args, cwd=cwd, shm=shm
    )
    return lease, Single(lease.box, size.stated_memory is not None)


async def _working_directory(client: AsyncClient, template: str) -> str:
    """Without a WORKDIR, Docker's commands start in /, and Paddock's in the home directory."""
    planned = await client._http.post("/cube/sandbox/preview", {"template_id": template}, Repeat.ALWAYS)
    return str(planned["cubelet_request"].get("working_dir") or "/")
