"""The jobs that take one line, and the texts that a programmer reads."""

import asyncio
import inspect
import io
import random
import re
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest
from support import IMAGE, Relay, unique, until_gone

from paddock_sandbox import (
    AsyncClient,
    Client,
    CommandError,
    InvalidError,
    Line,
    NotFoundError,
    Output,
    PaddockError,
    Result,
    Sandbox,
    UnavailableError,
    WaitTimeoutError,
)
from paddock_sandbox._output import LineSplitter
from paddock_sandbox._remedies import for_python

JAPANESE = "日本語の文章😀\n" * 20_000


def test_text_and_lines(box: Sandbox) -> None:
    box.write("/tmp/japanese", JAPANESE)
    with box.start("cat /tmp/japanese") as process:
        assert "".join(output.text for output in process) == JAPANESE
    with box.start("cat /tmp/japanese") as process:
        assert list(process.lines()) == JAPANESE.splitlines()
    with box.start(r"printf 'a\r\n\nb\nunread\377\nend'") as process:
        lines = process.lines()
        assert [next(lines) for _ in range(3)] == ["a", "", "b"]
        assert process.wait().stdout_bytes == b"unread\xff\nend"


def test_text_is_the_same_wherever_the_pieces_end() -> None:
    for seed in range(300):
        draw = random.Random(seed)
        data = b"".join(draw.choices([*map(str.encode, "aé語😀\n"), b"\xff", b"\xe8", b"\xf0\x9f"], k=12)) + b"\n"
        ends = [0, *sorted(draw.sample(range(1, len(data)), 8)), len(data)]
        pieces, begun, splitter = [Output("stdout", data[a:b]) for a, b in zip(ends, ends[1:], strict=False)], b"", LineSplitter()
        for piece in pieces:
            begun = piece._continue(begun)
        assert "".join(piece.text for piece in pieces) == data.decode(errors="replace")
        assert [line for piece in pieces for line in splitter.add(piece)] == data.decode(errors="replace").split("\n")[:-1]


def test_an_endless_line_is_split() -> None:
    splitter = LineSplitter()
    lines = [line for _ in range(100) for line in splitter.add(Output("stdout", "語".encode() * 10_000))]
    assert len(lines) == 2 and "".join(lines + splitter.flush()) == "語" * 1_000_000


def test_a_callback_runs_in_the_callers_thread_and_may_make_calls(box: Sandbox) -> None:
    seen = []

    def on_line(line: Line) -> None:
        seen.append((line, line.stream, threading.current_thread()))
        box.write("/tmp/seen", "")

    result = box.run("echo one; until [ -e /tmp/seen ]; do sleep 0.05; done; printf two >&2", on_line=on_line, timeout=60)
    assert seen == [("one", "stdout", threading.current_thread()), ("two", "stderr", threading.current_thread())]
    assert (result.stdout, result.stderr) == ("one\n", "two")
    with pytest.raises(ValueError, match="no number"):
        box.run("echo $$ >/tmp/called; echo no number; sleep 1000", on_line=int)
    box.run(until_gone("/tmp/called"), timeout=60, check=True)


@pytest.mark.anyio
async def test_an_asynchronous_callback(box: Sandbox) -> None:
    lines = asyncio.Queue[str]()
    async with AsyncClient() as client:
        await (await client.get(box.id)).run("seq 2", on_line=lines.put)
    assert [lines.get_nowait(), lines.get_nowait()] == ["1", "2"]


@pytest.mark.long
def test_writing_too_much_without_reading_fails(box: Sandbox) -> None:
    with box.start("cat", stdin=True) as process, pytest.raises(InvalidError, match="read while you write"):
        process.write(bytes(30 << 20))


def test_the_start_commands_port_and_log(client: Client, box: Sandbox) -> None:
    with client.create(
        image=IMAGE, ports=[8080], command="echo one; echo two; until [ -e /go ]; do sleep 0.05; done; echo three; httpd -f -p 8080"
    ) as app:
        with pytest.raises(WaitTimeoutError, match="8080"):
            app.wait_for_port(8080, timeout=0.3)
        followed = app.logs(follow=True)
        assert [next(followed), next(followed)] == ["one", "two"]
        app.write("/go", "")
        app.wait_for_port(8080)
        assert next(followed) == "three"
        assert (list(app.logs()), list(app.logs(tail=1))) == (["one", "two", "three"], ["three"])
    pid = box.spawn("sleep 0.3; httpd -f -p 127.0.0.1:8081")
    box.wait_for_port(8081)
    box.kill(pid)


def test_exists_mkdir_and_remove(box: Sandbox) -> None:
    top = Path("/tmp", unique())
    for _ in range(2):
        box.mkdir(top / "a/b")
    box.write(top / "a/file", "")
    assert [box.exists(top / name) for name in ("a/b", "a/file", "a/missing", "a/file/x")] == [True, True, False, False]
    box.remove(top / "a/file")
    with pytest.raises(PaddockError, match="recursive"):
        box.remove(top)
    box.remove(top, recursive=True)
    with pytest.raises(NotFoundError, match="file_not_found"):
        box.remove(top)


def test_templates(client: Client, box: Sandbox) -> None:
    assert box.info.template_id in [template.template_id for template in client.templates()]


def test_a_result_shows_its_output() -> None:
    result, shown = Result(exit_code=1, stdout_bytes=b"a\nb\n", stderr_bytes=b"\x1b[2J" + b"e" * 10), list[str]()
    result._repr_pretty_(SimpleNamespace(text=shown.append), False)
    assert shown == ["a\nb\n\\x1b[2Jeeeeeeeeee\n[the command exited with status 1]"]
    assert "stdout='a\\nb\\n'" in repr(result)
    assert len(repr(Result(exit_code=0, stdout_bytes=b"x" * 10**6, stderr_bytes=b""))) < 3000


def test_the_error_of_check_has_the_output_and_the_reason(client: Client, box: Sandbox) -> None:
    with pytest.raises(CommandError) as failed:
        box.run(r"echo 1 failed; printf '\033]0;title\007' >&2; kill -9 $$", check=True)
    assert re.search(r"status 137 \(signal: .*\): 1 failed\n\\x1b\]0;title\\x07 ", str(failed.value))
    with client.create(image=IMAGE, memory="128Mi") as small, pytest.raises(PaddockError, match="oom"):
        small.run("x=0123456789; while :; do x=$x$x; done", check=True, timeout=100)


def test_remedies_name_pythons_arguments(client: Client) -> None:
    with pytest.raises(NotFoundError) as failed:
        client.create("missing")
    assert "`create(image=...)`" in failed.value.remedy and "--" not in failed.value.remedy
    assert for_python("pass --repo URL_OR_PATH, or --resume RUN") == "pass `repository=`, or `resume=`"
    assert for_python("run `paddock credential add --timeout 1`") == "run `paddock credential add --timeout 1`"


def test_no_documented_remedy_keeps_a_flag_that_python_has() -> None:
    remedies = re.findall(r"(?m)^\| `\w+` \|.*\| (.*) \|$", (Path(__file__).resolve().parents[3] / "docs/faults.md").read_text())
    flags = {flag for remedy in remedies for flag in re.findall(r"--[\w-]+", re.sub(r"`.*?`|--network host", "", for_python(remedy)))}
    arguments = {name for method in (Client.create, Client.build, Client.start_run, Sandbox.pause) for name in inspect.signature(method).parameters}
    assert len(remedies) > 100 and not {flag[2:].replace("-", "_") for flag in flags} & arguments


def test_a_large_write_to_a_deleted_sandbox_says_so(client: Client, box: Sandbox) -> None:
    gone = client.create(image=IMAGE)
    gone.delete()
    for data in bytes(50_000_000), io.BytesIO(bytes(50_000_000)):
        with pytest.raises(NotFoundError, match="sandbox_gone"):
            gone.write("/tmp/file", data)


def test_a_large_write_that_is_cut_leaves_no_empty_file(box: Sandbox, relay: Relay) -> None:
    remote = Client(relay.address, retry_time=0).get(box.id)
    box.write("/tmp/whole", "old")

    class Cutting(io.BytesIO):
        def read(self, size: int | None = -1) -> bytes:
            if self.tell() == 2 << 20:
                relay.cut_all()
            return super().read(size)

    with pytest.raises(UnavailableError):
        remote.write("/tmp/whole", Cutting(b"x" * 50_000_000))
    assert box.read("/tmp/whole") == b"old"
