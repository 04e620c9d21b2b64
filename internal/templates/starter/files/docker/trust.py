"""Runs runc so that a container or a build step trusts the egress proxy. usage: trust.py VERB RUNC-ARGUMENT...

The container gets variables that lead to files below /dev, which is in no image. The CA is also appended to the
image's bundles until the container ends. A mount over them would break update-ca-certificates.
"""

import contextlib
import json
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

RUNC = "/usr/sbin/runc"
MOUNT = "/dev/.paddock-trust"
BUNDLES = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
]
verb, args = sys.argv[1], sys.argv[2:]
state = Path("/run/docker/paddock-trust", os.path.basename(args[-1]))  # the container's ID


@contextlib.contextmanager
def inside(root: str) -> Iterator[None]:
    """Keeps an image's symbolic links within the image."""
    cwd = os.getcwd()
    os.chdir("/")
    try:
        os.chroot(root)
        yield
    finally:
        os.chroot(".")
        os.chdir(cwd)


def read(name: str) -> bytes:
    return Path(name).read_bytes() if os.path.isabs(name) and os.path.isfile(name) else b""


def replace_tail(name: str, start: int, data: bytes) -> None:
    before = os.stat(name)
    with open(name, "r+b") as file:
        file.seek(start)
        file.write(data)
        file.truncate()
    os.utime(name, ns=(before.st_atime_ns, before.st_mtime_ns))


def save(path: Path, value: Any) -> None:
    new = path.with_name(path.name + ".new")
    new.touch(0o600)
    new.write_text(json.dumps(value))
    new.replace(path)


def add_variables(process: dict[str, Any]) -> list[str]:
    """Returns the bundles that the process names itself."""
    own = dict(entry.partition("=")[::2] for entry in process.get("env") or [])
    names = [line.partition("=")[0] for line in Path("/.paddock/trust/env").read_text().splitlines()]
    added = dict.fromkeys(names, f"{MOUNT}/roots.pem")
    process["env"] = [f"{name}={value}" for name, value in (added | own).items()]
    return [own[name] for name in names if name in own]


def prepare(bundle: Path) -> None:
    spec = json.loads((bundle / "config.json").read_bytes())
    root, names = str(bundle.absolute() / spec["root"]["path"]), BUNDLES + add_variables(spec["process"])
    addition = "\n# Paddock's egress proxy\n" + Path("/usr/local/share/ca-certificates/paddock.crt").read_text()
    mounted = [
        read(mount.get("source", "") + name.removeprefix(mount["destination"]))
        for name in BUNDLES
        for mount in spec["mounts"]
        if Path(name).is_relative_to(mount["destination"])
    ]
    with inside(root):
        own = [read(name) for name in BUNDLES]
    state.mkdir(parents=True, exist_ok=True)
    state.chmod(0o755)
    (state / "roots.pem").write_bytes(next(filter(None, mounted + own), read(BUNDLES[0])) + addition.encode())
    (state / "roots.pem").chmod(0o644)
    save(state / "undo", [root, names, addition])
    spec["mounts"].append({"destination": MOUNT, "type": "bind", "source": str(state), "options": ["bind", "ro"]})
    save(bundle / "config.json", spec)
    with inside(root):
        for name in names:
            if (roots := read(name)) and addition.encode() not in roots:
                with contextlib.suppress(OSError):  # it may be read-only
                    replace_tail(name, len(roots), addition.encode())


def undo() -> None:
    if not (state / "undo").exists():
        return
    root, names, addition = json.loads((state / "undo").read_bytes())
    with contextlib.suppress(FileNotFoundError), inside(root):
        for name in names:
            before, found, after = read(name).partition(addition.encode())
            if found:
                replace_tail(name, len(before), after)
    for file in state.iterdir():
        file.unlink()
    state.rmdir()


def option(name: str) -> Path:
    return Path(args[args.index(name) + 1])


try:
    if verb in ("create", "run") and "--bundle" in args:
        prepare(option("--bundle"))
    elif verb == "exec" and "--process" in args and state.exists():
        process = json.loads(option("--process").read_bytes())
        add_variables(process)
        save(option("--process"), process)
    elif verb == "delete":
        undo()
except (OSError, ValueError, LookupError) as error:
    print(f"paddock: the container may not trust the egress proxy: {error}", file=sys.stderr)

for number in signal.SIGPIPE, signal.SIGXFSZ:  # Python ignores them, which the container would inherit
    signal.signal(number, signal.SIG_DFL)
if verb != "run":
    os.execv(RUNC, [RUNC, *args])
# BuildKit may save a step's files before it deletes the container.
child = os.posix_spawn(RUNC, [RUNC, *args], os.environ)
for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGWINCH:
    signal.signal(number, lambda received, _: os.kill(child, received))
status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
undo()
sys.exit(status if status >= 0 else 128 - status)
