"""A backend for Harbor: `harbor run --env paddock_sandbox.harbor:PaddockEnvironment`."""

import asyncio
import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Literal

from harbor.constants import MAIN_SERVICE_NAME
from harbor.environments.base import BaseEnvironment, ExecResult, SandboxBuildFailedError, ServiceOperationsUnsupportedError
from harbor.environments.capabilities import EnvironmentCapabilities, EnvironmentResourceCapabilities
from harbor.environments.definition import COMPOSE_FILE_NAME, require_agent_environment_definition, should_use_prebuilt_docker_image
from harbor.environments.docker.compose_env import legacy_log_mount_env_vars
from harbor.environments.options import EnvironmentOptions
from harbor.models.task.config import NetworkMode, NetworkPolicy

from . import models
from ._client import AsyncClient
from ._errors import BuildError, InvalidError, PaddockError, UnavailableError
from ._evals import compose, single
from ._evals.container import Container, Exec, NotStartedError
from ._evals.lease import Lease, Size, connect, policy
from ._evals.project import Project
from ._evals.service import Service, ServiceStoppedError
from ._evals.templates import Dockerfile
from ._evals.tree import Tree
from ._login import read_text
from ._output import Result
from ._tasks import background

__all__ = ["PaddockEnvironment"]

_IDLE = ["sh", "-c", "sleep infinity"]  # as under Harbor's Docker backend
_MAX_OUTPUT = 256 << 20


def _network(wanted: NetworkPolicy) -> models.NetworkConfig:
    allowed = wanted.allowed_hosts if wanted.network_mode == NetworkMode.ALLOWLIST else []
    return policy(internet=wanted.network_mode == NetworkMode.PUBLIC, allow=allowed)


class RuntimeRequestError(RuntimeError):
    """The platform has failed a trial. Harbor knows an error by its class's name: it scores after an unknown one, but not after this."""


class PaddockEnvironment(BaseEnvironment):
    """Runs a task in a sandbox. It finds the server as `Client` does."""

    options_model = EnvironmentOptions

    _client: AsyncClient | None = None
    _lease: Lease | None = None
    _stopped_by = ""
    _failure: PaddockError | None = None

    @staticmethod
    def type() -> str:
        return "paddock"

    @classmethod
    def resource_capabilities(cls) -> EnvironmentResourceCapabilities:
        return EnvironmentResourceCapabilities(cpu_limit=True, cpu_request=True, memory_limit=True, memory_request=True, fractional_cpus=True)

    @property
    def capabilities(self) -> EnvironmentCapabilities:
        return EnvironmentCapabilities(
            disable_internet=True,
            network_allowlist=True,
            network_allowlist_hostnames=True,
            network_allowlist_wildcard_hostnames=True,
            network_allowlist_ipv4_addresses=True,
            network_allowlist_ipv4_cidrs=True,
            dynamic_network_policy=True,
            docker_compose=True,
        )

    @cached_property
    def _compose_files(self) -> list[Path]:
        return [file for file in [self.environment_dir / COMPOSE_FILE_NAME] if file.exists()] + list(self.extra_docker_compose_paths)

    @cached_property
    def _containers(self) -> dict[str, Container]:
        return {}

    @cached_property
    def _commands(self) -> set[asyncio.Task[Result]]:
        return set()

    @property
    def _uses_compose(self) -> bool:
        return bool(self._compose_files)

    def _validate_definition(self) -> None:
        image = self.task_env_config.docker_image
        require_agent_environment_definition(self.environment_dir, docker_image=image, extra_docker_compose_paths=self.extra_docker_compose_paths)
        if self._host_mounts:
            raise InvalidError("unsupported", "a sandbox cannot mount this machine's directories", "put the files into the task's environment")

    async def start(self, force_build: bool) -> None:
        image: str | None = self.task_env_config.docker_image
        if not should_use_prebuilt_docker_image(self.environment_dir, docker_image=image, force_build=force_build):
            image = None
        size = Size(self._effective_cpus, self._effective_memory_mb, self._effective_storage_mb)
        labels, network = {"harness": "harbor", "trial": self.session_id[-63:]}, _network(self.network_policy)
        self._client = self._client or connect()
        try:
            if self._uses_compose:
                self._lease, project = await compose.start(self._client, self._project(image, size), size, labels, force_build)
                self._containers.update(await project.up(network))
            else:
                source, env = image or Dockerfile(Tree(self.environment_dir)), self._startup_env()
                self._lease, self._containers[MAIN_SERVICE_NAME] = await single.start(
                    self._client, source, size, args=_IDLE, env=env, network=network, labels=labels, rebuild=force_build
                )
        except PaddockError as error:
            self._stopped_by = f": {error}"  # Harbor prints the error of its next call last
            if not isinstance(error, BuildError) or error.code != "build_step_failed":
                raise
            raise SandboxBuildFailedError(str(error)) from error  # Harbor does not retry this one
        await self._upload_environment_dir_after_start()
        await self.ensure_dirs(self._mount_targets(writable_only=True))

    def _project(self, image: str | None, size: Size) -> Project:
        """Puts the task's files between Harbor's defaults for the main service and its overrides."""
        source = {"image": image} if image else {"build": {"context": compose.DIRECTORY}}
        logs, env = self._mount_targets(), self._startup_env()
        limits = {key: value for key, value in [("cpus", size.stated_cpu), ("mem_limit", (size.stated_memory or 0) << 20)] if value}
        overrides = {"environment": {name: value.replace("$", "$$") for name, value in env.items()}, "volumes": [f"{path}:{path}" for path in logs]}
        first, last = (json.dumps({"services": {MAIN_SERVICE_NAME: part}}) for part in (source | limits | {"command": _IDLE}, overrides))
        variables = {"MAIN_IMAGE_NAME": "task-main", "CONTEXT_DIR": compose.DIRECTORY, "CPUS": f"{size.cpu}", "MEMORY": f"{size.memory}M"}
        variables |= legacy_log_mount_env_vars(self._mounts, host_value="target") | ({"PREBUILT_IMAGE_NAME": image} if image else {})
        tree = Tree(self.environment_dir) if self.environment_dir.is_dir() else None
        return Project(tree, [first, *map(read_text, self._compose_files), last], env | variables, logs)

    async def stop(self, delete: bool) -> None:
        client, lease, self._client, self._lease = self._client, self._lease, None, None
        self._containers.clear()
        try:
            if lease:
                await lease.end(keep=not delete)
                if not delete:
                    self.logger.warning("The sandbox %s remains until you delete it", lease.box.id)
        finally:
            for command in self._commands:
                command.cancel()
            await asyncio.gather(*self._commands, return_exceptions=True)
            self._commands.clear()
            if client:
                await client.close()

    def _container(self, service: str | None = None) -> Container:
        if not self._containers:
            raise RuntimeError(f"the environment is not running{self._stopped_by}")
        if (name := service or MAIN_SERVICE_NAME) not in self._containers:
            raise ServiceOperationsUnsupportedError(f"the task has no service {name!r}")
        return self._containers[name]

    async def _apply_network_policy(self, network_policy: NetworkPolicy) -> None:
        network = _network(network_policy)
        if self._uses_compose and network.allow_internet_access:
            # Containers keep the name server of their start. A rule with a domain keeps the sandbox's resolver there.
            network = replace(network, deny_out=["resolver.invalid"])
        with self._never_scored():
            await self._container().box.update(network=network)

    async def exec(
        self, command: str, cwd: str | None = None, env: dict[str, str] | None = None, timeout_sec: int | None = None, user: str | int | None = None
    ) -> ExecResult:
        cwd, user = cwd or self.task_env_config.workdir, self._resolve_user(user)
        return await self._run(None, ["bash", "-c", command], cwd, self._merge_env(env), timeout_sec, user)

    async def service_exec(
        self,
        command: str,
        *,
        service: str | None = None,
        cwd: str | None = None,
        env: dict[str, str] | None = None,
        timeout_sec: int | None = None,
        user: str | int | None = None,
    ) -> ExecResult:
        if self.is_main_service(service):
            return await self.exec(command, cwd, env, timeout_sec, user)
        return await self._run(service, ["sh", "-c", command], cwd, env, timeout_sec, user)

    async def _run(
        self, service: str | None, argv: list[str], cwd: str | None, env: dict[str, str] | None, timeout: int | None, user: str | int | None
    ) -> ExecResult:
        """As under Docker, a command outlives its timeout and its caller, so that the servers which it has started do too."""
        container, callback, attached = self._container(service), self._output_callback(), True

        async def listen(text: str, stream: Literal["stdout", "stderr"]) -> None:
            if attached and callback:
                await callback(text, stream)

        with self._never_scored():
            task = background(container.run(Exec(argv, cwd, None if user is None else str(user), env or {}), _MAX_OUTPUT, listen))
            self._commands.add(task)
            try:
                await asyncio.wait([task], timeout=timeout or None)
            finally:
                attached = False
            if not task.done():
                raise RuntimeError(f"Command timed out after {timeout} seconds")
            self._commands.discard(task)
            try:
                result = task.result()
            except NotStartedError as error:
                return ExecResult(stderr=str(error), return_code=error.status)
            except ServiceStoppedError as error:
                return ExecResult(stderr=str(error), return_code=1)
        return ExecResult(stdout=result.stdout or None, stderr=result.stderr or None, return_code=result.exit_code)

    @contextmanager
    def _never_scored(self) -> Iterator[None]:
        """After a failure of the platform, no further command runs, because an agent may catch the error."""
        try:
            if self._failure:
                raise self._failure
            yield
        except PaddockError as error:
            self._failure = error
            raise RuntimeRequestError(str(error)) from error

    async def upload_file(self, source_path: Path | str, target_path: str) -> None:
        try:
            await self._container().upload(Path(source_path), target_path)
        except UnavailableError as error:
            self._failure = error
            raise RuntimeRequestError(str(error)) from error

    async def upload_dir(self, source_dir: Path | str, target_dir: str) -> None:
        await self.upload_file(source_dir, target_dir)

    async def download_file(self, source_path: str, target_path: Path | str) -> None:
        await self._container().download(source_path, Path(target_path))

    async def download_dir(self, source_dir: str, target_dir: Path | str) -> None:
        await self._container().download(source_dir, Path(target_dir))

    async def service_download_file(self, source_path: str, target_path: Path | str, *, service: str | None = None) -> None:
        await self._container(service).download(source_path, Path(target_path))

    async def service_download_dir(self, source_dir: str, target_dir: Path | str, *, service: str | None = None) -> None:
        await self._container(service).download(source_dir, Path(target_dir))

    async def stop_service(self, service: str) -> None:
        if not isinstance(container := self._container(service), Service):
            raise ServiceOperationsUnsupportedError("the task has no Compose file")
        await container.stop()
