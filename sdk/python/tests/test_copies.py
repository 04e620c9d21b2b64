"""What only the SDK's copies must handle. test/paths checks the rules that they share with the CLI, and compares both with GNU tar."""

import asyncio
import io
import os
import random
import subprocess
import sys
import tarfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest
from support import IMAGE, Relay, unique

from paddock_sandbox import AsyncClient, Client, InvalidError, Sandbox, UnavailableError
from paddock_sandbox._archive import CHUNK, pack
from paddock_sandbox._dockerfile import may_read
from paddock_sandbox._http import Response
from paddock_sandbox._ignore import parse_ignore, select
from paddock_sandbox._local import Budget, FileTarget, SparseWriter, create
from paddock_sandbox._receive import Feed, receive
from paddock_sandbox._unpack import TreeTarget

FILE, DIRECTORY, LINK, HARD = tarfile.REGTYPE, tarfile.DIRTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE


def archive_of(*entries: tuple[str, bytes, str], form: int = tarfile.PAX_FORMAT, mode: int = 0o755) -> bytes:
    """The third item of an entry is a file's content, or a link's target."""
    archive = io.BytesIO()
    tar = tarfile.open(fileobj=archive, mode="w", format=form)  # noqa: SIM115
    for name, kind, text in entries:
        entry = tarfile.TarInfo(name)
        entry.type, entry.mode = kind, mode
        entry.size, entry.linkname = (len(text), "") if kind == FILE else (0, text)
        tar.addfile(entry, io.BytesIO(os.fsencode(text)))
    return archive.getvalue() + bytes(1024)


def unpack(archive: bytes, target: Path, piece: int = CHUNK, outside_links: bool = True) -> TreeTarget:
    feed, tree, source = Feed(), TreeTarget(str(target), outside_links), io.BytesIO(archive)
    for needs_data in tree.store(feed, Budget("source")):
        if needs_data:
            feed.data, feed.position = source.read(piece), 0
            feed.is_last = not feed.data
    return tree


def names(root: Path) -> list[str]:
    return list(select(root, []))


@contextmanager
def without_root(directory: Path) -> Iterator[None]:
    """Acts as an ordinary user who owns the working directory, because root can read and write everything."""
    before = os.getcwd()
    os.chown(directory, 1000, 1000)
    os.chdir(directory)
    os.seteuid(1000)
    try:
        yield
    finally:
        os.seteuid(0)
        os.chdir(before)


@pytest.mark.parametrize(
    "entries",
    [
        [("../outside/file", FILE, "")],
        [("{outside}/file", FILE, "")],
        [(".", FILE, "")],
        [("link", LINK, "{outside}"), ("link/file", FILE, "")],
        [("old/file", FILE, "")],
        [("old/new", DIRECTORY, "")],
        [("file", FILE, ""), ("file/below", FILE, "")],
        [("full/file", FILE, ""), ("full", LINK, "{outside}")],
        [("hard", HARD, "../outside/file")],
        [("hard", HARD, "old/file")],
        [("hard", HARD, "old")],
        [("hard", HARD, "missing")],
        [("link", LINK, "")],
        [("device", tarfile.CHRTYPE, "")],
        [("d/" * 600 + "file", FILE, "")],
        [("x" * (2 << 20), FILE, "")],
    ],
)
def test_an_archive_stays_in_its_directory(tmp_path: Path, entries: list[tuple[str, bytes, str]]) -> None:
    outside, target = tmp_path / "outside", tmp_path / "target"
    outside.mkdir()
    (outside / "file").write_text("kept")
    target.mkdir()
    (target / "old").symlink_to(outside)
    with pytest.raises(InvalidError, match="archive_refused"):
        unpack(archive_of(*((name.format(outside=outside), kind, text.format(outside=outside)) for name, kind, text in entries)), target)
    assert (names(outside), (outside / "file").read_text(), (outside / "file").stat().st_nlink) == (["file"], "kept", 1)
    assert not [name for name in names(target) if ".paddock" in name]


@pytest.mark.parametrize("form", [tarfile.PAX_FORMAT, tarfile.GNU_FORMAT])
def test_an_archive_may_arrive_in_any_pieces_but_not_in_part(tmp_path: Path, form: int) -> None:
    long = "é" * 100 + "\udcff"
    archive = archive_of((long, FILE, "text"), ("link", LINK, long), form=form)
    for piece in (1, 511, 513):
        unpack(archive, tmp_path / str(piece), piece)
        assert (tmp_path / str(piece) / "link").read_text() == "text"
    for size in range(0, len(archive), 64):
        with pytest.raises(InvalidError, match="corrupt"):
            unpack(archive[:size], tmp_path / "cut")
        assert not (tmp_path / "cut").exists()


def test_a_damaged_archive_gets_a_coded_error(tmp_path: Path) -> None:
    draw, whole = random.Random(1), archive_of(("é" * 60, FILE, "text"), ("link", LINK, "é" * 60))
    codes = set()
    for attempt in range(500):
        archive = bytearray(whole)
        archive[draw.choice([512, 512, 0, 1024, 2560]) + draw.randrange(draw.choice([12, 160]))] = draw.choice(b"\0 -09=/\n\xff")
        try:
            unpack(bytes(archive), tmp_path / str(attempt))
        except InvalidError as error:
            codes.add(error.code)
    assert codes == {"archive_refused"}


def test_no_series_of_downloads_leaves_an_outside_link_that_is_unmarked_or_unwanted(tmp_path: Path) -> None:
    draw, reported = random.Random(1), 0

    def entry(name: str) -> tuple[str, bytes, str]:
        return name, draw.choice([LINK, LINK, LINK, DIRECTORY]), "/".join(draw.choices(["a", "b", "c", "d", ".", ".."], k=draw.randint(1, 3)))

    for attempt in range(300):
        target, wanted = tmp_path / str(attempt), attempt % 2 == 0
        for _ in range(3):
            entries = [("d/file", FILE, ""), *map(entry, draw.sample(["a", "b", "c", "d/a", "d/b"], 3))]
            tree = unpack(archive_of(*entries), target, outside_links=wanted)
            outside = {name for name in names(target) if (target / name).exists() and not (target / name).resolve().is_relative_to(target)}
            assert not (wanted and tree.left_out)
            assert wanted or not outside
            reported += len(outside)
            for name in outside:
                with pytest.raises(InvalidError, match="earlier download"):
                    unpack(archive_of(), target / name)
    assert reported > 50


def test_a_read_only_tree_can_be_downloaded_again(tmp_path: Path) -> None:
    with without_root(tmp_path):
        for text in ("first", "second"):
            unpack(archive_of((".", DIRECTORY, ""), ("sub", DIRECTORY, ""), ("sub/file", FILE, text), ("top", FILE, ""), mode=0o500), Path("copy"))
            assert Path("copy/sub/file").read_text() == text
            assert [Path(name).stat().st_mode & 0o777 for name in ("copy", "copy/sub")] == [0o500, 0o500]


def test_holes_do_not_change_the_content(tmp_path: Path) -> None:
    draw = random.Random(1)
    for attempt in range(200):
        content = bytearray(draw.randrange(10) * 4096 + draw.randrange(3))
        for _ in range(min(len(content), draw.randrange(4))):
            content[draw.randrange(len(content))] = 1
        source, path = io.BytesIO(content), tmp_path / str(attempt)
        with create(str(path), 0o600) as file:
            writer = SparseWriter(file)
            while data := source.read(draw.randint(1, 10_000)):
                writer.write(data)
            writer.finish()
        assert path.read_bytes() == content


@pytest.mark.anyio
@pytest.mark.parametrize("kind", ["file", "new directory", "existing directory"])
async def test_a_cancellation_during_a_write_leaves_nothing(tmp_path: Path, kind: str) -> None:
    writing, proceed = threading.Event(), threading.Event()

    class SlowBudget(Budget):
        def take(self, size: int, entries: int = 0) -> None:
            writing.set()
            assert proceed.wait(60)

    async def body() -> Any:
        yield archive_of(("large", FILE, "x" * 2 * CHUNK))[:CHUNK]
        await asyncio.Event().wait()

    def store(feed: Feed) -> Any:
        if kind == "file":
            return FileTarget(str(tmp_path / "file")).store(feed, None, SlowBudget(""))
        return TreeTarget(str(tmp_path / "new" if kind == "new directory" else tmp_path)).store(feed, SlowBudget(""))

    task = asyncio.create_task(receive(Response(httpx.Response(200, content=body())), store))
    assert await asyncio.to_thread(writing.wait, 60)
    for _ in range(3):
        task.cancel()
        await asyncio.sleep(0)
    proceed.set()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert names(tmp_path) == []


def test_a_file_target_gets_its_missing_directories(box: Sandbox, tmp_path: Path) -> None:
    box.write("/tmp/report", "text")
    box.download("/tmp/report", f"{tmp_path}/out/")
    box.download("/tmp/report", tmp_path / "a/b/file")
    assert names(tmp_path) == ["a", "a/b", "a/b/file", "out", "out/report"]


def test_a_name_that_is_not_utf8(box: Sandbox, tmp_path: Path) -> None:
    (source := tmp_path / "\udcff").write_text("text")
    box.upload(source, "/tmp/renamed")
    assert box.read("/tmp/renamed") == b"text"
    with pytest.raises(InvalidError, match="UTF-8"):
        box.upload(source, "/tmp/")


@pytest.mark.anyio
async def test_pipes_do_not_block_the_event_loop(box: Sandbox, tmp_path: Path) -> None:
    pipe, content = tmp_path / "pipe", random.Random(1).randbytes(CHUNK) + bytes(CHUNK)
    box.write("/tmp/piped", content)
    os.mkfifo(pipe)
    async with AsyncClient() as client:
        same = await client.get(box.id)
        for alone in (same.download("/tmp/piped", pipe), same.upload(pipe, "/tmp/never")):
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(alone, 0.3)
        await asyncio.gather(same.upload(pipe, "/tmp/through"), same.download("/tmp/piped", pipe))
    assert (box.read("/tmp/through") == content, box.run("test -e /tmp/never").exit_code, pipe.is_fifo()) == (True, 1, True)


def test_a_pipe_without_a_reader_does_not_keep_the_program_alive(box: Sandbox, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    program = """import sys, threading, paddock_sandbox
box = paddock_sandbox.Client().get(sys.argv[1])
thread = threading.Thread(target=box.download, args=("/etc/passwd", sys.argv[2]), daemon=True)
thread.start()
thread.join(0.5)
assert thread.is_alive()"""
    subprocess.run([sys.executable, "-c", program, box.id, tmp_path / "pipe"], check=True, timeout=120)


def test_an_interrupted_download_is_repeated_except_into_a_device(box: Sandbox, relay: Relay, tmp_path: Path) -> None:
    remote, content = f"/tmp/{unique()}", b"x" * 3 * CHUNK + b"marker" * 9
    box.write(f"{remote}/file", content)
    relayed = Client(relay.address).get(box.id)
    relay.cut_once(b"marker")
    relayed.download(remote, tmp_path / "tree", max_size=len(content), max_entries=1)
    assert (names(tmp_path), (tmp_path / "tree/file").read_bytes() == content, relay.cuts) == (["tree", "tree/file"], True, 1)
    os.mknod(tmp_path / "null", 0o20600, os.makedev(1, 3))
    relay.cut_once(b"marker")
    with pytest.raises(UnavailableError, match="cannot be repeated"):
        relayed.download(f"{remote}/file", tmp_path / "null")


def test_an_upload_with_exclusions(box: Sandbox, tmp_path: Path) -> None:
    remote = f"/tmp/{unique()}"
    for name in ("main.py", "lib/a.py", "lib/a.pyc", "build/out", "build/keep", "secret/key"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "secret").chmod(0)
    with without_root(tmp_path):
        box.upload(".", remote, exclude=["secret/", "**/*.pyc", "build", "!build/keep"])
        with pytest.raises(PermissionError):
            box.upload(".", f"{remote}/failed")
    assert sorted(box.run("find .", cwd=remote).stdout.split()) == [".", "./build", "./build/keep", "./lib", "./lib/a.py", "./main.py"]
    with pytest.raises(InvalidError, match="exclude has the invalid pattern"):
        box.upload(tmp_path, remote, exclude=["["])
    with pytest.raises(InvalidError, match="exclude matches"):
        box.upload(tmp_path / "main.py", remote, exclude=["*.py"])


@pytest.mark.parametrize("exception", ["a/b/c", "*/b", "**/c", "a/**", "a*/*/c", "a/b**", "[a]/?/c", "b"])
def test_an_exception_is_found_in_an_excluded_directory(tmp_path: Path, exception: str) -> None:
    for top in "ab":
        (tmp_path / top / "b/c").mkdir(parents=True)
    rules = parse_ignore(f"*\n!{exception}")
    kept = [name for name in names(tmp_path) if rules[1].pattern.fullmatch(name)]
    assert kept and list(select(tmp_path, rules)) == [name for name in names(tmp_path) if any(f"{k}/".startswith(f"{name}/") for k in kept)]


def test_a_build_ignores_what_it_cannot_read_and_does_not_copy(client: Client, tmp_path: Path) -> None:
    (tmp_path / "data").mkdir(0)
    (tmp_path / "key").touch(0)
    (tmp_path / "app").write_text(word := unique())
    with without_root(tmp_path):
        build = client.build(".", text=f"FROM {IMAGE}\nCOPY app /app")
        with pytest.raises(PermissionError, match="data"):
            client.build(".", text=f"FROM {IMAGE}\nCOPY . /app")
    with client.create(build.wait(), wait=60) as box:
        assert box.read("/app") == word.encode()


@pytest.mark.parametrize(
    ("instruction", "reads"),
    [
        *[(text, True) for text in ("COPY . /", "copy app var/ /", "ADD --chown=1 /var/db/x /", 'COPY ["v*/d?", "/"]', "COPY app \\\n# a\n var /")],
        *[(text, True) for text in ("COPY $DIR /", "COPY var/${X} /", "COPY link/db /", "RUN --mount=target=/m x", "RUN --mount=src=var,dst=/m x")],
        *[(text, False) for text in ("COPY app /var/db", "COPY --from=a . /", "COPY *.txt var/log /", "COPY app/$X /", "# COPY . /", "RUN cp . /")],
        *[(text, False) for text in ("RUN --mount=type=cache,target=/m x", "ADD https://example.com/a /", "COPY <<EOF /a\ntext\nEOF")],
    ],
)
def test_what_a_dockerfile_may_read(tmp_path: Path, instruction: str, reads: bool) -> None:
    (tmp_path / "var/db").mkdir(parents=True)
    (tmp_path / "link").symlink_to("var")
    assert may_read(f"FROM a\n{instruction}\n", tmp_path, "var/db") == reads


def test_the_archive_of_a_context_never_changes(tmp_path: Path) -> None:
    (tmp_path / "d").mkdir()
    (tmp_path / "d/é").write_text("text")
    os.link(tmp_path / "d/é", tmp_path / "twin")
    for name in ("d", "twin"):
        (tmp_path / name).chmod(0o4755)
    os.mkfifo(tmp_path / "pipe")
    expected = archive_of(("d", DIRECTORY, ""), ("d/é", FILE, "text"), ("twin", FILE, "text"))
    assert b"".join(pack(tmp_path, names(tmp_path), times=False)) == expected
