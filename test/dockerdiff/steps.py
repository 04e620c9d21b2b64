"""Draws the steps of a sequence. Each has a result that does not depend on timing.

A step does not avoid errors: it often names a container that is absent, stopped or paused.
"""

import io
import random
import shlex
import socket
import tarfile
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import docker
from daemons import PATIENCE, Daemon, comparable, entries

# No name may be the start of a random ID, which the two daemons would not share.
NAMES = ["x1", "sweb.eval.owner__repo-1.run", "127.0.0.15000Upper_Case" + "-long" * 16]
PATHS = ["/work", "/work/", "/work/.", "/work/a", "/work/dir", "/work/dir/b", "/work/link", "/work/with space é", "/etc/passwd", "/absent"]
DESCRIBE = 'echo "$A|$B|$VIA|$HOME|$PATH|$PWD"; id -u; id -g; id -G; umask'

# The main processes, by the label "kind". Daemon.settle waits for the file /tmp/ready. Each says what SIGTERM does to
# it, because the default differs on purpose: under Paddock, `docker stop` ends a program that has no handler.
MAIN = {
    "short": lambda rng: ["sh", "-c", f"{DESCRIBE}; echo ran >>/work/runs; seq {rng.choice([0, 3, 5000])}; exit {rng.choice([0, 0, 7])}"],
    "sleeper": lambda rng: ["sh", "-c", "trap '' TERM; : >/tmp/ready; exec sleep 3600"],
    "graceful": lambda rng: ["sh", "-c", "trap 'echo bye; exit 3' TERM; echo out; echo err >&2; : >/tmp/ready; while :; do sleep 0.05; done"],
    "server": lambda rng: ["sh", "-c", "trap '' TERM; httpd -p 8000 -h /etc && : >/tmp/ready && exec sleep 3600"],
}


@dataclass
class Step:
    text: str
    run: Callable[[Daemon], object]
    changes: str | None = None  # the container that may have started or ended
    ending: bool = False  # the step makes it end, but may return first


def cli(*args: str, stdin: bytes = b"") -> Step:
    return Step(shlex.join(["docker", *args]) + (f" <({len(stdin)} bytes)" if stdin else ""), lambda d: d.cli(*args, stdin=stdin))


def python(text: str, call: Callable[[Daemon], object]) -> Step:
    return Step("docker-py: " + text, lambda d: d.python(call))


def api(method: str, *args: object, **options: object) -> Step:
    """A call of docker-py's low-level client, whose result is compared as it is."""
    return python(f"{method}{args!r:.150} {options}", lambda d: getattr(d.api, method)(*args, **options))


def summary(found: dict[str, Any]) -> object:
    """Returns the fields of an inspect that describe what the caller has asked for, and the container's state."""
    config = {key: found["Config"][key] or None for key in ("Image", "Cmd", "Entrypoint", "User", "WorkingDir", "Labels", "Tty", "OpenStdin")}
    state = {key: found["State"][key] for key in ("Status", "Running", "Paused", "ExitCode", "OOMKilled", "Dead")}
    return found["Name"], found["Path"], found["Args"], config, sorted(found["Config"]["Env"] or []), state, found["HostConfig"]["AutoRemove"]


class Steps:
    def __init__(self, seed: int, registry: str, reference: Daemon, shields: bool) -> None:
        self.shields = shields  # the driver protects the main process from signals, as Docker does
        self.rng = random.Random(seed)
        self.registry = registry
        self.images = [f"{registry}/plain:1", f"{registry}/team/configured"]
        self.reference = reference

    def draw(self) -> Step:
        self.name = self.rng.choice(NAMES)
        found = self.reference.inspect(self.name)
        self.status = found["State"]["Status"] if found else "absent"
        self.kind = found["Config"]["Labels"]["kind"] if found else ""
        self.with_cli = self.chance(0.5)
        weights = {
            self.create: 25 if self.status == "absent" else 1,
            self.start: 8 if self.status in ("created", "exited") else 1,
            self.execute: 14 if self.status == "running" else 1,
            self.unpause: 10 if self.status == "paused" else 0.3,
            self.fetch: 4 if (self.kind, self.status) == ("server", "running") else 0,
            self.wait: 0 if self.status in ("running", "paused") else 1,
            **dict.fromkeys([self.run, self.copy_in, self.copy_out], 3),
            **dict.fromkeys([self.logs, self.inspect, self.remove], 2),
            **dict.fromkeys([self.stop, self.kill, self.pause, self.list_containers, self.image], 1),
            **dict.fromkeys([self.large_output, self.signal_from_inside, self.leave, self.restart], 1),
        }
        return self.rng.choices(list(weights), list(weights.values()))[0]()

    def chance(self, probability: float) -> bool:
        return self.rng.random() < probability

    def changing(self, step: Step, ending: bool = False) -> Step:
        step.changes, step.ending = self.name, ending
        return step

    def process_options(self, directories: list[str]) -> tuple[list[str], dict[str, Any]]:
        """Draws the options that containers and execs share, as flags and as arguments of docker-py."""
        flags: list[str] = []
        options: dict[str, Any] = {}
        if self.chance(0.4):
            options["environment"] = self.rng.sample(["A=1", "B=two words, é and $HOME", "HOME=/work", "VIA="], 2)
            flags += [f"--env={entry}" for entry in options["environment"]]
        if self.chance(0.3):
            options["user"] = self.rng.choice(["root", "ann", "1000", "ann:staff", "4242", "4242:4343"])
            flags += ["--user", options["user"]]
        if self.chance(0.3):
            options["workdir"] = self.rng.choice(directories)
            flags += ["--workdir", options["workdir"]]
        return flags, options

    def container_options(self) -> tuple[list[str], dict[str, Any]]:
        flags, options = self.process_options(["/work", "/tmp", "/made/by/the/create"])
        if "workdir" in options:
            options["working_dir"] = options.pop("workdir")
        if self.chance(0.15):
            options["entrypoint"] = ["env"]
            flags += ["--entrypoint", "env"]
        if self.chance(0.15):
            options["platform"] = "linux/" + self.reference.api.version()["Arch"]
            flags += ["--platform", options["platform"]]
        return flags, options

    def script(self, missing: list[str]) -> list[str]:
        if self.chance(0.08):
            return self.rng.choice([missing, ["/etc/passwd"], ["printf", "%s|", "", "two words", "é", "$HOME", "*"]])
        parts = [
            DESCRIBE,
            f"seq {self.rng.choice([1, 2000, 60000])}",
            f"seq {self.rng.choice([1, 20000])} >&2",
            r"printf 'a\0b\377\r\nno newline'",
            f"echo {self.rng.randrange(1000)} >>/work/a",
            "mkdir -p /work/dir && echo b >/work/dir/b && chmod 640 /work/dir/b",
            "ln -sfn dir /work/link",
            # File systems list a directory in different orders, so these two sort their errors as well as their output.
            "rm -rf /work/a /work/dir 2>&1 | sort",
            "find /work -mindepth 1 -exec stat -c '%N %F %a %u %g' {} + 2>&1 | sort",
            "cat /work/a /work/runs /work/dir/b",
            "for fd in 1 2; do test -t $fd; echo $?; done",
            "echo to a path >/dev/null; cat /absent",
        ]
        return ["sh", "-c", "; ".join([*self.rng.sample(parts, self.rng.randint(1, 3)), self.rng.choice(["", "", "exit 1", "exit 125", "exit 255"])])]

    def stdin(self) -> bytes:
        return self.rng.randbytes(self.rng.choice([0, 10, 70_000, 1_500_000]))

    def create(self) -> Step:
        name, image, kind = self.name, self.rng.choice(self.images), self.rng.choice(list(MAIN))
        command, started = MAIN[kind](self.rng), self.chance(0.7)
        flags, options = self.container_options()
        options["labels"] = {"kind": kind, "note": "a=b, é"}
        flags += [f"--label={key}={value}" for key, value in options["labels"].items()]
        if kind == "server":
            options["ports"] = {"8000/tcp": ("127.0.0.1", None)}
            flags += ["--publish", "127.0.0.1::8000"]
        elif kind == "sleeper" and self.chance(0.3):
            options |= {"tty": True, "stdin_open": True}
            flags += ["-it"]
        if kind != "short" and self.chance(0.3):
            options["auto_remove"] = True
            flags += ["--rm"]
        if self.with_cli:
            return self.changing(cli(*(["run", "--detach"] if started else ["create"]), "--name", name, *flags, image, *command))

        def call(d: Daemon) -> object:
            make = d.client.containers.run if started else d.client.containers.create
            return make(image, command, name=name, detach=True, **options).name

        return self.changing(
            python(f"containers.{'run' if started else 'create'}({image!r}, {command}, name={name!r}, detach=True, **{options})", call)
        )

    def run(self) -> Step:
        """Runs a container in the foreground, and removes it."""
        image, command = self.rng.choice(self.images), self.script(["no-such-program"]) if self.chance(0.85) else []
        flags, options = self.container_options()
        if not command and "entrypoint" in options:  # `env` would print the container's host name.
            command = ["true"]
        if self.chance(0.2):
            flags += ["--ulimit", "nofile=2000:2000"]
            options["ulimits"] = [docker.types.Ulimit(name="nofile", soft=2000, hard=2000)]
            command = ["sh", "-c", "ulimit -Sn; ulimit -Hn"]
        if self.with_cli and self.chance(0.25):
            return cli("run", "--rm", "-i", *flags, image, "sh", "-c", "cat; echo ended >&2", stdin=self.stdin())
        if self.with_cli:
            return cli("run", "--rm", *flags, *(["-t"] if self.chance(0.2) else []), image, *command)

        def call(d: Daemon) -> object:
            container = d.client.containers.create(image, command, **options)
            try:
                container.start()
                status = container.wait()["StatusCode"]
                # Docker's log replaces the bytes that are not UTF-8.
                logs = [container.logs(stdout=out, stderr=not out).decode(errors="replace").encode() for out in (True, False)]
                return status, [comparable(log) for log in logs]
            finally:
                container.remove(force=True)

        return python(f"create({image!r}, {command}, **{options}), start, wait, logs and remove", call)

    def start(self) -> Step:
        if self.with_cli:
            return self.changing(cli("start", *(["--attach"] if self.kind == "short" and self.chance(0.5) else []), self.name))
        return self.changing(api("start", self.name))

    def stop(self) -> Step:
        seconds = 60 if self.kind == "graceful" else self.rng.choice([0, 1])
        return self.changing(cli("stop", f"--time={seconds}", self.name) if self.with_cli else api("stop", self.name, timeout=seconds))

    def restart(self) -> Step:
        """Only stopped containers, because Daemon.settle would take the last run's mark for that of the next."""
        return self.changing(cli("restart", "--time=0", self.name)) if self.kind == "short" and self.status == "exited" else self.inspect()

    def large_output(self) -> Step:
        """docker-py reads the log only after the container's removal."""
        image, size = self.rng.choice(self.images), self.rng.choice([300_000, 2_000_000, 9_000_000])
        command = ["sh", "-c", f"yes {'x' * 99} | head -c {size}"]
        return python(
            f"containers.run({image!r}, {command}, remove=True)", lambda d: comparable(d.client.containers.run(image, command, remove=True))
        )

    def signal_from_inside(self) -> Step:
        if not self.shields:
            return self.inspect()
        signal = self.rng.choice(["TERM", "KILL", "HUP", "STOP"])
        return cli("run", "--rm", self.images[0], "sh", "-c", f"sh -c 'kill -{signal} $PPID'; kill -{signal} $$; echo survived; exit 4")

    def leave(self) -> Step:
        """A client starts a command and leaves without reading, and the command still runs to its end."""
        name, done = self.name, f"/tmp/left-{self.rng.randrange(10**9)}"

        def call(d: Daemon) -> object:
            started = d.api.exec_create(name, ["sh", "-c", f"sleep 0.2; : >{done}"], user="root")
            d.api.exec_start(started, socket=True)._sock.shutdown(socket.SHUT_RDWR)
            return d.cli("exec", name, "sh", "-c", f"until [ -e {done} ]; do sleep 0.05; done")

        return python(f"exec_start in {name!r}, whose client leaves", call)

    def kill(self) -> Step:
        signal = "KILL" if self.status in ("paused", "absent") else self.rng.choice(["KILL", "9", "SIGTERM", "NOSUCH"])
        ending = signal in ("KILL", "9") or (signal, self.kind) == ("SIGTERM", "graceful")
        return self.changing(cli("kill", "--signal", signal, self.name) if self.with_cli else api("kill", self.name, signal), ending)

    def remove(self) -> Step:
        force = self.chance(0.5)
        return self.changing(
            cli("rm", *(["--force"] if force else []), self.name) if self.with_cli else api("remove_container", self.name, force=force)
        )

    def pause(self) -> Step:
        return cli("pause", self.name) if self.with_cli else api("pause", self.name)

    def unpause(self) -> Step:
        return cli("unpause", self.name) if self.with_cli else api("unpause", self.name)

    def wait(self) -> Step:
        name = self.name
        return cli("wait", name) if self.with_cli else python(f"wait({name!r})", lambda d: d.api.wait(name)["StatusCode"])

    def execute(self) -> Step:
        # Docker 26 gives the exec of a missing program the status 126, where later releases and Paddock give 127.
        name, command, tty = self.name, self.script(["env", "no-such-program"]), self.chance(0.15)
        flags, options = self.process_options(["/work", "/tmp", "/work", "/absent"])
        if self.chance(0.05):
            command = ["sh", "-c", f"echo dying; kill -{self.rng.choice(['KILL', 'TERM'])} $$"]
        if self.with_cli and self.chance(0.25):
            return cli("exec", "-i", *flags, name, "sh", "-c", "cat; echo ended >&2", stdin=self.stdin())
        if self.with_cli:
            return cli("exec", *flags, *(["-t"] if tty else []), name, *command)

        def call(d: Daemon) -> object:
            status, streams = d.client.containers.get(name).exec_run(command, tty=tty, demux=True, **options)
            return status, [comparable(stream) for stream in streams]

        return python(f"get({name!r}).exec_run({command}, tty={tty}, demux=True, **{options})", call)

    def logs(self) -> Step:
        name = self.name
        tail = self.rng.choice([0, 2, 100]) if self.kind == "short" and self.chance(0.5) else "all"  # The others write to both streams.
        follow = self.status == "exited" and self.chance(0.5)
        if self.with_cli:
            return cli("logs", f"--tail={tail}", *(["--follow"] if follow else []), name)
        out = self.chance(0.7)
        return python(
            f"logs({name!r}, stdout={out}, stderr={not out}, tail={tail!r})", lambda d: comparable(d.api.logs(name, out, not out, tail=tail))
        )

    def inspect(self) -> Step:
        name = self.name
        if self.with_cli:
            return cli("inspect", "--format", "{{.Name}} {{.State.Status}} {{.State.Running}} {{.State.ExitCode}} {{json .Config.Cmd}}", name)

        def call(d: Daemon) -> object:
            return summary(d.api.inspect_container(d.api.inspect_container(name)["Id"][:12]))

        return python(f"inspect_container({name!r}), and again by the start of its ID", call)

    def list_containers(self) -> Step:
        everything = self.chance(0.6)
        filters = self.rng.choice([{}, {}, {"label": "kind=short"}, {"label": "origin"}, {"name": "eval"}, {"status": "exited"}])
        if self.with_cli:
            flags = [f"--filter={key}={value}" for key, value in filters.items()] + (["--all"] if everything else [])
            return cli("ps", *flags, "--format", '{{.Names}} {{.State}} {{.Image}} {{.Command}} {{.Label "kind"}}')
        return python(
            f"containers.list(all={everything}, filters={filters})",
            lambda d: [summary(c.attrs) for c in d.client.containers.list(all=everything, filters=filters)],
        )

    def archive(self) -> bytes:
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as tar:
            names = ["a", "dir", "dir/b", "link", "with space é", "deep/" + "x" * 120, "/absolute", "./dir/../c"]
            for name in sorted(self.rng.sample(names, self.rng.randint(1, 4))):
                entry, data = tarfile.TarInfo(name), b""
                entry.uid, entry.gid = self.rng.choice([(0, 0), (1000, 50), (4242, 4343)])
                entry.mtime, entry.mode = self.rng.randrange(10**9, 14 * 10**8), self.rng.choice([0o644, 0o755, 0o600, 0o777])
                if name == "dir":
                    entry.type = tarfile.DIRTYPE
                elif name == "link":
                    entry.type, entry.linkname = tarfile.SYMTYPE, self.rng.choice(["a", "dir", "/etc/passwd", "dangling"])
                else:
                    data = self.rng.randbytes(self.rng.choice([0, 20, 200_000]))
                    entry.size = len(data)
                tar.addfile(entry, io.BytesIO(data))
            size = buffer.tell()
        return buffer.getvalue()[: size if self.chance(0.2) else None]  # Docker does not need the trailer.

    def copy_in(self) -> Step:
        path, archive = self.rng.choice(["/work", "/work", "/work", "/work/dir", "/etc/passwd", "/absent"]), self.archive()
        step = cli("cp", "-", f"{self.name}:{path}", stdin=archive) if self.with_cli else api("put_archive", self.name, path, archive)
        step.text += f" with {entries(archive)!r:.700}"
        return step

    def copy_out(self) -> Step:
        name, path = self.name, self.rng.choice(PATHS)

        def with_cli(d: Daemon) -> object:
            done = d.run_cli("cp", f"{name}:{path}", "-")
            return done.returncode, done.stdout and entries(done.stdout), comparable(done.stderr)

        def with_python(d: Daemon) -> object:
            chunks, stat = d.api.get_archive(name, path)
            return entries(b"".join(chunks)), stat["name"], stat["mode"], stat["linkTarget"]

        return Step(f"docker cp '{name}:{path}' -", with_cli) if self.with_cli else python(f"get_archive({name!r}, {path!r})", with_python)

    def fetch(self) -> Step:
        name = self.name

        def call(d: Daemon) -> object:
            (published,) = d.api.port(name, 8000)
            with urllib.request.urlopen(f"http://127.0.0.1:{published['HostPort']}/passwd", timeout=PATIENCE) as response:
                return published["HostIp"], response.read()

        return python(f"GET /passwd from the published port of {name}", call)

    def image(self) -> Step:
        image = self.rng.choice([*self.images, f"{self.registry}/absent:1"])

        def describe(found: docker.models.images.Image) -> object:
            config = {key: found.attrs["Config"].get(key) or None for key in ("Cmd", "Entrypoint", "User", "WorkingDir", "Labels")}
            return found.tags, found.attrs["Os"], found.attrs["Architecture"], config, sorted(found.attrs["Config"]["Env"] or [])

        def get(d: Daemon) -> object:
            try:
                return describe(d.client.images.get(image))
            except docker.errors.ImageNotFound:  # The library chooses this class by the words of the message.
                return None

        return self.rng.choice(
            [
                python(f"images.get({image!r})", get),
                python(f"images.pull({image!r})", lambda d: describe(d.client.images.pull(image))),
                python("images.list(all=True)", lambda d: sorted(tag for found in d.client.images.list(all=True) for tag in found.tags)),
                cli("inspect", "--format", "{{.RepoTags}} {{.Config.User}}", image),
                cli("pull", "--quiet", image),
                cli("run", "--rm", image),
            ]
        )
