"""Observes file permissions and attributes, and prints a line of JSON for each observation.

Each argument after the first is a directory on a file system. The first one is the phase: "fresh" creates files in each directory,
and "resumed" looks at some of them again after a pause.
"""

import errno
import json
import os
import socket
import stat
import struct
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

Observations = Iterator[tuple[str, object]]

ALICE, BOB, TEAM = 4242, 4243, 5000
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"
NET_RAW = struct.pack("<5I", 0x2000001, 1 << 13, 0, 0, 0)


def acl(alice: int, others: int = 0) -> bytes:
    """Encodes an ACL that gives everything to the owner, read access to the group, and the given bits to Alice and to others."""
    nobody = 0xFFFFFFFF
    entries = [(1, 7, nobody), (2, alice, ALICE), (4, 4, nobody), (16, alice | 4, nobody), (32, others, nobody)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


def attempt(action: Callable[[], object], user: int = 0, groups: tuple[int, ...] = ()) -> str:
    """Runs the action in a process of the user, and returns "ok" or the name of the error."""
    child = os.fork()
    if child == 0:
        code = 255
        try:
            os.setgroups(groups)
            os.setgid(user)
            os.setuid(user)
            action()
            code = 0
        except OSError as error:
            code = error.errno or code
        finally:
            os._exit(code)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return errno.errorcode[code] if code else "ok"


def describe(path: str) -> str:
    status = os.lstat(path)
    attributes = {name: os.getxattr(path, name).hex() for name in sorted(os.listxattr(path)) if name != "security.selinux"}
    return f"{stat.filemode(status.st_mode)} {status.st_uid}:{status.st_gid} {attributes}"


def make(path: str, mode: int, user: int = 0, group: int = 0) -> str:
    """Creates a file, or a directory if the path ends with a slash."""
    if path.endswith("/"):
        os.mkdir(path)
    else:
        Path(path).write_text("text")
    os.chown(path, user, group)
    os.chmod(path, mode)
    return path


def append(path: str) -> None:
    with open(path, "a") as file:
        file.write("more")


def bind(path: str) -> None:
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)


def create_each_kind(prefix: str, user: int = 0, groups: tuple[int, ...] = ()) -> Observations:
    kinds: dict[str, Callable[[str], object]] = {
        "file": lambda path: os.close(os.open(path, os.O_CREAT, 0o666)),
        "private-file": lambda path: os.close(os.open(path, os.O_CREAT, 0o600)),
        "directory": os.mkdir,
        "mknod": lambda path: os.mknod(path, 0o666),
        "fifo": os.mkfifo,
        "socket": bind,
    }
    for kind, create in kinds.items():
        path = prefix + kind
        outcome = attempt(lambda: create(path), user, groups)  # noqa: B023
        yield kind, describe(path) if outcome == "ok" else outcome


def umask() -> Observations:
    os.umask(0o027)
    yield from create_each_kind("")
    yield "device", attempt(lambda: os.mknod("null", stat.S_IFCHR | 0o666, os.makedev(1, 3)))


def default_acl() -> Observations:
    os.setxattr(".", DEFAULT, acl(alice=7))
    yield from create_each_kind("")
    yield "named-user", attempt(lambda: append("file"), ALICE)
    yield "other-user", attempt(lambda: append("file"), BOB)
    yield "inherited", (attempt(lambda: append("directory/file"), ALICE), describe("directory/file"))
    os.removexattr("directory", DEFAULT)
    append("directory/later")
    yield "removed", describe("directory/later")


def access_acl() -> Observations:
    os.setxattr(make("file", 0o600), ACCESS, acl(alice=6))
    yield "set", describe("file")
    yield "users", [attempt(lambda: append("file"), user) for user in (ALICE, BOB)]
    yield "set-by-another-user", attempt(lambda: os.setxattr("file", ACCESS, acl(alice=7)), ALICE)
    os.chmod("file", 0o640)
    yield "chmod", (describe("file"), attempt(lambda: append("file"), ALICE))
    os.removexattr("file", ACCESS)
    yield "removed", describe("file")


def setgid_directory() -> Observations:
    yield from create_each_kind(make("team/", 0o2775, group=TEAM), ALICE, (TEAM,))
    yield "outsider", attempt(lambda: append("team/outsider"), BOB)
    os.chown(make("given/", 0o2775), ALICE, TEAM)
    yield "chown", describe("given")
    make("file", 0o755, BOB, TEAM)
    yield "chmod-by-outsider", (attempt(lambda: os.chmod("file", 0o2755), BOB), describe("file"))


def sticky_directory() -> Observations:
    make("shared/", 0o1777)
    make("shared/file", 0o666, ALICE)
    yield "rename", attempt(lambda: os.rename("shared/file", "shared/other"), BOB)
    yield "replace", attempt(lambda: os.rename(make("shared/own", 0o666, BOB, BOB), "shared/file"), BOB)
    yield "unlink", [attempt(lambda: os.unlink("shared/file"), user) for user in (BOB, ALICE)]


def setuid_file() -> Observations:
    changes: dict[str, Callable[[str], object]] = {
        "chown": lambda path: os.chown(path, -1, TEAM),
        "write": append,
        "truncate": lambda path: os.truncate(path, 1),
    }
    for name, change in changes.items():
        for who, user in (("root", 0), ("owner", ALICE)):
            path = make(f"{name}-by-{who}", 0o6755, ALICE, ALICE)
            yield path, (attempt(lambda: change(path), user, (TEAM,)), describe(path))  # noqa: B023


def ownership() -> Observations:
    make("file", 0o644, ALICE, ALICE)
    yield "give-away", attempt(lambda: os.chown("file", BOB, -1), ALICE)
    yield "foreign-group", attempt(lambda: os.chown("file", -1, TEAM), ALICE)
    yield "chmod-by-another-user", attempt(lambda: os.chmod("file", 0o666), BOB)
    os.symlink("file", "link")
    os.lchown("link", BOB, TEAM)
    yield "symlink", (os.lstat("link").st_uid, describe("file"))


def attributes() -> Observations:
    os.setxattr(make("file", 0o644), "user.note", b"\0binary")
    yield "set", describe("file")
    yield "create-again", attempt(lambda: os.setxattr("file", "user.note", b"", os.XATTR_CREATE))
    yield "replace-absent", attempt(lambda: os.setxattr("file", "user.absent", b"", os.XATTR_REPLACE))
    yield "another-user", (attempt(lambda: os.getxattr("file", "user.note"), BOB), attempt(lambda: os.removexattr("file", "user.note"), BOB))
    os.removexattr("file", "user.note")
    yield "removed", attempt(lambda: os.getxattr("file", "user.note"))


def capabilities() -> Observations:
    os.setxattr(make("file", 0o755), "security.capability", NET_RAW)
    yield "set", describe("file")
    os.chown("file", ALICE, -1)
    yield "chown", describe("file")


def tmpfile() -> Observations:
    descriptor = os.open(".", os.O_TMPFILE | os.O_RDWR, 0o666)
    os.link(f"/proc/self/fd/{descriptor}", "file", src_dir_fd=descriptor)  # With a descriptor, Python follows the link.
    yield "linked", describe("file")


def times() -> Observations:
    os.utime(make("file", 0o666, ALICE), ns=(1_000_000_001, 2_000_000_002))
    yield "nanoseconds", (os.stat("file").st_atime_ns, os.stat("file").st_mtime_ns)
    yield "set-by-another-user", attempt(lambda: os.utime("file", (1, 2)), BOB)
    yield "touched-by-another-user", (attempt(lambda: os.utime("file"), BOB), abs(os.stat("file").st_mtime - time.time()) < 3600)
    os.symlink("file", "link")
    os.utime("link", (3, 4), follow_symlinks=False)
    yield "symlink", os.lstat("link").st_mtime
    os.utime(make("directory/", 0o755), (5, 6))
    append("directory/file")
    yield "parent", os.stat("directory").st_mtime > 6


def kept() -> Observations:
    for name in ("umask/file", "umask/directory", "setgid_directory/team", "sticky_directory/shared", "times/file"):
        yield name, describe(f"../{name}")
    yield "time", os.lstat("../times/link").st_mtime_ns


def kept_special_files() -> Observations:
    for name in ("fifo", "socket"):
        yield name, describe(f"../umask/{name}")


def kept_default_acl() -> Observations:
    os.getxattr("../default_acl", DEFAULT)
    yield "old-file", describe("../default_acl/file")
    yield from create_each_kind(f"../default_acl/{time.time_ns()}-")  # This runs after each of several pauses.


PHASES = {
    "fresh": [umask, default_acl, access_acl, setgid_directory, sticky_directory, setuid_file, ownership, attributes, capabilities, tmpfile, times],
    "resumed": [kept, kept_special_files, kept_default_acl],
}

for place in sys.argv[2:]:
    for subject in PHASES[sys.argv[1]]:
        directory = f"{place}/{subject.__name__}"
        os.umask(0o022)
        os.makedirs(directory, exist_ok=True)
        os.chdir(directory)
        outcome = "completed"
        try:
            for name, value in subject():
                print(json.dumps({"name": f"{directory}/{name}", "result": str(value)}), flush=True)
        except OSError as error:
            outcome = errno.errorcode[error.errno or 0]
        print(json.dumps({"name": directory, "result": outcome}), flush=True)
