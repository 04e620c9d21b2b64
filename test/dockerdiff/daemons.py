"""The two clients of one daemon. Their results are reduced to what must be equal on Docker and on Paddock."""

import hashlib
import http.client
import io
import os
import re
import socket
import subprocess
import tarfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import docker
from docker.transport.unixconn import UnixHTTPConnection

PATIENCE = 120

# The daemons word their own errors differently, so only the presence of one is compared.
DAEMON_ERROR = re.compile(rb"\A(Error|docker: |OCI runtime|Unable to find image).*", re.DOTALL)


def comparable(output: bytes | None) -> bytes:
    """Hides IDs and the wording of errors, and abbreviates long output."""
    output = re.sub(rb"\b[0-9a-f]{64}\b", b"<ID>", DAEMON_ERROR.sub(b"<error>", output or b""))
    if len(output) > 2000:
        return b"%s... (%d bytes, SHA-256 %s)" % (output[:100], len(output), hashlib.sha256(output).hexdigest().encode())
    return output


def entries(archive: bytes) -> list[object]:
    """Lists a tar archive. Times count only if they are the old ones that a step has set."""
    found: list[object] = []
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for m in sorted(tar, key=lambda m: m.name):
            file = tar.extractfile(m) if m.isreg() else None
            set_time = int(m.mtime) if m.isreg() and 0 < m.mtime < 1.5e9 else None
            found.append((m.name, m.type, oct(m.mode & 0o7777), m.uid, m.gid, m.linkname, set_time, file and comparable(file.read())))
    return found


def read_headers_exactly(host: str) -> None:
    """Keeps docker-py from losing output of the daemon at host, which it does if output arrives with a response's header.

    This is for the real engine, whose results are the reference. Paddock must do without it.
    """

    def response(connection: UnixHTTPConnection, sock: socket.socket, *args: Any, **kwargs: Any) -> http.client.HTTPResponse:
        made = http.client.HTTPResponse(sock, *args, **kwargs)
        if host == "unix://" + connection.unix_socket:
            made.fp = io.BufferedReader(made.fp.detach(), buffer_size=1)
        return made

    UnixHTTPConnection.response_class = response


@dataclass(eq=False)
class Refusal:
    """An error response. Docker answers some of a caller's mistakes with 500, where Paddock may say 400 or 409."""

    status: int

    def __eq__(self, other: object) -> bool:
        """Compares Docker's response, on the left, with Paddock's."""
        return isinstance(other, Refusal) and (self.status == other.status or self.status == 500 and other.status in (400, 409))


class Daemon:
    def __init__(self, host: str) -> None:
        self.host = host
        self.client = docker.DockerClient(base_url=host, timeout=PATIENCE, version="auto")
        self.api = self.client.api
        self.ready: set[tuple[str, str]] = set()  # the ID and the start time of each run that has signaled its readiness

    def run_cli(self, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(["docker", *args], input=stdin, capture_output=True, timeout=PATIENCE, env=os.environ | {"DOCKER_HOST": self.host})

    def cli(self, *args: str, stdin: bytes = b"") -> object:
        done = self.run_cli(*args, stdin=stdin)
        return done.returncode, comparable(done.stdout), comparable(done.stderr)

    def python(self, call: Callable[[Daemon], object]) -> object:
        """Returns the result of a call, or the status of its exception."""
        try:
            return call(self)
        except docker.errors.APIError as error:
            return Refusal(error.status_code)

    def inspect(self, name: str) -> dict[str, Any] | None:
        try:
            return dict(self.api.inspect_container(name))
        except docker.errors.NotFound:
            return None

    def settle(self, name: str, ending: bool) -> None:
        """Waits until a container does nothing more by itself, so that the next step finds it in a known state.

        If ending is set, the step has sent a signal that ends it.
        """
        end = time.monotonic() + PATIENCE
        while found := self.inspect(name):
            state, kind = found["State"], found["Config"]["Labels"]["kind"]
            if state["Status"] == "running" and not ending and kind != "short":
                if (found["Id"], state["StartedAt"]) not in self.ready:
                    self.run_cli("exec", "-u", "root", "-w", "/", name, "sh", "-c", "until rm /tmp/ready; do sleep 0.02; done").check_returncode()
                    self.ready.add((found["Id"], state["StartedAt"]))
                return
            if state["Status"] in ("created", "paused") or state["Status"] == "exited" and not found["HostConfig"]["AutoRemove"]:
                return
            if time.monotonic() > end:
                raise TimeoutError(f"{name} is still {state['Status']}")
            time.sleep(0.02)

    def remove_all(self) -> None:
        for container in self.api.containers(all=True):
            self.run_cli("rm", "--force", container["Id"])
        end = time.monotonic() + PATIENCE
        while left := self.api.containers(all=True):
            if time.monotonic() > end:
                raise TimeoutError(f"these containers cannot be removed: {left}")
            time.sleep(0.05)
