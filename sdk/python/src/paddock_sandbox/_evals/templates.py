"""The templates of Dockerfiles and images."""

import asyncio
import tempfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from .. import _context
from .._build import AsyncBuild
from .._client import AsyncClient
from .._login import read_text
from .._tasks import log
from . import logins
from .once import alias_for, once
from .tree import Tree


async def complete(build: AsyncBuild) -> str:
    async for line in build.logs():
        log.debug("%s: %s", build.info.job_id, line)
    return await build.wait()


@dataclass(frozen=True)
class Dockerfile:
    """The build of an image. `file` is relative to `context`."""

    context: Tree
    file: str = "Dockerfile"
    target: str | None = None
    args: Mapping[str, str] = field(default_factory=dict)


async def of_image(image: str, rebuild: bool = False) -> str:
    async def convert(client: AsyncClient) -> str:
        login = next(iter((await asyncio.to_thread(logins.find, [image])).values()), None)
        return await complete(await client.build(image=image, alias=alias, registry_auth=login))

    alias = alias_for("image", image)
    return await once(alias, convert, rebuild)


async def of_dockerfile(source: Dockerfile, *, memory: str, disk: str, rebuild: bool = False) -> str:
    """`memory` and `disk` are for the build's steps."""
    tree, target, args = source.context, source.target, dict(source.args)
    text = read_text(tree.root / source.file)

    async def build(client: AsyncClient) -> str:
        registry, login = next(iter((await asyncio.to_thread(logins.find, logins.base_images(text))).items()), (None, None))
        with tempfile.TemporaryDirectory() as directory:
            await asyncio.to_thread(tree.copy, names, Path(directory))
            if (tree.root / f"{source.file}.dockerignore").exists():  # it takes precedence, and has been applied
                await asyncio.to_thread(Path(directory, ".dockerignore").unlink, missing_ok=True)
            started = await client.build(
                directory,
                text=text,
                alias=alias,
                target=target,
                args=args,
                build_memory=memory,
                build_disk=disk,
                registry=registry,
                registry_auth=login,
            )
        return await complete(started)

    names = await asyncio.to_thread(lambda: tree.among(_context.select(tree.root, _context.read_rules(tree.root, tree.root / source.file))))
    alias = alias_for("build", text, await asyncio.to_thread(tree.digest, names, source.file), target, args)
    return await once(alias, build, rebuild)
