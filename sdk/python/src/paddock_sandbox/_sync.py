"""The blocking classes. Generated from the asynchronous ones by `make generate`; do not edit."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Literal

from . import models
from ._arguments import AnyPath, CommandLine, Data, Environment, Source
from ._blocks import ends_block
from ._build import AsyncBuild
from ._client import AsyncClient
from ._forks import Clones, Snapshot
from ._forward import AsyncForward
from ._output import Line, Output, Result
from ._portal import call, drain, iterate, wrap
from ._process import AsyncProcess
from ._runs import AsyncRun
from ._sandbox import AsyncSandbox


class Client:
    """A client of one master. Times are seconds, `cpu` is cores, and sizes are strings such as "512Mi" or "4Gi".

    What is not passed comes from PADDOCK_ADDRESS, PADDOCK_API_KEY and PADDOCK_CA_FILE, else from `paddock login`, else
    from the server on this machine. A call that is safe to repeat is retried for `retry_time` while a master restarts.
    Connections go through an HTTP proxy only if `proxy` or PADDOCK_CLIENT_PROXY has its URL. A client can be shared
    between threads, and pickled. The pickle contains the API key and the proxy's password.
    """

    _inner: AsyncClient

    def __init__(
        self,
        address: str | None = None,
        api_key: str | None = None,
        *,
        ca_file: AnyPath | None = None,
        retry_time: float = 30,
        proxy: str | None = None,
    ) -> None:
        self._inner = AsyncClient(address, api_key, ca_file=ca_file, retry_time=retry_time, proxy=proxy)

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *exception: object) -> None:
        call(self._inner.__aexit__(*exception))

    def close(self) -> None:
        """Closes the HTTP connections. Sandboxes keep running."""
        call(self._inner.close())

    def create(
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
    ) -> Sandbox:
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
        return wrap(
            Sandbox,
            call(
                self._inner.create(
                    template,
                    image=image,
                    snapshot=snapshot,
                    name=name,
                    reuse=reuse,
                    keep=keep,
                    wait=wait,
                    cpu=cpu,
                    memory=memory,
                    disk=disk,
                    shm=shm,
                    gpu=gpu,
                    gpu_types=gpu_types,
                    timeout=timeout,
                    on_timeout=on_timeout,
                    auto_resume=auto_resume,
                    idle_pause=idle_pause,
                    throwaway=throwaway,
                    default_sizes=default_sizes,
                    env=env,
                    labels=labels,
                    ports=ports,
                    network=network,
                    volumes=volumes,
                    command=command,
                    args=args,
                    cwd=cwd,
                    user=user,
                    capabilities=capabilities,
                    driver=driver,
                    registry_auth=registry_auth,
                    record=record,
                    replay=replay,
                    live=live,
                ),
                creates=True,
            ),
        )

    def get(self, sandbox: str, *, keep: bool = True) -> Sandbox:
        """Finds a sandbox by its name, its ID, or at least the last 8 digits of its ID. A `with` block deletes it only with `keep=False`."""
        return wrap(Sandbox, call(self._inner.get(sandbox, keep=keep)))

    def sandboxes(self, *, labels: Mapping[str, object] | None = None, states: Sequence[str] | None = None) -> list[Sandbox]:
        """Returns the sandboxes that have all of `labels`, newest first. Without `states`, it omits terminated ones."""
        return [wrap(Sandbox, item) for item in call(self._inner.sandboxes(labels=labels, states=states))]

    def queue(self) -> list[models.WaitingCreates]:
        """Returns the creates that wait for room, and why."""
        return call(self._inner.queue())

    def snapshots(self, *, sandbox_id: str | None = None) -> list[models.Snapshot]:
        """Returns the tenant's snapshots, or those of one sandbox, oldest first."""
        return call(self._inner.snapshots(sandbox_id=sandbox_id))

    def delete_snapshot(self, snapshot: models.Snapshot | str) -> None:
        """Deletes a snapshot, which a string names by its ID or its name. The sandboxes that were created from it are not affected."""
        call(self._inner.delete_snapshot(snapshot))

    def create_volume(self, name: str, size: str) -> models.NamedVolume:
        """Creates a disk that outlives sandboxes, or returns the one that has this name and size."""
        return call(self._inner.create_volume(name, size))

    def volumes(self) -> list[models.NamedVolume]:
        """Returns the tenant's volumes."""
        return call(self._inner.volumes())

    def merge_volume(self, source: str, into: str, task: str, *, replace: bool = False, wait: float = 3600) -> None:
        """Adds the downloads that one volume has of a task to a recording. With `replace`, the task's earlier ones are dropped.

        Merges into one recording take turns. The server repeats one that fails for a temporary reason, for up to `wait` seconds.
        """
        call(self._inner.merge_volume(source, into, task, replace=replace, wait=wait))

    def delete_volume(self, name: str) -> None:
        """Deletes a volume and its data."""
        call(self._inner.delete_volume(name))

    def build(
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
    ) -> Build:
        """Starts to build a template from a directory with a Dockerfile, or from an image.

        `dockerfile` names another file, relative to `context`, and `text` gives its content. The `build_` options are
        for the sandboxes that execute RUN. Those from `cpu` to `driver` are for the template's sandboxes; a create can
        choose `cpu` and `memory` only if they are not set here, or up to a `max_`. `registry` is the host that `registry_auth` is for.
        """
        return wrap(
            Build,
            call(
                self._inner.build(
                    context,
                    dockerfile=dockerfile,
                    text=text,
                    image=image,
                    alias=alias,
                    target=target,
                    args=args,
                    secrets=secrets,
                    no_cache=no_cache,
                    build_cpu=build_cpu,
                    build_memory=build_memory,
                    build_disk=build_disk,
                    build_network=build_network,
                    cpu=cpu,
                    memory=memory,
                    max_cpu=max_cpu,
                    max_memory=max_memory,
                    disk=disk,
                    shm=shm,
                    gpu=gpu,
                    gpu_types=gpu_types,
                    env=env,
                    ports=ports,
                    network=network,
                    command=command,
                    cwd=cwd,
                    user=user,
                    capabilities=capabilities,
                    driver=driver,
                    registry=registry,
                    registry_auth=registry_auth,
                )
            ),
        )

    def templates(self) -> list[models.Template]:
        """Returns the templates that the key can use, newest first, followed by those whose build is in progress or has failed."""
        return call(self._inner.templates())

    def template(self, template: str) -> models.Template:
        """Returns a template by its ID or alias."""
        return call(self._inner.template(template))

    def delete_template(self, template: str) -> None:
        """Deletes a template that no sandbox or snapshot uses."""
        call(self._inner.delete_template(template))

    def events(
        self, *, types: Sequence[str] | None = None, subject: str | None = None, after: str | None = None, follow: bool = False
    ) -> Iterator[models.Event]:
        """Yields the retained events, oldest first, or those after an event's `cursor`.

        `types` are such as "sandbox.paused" or "sandbox", and `subject` is an object's ID. With `follow`, it then waits
        for new events, also through an outage.
        """
        return iterate(self._inner.events(types=types, subject=subject, after=after, follow=follow))

    def start_run(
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
    ) -> Run:
        """Gives an agent a task in the Git repository at an https URL or a local path, or continues the run with the ID `resume`.

        `check` is a shell command that judges the result. With `keep_open`, the run waits for messages until `Run.end`.
        """
        return wrap(
            Run,
            call(
                self._inner.start_run(
                    prompt,
                    repository=repository,
                    ref=ref,
                    credential=credential,
                    agent=agent,
                    model=model,
                    template=template,
                    cpu=cpu,
                    memory=memory,
                    disk=disk,
                    network=network,
                    setup=setup,
                    check=check,
                    publish=publish,
                    timeout=timeout,
                    token_budget=token_budget,
                    keep_open=keep_open,
                    resume=resume,
                ),
                creates=True,
            ),
        )

    def get_run(self, run_id: str) -> Run:
        """Finds a run by its ID."""
        return wrap(Run, call(self._inner.get_run(run_id)))

    def runs(self) -> Iterator[Run]:
        """Yields the tenant's runs, newest first."""
        return (wrap(Run, item) for item in iterate(self._inner.runs()))


class Sandbox:
    """A sandbox, from `Client.create` or `Client.get`. A `with` block deletes only one that was created to be thrown away.

    It can be pickled, together with its client's API key. A `with` block on such a copy, or in a forked child, deletes nothing.
    """

    _inner: AsyncSandbox

    def __repr__(self) -> str:
        return self._inner.__repr__()

    def __enter__(self) -> Sandbox:
        self._inner._enter()
        return self

    @ends_block
    def __exit__(self, *exception: object) -> None:
        call(self._inner.__aexit__(*exception))

    @property
    def id(self) -> str:
        """The sandbox's ID."""
        return self._inner.id

    @property
    def name(self) -> str:
        """The sandbox's name, or "" if it has none."""
        return self._inner.name

    @property
    def info(self) -> models.SandboxInfo:
        """The state as of the last call that read or changed it."""
        return self._inner.info

    def refresh(self) -> models.SandboxInfo:
        """Reads the current state, with the tokens."""
        return call(self._inner.refresh())

    def delete(self) -> None:
        """Deletes the sandbox unless it is gone. A cancellation takes effect afterward."""
        call(self._inner.delete())

    def run(
        self,
        command: CommandLine,
        *,
        cwd: AnyPath | None = None,
        user: str | int | None = None,
        env: Environment | None = None,
        stdin: Source | None = None,
        timeout: float | None = None,
        check: bool = False,
        max_output: int | None = None,
        on_line: Callable[[Line], object] | None = None,
    ) -> Result:
        """Runs a command to its end. A string goes to /bin/sh, and a list is a program and its arguments.

        After `timeout` seconds, by default a day, it is killed with `CommandTimeoutError`. It is also killed if the
        call is cancelled. With `check`, a nonzero status raises `CommandError`. So does a stream of more than
        16 MiB, unless `max_output` says how many of its last bytes to keep. `on_line` gets each line of both streams as it
        arrives. If the connection is lost, the command continues and the call reattaches.
        """
        return call(
            self._inner.run(command, cwd=cwd, user=user, env=env, stdin=stdin, timeout=timeout, check=check, max_output=max_output, on_line=on_line)
        )

    def start(
        self,
        command: CommandLine,
        *,
        cwd: AnyPath | None = None,
        user: str | int | None = None,
        env: Environment | None = None,
        stdin: bool = False,
        timeout: float | None = None,
    ) -> Process:
        """Starts a command as `run` does, to stream its output and, with `stdin=True`, its input."""
        return wrap(Process, call(self._inner.start(command, cwd=cwd, user=user, env=env, stdin=stdin, timeout=timeout), creates=True))

    def spawn(self, command: CommandLine, *, cwd: AnyPath | None = None, user: str | int | None = None, env: Environment | None = None) -> int:
        """Starts a command that outlives this client, such as a server, and returns its process ID for `attach` and `kill`."""
        return call(self._inner.spawn(command, cwd=cwd, user=user, env=env))

    def commands(self) -> list[models.CommandInfo]:
        """Returns the running commands of all clients, and those from `spawn` that have recently ended, oldest first."""
        return call(self._inner.commands())

    def attach(self, pid: int) -> Process:
        """Follows a command that any program has started, beginning with the output that the sandbox still has."""
        return wrap(Process, call(self._inner.attach(pid), creates=True))

    def kill(self, pid: int, signal: int = 9) -> None:
        """Sends a Linux signal to the command with this process ID and to its children, unless it has ended."""
        call(self._inner.kill(pid, signal))

    def incidents(self) -> models.Incidents:
        """Returns what Paddock or its surroundings did to the sandbox, also after it has ended. It waits for an unreachable host."""
        return call(self._inner.incidents())

    def logs(self, *, tail: int | None = None, follow: bool = False) -> Iterator[str]:
        """Yields the lines that the start command has printed, or its last `tail` lines. With `follow`, it continues until the sandbox stops."""
        return iterate(self._inner.logs(tail=tail, follow=follow))

    def read(self, path: AnyPath, *, user: str | int | None = None, max_size: int | str | None = None) -> bytes:
        """Returns a file's content. Beyond `max_size` bytes it fails with "object_too_large". `download` takes files of any size."""
        return call(self._inner.read(path, user=user, max_size=max_size))

    def write(self, path: AnyPath, data: Source, *, user: str | int | None = None, mode: int | None = None) -> None:
        """Writes a file, and creates its parent directories. Text is written as UTF-8. `mode` is for a new file."""
        call(self._inner.write(path, data, user=user, mode=mode))

    def listdir(self, path: AnyPath, *, user: str | int | None = None) -> list[models.DirectoryEntry]:
        """Returns a directory's entries, ordered by name."""
        return call(self._inner.listdir(path, user=user))

    def exists(self, path: AnyPath, *, user: str | int | None = None) -> bool:
        """Reports whether a file or a directory exists. Like `os.path.exists`, it follows symbolic links."""
        return call(self._inner.exists(path, user=user))

    def mkdir(self, path: AnyPath, *, user: str | int | None = None) -> None:
        """Creates a directory and its parents, unless it exists."""
        call(self._inner.mkdir(path, user=user))

    def remove(self, path: AnyPath, *, recursive: bool = False, user: str | int | None = None) -> None:
        """Removes a file, a link or an empty directory. With `recursive`, it also removes a directory with all of its content."""
        call(self._inner.remove(path, recursive=recursive, user=user))

    def upload(self, source: AnyPath, target: AnyPath, *, user: str | int | None = None, exclude: Sequence[str] = ()) -> None:
        """Copies a local file, or the content of a local directory, into the sandbox, with permission bits and links.

        `exclude` has patterns as in .dockerignore, such as ".git" or "**/*.pyc".
        """
        call(self._inner.upload(source, target, user=user, exclude=exclude))

    def download(
        self,
        source: AnyPath,
        target: AnyPath,
        *,
        user: str | int | None = None,
        max_size: int | str | None = None,
        max_entries: int | None = None,
        outside_links: bool = False,
    ) -> None:
        """Copies a file, or the content of a directory, out of the sandbox. Links stay links.

        Beyond `max_size` bytes or `max_entries` entries, it fails with "object_too_large". It leaves out the links that
        may lead outside the download, and names them in a warning, unless `outside_links` is true.
        """
        call(self._inner.download(source, target, user=user, max_size=max_size, max_entries=max_entries, outside_links=outside_links))

    def wait_for_port(self, port: int, *, timeout: float = 60) -> None:
        """Waits until a server in the sandbox accepts connections. After `timeout` seconds it raises `WaitTimeoutError`."""
        call(self._inner.wait_for_port(port, timeout=timeout))

    def url(self, port: int | str) -> str:
        """Exposes a port to anyone who reaches the cluster's proxy and has the URL, and returns that URL."""
        return call(self._inner.url(port))

    def forward(self, port: int | str, *, local_port: int = 0) -> Forward:
        """Makes a TCP port available on 127.0.0.1, through the master. By default the local port is a free one."""
        return wrap(Forward, call(self._inner.forward(port, local_port=local_port), creates=True))

    def update(
        self, *, network: models.NetworkConfig | None = None, ports: Sequence[int] | None = None, labels: Mapping[str, str] | None = None
    ) -> None:
        """Replaces the network policy, the exposed ports or the labels."""
        call(self._inner.update(network=network, ports=ports, labels=labels))

    def resize(self, *, cpu: float | None = None, memory: str | None = None) -> None:
        """Gives the running sandbox more CPU or memory."""
        call(self._inner.resize(cpu=cpu, memory=memory))

    def set_timeout(self, timeout: float, *, on_timeout: Literal["kill", "pause"] | None = None) -> None:
        """Sets the idle timeout in seconds, counted from now. `math.inf` removes it."""
        call(self._inner.set_timeout(timeout, on_timeout=on_timeout))

    def pause(self, *, memory: bool | None = None, durable: bool = False) -> None:
        """Saves the sandbox and frees its CPU and memory. `memory=False` saves only files. `durable` waits for a copy in the object store."""
        call(self._inner.pause(memory=memory, durable=durable))

    def resume(self) -> None:
        """Resumes the sandbox unless it is running."""
        call(self._inner.resume())

    def snapshot(self, *, name: str | None = None, memory: bool | None = None, durable: bool = False) -> Snapshot:
        """Saves the state as `pause` does, but the sandbox keeps running. The snapshot outlives it, unless you use it in a `with` block."""
        return call(self._inner.snapshot(name=name, memory=memory, durable=durable), creates=True)

    def rollback(self, snapshot: models.Snapshot | str) -> None:
        """Returns to one of the sandbox's snapshots, which a string names by its ID or its name."""
        call(self._inner.rollback(snapshot))

    def clone(self, count: int = 1, *, memory: bool | None = None, timeout: float | None = None) -> Clones[Sandbox]:
        """Creates `count` copies, or none. They have this sandbox's idle timeout unless `timeout` is given.

        They outlive this sandbox, unless you use the list in a `with` block.
        """
        return Clones(wrap(Sandbox, item) for item in call(self._inner.clone(count, memory=memory, timeout=timeout), creates=True))

    def commit(self, *, alias: str | None = None) -> Build:
        """Starts to build a template from the sandbox's files."""
        return wrap(Build, call(self._inner.commit(alias=alias)))


class Process:
    """A running command, from `Sandbox.start` or `Sandbox.attach`. Iterate over it, or over `lines()`, for its output.

    A command from `start` blocks while 1 MiB of its output is unread, and leaving a `with` block kills it.
    A command from `attach` never waits for this reader, and keeps running after the block.
    """

    _inner: AsyncProcess

    def __enter__(self) -> Process:
        self._inner._enter()
        return self

    @ends_block
    def __exit__(self, *exception: object) -> None:
        call(self._inner.__aexit__(*exception))

    def __iter__(self) -> Iterator[Output]:
        return iterate(self._inner.__aiter__())

    def lines(self) -> Iterator[Line]:
        """Yields the lines of both streams as they arrive, as text without line endings. Each line's `stream` says where it is from."""
        return drain(self._inner._lines())

    @property
    def pid(self) -> int:
        """The process's ID in the sandbox."""
        return self._inner.pid

    def write(self, data: Data) -> None:
        """Sends input. It waits while the command has 1 MiB that it has not read, and meanwhile stores up to 16 MiB of unread output."""
        call(self._inner.write(data))

    def close_stdin(self) -> None:
        """Ends the input."""
        call(self._inner.close_stdin())

    def kill(self, signal: int = 9) -> None:
        """Sends a Linux signal to the command and its children, unless it has ended."""
        call(self._inner.kill(signal))

    def wait(self, *, max_output: int | None = None, timeout: float | None = None) -> Result:
        """Waits for the end. The result has the unread output.

        A stream of more than 16 MiB raises `CommandError`, unless `max_output` says how many of its last bytes to keep.

        After `timeout` seconds it raises `WaitTimeoutError`. The command then keeps running, and you can wait again.
        The output until then is kept for the result, so a later iteration does not yield it.
        """
        return call(self._inner.wait(max_output=max_output, timeout=timeout))

    def close(self) -> None:
        """Kills a command from `start` unless it has ended, and releases the connection."""
        call(self._inner.close())


class Forward:
    """A port on 127.0.0.1 that leads to a port of a sandbox, from `Sandbox.forward`. Leaving a `with` block closes it."""

    _inner: AsyncForward

    def __enter__(self) -> Forward:
        return self

    def __exit__(self, *exception: object) -> None:
        call(self._inner.__aexit__(*exception))

    @property
    def port(self) -> int:
        """The local port."""
        return self._inner.port

    def close(self) -> None:
        """Stops listening, and cuts the open connections."""
        call(self._inner.close())


class Build:
    """A build in progress, from `Client.build` or `Sandbox.commit`. It continues if its client goes away."""

    _inner: AsyncBuild

    @property
    def info(self) -> models.Job:
        """The state as of the last call, with the phase and the progress in percent."""
        return self._inner.info

    def refresh(self) -> models.Job:
        """Reads the current state."""
        return call(self._inner.refresh())

    def logs(self) -> Iterator[str]:
        """Yields the lines of the log that it has not yielded before, until the build ends. It keeps `info` current."""
        return iterate(self._inner.logs())

    def wait(self) -> str:
        """Waits for the end, and returns the template's ID. It raises `BuildError` if the build failed."""
        return call(self._inner.wait())

    def cancel(self) -> None:
        """Stops the build."""
        call(self._inner.cancel())


class Run:
    """An agent's work on a repository, from `Client.start_run`. It continues if its client goes away."""

    _inner: AsyncRun

    @property
    def id(self) -> str:
        """The run's ID."""
        return self._inner.id

    @property
    def info(self) -> models.RunInfo:
        """The state as of the last call."""
        return self._inner.info

    def refresh(self) -> models.RunInfo:
        """Reads the current state."""
        return call(self._inner.refresh())

    def follow(self, *, after: int = 0) -> Iterator[models.Entry]:
        """Yields each entry of the thread whose `seq` exceeds `after` once, until the run is done. It reconnects without a limit."""
        return iterate(self._inner.follow(after=after))

    def wait(self) -> models.RunInfo:
        """Waits until the status and the delivery are final. A run that failed is not an error: see its `status`."""
        return call(self._inner.wait())

    def send(self, text: str) -> None:
        """Queues a message for the agent."""
        call(self._inner.send(text))

    def end(self) -> None:
        """Stops the agent, even within a turn, and has the run save its work."""
        call(self._inner.end())

    def cancel(self) -> None:
        """Is like `end`, but the status becomes "cancelled"."""
        call(self._inner.cancel())

    def diff(self) -> models.Diff:
        """Returns the changes that the run saved."""
        return call(self._inner.diff())

    def download_bundle(self, target: AnyPath) -> None:
        """Saves the run's commits as a Git bundle. It was made in the sandbox, so treat it as untrusted."""
        call(self._inner.download_bundle(target))
