import array
import gzip
import io
import os
import socket
import subprocess
import sys
from pathlib import Path, PureWindowsPath
from typing import Any

import pytest
from support import child_environment, unique

from paddock_sandbox import AsyncProcess, Client, InvalidError, Sandbox, _wire, models
from paddock_sandbox._command import Command


class Reader:
    """A stream that has nothing but `read`."""

    def __init__(self, data: Any) -> None:
        self._pieces = [data]

    def read(self, size: int) -> Any:
        return self._pieces.pop() if self._pieces else b""


def piped(mode: str) -> Any:
    reading, writing = os.pipe()
    os.write(writing, "skipped\né\n".encode())
    os.close(writing)
    stream = open(reading, mode, encoding=None if "b" in mode else "utf-8")  # noqa: SIM115
    stream.readline()  # The rest is now in the stream's buffer.
    return stream


def iterated() -> Any:
    stream = io.TextIOWrapper(io.BytesIO("skipped\né\n".encode("utf-16")), "utf-16")
    next(stream)
    return stream


SOURCES = {
    "bytearray": lambda: bytearray("é\n".encode()),
    "memoryview with a step": lambda: memoryview(b"\xc3-\xa9-\n-")[::2],
    "array": lambda: array.array("B", "é\n".encode()),
    "StringIO": lambda: io.StringIO("é\n"),
    "gzip": lambda: gzip.open(io.BytesIO(gzip.compress("é\n".encode())), "rt", encoding="utf-8"),  # noqa: SIM115
    "only read": lambda: Reader(bytearray("é\n".encode())),
    "binary pipe": lambda: piped("rb"),
    "text pipe": lambda: piped("r"),
    "iterated text file": iterated,
}


@pytest.mark.parametrize("kind", SOURCES)
def test_data_and_streams(box: Sandbox, kind: str) -> None:
    box.write("/tmp/source", SOURCES[kind]())
    assert box.read("/tmp/source").decode() == box.run("cat", stdin=SOURCES[kind](), timeout=60).stdout == "é\n"


def test_paths(box: Sandbox, tmp_path: Path) -> None:
    directory = Path("/tmp", unique())
    box.write(directory / "é", "x")
    assert box.read(os.fsencode(directory / "é")) == box.read(PureWindowsPath(directory, "é")) == b"x"
    assert box.run([b"cat", Path("é")], cwd=directory).stdout == "x"
    assert box.run(b"cat $A", env={b"A": directory / "é"}, user=1000).stdout == "x"
    assert box.run(Path("/bin/id"), user=1000).stdout.startswith("uid=1000")
    box.download(directory / "é", os.fsencode(tmp_path / "copy"))
    assert (tmp_path / "copy").read_text() == "x"
    for invalid in b"\xff", "\udcff", "\ud800":
        with pytest.raises(InvalidError, match="not valid UTF-8"):
            box.run(["echo", invalid])


def test_a_wrong_type_names_what_is_accepted(box: Sandbox) -> None:
    wrong: Any = box
    with pytest.raises(TypeError, match=r"data must be a str, a bytes-like object or a text or binary stream, not PosixPath"):
        wrong.write("/tmp/file", Path("file"))
    with pytest.raises(TypeError, match=r"must be a str, bytes or a path, not int"):
        wrong.run(["sleep", 1])
    with pytest.raises(TypeError, match=r"stdin of start.. must be a bool, not str"):
        wrong.start("cat", stdin="text")
    with pytest.raises(TypeError, match=r"read\(\) must be a str or a bytes-like object, not int"):
        wrong.run("cat", stdin=Reader(1), timeout=60)
    with pytest.raises(TypeError, match="each value in a request must be .*, not object"):
        wrong.update(network=models.NetworkConfig(allow_out=[object()]))  # type: ignore[list-item]


def test_a_wrong_type_of_path_or_data_starts_nothing(box: Sandbox) -> None:
    wrong: Any = box
    marker = f"/tmp/{unique()}"
    for options in {"cwd": 1}, {"env": {"A": 1}}, {"stdin": 1}:
        with pytest.raises(TypeError, match="not int"):
            wrong.run(["mkdir", marker], **options)
    assert not box.exists(marker)
    with wrong.start("cat", stdin=True) as process, pytest.raises(TypeError, match="bytes-like"):
        process.write(3)


def test_a_lone_string_is_one_item(client: Client, box: Sandbox, tmp_path: Path) -> None:
    for name in "a.py", "a.pyc":
        (tmp_path / name).touch()
    box.upload(tmp_path, target := f"/tmp/{unique()}", exclude="*.pyc")
    assert [entry.name for entry in box.listdir(target)] == ["a.py"]
    assert box.id in [found.id for found in client.sandboxes(states="RUNNING")]


def test_input_that_never_arrives_holds_up_neither_the_stream_nor_the_exit(box: Sandbox) -> None:
    program = f"import sys, paddock_sandbox; paddock_sandbox.Client().get({box.id!r}).run('sleep 0.2', stdin=sys.stdin.buffer); sys.stdin.close()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, env=child_environment()) as child:
        assert child.wait(60) == 0


@pytest.mark.anyio
async def test_a_failure_of_the_sending_task_reaches_the_caller(box: Sandbox) -> None:
    command = Command(box._inner._http, {"sandbox_id": box.id, "command": [object()], "timeout_ms": 60_000}, False)
    with pytest.raises(TypeError, match="JSON"):
        await AsyncProcess(command, False).wait()


def test_sizes() -> None:
    assert [_wire.size_bytes(size) for size in ("1G", "1Gi", "1.5k")] == [10**9, 1 << 30, 1500]


def test_input_that_stays_open(box: Sandbox) -> None:
    reading, writing = os.pipe()
    near, far = socket.socketpair()
    os.write(writing, b"a\nb\nunfinished")
    far.sendall(b"a\nb\nunfinished")
    with open(reading, encoding="utf-8") as text, near.makefile("rb") as binary:
        for stream in text, binary:
            assert box.run("head -n 2", stdin=stream, timeout=60).stdout == "a\nb\n"
    os.close(writing)
