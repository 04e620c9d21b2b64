"""Runs a Compose project with Docker Compose, in one sandbox whose template already has the project's images."""

import asyncio
import json
import posixpath
import re
from collections.abc import Mapping
from pathlib import PurePosixPath
from typing import Any

from .. import models
from .._client import AsyncClient
from .._errors import AuthError, BuildError, ConflictError, InvalidError, NotFoundError, PaddockError
from .._output import Result
from .._sandbox import AsyncSandbox
from . import logins, templates
from .lease import GIB, Lease, Size, policy
from .once import alias_for, find, once
from .project import Project
from .service import DOCKER, Service

DIRECTORY = "/srv/task"
_FILES = "/srv/compose"
_CLIENT_CONFIG = "/dev/shm/docker"  # a commit leaves out /dev
_FOR_THE_CLIENT = re.compile(r"PATH|DOCKER_(HOST|CONTEXT|TLS_VERIFY)|COMPOSE_.*")
_LONGEST_START = 3600
_SHARED = ("/var/run/docker.sock", "/run/docker.sock", "/etc/localtime", "/etc/timezone", "/dev/shm", "/sys/fs/cgroup")


class Compose:
    """A project in a sandbox. `config` is Docker Compose's reading of it."""

    def __init__(self, box: AsyncSandbox, project: Project) -> None:
        self.box, self._project = box, project
        self.config: dict[str, Any] = {}

    async def _run(self, *arguments: str, timeout: float | None = None) -> Result:
        files = [f"--file={_FILES}/{i}.yaml" for i in range(len(self._project.files))]
        command = [DOCKER, "compose", "--project-name=task", f"--project-directory={DIRECTORY}", "--ansi=never", *files, *arguments]
        env = {name: value for name, value in self._project.environment.items() if not _FOR_THE_CLIENT.fullmatch(name)}
        return await self.box.run(command, user="root", cwd=DIRECTORY, env=env | {"DOCKER_CONFIG": _CLIENT_CONFIG}, timeout=timeout)

    async def _must(self, kind: type[PaddockError], code: str, remedy: str, *arguments: str) -> str:
        result = await self._run(*arguments)
        if result.exit_code:
            raise kind(code, _failure(arguments[0], result), remedy)
        return result.stdout

    async def load(self) -> None:
        """Copies the project, and refuses what its services would silently lack."""
        await self.box.run(["mkdir", "-p", DIRECTORY, *self._project.mounts], user="root", check=True)
        if self._project.tree:
            await self._project.tree.upload(self.box, DIRECTORY)
        for i, text in enumerate(self._project.files):
            await self.box.write(f"{_FILES}/{i}.yaml", text, user="root")
        self.config = json.loads(await self._must(InvalidError, "invalid_input", "correct the Compose file", "config", "--format=json"))
        for name, service in self.config["services"].items():
            if service.get("runtime") == "nvidia" or service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices"):
                raise InvalidError("unsupported", f"service {name} needs a GPU, and sandboxes have none", "run the task elsewhere")
            needed = [volume["source"] for volume in service.get("volumes", ()) if volume["type"] == "bind"]
            needed += [context for context in [service.get("build", {}).get("context", "")] if context.startswith("/")]
            for path in needed:
                if not _within(path, DIRECTORY, *self._project.mounts, *_SHARED):
                    message = f"service {name} needs {path}, which is outside the task's directory, {DIRECTORY} in the sandbox"
                    raise InvalidError("unsupported", message, "move those files below the directory of the Compose file")

    async def fetch_images(self) -> None:
        """Builds and pulls the images, and then removes all else of the project."""
        images = [service["image"] for service in self.config["services"].values() if "image" in service]
        for build in filter(None, (service.get("build") for service in self.config["services"].values())):
            file = posixpath.join(build["context"], build.get("dockerfile", "Dockerfile"))
            images += logins.base_images(build.get("dockerfile_inline") or (await self.box.run(["cat", file], user="root")).stdout)
        found = await asyncio.to_thread(logins.find, images)
        await self.box.write(f"{_CLIENT_CONFIG}/config.json", logins.docker_config(found), user="root")
        remedy = "correct the task, or run `docker login` for a private image"
        await self._must(BuildError, "build_step_failed", remedy, "build")
        await self._must(BuildError, "build_step_failed", remedy, "pull", "--quiet", "--ignore-buildable", "--policy=missing")
        await self.box.run(f"docker builder prune --all --force && rm -r {DIRECTORY} {_FILES} {_CLIENT_CONFIG}", user="root", cwd="/", check=True)

    async def up(self, network: models.NetworkConfig, allow_exits: bool = False) -> dict[str, Service]:
        """Starts the services under the policy, and returns when all are healthy. With `allow_exits`, they may also end with status 0."""
        await self.box.update(network=network)  # a create's policy is only added to the template's
        awaited: list[str] = []
        while True:
            result = await self._run("up", "--detach", "--wait", "--no-build", "--pull=never", *awaited, timeout=_LONGEST_START)
            listed = [json.loads(line) for line in (await self._run("ps", "--all", "--format=json")).stdout.splitlines()]
            if not result.exit_code:
                return {container["Service"]: Service(self.box, container["ID"]) for container in listed}
            ended = {container["Service"] for container in listed if container["State"] == "exited" and not container["ExitCode"]}
            rest = sorted(set(self.config["services"]) - ended)
            if not (allow_exits and ended and rest) or awaited[1:] == rest:
                logs = (await self._run("logs", "--tail=20")).stdout.replace("\x1b[2K", "")  # despite --ansi
                raise ConflictError("sandbox_not_ready", f"{_failure('up', result)}\n{logs[-6000:]}", "correct the service")
            awaited = ["--no-deps", *rest]


def _failure(action: str, result: Result) -> str:
    output = "\n".join([result.stdout[-3000:], result.stderr[-3000:], result.reason]).strip()
    return f"docker compose {action} failed with status {result.exit_code}:\n{output}"


def _within(path: str, *directories: str) -> bool:
    return any(map(PurePosixPath(posixpath.normpath(path)).is_relative_to, directories))


async def start(client: AsyncClient, project: Project, size: Size, labels: Mapping[str, str], rebuild: bool = False) -> tuple[Lease, Compose]:
    """Returns a sandbox that is ready for `Compose.up`. It has room for Docker and for services without a size, beyond `size`."""
    try:
        template = await _provide(client, project, size, labels, rebuild)
        cpu, memory, driver = size.cpu + 1, size.memory + 2 * GIB, size.defaults.driver
        lease = await Lease.create(client, template, cpu=cpu, memory=memory, disk=size.disk, network=policy(), labels=labels, driver=driver)
    except AuthError as error:
        error.message = f"a task with services needs Docker in its sandbox: {error.message}"
        raise
    try:
        compose = Compose(lease.box, project)
        await compose.load()
    except BaseException:
        await lease.end()
        raise
    return lease, compose


async def _provide(client: AsyncClient, project: Project, size: Size, labels: Mapping[str, str], rebuild: bool) -> str:
    docker = await find(client, "docker")
    if not docker:
        remedy = "run `paddock tpl starter docker`, and `paddock tpl share docker` for other tenants; docs/guides/docker.md has the hosts' setting"
        raise NotFoundError("template_not_found", "a task with services needs the template docker", remedy)

    async def resizable(client: AsyncClient) -> str:
        return await templates.complete(await client.build(text=f"FROM template://{docker}", alias=base_alias, max_cpu=1024, max_memory="1024Gi"))

    async def commit(client: AsyncClient) -> str:
        while True:
            try:  # the name keeps other processes from doing the same work
                memory, disk, online = max(size.memory, 2 * GIB) + GIB, max(size.disk, 10 * GIB), policy(internet=True)
                builder = await Lease.create(client, base, builds=alias, cpu=2, memory=memory, disk=disk, network=online, labels=labels)
                break
            except ConflictError as error:
                if error.code != "already_exists":
                    raise
                await asyncio.sleep(2)
        try:
            if not rebuild and (found := await find(client, alias)):
                return found
            compose = Compose(builder.box, project)
            await compose.load()
            await compose.fetch_images()
            return await templates.complete(await builder.box.commit(alias=alias))
        finally:
            await builder.end()

    base_alias, alias = alias_for("docker", docker), alias_for("compose", docker, await asyncio.to_thread(project.images))
    if not rebuild and (found := await find(client, alias)):
        return found
    base = await once(base_alias, resizable)
    return await once(alias, commit, rebuild, source=project)  # another project with these images may be at fault
