"""What several test modules need."""

import os
import socket
import sys
import threading
import uuid
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import paddock_sandbox

IMAGE = "python:3.13"


def unique() -> str:
    return f"t-{uuid.uuid4().hex[:8]}-x"


def child_environment() -> dict[str, str]:
    """Returns variables with which a program in another directory imports the same packages as the tests."""
    return os.environ | {"PYTHONPATH": os.pathsep.join([str(Path(paddock_sandbox.__file__).parents[1]), *sys.path[1:]])}


def until_gone(pid_file: str) -> str:
    """Returns a command that waits until the process with the ID in that file has ended."""
    return f"while kill -0 $(cat {pid_file}) 2>/dev/null; do sleep 0.05; done"


class Relay:
    """Passes TCP connections to the master. It breaks one, and drops the data, when `cut` is true of data from the master."""

    def __init__(self, master: str) -> None:
        host, _, port = master.rpartition(":")
        self._master, self._listener = (host, int(port)), socket.create_server(("127.0.0.1", 0))
        self.address = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        self.cut: Callable[[bytes], bool] = lambda _: False
        self.cuts = 0
        self.refuses = False  # It closes each new connection.
        self.is_silent = False  # It drops all data, and keeps the connections open.
        self._connections: list[socket.socket] = []
        threading.Thread(target=self._accept, daemon=True).start()

    def cut_once(self, marker: bytes) -> None:
        before = self.cuts
        self.cut = lambda data: self.cuts == before and marker in data

    def cut_every(self, size: int) -> None:
        passed = 0

        def cut(data: bytes) -> bool:
            nonlocal passed
            passed = 0 if passed >= size else passed + len(data)
            return passed == 0

        self.cut = cut

    def cut_all(self) -> None:
        for connection in self._connections:
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                if self.refuses:
                    near.close()
                    continue
                far = socket.create_connection(self._master)
                if not self._greet(near, far):
                    near.close()
                    continue
                self._connections.append(near)
                threading.Thread(target=self._copy, args=(near, far, False), daemon=True).start()
                threading.Thread(target=self._copy, args=(far, near, True), daemon=True).start()

    def _greet(self, near: socket.socket, far: socket.socket) -> bool:
        """Lets a subclass speak first, and refuse the connection."""
        return True

    def _copy(self, source: socket.socket, target: socket.socket, from_master: bool) -> None:
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if from_master and self.cut(data):
                    self.cuts += 1
                    break
                if not self.is_silent:
                    target.sendall(data)
        for end in (source, target):
            with suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
        source.close()
