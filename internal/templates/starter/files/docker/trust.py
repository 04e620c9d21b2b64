"""Runs runc so that a container or a build step trusts the egress proxy. usage: trust.py VERB RUNC-ARGUMENT...

The CA is appended to the image's bundles until the container ends. A mount over them would break
update-ca-certificates, and from an anchor that would copy the CA to other stores, so a hook appends it again.
For a bundle that is missing or mounted, the variables lead to a copy below /dev, which is in no image.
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
ANCHORS = ["/run/paddock-ca/paddock.crt", "/usr/local/share/ca-certificates/paddock.crt"]
ROOTS = f"{MOUNT}/roots.pem"
SETTINGS, JAVA_STORE = "/.paddock/trust/settings", "/.paddock/trust/cacerts"  # only with a recording
HOOK = Path("/etc/ca-certificates/update.d/paddock-trust")
HOOK_SCRIPT = f"""#!/bin/sh
[ -r {MOUNT}/ca.pem ] || exit 0
cat {MOUNT}/ca.pem >>{BUNDLES[0]}
cat {BUNDLES[0]} >{ROOTS}
"""
# What a program reads when its own variable is not set.
OVERRIDES = {
    "CURL_CA_BUNDLE": ["SSL_CERT_FILE"],
    "GIT_SSL_CAINFO": ["SSL_CERT_FILE"],
    "CARGO_HTTP_CAINFO": ["SSL_CERT_FILE"],
    "NIX_SSL_CERT_FILE": ["SSL_CERT_FILE"],
    "PERL_LWP_SSL_CA_FILE": ["SSL_CERT_FILE"],
    "REQUESTS_CA_BUNDLE": ["CURL_CA_BUNDLE"],
    "PIP_CERT": ["REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"],
    "AWS_CA_BUNDLE": ["REQUESTS_CA_BUNDLE"],
    "CLOUDSDK_CORE_CUSTOM_CA_CERTS_FILE": ["REQUESTS_CA_BUNDLE"],
}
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


def variables(process: dict[str, Any]) -> dict[str, str | None]:
    """Returns the bundle that the process chooses for each variable, if any."""
    own = dict(entry.partition("=")[::2] for entry in process.get("env") or [])
    names = [line.partition("=")[0] for line in Path("/.paddock/trust/env").read_text().splitlines()]
    return {name: own.get(name, next(filter(None, map(own.get, OVERRIDES.get(name, []))), None)) for name in names}


def add_variables(process: dict[str, Any]) -> None:
    default, copies = json.loads((state / "paths").read_bytes())
    added = {name: default if path is None else copies.get(path, path) for name, path in variables(process).items()}
    own = dict(entry.partition("=")[::2] for entry in process.get("env") or [])
    for line in read(SETTINGS).decode().replace(JAVA_STORE, f"{MOUNT}/cacerts").splitlines():
        name, _, value = line.partition("=")
        added[name] = f"{value} {own[name]}" if name == "JAVA_TOOL_OPTIONS" and name in own else value
    others = [entry for entry in process.get("env") or [] if entry.partition("=")[0] not in added]
    process["env"] = others + [f"{name}={path}" for name, path in added.items()]


def read_mounted(root: str, mounts: list[dict[str, Any]], name: str) -> bytes | None:
    """Returns None for a file that is on no mount."""
    for mount in reversed(mounts):
        with inside(root):
            path, target = Path(os.path.realpath(name)), os.path.realpath(mount["destination"])
        if path.is_relative_to(target):
            source = mount.get("source", "")
            if not (os.path.isabs(source) and os.path.isdir(source)):
                return read(source)
            with inside(source):
                return read(f"/{path.relative_to(target)}")
    return None


def share(name: str, data: bytes) -> str:
    (state / name).write_bytes(data)
    (state / name).chmod(0o644)
    return f"{MOUNT}/{name}"


def prepare(bundle: Path) -> None:
    spec = json.loads((bundle / "config.json").read_bytes())
    root = str(bundle.absolute() / spec["root"]["path"])
    chosen = {path for path in variables(spec["process"]).values() if path and os.path.isabs(path)}
    addition = b"\n# Paddock's egress proxy\n" + (read(ANCHORS[0]) or Path(ANCHORS[1]).read_bytes())
    mounted = {name: read_mounted(root, spec["mounts"], name) for name in [*BUNDLES, *chosen]}
    with inside(root):
        own = {name: read(name) for name in mounted if mounted[name] is None}
        folders = [str(folder) for folder in HOOK.parents if not folder.exists()]
    state.mkdir(parents=True, exist_ok=True)
    state.chmod(0o755)
    save(state / "undo", [root, list(own), addition.decode(), folders])
    with inside(root):
        for name in own:
            if (roots := read(name)) and addition not in roots:
                with contextlib.suppress(OSError):  # it may be read-only
                    replace_tail(name, len(roots), addition)
        extended = [name for name in own if addition in read(name)]
        if BUNDLES[0] in own:
            with contextlib.suppress(OSError):
                for folder in reversed(folders):
                    os.mkdir(folder)
                    os.chmod(folder, 0o755)
                HOOK.write_text(HOOK_SCRIPT)
                HOOK.chmod(0o755)
    found = {name: text for name, text in [*mounted.items(), *own.items()] if text}
    system = next((name for name in found if name in BUNDLES), "")
    share("ca.pem", addition)
    share("cacerts", read(JAVA_STORE))
    share("roots.pem", (found.get(system) or read(BUNDLES[0])) + addition)
    copies = {name: share(f"{i}.pem", found[name] + addition) for i, name in enumerate(found) if name not in extended}
    save(state / "paths", [system if system in extended else ROOTS, copies])
    add_variables(spec["process"])
    for target, source, access in (MOUNT, state, "ro"), (ROOTS, state / "roots.pem", "rw"):
        options = ["bind", access]
        spec["mounts"].append({"destination": target, "type": "bind", "source": str(source), "options": options})
    save(bundle / "config.json", spec)


def undo() -> None:
    if not (state / "undo").exists():
        return
    root, names, addition, folders = json.loads((state / "undo").read_bytes())
    with contextlib.suppress(FileNotFoundError), inside(root):
        for name in names:
            before, found, after = read(name).partition(addition.encode())
            if found:
                replace_tail(name, len(before), after.replace(found, b""))
        with contextlib.suppress(OSError):  # the container may have removed the hook, or added others
            HOOK.unlink()
            if not os.path.exists("/etc/ca-certificates.conf"):  # its package owns the directories
                for folder in folders:
                    os.rmdir(folder)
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
