"""Builds each distinct environment once. Its template has an alias that is derived from its content."""

import asyncio
import hashlib
import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from weakref import WeakKeyDictionary

from .. import _archive, _context
from .._build import AsyncBuild
from .._client import AsyncClient
from .._errors import BuildError, NotFoundError
from .._login import read_text
from .._tasks import log
from . import logins

_locks: WeakKeyDictionary[asyncio.AbstractEventLoop, dict[str, asyncio.Lock]] = WeakKeyDictionary()
_rebuilt: set[str] = set()


def alias_for(kind: str, *content: object) -> str:
    return f"eval-{kind}-{hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:32]}"


def digest(root: Path, names: Iterable[str]) -> str:
    """Covers names, modes, links and contents, but not what an evaluation writes beside its task while it runs."""
    files = (name for name in names if (root / name).is_symlink() or not (root / name).is_dir())
    total = hashlib.sha256()
    for data in _archive.pack(root, (name for name in files if not name.endswith(".eval") and "__pycache__/" not in name), times=False):
        total.update(data)
    return total.hexdigest()


async def find(client: AsyncClient, alias: str) -> str | None:
    try:
        template = await client.template(alias)
    except NotFoundError:
        return None
    return template.template_id if template.status in ("READY", "PARTIALLY_READY") else None


async def once(client: AsyncClient, alias: str, make: Callable[[], Awaitable[str]], rebuild: bool = False) -> str:
    """Returns the ID of the template with the alias, which `make` builds if there is none. A process rebuilds it at most once."""
    async with _locks.setdefault(asyncio.get_running_loop(), {}).setdefault(alias, asyncio.Lock()):
        if (not rebuild or alias in _rebuilt) and (found := await find(client, alias)):
            return found
        try:
            made = await make()
        except BuildError as error:
            if error.code != "credentials_needed":  # a restart of the server has lost them
                raise
            made = await make()
        _rebuilt.add(alias)
        return made


async def complete(build: AsyncBuild) -> str:
    async for line in build.logs():
        log.debug("%s: %s", build.info.job_id, line)
    return await build.wait()


@dataclass(frozen=True)
class Dockerfile:
    """The build of an image. `file` is relative to `context`."""

    context: Path
    file: str = "Dockerfile"
    target: str | None = None
    args: Mapping[str, str] = field(default_factory=dict)


async def provide(client: AsyncClient, source: Dockerfile | str, *, memory: str, disk: str, rebuild: bool = False) -> str:
    """Returns the template of a Dockerfile or an image. `memory` and `disk` are for the build's steps."""
    if isinstance(source, str):
        image = source

        async def convert() -> str:
            login = next(iter((await asyncio.to_thread(logins.find, [image])).values()), None)
            return await complete(await client.build(image=image, alias=alias, registry_auth=login))

        alias = alias_for("image", image)
        return await once(client, alias, convert, rebuild)

    root, file, target, args = source.context, source.file, source.target, dict(source.args)
    text = read_text(root / file)

    async def build() -> str:
        registry, login = next(iter((await asyncio.to_thread(logins.find, logins.base_images(text))).items()), (None, None))
        started = await client.build(
            root, dockerfile=file, alias=alias, target=target, args=args, build_memory=memory, build_disk=disk, registry=registry, registry_auth=login
        )
        return await complete(started)

    files = await asyncio.to_thread(lambda: digest(root, _context.select(root, _context.read_rules(root, root / file))))
    alias = alias_for("build", text, files, target, args)
    return await once(client, alias, build, rebuild)
