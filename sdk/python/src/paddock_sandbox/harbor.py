"""A backend for Harbor: `harbor run --env paddock_sandbox.harbor:PaddockEnvironment`."""

import asyncio
import json
import shutil
import time
import tomllib
from collections.abc import AsyncIterator, Generator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from dataclasses import replace
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import Annotated, Any, Literal

from harbor.constants import MAIN_SERVICE_NAME
from harbor.environments.base import BaseEnvironment, ExecResult, SandboxBuildFailedError, ServiceOperationsUnsupportedError
from harbor.environments.capabilities import EnvironmentCapabilities, EnvironmentResourceCapabilities
from harbor.environments.definition import COMPOSE_FILE_NAME, require_agent_environment_definition, should_use_prebuilt_docker_image
from harbor.environments.docker.compose_env import legacy_log_mount_env_vars
from harbor.environments.options import EnvironmentOptions
from harbor.models.task.config import NetworkMode, NetworkPolicy
from pydantic import Field, field_validator

from . import models
from ._client import AsyncClient
from ._errors import BuildError, CommandError, InvalidError, PaddockError, unavailable
from ._evals import access, compose, downloads, gpus, ports, single
from ._evals.container import Container, Exec, NotStartedError
from ._evals.frozen import Frozen
from ._evals.lease import Lease, Size, connect, policy
from ._evals.outages import WatchedTransport, gpu_report
from ._evals.progress import Progress
from ._evals.project import Project
from ._evals.record import Record, blocked_connections, describe
from ._evals.record import RuntimeRequestError as RuntimeRequestError
from ._evals.service import DOCKER, Service, ServiceStoppedError
from ._evals.templates import Dockerfile
from ._evals.tree import Tree
from ._login import read_text
from ._output import Result, printable
from ._tasks import background

__all__ = ["PaddockEnvironment"]

_IDLE = ["sh", "-c", "sleep infinity"]  # as under Harbor's Docker backend
_MAX_OUTPUT = 256 << 20
# Harbor does not announce the tests. It uploads them to this directory, which no model can do, and their command writes this file.
_TESTS, _TEST_OUTPUT = "/tests", "/logs/verifier/test-stdout.txt"
_READ_REWARD = "cd /logs/verifier && if [ -e reward.json ]; then head -c 1000000 reward.json; else head -c 1000 reward.txt; fi"
_PROBE_TIME = 5  # A server that takes more seconds than this for a simple question is not working.

# While Harbor copies a directory through a compressed archive, this is the directory's name in the sandbox.
_packed_directory: ContextVar[str | None] = ContextVar("packed_directory", default=None)


class PaddockOptions(EnvironmentOptions):
    """The backend's options, which `--ek NAME=VALUE` sets."""

    allowed_ports: list[Annotated[int, Field(ge=1, le=65535)]] | None = Field(
        default=None, description="The TCP ports, besides 80 and 443, that each name of an allow list opens."
    )

    record: str | None = Field(default=None, description="The volume in which the trials record their downloads.")
    replay: str | None = Field(default=None, description="The recording that answers the trials' downloads, as VOLUME or VOLUME@VERSION.")
    live: list[str] | None = Field(default=None, description="The domains that a recording leaves alone, such as a model's.")
    share_gpus: bool | None = Field(default=None, description="Lets trials take turns on the GPUs while their agents wait for the model.")

    @field_validator("record", "replay", mode="before")
    @classmethod
    def _as_text(cls, value: object) -> object:
        return str(value) if type(value) is int else value  # Harbor reads a name such as 2027 as a number.

    @field_validator("allowed_ports", "live", mode="before")
    @classmethod
    def _split(cls, value: object) -> object:
        return [item for item in str(value).split(",") if item] if isinstance(value, str | int) else value


class CommandTimedOutError(RuntimeError):
    """A command has used up its own time."""


def _passed(reward: str) -> bool:
    """Says whether the text of a reward file has only full scores."""
    try:
        value = json.loads(reward)
        scores = list(value.values()) if isinstance(value, dict) else [value]
        return bool(scores) and all(score >= 1 for score in scores)
    except (ValueError, TypeError):
        return False


class PaddockEnvironment(BaseEnvironment):
    """Runs a task in a sandbox. It finds the server as `Client` does."""

    options_model = PaddockOptions

    _client: AsyncClient | None = None
    _lease: Lease | None = None
    _frozen: Frozen | None = None
    _has_tests = False  # They have been uploaded, and have not run yet.
    _tested = False
    _stopped_by = ""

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
            gpus=True,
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

    @cached_property
    def _record(self) -> Record:
        return Record.of(self.trial_paths)

    @cached_property
    def _number(self) -> int:
        """The agent's environment starts first and has 0. Those of separate verifiers follow."""
        self._record.environments += 1
        return self._record.environments - 1

    @cached_property
    def _allowed_names(self) -> set[str]:
        """The names that any phase has allowed so far."""
        return set()

    @property
    def _allowed_ports(self) -> list[int] | None:
        return self.options.allowed_ports if isinstance(self.options, PaddockOptions) else None

    @property
    def _uses_compose(self) -> bool:
        return bool(self._compose_files)

    def _validate_definition(self) -> None:
        image = self.task_env_config.docker_image
        require_agent_environment_definition(self.environment_dir, docker_image=image, extra_docker_compose_paths=self.extra_docker_compose_paths)
        if self._host_mounts:
            raise InvalidError("unsupported", "a sandbox cannot mount this machine's directories", "put the files into the task's environment")

    def _network(self, wanted: NetworkPolicy) -> models.NetworkConfig:
        allowed = wanted.allowed_hosts if wanted.network_mode == NetworkMode.ALLOWLIST else []
        names = ports.names_among(allowed)
        self._allowed_names.update(names)
        with_ports = [f"{name}:{port}" for name in names for port in self._allowed_ports or () if port not in ports.ALWAYS_OPEN]
        return policy(internet=wanted.network_mode == NetworkMode.PUBLIC, allow=[*allowed, *with_ports])

    async def start(self, force_build: bool) -> None:
        self._record.check()  # A separate verifier must not judge what an outage has left of the agent's work.
        progress = Progress(self.logger)
        try:
            with progress.as_current():
                await self._start(force_build)
        except asyncio.CancelledError as error:  # Harbor's timeout has no cause in its message, but its traceback includes this error.
            cause = f"the start was stopped while it was waiting for {progress.waits_for}"
            self._stopped_by = f": {cause}"
            self._record.fail(RuntimeError(cause))
            self.logger.warning("%s: %s", self.session_id, cause)
            error.add_note(f"Paddock: {cause}")
            raise
        except (PaddockError, OSError) as error:
            self._stopped_by = f": {error}"  # Harbor prints the error of its next call last
            failure = self._record.fail(error)
            if isinstance(error, BuildError) and error.code == "build_step_failed":
                raise SandboxBuildFailedError(str(error)) from error
            raise failure from error

    async def _start(self, force_build: bool) -> None:
        image: str | None = self.task_env_config.docker_image
        if not should_use_prebuilt_docker_image(self.environment_dir, docker_image=image, force_build=force_build):
            image = None
        size = Size(self._effective_cpus, self._effective_memory_mb, self._effective_storage_mb, gpus=self._gpus())
        labels, network = {"harness": "harbor", "trial": self.session_id[-63:]}, self._network(self.network_policy)
        self._client = self._client or connect()
        self._record.download_limit += max(size.disk, size.defaults.disk) << 20
        self._check_task()
        task, self._frozen = self.environment_name, self._recording()
        volumes = await self._frozen.volumes(self._client, size.disk) if self._frozen else None
        if self._uses_compose:
            self._lease, project = await compose.start(self._client, self._project(image, size), size, labels, force_build, task, volumes)
            self._containers.update(await project.up(network))
        else:
            source, env = image or Dockerfile(Tree(self.environment_dir)), self._startup_env()
            self._lease, self._containers[MAIN_SERVICE_NAME] = await single.start(
                self._client, source, size, args=_IDLE, env=env, network=network, labels=labels, rebuild=force_build, task=task, volumes=volumes
            )
        if not self._number:
            self._record.agent = self._lease
        await self._upload_environment_dir_after_start()
        await self.ensure_dirs(self._mount_targets(writable_only=True))

    def _gpus(self) -> gpus.GPUs | None:
        if not self._effective_gpus:
            return None
        if self._uses_compose:
            raise gpus.refuse_nested("the task")
        wanted = gpus.GPUs(self._effective_gpus, self.task_env_config.gpu_types or ())
        shared = self.options.share_gpus if isinstance(self.options, PaddockOptions) else None
        return wanted if shared is None else replace(wanted, shared=shared)

    def _recording(self) -> Frozen | None:
        """A separate verifier has downloads of its own, which the agent cannot get."""
        if not isinstance(options := self.options, PaddockOptions):
            return None
        suffix = f".verifier{self._number}" if self._number else ""
        return Frozen.of(options.record, options.replay, options.live or (), self.environment_name + suffix)

    def _check_task(self) -> None:
        """Refuses a task that asks for variables or files of this machine that it may not have."""
        access.check_task(self.environment_dir.parent, [{"env": self.task_env_config.env}, self._task_settings])

    @cached_property
    def _task_settings(self) -> dict[str, Any]:
        file = self.environment_dir.parent / "task.toml"
        return tomllib.loads(read_text(file)) if file.is_file() else {}

    def _may_be_judged_elsewhere(self) -> bool:
        """Reports whether this is the agent's environment, and the task has a separate verifier."""
        verifiers = [part.get("verifier", {}) for part in (self._task_settings, *self._task_settings.get("steps", ()))]
        return not self._number and any(verifier.get("environment_mode") == "separate" or "environment" in verifier for verifier in verifiers)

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
        if lease is self._record.agent:
            self._record.agent = None
        frozen, complete = self._frozen, lease is not None and all(command.done() for command in self._commands)
        keep = not delete and not (frozen and frozen.records)  # Only the end of the sandbox frees its recording.
        try:
            if lease:
                try:
                    await self._report(lease)
                finally:
                    await lease.end(keep=keep)
                if keep:
                    self.logger.warning("The sandbox %s remains until you delete it", lease.box.id)
            if client and frozen:
                if frozen.records and complete and not self._record.judged and not self._may_be_judged_elsewhere():
                    complete = False
                    self.logger.warning("The trial %s has recorded nothing, because no tests have run", self.session_id)
                await self._record.finish_recording(client, frozen, complete)
        finally:
            for command in self._commands:
                command.cancel()
            await asyncio.gather(*self._commands, return_exceptions=True)
            self._commands.clear()
            if client:
                await client.close()
        if client:
            self._record.save(self.trial_paths.trial_dir)
            self._record.check()  # Harbor ignores the errors of collect hooks and of downloads, but records this one.

    async def _report(self, lease: Lease) -> None:
        """Adds the sandbox, its incidents and the connections that its policy has blocked to the trial's results."""
        box = lease.box
        entry: dict[str, Any] = {"environment": self.session_id, "sandbox_id": box.id, "template_id": box.info.template_id}
        entry["blocked_connections"] = None
        entry |= gpu_report(box)
        self._record.sandboxes.append(entry)
        if not self._tested:
            await self._conclude(lease)
        elif self._may_be_judged_elsewhere() and not self._record.failure:  # The tests were those of an earlier step.
            self._record.doubt = await self._doubt(lease, excuse_agent=True)
        entry |= lease.incidents.report()
        if self._frozen:
            entry["downloads"] = self._frozen.report(box)
        try:
            blocked, dropped = await asyncio.wait_for(blocked_connections(box), _PROBE_TIME if self._record.failure else None)
        except (PaddockError, TimeoutError) as error:
            self.logger.warning("Could not list the blocked connections of the sandbox %s: %r", box.id, error)
            return
        entry |= {"blocked_connections": blocked, "dropped_events": dropped}
        if blocked:
            self.logger.debug("The network policy of the sandbox %s blocked: %s", box.id, printable(", ".join(map(describe, blocked))))

    async def _doubt(self, lease: Lease, *, excuse_agent: bool) -> PaddockError | None:
        """Returns the trial's error in case it has not passed. A recording excuses no miss, because its solution needed the download."""
        records, agent = bool(self._frozen and self._frozen.records), self._record.agent
        try:
            await lease.incidents.read()
            doubt = lease.incidents.doubt(excuse_agent=excuse_agent and not records)
            if not doubt and agent and agent is not lease:  # Between steps, the agent's sandbox outlasts a separate verifier.
                await agent.incidents.read()
                doubt = agent.incidents.doubt(excuse_agent=not records)
            if not doubt and self._allowed_names and self._allowed_ports is None:
                doubt = ports.doubt((await blocked_connections(lease.box))[0], self._allowed_names)
        except PaddockError as error:
            return error
        return doubt or self._record.doubt

    async def _conclude(self, lease: Lease) -> None:
        """Judges a sandbox in which no tests were recognized. If a custom verifier has left a reward, every miss counts."""
        if self._record.failure:
            with suppress(PaddockError, TimeoutError):  # The incidents only help to explain the failure.
                await asyncio.wait_for(lease.incidents.read(), _PROBE_TIME)
            return
        files = self._reward_files()
        rewarded = bool(files) and self._number == self._record.environments - 1  # Otherwise the reward is that of a separate verifier.
        self._record.judged |= rewarded
        self._record.doubt = await self._doubt(lease, excuse_agent=not rewarded)
        if self._record.doubt and rewarded and not _passed(files[0].read_text(errors="replace")):
            self._record.fail(self._record.doubt)

    def _reward_files(self) -> list[Path]:
        return [file for file in (self.trial_paths.reward_json_path, self.trial_paths.reward_text_path) if file.is_file()]

    async def _judge_download(self, target: Path) -> None:
        """Judges the reward of a custom verifier when it arrives, before that verifier can return it."""
        lease = self._lease
        if lease and not self._tested and any(file.is_relative_to(target) for file in self._reward_files()):
            await self._conclude(lease)
            self._tested = True
            self._record.check()

    @asynccontextmanager
    async def _judging(self, command: str) -> AsyncIterator[None]:
        """If the command runs the tests, and they fail after an incident, this raises an error before Harbor reads their reward."""
        lease = self._lease
        if not lease or _TEST_OUTPUT not in command or not (self._has_tests or self._number):  # A separate verifier's image may have them.
            yield
            return
        container, self._tested, self._has_tests = self._container(), False, False
        lease.incidents.begin_tests()
        yield
        async with self._never_scored():
            doubt = await self._doubt(lease, excuse_agent=True)
            self._tested = self._record.judged = True
            if doubt and not _passed((await container.run(Exec(["sh", "-c", _READ_REWARD], user="root"), _MAX_OUTPUT)).stdout):
                raise doubt

    def _container(self, service: str | None = None) -> Container:
        if not self._containers:
            raise RuntimeError(f"the environment is not running{self._stopped_by}")
        if (name := service or MAIN_SERVICE_NAME) not in self._containers:
            raise ServiceOperationsUnsupportedError(f"the task has no service {name!r}")
        return self._containers[name]

    async def _apply_network_policy(self, network_policy: NetworkPolicy) -> None:
        network = self._network(network_policy)
        if self._uses_compose and network.allow_internet_access:
            # Containers keep the name server of their start. A rule with a domain keeps the sandbox's resolver there.
            network = replace(network, deny_out=["resolver.invalid"])
        async with self._never_scored():
            await self._container().box.update(network=network)

    async def exec(
        self, command: str, cwd: str | None = None, env: dict[str, str] | None = None, timeout_sec: int | None = None, user: str | int | None = None
    ) -> ExecResult:
        cwd, user = cwd or self.task_env_config.workdir, self._resolve_user(user)
        async with self._judging(command):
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

        async with self._never_scored():
            if timeout:
                await container.await_turn()
            task = background(container.run(Exec(argv, cwd, None if user is None else str(user), env or {}), _MAX_OUTPUT, listen))
            self._commands.add(task)
            try:
                await self._wait(task, timeout or None)
            finally:
                attached = False
            if not task.done():
                raise CommandTimedOutError(f"Command timed out after {timeout} seconds")
            self._commands.discard(task)
            try:
                result = task.result()
            except NotStartedError as error:
                return ExecResult(stderr=str(error), return_code=error.status)
            except ServiceStoppedError as error:
                return ExecResult(stderr=str(error), return_code=1)
            if result.truncated:
                raise CommandError("output_lost", f"a command has written more than {_MAX_OUTPUT >> 20} MiB to one stream", "redirect it to a file")
        return ExecResult(stdout=result.stdout or None, stderr=result.stderr or None, return_code=result.exit_code)

    @property
    def _transport(self) -> WatchedTransport | None:
        return self._client._http if self._client and isinstance(self._client._http, WatchedTransport) else None

    async def _wait(self, task: asyncio.Task[Result], timeout: float | None) -> None:
        """Waits for a command until its timeout. The time in which Paddock does not answer, or has no free GPU, is not counted."""
        while transport := self._transport:
            lost_before = transport.lost + transport.gpu_wait
            if (await asyncio.wait([task], timeout=timeout))[0]:
                return
            asked_at = time.monotonic()
            await self._container().usage()  # This lasts until an outage is over.
            timeout = max(transport.lost + transport.gpu_wait - lost_before, time.monotonic() - asked_at)
            if timeout < 1 or task.done():
                return
            timeout += 2  # The command needs a moment to connect again.

    @asynccontextmanager
    async def _never_scored(self) -> AsyncIterator[None]:
        """After a failure of the platform, no further command runs, because an agent may catch the error."""
        self._record.check()
        try:
            async with self._blaming_outages():
                yield
        except PaddockError as error:
            raise self._record.fail(error) from error

    @asynccontextmanager
    async def _blaming_outages(self) -> AsyncIterator[None]:
        """Harbor cancels a call when the agent's time is up, and then scores the trial. That is wrong if an outage has taken that time."""
        try:
            yield
        except asyncio.CancelledError:
            if (transport := self._transport) and self._containers:
                try:
                    transport.check_timeout()
                    await asyncio.wait_for(self._container().usage(), _PROBE_TIME)
                except TimeoutError:
                    raise self._record.fail(unavailable("the trial ran out of time while Paddock did not answer")) from None
                except PaddockError as error:
                    raise self._record.fail(error) from error
            raise

    @contextmanager
    def with_default_user(self, user: str | int | None) -> Generator[None, None, None]:
        """Harbor runs the agent in this context. It therefore also sees a timeout between the agent's calls, as during a model's answer."""
        try:
            with super().with_default_user(user):
                yield
        except TimeoutError:
            try:
                if transport := self._transport:
                    transport.check_timeout()
            except PaddockError as error:
                raise self._record.fail(error) from error
            raise

    @contextmanager
    def _must_answer(self) -> Iterator[None]:
        """Harbor guesses an artifact's kind, or leaves the artifact out, if one of its own commands times out."""
        try:
            yield
        except CommandTimedOutError as error:
            raise self._record.fail(
                unavailable("the sandbox was too slow for one of Harbor's own commands", error, "run fewer trials at once")
            ) from error

    async def is_dir(self, path: str, user: str | int | None = None) -> bool:
        with self._must_answer():
            return await super().is_dir(path, user)

    async def is_file(self, path: str, user: str | int | None = None) -> bool:
        with self._must_answer():
            return await super().is_file(path, user)

    async def service_is_dir(self, path: str, *, service: str | None = None, user: str | int | None = None) -> bool:
        with self._must_answer():
            return await super().service_is_dir(path, service=service, user=user)

    async def upload_file(self, source_path: Path | str, target_path: str) -> None:
        self._record.check()
        async with self._blaming_outages():
            with self._record.copying():
                await self._container().upload(Path(source_path), target_path)
        self._has_tests |= PurePosixPath(target_path).is_relative_to(_TESTS)

    async def upload_dir(self, source_dir: Path | str, target_dir: str) -> None:
        await self.upload_file(source_dir, target_dir)

    async def download_file(self, source_path: str, target_path: Path | str) -> None:
        await self._download(None, source_path, Path(target_path))

    async def download_dir(self, source_dir: str, target_dir: Path | str) -> None:
        await self._download(None, source_dir, Path(target_dir))

    async def service_download_file(self, source_path: str, target_path: Path | str, *, service: str | None = None) -> None:
        await self._download(service, source_path, Path(target_path))

    async def service_download_dir(self, source_dir: str, target_dir: Path | str, *, service: str | None = None) -> None:
        await self._download(service, source_dir, Path(target_dir))

    async def _download(self, service: str | None, source: str, target: Path) -> None:
        """This also works after a failure, because the agent's logs help to explain it. It then does not wait for another outage."""
        container, transport = self._container(service), self._transport
        if self._record.failure and transport and transport.in_outage:
            self._record.check()
        async with self._blaming_outages():
            with self._record.copying():
                room = await asyncio.to_thread(downloads.Room(self._record.download_limit).left_in, self.trial_paths.trial_dir)
                try:
                    await container.download(source, target, room)
                    if directory := _packed_directory.get():
                        await asyncio.to_thread(room.check_archive, target, directory)
                except InvalidError as error:
                    if error.code == "object_too_large":
                        error.remedy = f"a trial may download {self._record.download_limit >> 20} MiB in all; give the task more storage_mb"
                    raise
        await self._judge_download(target)

    @asynccontextmanager
    async def _unpacking(self, source: str, target: Path | str) -> AsyncIterator[None]:
        """Applies the limits of a download to a directory that Harbor packs in the sandbox and unpacks here."""
        token = _packed_directory.set(source)
        try:
            with self._must_answer(), self._record.copying():
                yield
        finally:
            _packed_directory.reset(token)
            await asyncio.to_thread(downloads.remove_outside_links, Path(target))
        await self._judge_download(Path(target))

    async def _download_dir_with_exclusions_impl(self, *, source_dir: str, target_dir: Path | str, exclude: list[str], service: str | None) -> None:
        async with self._unpacking(source_dir, target_dir):
            await super()._download_dir_with_exclusions_impl(source_dir=source_dir, target_dir=target_dir, exclude=exclude, service=service)

    async def download_dir_filtered(
        self,
        *,
        source_dir: str,
        target_dir: Path | str,
        include: Sequence[str] | None = None,
        exclude: Sequence[str] | None = None,
        protect: Sequence[str] | None = None,
    ) -> None:
        async with self._unpacking(source_dir, target_dir):
            await super().download_dir_filtered(source_dir=source_dir, target_dir=target_dir, include=include, exclude=exclude, protect=protect)

    async def attach(self) -> None:
        """Opens a shell for `harbor task start-env --interactive`. The CLI handles the terminal, and finds the same server."""
        container, cli = self._container(), shutil.which("paddock")
        if not cli:
            raise NotImplementedError("an interactive start needs the command paddock on your PATH")
        options = [f"--workdir={self.task_env_config.workdir}"] if self.task_env_config.workdir else []
        if isinstance(container, Service):
            shell = ["--user=root", "--", DOCKER, "exec", "-it", *options, container.container, "bash"]
        else:
            shell = [*options, "--", "bash"]
        process = await asyncio.create_subprocess_exec(cli, "sandbox", "exec", "-it", container.box.id, *shell)
        await process.wait()

    async def stop_service(self, service: str) -> None:
        if not isinstance(container := self._container(service), Service):
            raise ServiceOperationsUnsupportedError("the task has no Compose file")
        async with self._never_scored():
            await container.stop()
