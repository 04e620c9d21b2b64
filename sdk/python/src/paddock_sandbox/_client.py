"""The entry point."""

import base64
import math
import os
from collections.abc import AsyncIterator, Mapping, Sequence
from pathlib import Path
from typing import Literal

from . import _context, _create, _recordings, _runs, _wire, models
from ._arguments import AnyPath, CommandLine, Data, Environment
from ._build import AsyncBuild
from ._errors import UnavailableError, invalid
from ._forks import delete_snapshot, snapshot_id
from ._http import Json, Repeat, Transport, segment
from ._login import find_target
from ._runs import AsyncRun
from ._sandbox import AsyncSandbox
from ._sources import to_bytes
from ._tasks import Backoff
from ._wire import decode, size_bytes, texts, whole

_DEFAULT_MARKS = {"memory": "default_mem", "disk": "default_disk"}


class AsyncClient:
    """A client of one master. Times are seconds, `cpu` is cores, and sizes are strings such as "512Mi" or "4Gi".

    What is not passed comes from PADDOCK_ADDRESS, PADDOCK_API_KEY and PADDOCK_CA_FILE, else from `paddock login`, else
    from the server on this machine. A call that is safe to repeat is retried for `retry_time` while a master restarts.
    Connections go through an HTTP proxy only if `proxy` or PADDOCK_CLIENT_PROXY has its URL. A client can be shared
    between threads, and pickled. The pickle contains the API key and the proxy's password.
    """

    def __init__(
        self,
        address: str | None = None,
        api_key: str | None = None,
        *,
        ca_file: AnyPath | None = None,
        retry_time: float = 30,
        proxy: str | None = None,
    ) -> None:
        self._http = Transport(find_target(address, api_key, os.fsdecode(ca_file or ""), proxy), retry_time)

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the HTTP connections. Sandboxes keep running."""
        await self._http.close()

    async def create(
        self,
        template: str | None = None,
        *,
        image: str | None = None,
        snapshot: models.Snapshot | str | None = None,
        name: str | None = None,
        reuse: bool = False,
        keep: bool | None = None,
        wait: float = 0,
        cpu: float | None = None,
        memory: str | None = None,
        disk: str | None = None,
        shm: str | None = None,
        gpu: int | None = None,
        gpu_types: Sequence[str] | None = None,
        timeout: float | None = None,
        on_timeout: Literal["kill", "pause"] | None = None,
        auto_resume: bool = False,
        idle_pause: float | None = None,
        throwaway: bool = False,
        default_sizes: Sequence[Literal["memory", "disk"]] = (),
        env: Environment | None = None,
        labels: Mapping[str, str] | None = None,
        ports: Sequence[int] | None = None,
        network: models.NetworkConfig | None = None,
        volumes: Sequence[models.NamedVolumeMount] | None = None,
        command: CommandLine | None = None,
        args: Sequence[AnyPath] | None = None,
        cwd: AnyPath | None = None,
        user: str | None = None,
        capabilities: Sequence[str] | None = None,
        driver: str | None = None,
        registry_auth: tuple[str, str] | None = None,
        record: str | None = None,
        replay: str | None = None,
        live: Sequence[str] | None = None,
    ) -> AsyncSandbox:
        """Creates a sandbox from a template, an image or a snapshot. If the call is cancelled or fails, none remains.

        `wait` is how long to queue for room, and for an image's first build. `reuse` returns the sandbox that has `name`,
        if there is one and it has the policy, privileges and volumes that you state. `timeout` ends the sandbox after that
        long without use, and `idle_pause` pauses it until its next use. A `throwaway` sandbox loses its files in a crash.
        `network` is merged with the template's policy, which by default allows nothing. `command` replaces
        the start command, and `args` only what follows the image's entrypoint. `registry_auth` is a user and a password.
        `gpu` is a number of whole NVIDIA cards, and `gpu_types` lists the acceptable models, such as "H100".
        An option that the template overrides is an error. `default_sizes` names the sizes that are only your program's
        defaults, and not its user's choice: reaching such a limit is one of the sandbox's `incidents()`.

        `record="VOLUME[:TASK]"` stores the sandbox's downloads in a volume, which is created if it is missing, and
        `replay="VOLUME[@VERSION][:TASK]"` answers them from it. Both allow all domains unless `network` or the template says which.
        The domains in `live` are reached as usual, and never stored.

        A `with` block deletes the sandbox, unless you pass `reuse=True` or `keep=True`. With `keep=False`, it always does.
        """
        if sum(source is not None for source in (template, image, snapshot)) != 1:
            raise invalid("a sandbox needs exactly one source", "pass a template, image or snapshot")
        capabilities, args = texts(capabilities), None if args is None else texts(args)
        container = _wire.container(cpu, memory, shm, _wire.gpu(gpu, gpu_types), command, cwd, user, capabilities) | _wire.encode({"args": args})
        if marks := {_DEFAULT_MARKS[size]: True for size in default_sizes}:
            container["resources"] = container.get("resources", {}) | marks
        body = {
            "template_id": template,
            "image": image,
            "snapshot_id": None if snapshot is None else snapshot_id(snapshot),
            "name": name,
            "reuse": reuse or None,
            "throwaway": throwaway or None,
            "wait": whole("wait", wait or None),
            "writable_layer_size": disk,
            "timeout": _wire.lifetime(timeout),
            "on_timeout": on_timeout,
            "auto_resume": auto_resume,
            "idle_pause_ms": -1 if idle_pause == math.inf else whole("idle_pause", idle_pause, 1000),
            "create_time_env_vars": _wire.variables(env) or None,
            "labels": labels,
            "exposed_ports": ports,
            "cube_network_config": network,
            "named_volumes": volumes,
            "containers": [container] if container else None,
            "driver": driver,
            **_wire.registry_login(registry_auth),
        }
        if recording := _recordings.mount(record, replay, texts(live)):
            body |= {"named_volumes": [*(volumes or ()), recording]}
            if not recording.read_only:
                await _recordings.provide_volume(self._http, recording.name)

        async def accept(answer: Json) -> AsyncSandbox:
            return AsyncSandbox(self._http, answer.get("sandbox"), reuse if keep is None else keep, created=not answer.get("reused"))

        return await _create.create(self._http, "/cube/sandbox", body, accept, wait)

    async def get(self, sandbox: str, *, keep: bool = True) -> AsyncSandbox:
        """Finds a sandbox by its name, its ID, or at least the last 8 digits of its ID. A `with` block deletes it only with `keep=False`."""
        return AsyncSandbox(self._http, (await self._http.get("/cube/sandbox/find", ref=sandbox)).get("sandbox"), keep is not False)

    async def sandboxes(self, *, labels: Mapping[str, object] | None = None, states: Sequence[str] | None = None) -> list[AsyncSandbox]:
        """Returns the sandboxes that have all of `labels`, newest first. Without `states`, it omits terminated ones."""
        selectors = [f"{key}={value}" for key, value in (labels or {}).items()]
        found = await self._http.pages("/cube/sandbox/list", label=selectors, state=texts(states))
        return [AsyncSandbox(self._http, info, keep=True) for info in found]

    async def queue(self) -> list[models.WaitingCreates]:
        """Returns the creates that wait for room, and why."""
        return [decode(models.WaitingCreates, group) for group in await self._http.pages("/cube/sandbox/queue")]

    async def snapshots(self, *, sandbox_id: str | None = None) -> list[models.Snapshot]:
        """Returns the tenant's snapshots, or those of one sandbox, oldest first."""
        return [decode(models.Snapshot, item) for item in await self._http.pages("/cube/snapshots", sandbox_id=sandbox_id, own="true")]

    async def delete_snapshot(self, snapshot: models.Snapshot | str) -> None:
        """Deletes a snapshot, which a string names by its ID or its name. The sandboxes that were created from it are not affected."""
        await delete_snapshot(self._http, snapshot)

    async def create_volume(self, name: str, size: str) -> models.NamedVolume:
        """Creates a disk that outlives sandboxes, or returns the one that has this name and size."""
        answer = await self._http.post("/cube/volume", {"name": name, "size_bytes": size_bytes(size)}, Repeat.ORDERED)
        return decode(models.NamedVolume, answer.get("volume"))

    async def volumes(self) -> list[models.NamedVolume]:
        """Returns the tenant's volumes."""
        return [decode(models.NamedVolume, item) for item in await self._http.pages("/cube/volumes", own="true")]

    async def merge_volume(self, source: str, into: str, task: str, *, replace: bool = False, wait: float = 3600) -> None:
        """Adds the downloads that one volume has of a task to a recording. With `replace`, the task's earlier ones are dropped.

        Merges into one recording take turns. The server repeats one that fails for a temporary reason, for up to `wait` seconds.
        """
        body = {"from": source, "into": into, "task": task, "replace": replace, "wait": whole("wait", wait)}
        await self._http.post("/cube/volume/merge", body, Repeat.ALWAYS, wait=wait)

    async def delete_volume(self, name: str) -> None:
        """Deletes a volume and its data."""
        await self._http.delete("/cube/volume", {"name": name}, Repeat.NEVER)  # a new volume may have the name by then

    async def build(
        self,
        context: AnyPath | None = None,
        *,
        dockerfile: AnyPath | None = None,
        text: str | None = None,
        image: str | None = None,
        alias: str | None = None,
        target: str | None = None,
        args: Mapping[str, str] | None = None,
        secrets: Mapping[str, Data] | None = None,
        no_cache: bool = False,
        build_cpu: float | None = None,
        build_memory: str | None = None,
        build_disk: str | None = None,
        build_network: models.NetworkConfig | None = None,
        cpu: float | None = None,
        memory: str | None = None,
        max_cpu: float | None = None,
        max_memory: str | None = None,
        disk: str | None = None,
        shm: str | None = None,
        gpu: int | None = None,
        gpu_types: Sequence[str] | None = None,
        env: Environment | None = None,
        ports: Sequence[int] | None = None,
        network: models.NetworkConfig | None = None,
        command: CommandLine | None = None,
        cwd: AnyPath | None = None,
        user: str | None = None,
        capabilities: Sequence[str] | None = None,
        driver: str | None = None,
        registry: str | None = None,
        registry_auth: tuple[str, str] | None = None,
    ) -> AsyncBuild:
        """Starts to build a template from a directory with a Dockerfile, or from an image.

        `dockerfile` names another file, relative to `context`, and `text` gives its content. The `build_` options are
        for the sandboxes that execute RUN. Those from `cpu` to `driver` are for the template's sandboxes; a create can
        choose `cpu` and `memory` only if they are not set here, or up to a `max_`. `registry` is the host that `registry_auth` is for.
        """
        spec: Json = _wire.encode(
            {"target": target, "args": args, "no_cache": no_cache or None, "registry": registry}
            | {"cpu": _wire.cores(build_cpu), "memory": build_memory, "disk": build_disk, "network": build_network}
        )
        overrides = _wire.container(cpu, memory, shm, _wire.gpu(gpu, gpu_types), command, cwd, user, texts(capabilities))
        if maximum := _wire.encode({"cpu": _wire.cores(max_cpu), "mem": max_memory}):
            overrides["max_resources"] = maximum
        if env:
            overrides["envs"] = [{"key": key, "value": value} for key, value in _wire.variables(env).items()]
        body: Json = {
            "requestID": _wire.request_id(),
            "alias": alias,
            "driver": driver,
            "writable_layer_size": disk,
            "exposed_ports": ports,
            "distribution": "auto",
            "container_overrides": overrides or None,
            "cube_network_config": network,
            **_wire.registry_login(registry_auth),
        }
        if image is not None:
            if context or dockerfile or text or secrets or spec:
                raise invalid("image excludes the options of a Dockerfile's build", "name the image after FROM instead")
            body |= {"source_image_ref": image, "writable_layer_size": disk or "1Gi"}
            return AsyncBuild(self._http, await self._http.post("/cube/template/from-image", body, Repeat.ALWAYS))
        if dockerfile and text is not None:
            raise invalid("dockerfile and text exclude each other", "pass one of them")
        body["build"] = spec | await _context.prepare(
            self._http, None if context is None else Path(os.fsdecode(context)), os.fsdecode(dockerfile or ""), text
        )
        if secrets:
            body["secrets"] = {key: base64.b64encode(to_bytes(value)).decode() for key, value in secrets.items()}
        return AsyncBuild(self._http, await self._http.post("/cube/template/build", body, Repeat.ALWAYS))

    async def templates(self) -> list[models.Template]:
        """Returns the templates that the key can use, newest first, followed by those whose build is in progress or has failed."""
        return [decode(models.Template, item) for item in await self._http.pages("/cube/template")]

    async def template(self, template: str) -> models.Template:
        """Returns a template by its ID or alias."""
        if not template:  # the route would list all templates
            raise invalid("the template's name is empty", "pass its ID or alias")
        return decode(models.Template, await self._http.get("/cube/template", template_id=template))

    async def delete_template(self, template: str) -> None:
        """Deletes a template that no sandbox or snapshot uses."""
        await self._http.delete("/cube/template", {"template_id": template}, Repeat.NEVER)

    async def events(
        self, *, types: Sequence[str] | None = None, subject: str | None = None, after: str | None = None, follow: bool = False
    ) -> AsyncIterator[models.Event]:
        """Yields the retained events, oldest first, or those after an event's `cursor`.

        `types` are such as "sandbox.paused" or "sandbox", and `subject` is an object's ID. With `follow`, it then waits
        for new events, also through an outage.
        """
        backoff, limit, types = Backoff(), 1000, texts(types)
        while True:
            position: Json = {"after": after, "wait": 25 if follow else None} if after else {"oldest_first": "true"}
            try:
                page = await self._http.get("/cube/events", type=types, subject=subject, limit=limit, **position)
            except UnavailableError:
                if not (follow and self._http.reached and await backoff.wait(math.inf)):
                    raise
                continue
            events = page.get("data") or ()
            for event in events:
                yield decode(models.Event, event)
            if not follow and not events:
                return
            after, backoff = page["cursor"], Backoff()

    async def start_run(
        self,
        prompt: str,
        *,
        repository: AnyPath | None = None,
        ref: str | None = None,
        credential: str | None = None,
        agent: str | None = None,
        model: str | None = None,
        template: str | None = None,
        cpu: float | None = None,
        memory: str | None = None,
        disk: str | None = None,
        network: models.NetworkConfig | None = None,
        setup: models.RunSetup | None = None,
        check: str | None = None,
        publish: models.RunPublish | None = None,
        timeout: float | None = None,
        token_budget: int | None = None,
        keep_open: bool = False,
        resume: str | None = None,
    ) -> AsyncRun:
        """Gives an agent a task in the Git repository at an https URL or a local path, or continues the run with the ID `resume`.

        `check` is a shell command that judges the result. With `keep_open`, the run waits for messages until `Run.end`.
        """
        body = {
            "prompt": prompt,
            "repository": None if repository is None else os.fsdecode(repository),
            "ref": ref,
            "credential": credential,
            "agent": agent,
            "model": model,
            "template": template,
            "cpuMillis": whole("cpu", cpu, 1000),
            "memoryBytes": size_bytes(memory),
            "diskBytes": size_bytes(disk),
            "network": network,
            "setup": setup,
            "check": check,
            "publish": publish,
            "timeoutSeconds": whole("timeout", timeout),
            "tokenBudget": token_budget,
            "keepOpen": keep_open,
            "resume": resume,
        }
        return await _runs.start(self._http, body)

    async def get_run(self, run_id: str) -> AsyncRun:
        """Finds a run by its ID."""
        return AsyncRun(self._http, await self._http.get(f"{_runs.runs_path()}/{segment(run_id)}"))

    async def runs(self) -> AsyncIterator[AsyncRun]:
        """Yields the tenant's runs, newest first."""
        cursor = None
        while True:
            page = await self._http.get(_runs.runs_path(), limit=100, after=cursor)
            for run in page.get("items") or ():
                yield AsyncRun(self._http, run)
            if not (cursor := page.get("nextCursor")):
                return
