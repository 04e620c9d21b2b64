"""Runs a Compose project with Docker Compose, in one sandbox whose template already has the project's images."""

import asyncio
import itertools
import json
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath
from typing import Any

from .. import models
from .._client import AsyncClient
from .._errors import AuthError, BuildError, ConflictError, InvalidError, NotFoundError
from .._output import Line, Result
from .._sandbox import AsyncSandbox
from . import access, gpus, logins, progress, templates
from .lease import GIB, Lease, Size, policy
from .once import Name, find, find_shared, once
from .project import Project
from .service import DOCKER, Service
from .sources import DIRECTORY as DIRECTORY

_FILES = "/srv/compose"
_MIRROR = "/srv/files"  # If a task needs files from outside its directory, all are below this one, at the paths that they have on this machine.
_FOR_THE_CLIENT = re.compile(r"PATH|DOCKER_(CONFIG|HOST|CONTEXT|TLS_VERIFY)|COMPOSE_(?!PROFILES$).*")

# This script gets the logins as its input. It keeps them in memory, and removes them even if the harness has been killed meanwhile.
# The build may not need all of its base images, so it is left to the build to fail without one.
_PULL = f"""set -e
export DOCKER_CONFIG=$(mktemp -d /dev/shm/logins.XXXXXX)
trap 'rm -r "$DOCKER_CONFIG"' EXIT
trap 'exit 1' HUP INT TERM
cat >"$DOCKER_CONFIG/config.json"
[ ! -e services.json ] || {DOCKER} compose --ansi=never --file=services.json pull --quiet --policy=missing
[ ! -e bases.json ] || {DOCKER} compose --ansi=never --file=bases.json pull --quiet --policy=missing --ignore-pull-failures || true
"""

# A recorded index of apt expires. The host gives the sandbox a setting that accepts it, and this passes that on to the containers that have apt.
_OLD_INDEXES = f"""file=/etc/apt/apt.conf.d/99paddock-recording
for container; do {DOCKER} cp --quiet $file "$container:$file"; done
"""

# Each task's template is a copy of this one with the task's images, so it leaves out what Docker and its wrappers do not use.
# Node.js alone is more than half of the starter's files.
_BASE = """FROM template://{docker}
USER root
RUN cd /usr && rm -rf share/nodejs share/doc include lib/file lib/*/libnode.so* lib/*/*.a \\
    bin/node bin/ctr bin/containerd-shim bin/containerd-shim-runc-v1
"""
_BUILD_TOOLS = "/usr/libexec/docker/cli-plugins/docker-buildx /usr/lib/git-core /usr/bin/git-lfs"  # Trials build nothing.
_LIMITS = ("cpus", "cpu_quota", "cpu_shares", "cpuset", "mem_limit", "memswap_limit", "pids_limit")
_LOGGED_LINES = 5000
_LONGEST_START = 3600
_SHARED = ("/var/run/docker.sock", "/run/docker.sock", "/etc/localtime", "/etc/timezone", "/dev/shm", "/sys/fs/cgroup")


class Compose:
    """A project in a sandbox. `config` is Docker Compose's reading of it."""

    def __init__(self, box: AsyncSandbox, project: Project) -> None:
        self.box, self._project = box, project
        self.config: dict[str, Any] = {}
        self.warnings: list[str] = []
        """What the trial's log should say about the project, once it is loaded."""
        self._files = [f"{_FILES}/{i}.yaml" for i in range(len(project.files))]

    @property
    def _directory(self) -> str:
        tree = self._project.tree
        return _mirrored(access.real(tree.root)) if tree and self._project.sources.outside else DIRECTORY

    async def _run(self, *arguments: str, timeout: float | None = None, user: str = "root", on_line: Callable[[Line], None] | None = None) -> Result:
        files = [f"--file={file}" for file in self._files]
        command = [DOCKER, "compose", "--project-name=task", f"--project-directory={self._directory}", "--ansi=never", *files, *arguments]
        env = {name: value for name, value in self._project.environment.items() if not _FOR_THE_CLIENT.fullmatch(name)}
        tail = None if arguments[0] in ("config", "ps") else 1 << 20  # Only the end of a log matters.
        return await self.box.run(command, user=user, cwd=self._directory, env=env, timeout=timeout, on_line=on_line, max_output=tail)

    async def load(self, to_build: bool = False) -> None:
        """Copies the project, and refuses what its services would silently lack.

        A task's variables, such as LD_PRELOAD, can make Docker Compose run the task's code. A sandbox that is `to_build` the images
        will get the registry logins, so there a user without privileges reads the project.
        """
        project, directory = self._project, self._directory
        outside = {_mirrored(path): tree for path, tree in project.outside.items()}
        await self.box.run(["mkdir", "-p", directory, *project.mounts, *map(posixpath.dirname, outside)], user="root", check=True)
        for target, tree in outside.items():
            await tree.upload(self.box, target)
        if project.tree:
            await project.tree.upload(self.box, directory)
        if directory != DIRECTORY:
            await self.box.run(["ln", "-sfT", directory, DIRECTORY], user="root", check=True)
        for file, text in zip(self._files, project.files, strict=True):
            await self.box.write(file, text, user="root")
        if to_build:
            await self.box.run(["chown", "-hR", "nobody", DIRECTORY if directory == DIRECTORY else _MIRROR], user="root", check=True)
        result = await self._run("config", "--format=json", user="nobody" if to_build else "root")
        if result.exit_code:
            raise InvalidError("invalid_input", _failure("config", result), "correct the Compose file")
        self.config = json.loads(result.stdout)
        check(self.config, [DIRECTORY, directory, *outside, *project.mounts])
        dropped = sorted({name for name, _ in project.sources.uses if name in project.environment and _FOR_THE_CLIENT.fullmatch(name)})
        self.warnings = project.warnings() + [f"The variable {name} is ignored, because it would configure Docker." for name in dropped]
        self.warnings += [f"Docker Compose warns: {line[:500]!r}" for line in list(dict.fromkeys(_messages(result.stderr)))[:50]]
        self.warnings += _ignored(self.config)

    async def fetch_images(self) -> None:
        """Pulls and builds the images, and then removes all else of the project. The logins are gone before any build starts."""
        services = self.config["services"]
        builds = {name: service for name, service in services.items() if "build" in service}
        built = {_tagged(service.get("image") or f"task-{name}") for name, service in builds.items()}
        pulled = {(each["image"], each.get("platform")) for each in services.values() if "image" in each}
        bases = {(image, each.get("platform")) for each in builds.values() for image in await self._base_images(each["build"])}
        pulled, bases = ({pair for pair in images if _tagged(pair[0]) not in built} for images in (pulled, bases))
        found = await asyncio.to_thread(logins.find, [image for image, _ in pulled | bases])
        bases = {base for base in bases - pulled if logins.registry_of(base[0]) in found}  # The build pulls the others itself.
        for file, images in ("services.json", pulled), ("bases.json", bases):
            if images:  # Nothing else of the task reaches the command that has the logins.
                listed = [{"image": image} | ({"platform": platform} if platform else {}) for image, platform in sorted(images, key=str)]
                await self.box.write(f"{_FILES}/{file}", json.dumps({"services": {f"image{i}": x for i, x in enumerate(listed)}}), user="root")
        remedy = "correct the task, or run `docker login` for a private image"
        names = ", ".join(sorted(image for image, _ in pulled | bases))
        progress.current().wait_for(f"Docker to pull {names or 'the images'} in the sandbox {self.box.id}")
        pull = await self.box.run(["/bin/sh", "-c", _PULL], user="root", cwd=_FILES, stdin=logins.docker_config(found))
        if pull.exit_code:
            raise BuildError("build_step_failed", _failure("pull", pull), remedy)
        if fresh := {name: {"build": {"pull": False}} for name, service in builds.items() if service["build"].get("pull")}:
            self._files.append(f"{_FILES}/pulled.json")  # The images have just been pulled, and the build has no login to do it again.
            await self.box.write(self._files[-1], json.dumps({"services": fresh}), user="root")
        if builds and (build := await self._run("build", on_line=_follower(f"Docker Compose's build in the sandbox {self.box.id}"))).exit_code:
            raise BuildError("build_step_failed", f"{_failure('build', build)}\n{pull.stderr[-1000:]}".strip(), remedy)
        if unused := {_tagged(image) for image, _ in bases} - {_tagged(image) for image in [*built, *(image for image, _ in pulled)]}:
            await self.box.run([DOCKER, "rmi", "--", *unused], user="root")
        clean_up = f"docker builder prune --all --force && rm -rf {DIRECTORY} {_MIRROR} {_FILES} {_BUILD_TOOLS}"
        await self.box.run(clean_up, user="root", cwd="/", check=True)

    async def _base_images(self, build: Mapping[str, Any]) -> list[str]:
        file = posixpath.join(build["context"], build.get("dockerfile", "Dockerfile"))
        text = build.get("dockerfile_inline", "").replace("$$", "$") or (await self.box.run(["head", "-c1M", "--", file], user="root")).stdout
        args = build.get("args")
        images = logins.base_images(text, {name: value for name, value in args.items() if value is not None} if isinstance(args, dict) else {})
        contexts = build.get("additional_contexts", {})
        named = [context.removeprefix("docker-image://") for context in contexts.values() if context.startswith("docker-image://")]
        return [image for image in images if image not in contexts] + named

    async def up(self, network: models.NetworkConfig, allow_exits: bool = False) -> dict[str, Service]:
        """Starts the services under the policy, and returns when all are healthy. With `allow_exits`, they may also end with status 0."""
        await self.box.update(network=network)  # a create's policy is only added to the template's
        progress.current().wait_for(f"the services to start and become healthy in the sandbox {self.box.id}")
        awaited: list[str] = []
        while True:
            result = await self._run("up", "--detach", "--wait", "--no-build", "--pull=never", *awaited, timeout=_LONGEST_START)
            listed = [json.loads(line) for line in (await self._run("ps", "--all", "--format=json")).stdout.splitlines()]
            if not result.exit_code:
                if any(mount.downloads for mount in self.box.info.named_volumes):
                    await self.box.run(["/bin/sh", "-c", _OLD_INDEXES, "sh", *(container["ID"] for container in listed)], user="root")
                return {container["Service"]: Service(self.box, container["ID"]) for container in listed}
            ended = {container["Service"] for container in listed if container["State"] == "exited" and not container["ExitCode"]}
            rest = sorted(set(self.config["services"]) - ended)
            if not (allow_exits and ended and rest) or awaited[1:] == rest:
                logs = (await self._run("logs", "--tail=20")).stdout.replace("\x1b[2K", "")  # despite --ansi
                raise ConflictError("sandbox_not_ready", f"{_failure('up', result)}\n{logs[-6000:]}", "correct the service")
            awaited = ["--no-deps", *rest]


def check(config: Mapping[str, Any], directories: list[str]) -> None:
    """Refuses a project, as Docker Compose has read it, that needs a GPU or a file outside the given directories of the sandbox."""
    for name, service in config["services"].items():
        if gpus.requests_of(service):
            raise gpus.refuse_nested(f"service {name}")
        build = service.get("build", {})
        needed = [volume["source"] for volume in service.get("volumes", ()) if volume["type"] == "bind" and not _within(volume["source"], *_SHARED)]
        needed += [build.get("context", ""), build.get("dockerfile", ""), *build.get("additional_contexts", {}).values()]
        for kind, entries in ("secrets", build.get("secrets", ())), ("secrets", service.get("secrets", ())), ("configs", service.get("configs", ())):
            needed += [config.get(kind, {}).get(entry["source"], {}).get("file", "") for entry in entries]
        for path in needed:
            if path.startswith("/") and not _within(path, *directories):
                message = f"service {name} needs {path}, which is outside the task's directory, {DIRECTORY} in the sandbox"
                remedy = f"move those files below the directory of the Compose file, or use a relative path that {access.DIRECTORIES} allows"
                raise InvalidError("unsupported", message, remedy)


def _ignored(config: Mapping[str, Any]) -> list[str]:
    lines = []
    for name, service in config["services"].items():
        limits = [key for key in _LIMITS if service.get(key)]
        if service.get("deploy", {}).get("resources", {}).get("limits"):
            limits.append("deploy.resources.limits")
        if limits:
            lines.append(f"Under gVisor, all services share the sandbox's limits, so these of service {name} are ignored: {', '.join(limits)}.")
        if service.get("ports"):
            lines.append(f"The ports of service {name} are published only inside the sandbox, and not on this machine.")
    return lines


def _follower(subject: str) -> Callable[[Line], None]:
    """Returns a function that copies a build's first lines to the trial's log, and keeps the last one for the error of a timeout."""
    report, count = progress.current(), itertools.count()
    report.wait_for(subject)

    def follow(line: Line) -> None:
        if line.strip():
            report.wait_for(f"{subject}, whose last line was: {line.strip()}", quietly=True)
            if next(count) < _LOGGED_LINES:
                report.note(line)

    return follow


def _messages(output: str) -> list[str]:
    """Returns the lines of Docker Compose's log without their times."""
    return [line.partition(" msg=")[2].strip('"').replace('\\"', '"') or line for line in output.splitlines() if line]


def _mirrored(path: Path) -> str:
    return posixpath.join(_MIRROR, *path.parts[1:])


def _tagged(image: str) -> str:
    return image if ":" in image.rpartition("/")[2] else f"{image}:latest"


def _failure(action: str, result: Result) -> str:
    output = "\n".join([result.stdout[-3000:], result.stderr[-3000:], result.reason]).strip()
    return f"docker compose {action} failed with status {result.exit_code}:\n{output}"


def _within(path: str, *directories: str) -> bool:
    return any(map(PurePosixPath(posixpath.normpath(path)).is_relative_to, directories))


async def start(
    client: AsyncClient,
    project: Project,
    size: Size,
    labels: Mapping[str, str],
    rebuild: bool = False,
    task: str = "",
    volumes: Sequence[models.NamedVolumeMount] | None = None,
) -> tuple[Lease, Compose]:
    """Returns a sandbox that is ready for `Compose.up`. It has room for Docker and for services without a size, beyond `size`."""
    await asyncio.to_thread(lambda: project.sources)  # This refuses what the task may not have, before any sandbox exists.
    try:
        template = await _provide(client, project, size, labels, rebuild, task)
        cpu, memory = size.cpu + 1, size.memory + 2 * GIB
        lease = await Lease.create(client, template, cpu=cpu, memory=memory, disk=size.disk, network=policy(), labels=labels, volumes=volumes)
    except AuthError as error:
        error.message = f"a task with services needs Docker in its sandbox: {error.message}"
        raise
    try:
        compose = Compose(lease.box, project)
        await compose.load()
        progress.warn(compose.warnings)
    except BaseException:
        await lease.end()
        raise
    return lease, compose


async def _provide(client: AsyncClient, project: Project, size: Size, labels: Mapping[str, str], rebuild: bool, task: str) -> str:
    docker = await find(client, "docker")
    if not docker:
        remedy = "run `paddock tpl starter docker`, and `paddock tpl share docker` for other tenants; docs/guides/docker.md has the hosts' setting"
        raise NotFoundError("template_not_found", "a task with services needs the template docker", remedy)

    async def build_base(client: AsyncClient) -> str:
        if joined := await templates.join_running_build(client, base_name):
            return joined
        text = _BASE.format(docker=docker)
        build = await client.build(text=text, alias=base_name.alias(), build_memory="1Gi", build_disk="256Mi", max_cpu=1024, max_memory="1024Gi")
        return await templates.complete(build)

    async def commit(client: AsyncClient) -> str:
        while True:
            if not rebuild and (joined := await templates.join_running_build(client, name)):
                return joined
            try:  # The sandbox's name keeps other processes from doing the same work.
                memory, disk, online = max(size.memory, 2 * GIB) + GIB, max(size.disk, 10 * GIB), policy(internet=True)
                builder = await Lease.create(client, base, builds=name.prefix, cpu=2, memory=memory, disk=disk, network=online, labels=labels)
                break
            except ConflictError as error:
                if error.code != "already_exists":
                    raise
                await _wait_for_builder(client, name.prefix)
        try:
            if not rebuild and (joined := await templates.join_running_build(client, name)):  # Another builder has only just ended.
                return joined
            compose = Compose(builder.box, project)
            await compose.load(to_build=True)
            await compose.fetch_images()
            build = await builder.box.commit(alias=name.alias(rebuild))
        finally:
            await builder.end()  # The commit has a snapshot of its own.
        return await templates.complete(build)

    base_name, name = Name.of("docker", "", docker, _BASE), Name.of("compose", task, docker, await asyncio.to_thread(project.images))
    if not rebuild and (found := await find_shared(client, name)):
        return found
    base = await once(base_name, build_base)
    return await once(name, commit, rebuild, source=project)  # another project with these images may be at fault


async def _wait_for_builder(client: AsyncClient, name: str) -> None:
    progress.current().wait_for(f"another process, which builds these images in the sandbox {name}; delete that sandbox if the process was killed")
    with suppress(NotFoundError):
        while True:
            await asyncio.sleep(2)
            await client.get(name)
