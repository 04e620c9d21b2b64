"""A backend for Inspect AI: `sandbox="paddock"`. Inspect finds it through the package's entry point."""

import asyncio
import errno
import json
import math
import os
import posixpath
import shlex
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, Literal, overload

from inspect_ai.event import Event
from inspect_ai.log import transcript
from inspect_ai.scorer import Score, value_to_float
from inspect_ai.util import (
    ComposeConfig,
    ExecResult,
    OutputLimitExceededError,
    SandboxConnection,
    SandboxEnvironment,
    SandboxEnvironmentConfigType,
    SandboxEnvironmentLimits,
    SandboxTimeoutError,
    SandboxUnavailableError,
    SandboxUserUnsupportedError,
    is_dockerfile,
    sample_limits,
    sandboxenv,
)

from ._client import AsyncClient
from ._errors import CommandTimeoutError, InvalidError, PaddockError, invalid, unavailable
from ._evals import access, compose, plain, progress, single
from ._evals.container import Container, Exec, NotStartedError
from ._evals.frozen import Frozen
from ._evals.lease import Lease, connect, policy
from ._evals.outages import WatchedTransport, gpu_report
from ._evals.project import Project
from ._evals.record import blocked_connections
from ._evals.service import Service, ServiceStoppedError
from ._evals.tree import Tree
from ._login import read_text
from ._output import Result
from ._sandbox import AsyncSandbox
from ._tasks import finish, log

__all__ = ["PaddockSandboxEnvironment"]

_DIGESTS: dict[tuple[Path, str], str] = {}  # of one run, so that a file which grows beside a task causes no new builds
_LABELS = {"harness": "inspect"}
_DEFAULT = {"command": "tail -f /dev/null", "network_mode": "none"}  # as under Inspect's Docker backend
_DEFAULT_IMAGE = "python:3.12-bookworm"
_PROBE_TIME = 15  # A server that takes more seconds than this for a simple question is not working.

# Files are read and written by commands, because the guest's file calls have root's permissions. The image's PATH is not trusted.
_PROLOGUE = "export LC_ALL=C PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin\n"
_REGULAR = 'if [ -d "$1" ]; then echo Is a directory >&2; exit 1; elif [ -e "$1" ] && [ ! -f "$1" ]; then echo Invalid argument >&2; exit 1; fi\n'
_READ = _REGULAR + 'exec head -c "$2" "$1"'
_WRITE = _REGULAR + 'mkdir -p "${1%/*}/" && exec tee "$1" >/dev/null'
_FILE_ERRORS = (errno.EACCES, errno.EPERM, errno.ENOENT, errno.EISDIR, errno.ENOTDIR, errno.EROFS, errno.ENOSPC, errno.EINVAL)


class _Sample:
    """The sandbox of one sample."""

    live: set["_Sample"] = set()

    def __init__(self, frozen: Frozen | None) -> None:
        self.frozen = frozen
        self._complete = False
        self._scorers: str | None = None  # the ID of their span, once it has begun
        self.client: AsyncClient = connect()
        self.lease: Lease | None = None
        self.failure: PaddockError | None = None  # It is kept, because a solver or a scorer may catch it.
        self.live.add(self)
        transcript()._subscribe(self._notice)  # The cleanup is too late to judge, because Inspect skips it if it keeps sandboxes.

    def _notice(self, event: Event) -> None:
        if not self.lease:
            return
        if event.event == "span_begin" and event.name == "scorers":
            self._scorers = event.id
            self.lease.incidents.begin_tests()
        elif event.event == "span_end" and event.id == self._scorers:
            self._judge(self.lease)

    async def run(self, container: Container, command: Exec, max_output: int) -> Result:
        """Runs a command, and keeps the incidents current, because `_notice` cannot wait for them."""
        incidents = self.lease.incidents if self.lease else None
        try:
            result = await container.run(command, max_output)
        except (CommandTimeoutError, NotStartedError, ServiceStoppedError):
            if incidents:
                await incidents.read()
            raise
        except asyncio.CancelledError:  # The sample is out of time, and its scorers may run no command.
            if incidents:
                with suppress(PaddockError, TimeoutError):  # `_judge` learns of an outage from the transport.
                    await finish(lambda: asyncio.wait_for(incidents.read(), _PROBE_TIME))
            raise
        if incidents:
            await incidents.follow(result)
        return result

    def _judge(self, lease: Lease) -> None:
        """Voids the scores if Paddock has failed the sample, or if an incident may be why they are not full."""
        try:
            if _out_of_time() and isinstance(self.client._http, WatchedTransport):
                self.client._http.check_timeout()
        except PaddockError as error:
            self.failure = self.failure or error
        scores = _scores()
        doubt = lease.incidents.doubt(excuse_agent=not (self.frozen and self.frozen.records))  # A recording's solution needed what it missed.
        if doubt and not self.failure and not (scores and all(map(_is_full, scores))):
            self.failure = doubt
        self._complete = bool(scores) and not self.failure
        if self.failure:
            for score in scores:  # Inspect's metrics also count the scores of a sample with an error, unless they are NaN.
                score.value, score.explanation = math.nan, str(self.failure)

    async def conclude(self, lease: Lease) -> None:
        """Adds the incidents and the blocked connections to the transcript. If Paddock has failed the sample, it raises that failure."""
        box, blocked = lease.box, None
        try:
            await asyncio.wait_for(lease.incidents.read(), _PROBE_TIME)
            blocked, _ = await asyncio.wait_for(blocked_connections(box), _PROBE_TIME)
        except (TimeoutError, PaddockError) as error:  # The end of each command has already told whether there were incidents.
            if _out_of_time() and not self.failure:
                self.failure = error if isinstance(error, PaddockError) else unavailable("the sample ran out of time while Paddock did not answer")
        self._judge(lease)
        report: dict[str, Any] = {"sandbox_id": box.id, "template_id": box.info.template_id, "blocked_connections": blocked}
        report |= gpu_report(box) | lease.incidents.report()
        if self.frozen:
            report["downloads"] = self.frozen.report(box)
        transcript().info(report, source="paddock")
        if self.failure:
            raise self.failure

    async def end(self, keep: bool = False) -> None:
        self.live.discard(self)
        keep = keep and not (self.frozen and self.frozen.records)  # Only the end of the sandbox frees its recording.
        try:
            if self.lease:
                await self.lease.end(keep=keep)
                if keep:
                    print(f"The sandbox {self.lease.box.id} remains. Remove it with: inspect sandbox cleanup paddock {self.lease.box.id}")
            if frozen := self.frozen:
                await finish(lambda: frozen.finish(self.client, self._complete))
        finally:
            await finish(self.client.close)


def _out_of_time() -> bool:
    try:
        limits = sample_limits()
    except RuntimeError:  # The backend is used outside an evaluation.
        return False
    return any(limit.remaining is not None and limit.remaining <= 0 for limit in (limits.time, limits.working))


def _is_full(score: Score) -> bool:
    value = score.value
    parts = list(value.values()) if isinstance(value, Mapping) else [value] if isinstance(value, str | float | int) else list(value)
    return bool(parts) and all(part is not None and value_to_float()(part) >= 1 for part in parts)


def _scores() -> list[Score]:
    """Returns the scores of the current sample."""
    with suppress(ImportError):  # This function is not public, and the sample gets its error without it.
        from inspect_ai.solver._task_state import sample_state

        state = sample_state()
        return list((state.scores or {}).values()) if state else []
    return []


def _recording(task_name: str, metadata: Mapping[str, object]) -> Frozen | None:
    """Inspect passes no options to a backend, so they are variables. Each sample has downloads of its own."""
    record, replay = (os.environ.get(f"PADDOCK_EVAL_{name}") or None for name in ("RECORD", "REPLAY"))
    live = os.environ.get("PADDOCK_EVAL_LIVE", "").replace(",", " ").split()
    return Frozen.of(record, replay, live, f"{task_name}.{metadata.get('__sample_id__', 'sample')}")


@cache  # so that the samples' projects are equal
def _own_files(here: Path) -> Callable[[Path], bool]:
    """Recognizes what Inspect writes beside a task, and the file from which it has loaded the models' keys."""
    keys = [directory / ".env" for directory in (here, *here.parents) if (directory / ".env").is_file()][:1]
    own = {here / os.environ.get("INSPECT_LOG_DIR", "logs"), *keys}
    return lambda path: path.suffix == ".eval" or path.name == "__pycache__" or Path(os.path.normpath(here / path)) in own


def _default_service(project: Project) -> str:
    """Returns the name of the service that runs a sample's commands, and refuses a project that needs this machine's images."""
    marked = [name for name, service in project.services.items() if service.get("x-default")]
    default = marked[-1] if marked else "default"
    if project.services and default not in project.services:
        raise invalid("the Compose file has no default service", "name a service default, or give one `x-default: true`")
    built = {service.get("image") for service in project.services.values() if "build" in service}
    for name, service in project.services.items():
        if (service.get("x-local") or service.get("pull_policy") == "never") and "build" not in service and service.get("image") not in built:
            raise invalid(f"the image of service {name} is only in this machine's Docker", "push it to a registry, or give the service a build")
    return default


def _project(config: SandboxEnvironmentConfigType | None, metadata: Mapping[str, object]) -> Project:
    def only(source: Mapping[str, object]) -> str:
        return json.dumps({"services": {"default": {**source, **_DEFAULT}}})

    if config is None:
        return Project(None, [only({"image": _DEFAULT_IMAGE})], {})
    if isinstance(config, ComposeConfig):
        return Project(None, [config.model_dump_json(by_alias=True, exclude_none=True)], {})
    if not isinstance(config, str):
        raise invalid(f"{type(config).__name__} is not a configuration of this backend", "name a Dockerfile or a Compose file")
    file = Path(config).absolute()
    access.check_link(file)
    text, tree = read_text(file), Tree(file.parent, _own_files(Path.cwd()), _DIGESTS)
    if is_dockerfile(config):
        return Project(tree, [only({"build": {"dockerfile": file.name.replace("$", "$$")}})], {})
    variables = {f"SAMPLE_METADATA_{key.replace(' ', '_').upper()}": value for key, value in metadata.items()}
    return Project(tree, [text], {name: str(value) for name, value in variables.items() if name in text})


def _online(config: Mapping[str, Any]) -> bool:
    """Says whether Docker would let any service out."""
    networks = config.get("networks", {})
    return any(
        service.get("network_mode") in ("bridge", "host") or any(not networks[name].get("internal") for name in service.get("networks", ()))
        for service in config["services"].values()
    )


async def _own_samples(client: AsyncClient) -> list[AsyncSandbox]:
    """Returns the samples of the key's tenant. With an operator's key, `client.sandboxes` would return those of all tenants."""
    caller = await client._http.get("/cube/whoami")
    found = await client._http.pages("/cube/sandbox/list", label="harness=inspect", tenant=caller["caller"]["tenant_id"])
    return [AsyncSandbox(client._http, info) for info in found]


@sandboxenv(name="paddock")
class PaddockSandboxEnvironment(SandboxEnvironment):
    """A sample's sandbox, or one of its Compose services. It finds the server as `Client` does."""

    def __init__(self, sample: _Sample, container: Container, directory: str) -> None:
        super().__init__()
        self._sample, self._container, self._directory = sample, container, directory

    @classmethod
    def config_files(cls) -> list[str]:
        return ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml", "Dockerfile"]

    @classmethod
    async def sample_init(
        cls, task_name: str, config: SandboxEnvironmentConfigType | None, metadata: dict[str, str]
    ) -> dict[str, SandboxEnvironment]:
        start = progress.Progress(log)
        try:
            with start.as_current():
                return await cls._start(task_name, _project(config, metadata), _recording(task_name, metadata))
        except asyncio.CancelledError:
            start.note(f"The start was stopped while it was waiting for {start.waits_for}")
            raise
        finally:
            transcript().info({"start": [*start.recent_lines]}, source="paddock")

    @classmethod
    async def _start(cls, task_name: str, project: Project, frozen: Frozen | None) -> dict[str, SandboxEnvironment]:
        default = _default_service(project)
        sample = _Sample(frozen)
        containers: dict[str, Container] = {}
        try:
            if one := plain.recognize(project, Tree(Path.cwd(), _own_files(Path.cwd()), _DIGESTS)):
                progress.warn(project.warnings() + plain.ignored(project, one))
                network = policy(internet=one.online)
                sample.lease, containers[one.name] = await single.start(
                    sample.client,
                    one.source,
                    one.size,
                    args=one.args,
                    env=one.env,
                    network=network,
                    labels=_LABELS,
                    cwd=one.cwd,
                    shm=one.shm,
                    task=task_name,
                    volumes=await frozen.volumes(sample.client, one.size.disk) if frozen else None,
                )
            else:
                size = plain.total_size(project)
                volumes = await frozen.volumes(sample.client, size.disk) if frozen else None
                sample.lease, loaded = await compose.start(sample.client, project, size, _LABELS, task=task_name, volumes=volumes)
                containers.update(await loaded.up(policy(internet=_online(loaded.config)), allow_exits=True))
            environments: dict[str, SandboxEnvironment] = {}
            for name in dict.fromkeys([default, *containers]):
                try:
                    directory = (await containers[name].run(Exec(["/bin/sh", "-c", "pwd"]), 1 << 16)).stdout.strip()
                except NotStartedError:
                    directory = "/"
                except ServiceStoppedError:
                    if name == default:
                        raise
                    continue
                environments[name] = cls(sample, containers[name], directory)
        except BaseException:
            await sample.end()
            raise
        return environments

    @classmethod
    async def sample_cleanup(
        cls, task_name: str, config: SandboxEnvironmentConfigType | None, environments: dict[str, SandboxEnvironment], interrupted: bool
    ) -> None:
        environment = next(iter(environments.values())).as_type(cls)
        try:
            if not interrupted and environment._sample.lease:
                await environment._sample.conclude(environment._sample.lease)
        finally:
            await environment._sample.end()

    @classmethod
    async def task_cleanup(cls, task_name: str, config: SandboxEnvironmentConfigType | None, cleanup: bool) -> None:
        _DIGESTS.clear()
        for sample in list(_Sample.live):  # Inspect calls this when all tasks of a run have ended
            await sample.end(keep=not cleanup)

    @classmethod
    async def cli_cleanup(cls, id: str | None) -> None:
        async with connect() as client:
            for box in [await client.get(id)] if id else await _own_samples(client):
                await box.delete()
                print(f"Deleted the sandbox {box.id}")

    def _path(self, path: str) -> str:
        return posixpath.join(self._directory, path)

    async def _run(self, command: Exec, max_output: int) -> Result:
        if self._sample.failure:
            raise self._sample.failure
        try:
            return await self._sample.run(self._container, command, max_output)
        except CommandTimeoutError as error:
            output = error.result.stdout + error.result.stderr
            raise SandboxTimeoutError(f"Command timed out after {command.timeout} seconds", output or None, reason="command") from error
        except ServiceStoppedError as error:
            raise SandboxUnavailableError(str(error)) from error
        except NotStartedError as error:
            if error.unknown_user:
                raise SandboxUserUnsupportedError(str(error)) from error
            if error.denied:
                raise PermissionError(str(error)) from error
            return Result(exit_code=error.status, stdout_bytes=b"", stderr_bytes=str(error).encode())
        except PaddockError as error:
            if not isinstance(error, InvalidError):  # An invalid command is the agent's own mistake.
                self._sample.failure = self._sample.failure or error
            raise

    async def exec(
        self,
        cmd: list[str],
        input: str | bytes | None = None,
        cwd: str | None = None,
        env: dict[str, str] | None = None,
        user: str | None = None,
        timeout: int | None = None,
        timeout_retry: bool = True,
        concurrency: bool = True,
    ) -> ExecResult[str]:
        command = Exec(cmd, self._path(cwd) if cwd else None, user or None, env or {}, input, timeout or None)
        result = await self._run(command, SandboxEnvironmentLimits.MAX_EXEC_OUTPUT_SIZE)
        return ExecResult(result.exit_code == 0, result.exit_code, result.stdout, result.stderr)

    async def _on_file(self, script: str, file: str, user: str | None, contents: bytes | str | None = None) -> bytes:
        if user == "":
            raise SandboxUserUnsupportedError("the user's name is empty")
        limit = SandboxEnvironmentLimits.MAX_READ_FILE_SIZE + 1
        argv = ["/bin/sh", "-c", _PROLOGUE + script, "sh", self._path(file), str(limit)]
        result = await self._run(Exec(argv, "/", user, stdin=contents, timeout=600), limit)
        if result.exit_code:
            reason = result.stderr.strip()
            number = next((number for number in _FILE_ERRORS if reason.endswith(os.strerror(number))), errno.EIO)
            raise OSError(number, reason if number == errno.EIO else os.strerror(number), file)
        if len(result.stdout_bytes) == limit:
            raise OutputLimitExceededError(limit_str=SandboxEnvironmentLimits.MAX_READ_FILE_SIZE_STR, truncated_output=None)
        return result.stdout_bytes

    async def write_file(self, file: str, contents: str | bytes, *, user: str | None = None) -> None:
        await self._on_file(_WRITE, file, user, contents)

    @overload
    async def read_file(self, file: str, text: Literal[True] = True, *, user: str | None = None) -> str: ...

    @overload
    async def read_file(self, file: str, text: Literal[False], *, user: str | None = None) -> bytes: ...

    async def read_file(self, file: str, text: bool = True, *, user: str | None = None) -> str | bytes:
        content = await self._on_file(_READ, file, user)
        return content.decode() if text else content

    async def connection(self, *, user: str | None = None) -> SandboxConnection:
        container, as_user = self._container, ["--user", user] if user else []
        inner = (
            ["--user", "root", "--", "docker", "exec", "-it", *as_user, container.container] if isinstance(container, Service) else [*as_user, "--"]
        )
        return SandboxConnection(type="paddock", command=shlex.join(["paddock", "sandbox", "exec", "-it", container.box.id, *inner, "bash", "-l"]))

    def default_polling_interval(self) -> float:
        return 0.5
