"""The templates of Dockerfiles and images."""

import asyncio
import logging
import os
import re
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from .. import _context, _wire
from .._build import AsyncBuild
from .._client import AsyncClient
from .._errors import BuildError, NotFoundError
from .._http import Json, Repeat
from .._login import read_text
from . import logins, progress
from .once import Name, find_shared, once
from .tree import Tree

_IGNORED = re.compile(r"^[ \t]*(?:VOLUME|STOPSIGNAL)[ \t].*", re.IGNORECASE | re.MULTILINE)


async def complete(build: AsyncBuild, has_login: bool = False) -> str:
    """Waits for a build, and copies its log to the trial's."""
    report, name = progress.current(), f"the build {build.info.job_id} of the template {build.info.template_id}"
    report.wait_for(name)
    step = ""
    async for line in build.logs():
        report.note(f"{build.info.job_id}: {line}")
        if line.startswith("STEP "):
            step = f" at {line[:200]}"
        if build.info.queue_position:
            report.wait_for(f"a free builder: {name} is number {build.info.queue_position} in the queue")
        else:
            report.wait_for(f"{name}{step}, whose last line was: {line.strip()}", quietly=True)
    try:
        return await build.wait()
    except BuildError as error:
        # The server never stores a registry's login, so it cannot repeat such a build after a restart. `once` repeats it if it gets this code.
        stopped = error.code == "build_cancelled" and "the template center stopped" in error.message
        if has_login and (stopped or error.code == "build_stalled"):
            raise BuildError("credentials_lost", error.message, error.remedy) from error
        raise


async def join_running_build(client: AsyncClient, name: Name) -> str | None:
    """Waits for the tenant's running build of an environment, which an earlier attempt or another process has started."""
    unfinished = await client._http.pages("/cube/template", alias=name.prefix, status="CREATING")
    tenant = (await client._http.get("/cube/whoami"))["caller"].get("tenant", "") if unfinished else ""
    for template in unfinished:
        if template.get("tenant", "") not in ("", tenant) or not template.get("job_id"):  # The operator's tenant has no name here.
            continue
        try:
            build = AsyncBuild(client._http, await client._http.get("/cube/template/from-image", job_id=template["job_id"]))
            progress.current().note(f"Joining the build {build.info.job_id}, which is still running")
            await complete(build)
            break
        except NotFoundError:
            continue  # The template has just been deleted.
        except BuildError as error:
            if error.code == "build_step_failed":
                raise
    return await find_shared(client, name)  # The build may also have ended just before the listing.


async def report_ignored(client: AsyncClient, template: str) -> None:
    """Logs the warnings of a template's build, which name the settings of its image that have no effect."""
    with suppress(NotFoundError):
        if job_id := (await client.template(template)).job_id:
            job = (await client._http.get("/cube/template/from-image", job_id=job_id))["job"]
            if warning := job.get("error_message"):
                progress.current().note(f"The template {template} has a warning: {warning}", logging.WARNING)


@dataclass(frozen=True)
class Dockerfile:
    """The build of an image. `file` is relative to `context`."""

    context: Tree
    file: str = "Dockerfile"
    target: str | None = None
    args: Mapping[str, str] = field(default_factory=dict)


async def of_image(image: str, rebuild: bool = False, task: str = "") -> str:
    async def convert(client: AsyncClient) -> str:
        if not rebuild and (joined := await join_running_build(client, name)):
            return joined
        login = next(iter((await asyncio.to_thread(logins.find, [image])).values()), None)
        return await complete(await client.build(image=image, alias=name.alias(rebuild), registry_auth=login), has_login=bool(login))

    name = Name.of("image", task, image, "with its health check")  # A template from release 0.6.0 has no health check, so it is not reused.
    return await once(name, convert, rebuild)


async def of_dockerfile(source: Dockerfile, *, memory: str, disk: str, rebuild: bool = False, task: str = "") -> str:
    """`memory` and `disk` are for the build's steps."""
    tree, target, args = source.context, source.target, dict(source.args)
    text = read_text(tree.root / source.file)
    for instruction in _IGNORED.findall(text):  # The build warns too, but only the first trial sees a build.
        progress.current().note(f"The instruction `{instruction.strip()}` of {source.file} has no effect", logging.WARNING)

    async def build(client: AsyncClient) -> str:
        if not rebuild and (joined := await join_running_build(client, name)):
            return joined
        registry, login = next(iter((await asyncio.to_thread(logins.find, logins.base_images(text, args))).items()), (None, None))
        with tempfile.TemporaryDirectory() as directory:
            await asyncio.to_thread(tree.copy, names, Path(directory))
            await asyncio.to_thread(_copy_times, tree.root, names, Path(directory))
            if (tree.root / f"{source.file}.dockerignore").exists():  # it takes precedence, and has been applied
                await asyncio.to_thread(Path(directory, ".dockerignore").unlink, missing_ok=True)
            context = await _context.prepare(client._http, Path(directory), None, text, times=True)  # `Client.build` sends no times.
        spec = _wire.encode({"target": target, "args": args, "memory": memory, "disk": disk, "registry": registry}) | context
        body: Json = {"requestID": _wire.request_id(), "alias": name.alias(rebuild), "distribution": "auto", "build": spec}
        started = await client._http.post("/cube/template/build", body | _wire.registry_login(login), Repeat.ALWAYS)
        return await complete(AsyncBuild(client._http, started), has_login=bool(login))

    names = await asyncio.to_thread(lambda: tree.among(_context.select(tree.root, _context.read_rules(tree.root, tree.root / source.file))))
    digest = await asyncio.to_thread(tree.digest, names, source.file)
    name = Name.of("build", task, text, digest, target, args, "with times")  # The templates of release 0.5.0 lack their files' times.
    return await once(name, build, rebuild)


def _copy_times(source: Path, names: list[str], target: Path) -> None:
    """Gives the copies the modification times of their sources, which Docker's COPY keeps."""
    for name in names:
        with suppress(FileNotFoundError, NotImplementedError):  # Sockets and pipes have no copy, and Windows cannot change a link.
            modified = (source / name).lstat().st_mtime_ns
            os.utime(target / name, ns=(modified, modified), follow_symlinks=not (target / name).is_symlink())
