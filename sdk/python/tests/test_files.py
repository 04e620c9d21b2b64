import io
import os
import random
from pathlib import Path

import pytest
from support import Relay, unique

from paddock_sandbox import Client, InvalidError, NotFoundError, Sandbox, UnavailableError
from paddock_sandbox._ignore import select


def test_read_write_and_list(box: Sandbox) -> None:
    box.write("/tmp/a b/é&?.txt", "é", user="guest", mode=0o600)
    box.write("/tmp/a b/empty", io.BytesIO())
    assert box.read("/tmp/a b/é&?.txt") == "é".encode()
    entries = box.listdir("/tmp/a b")
    assert [(e.name, e.size_bytes, int(e.mode, 8), e.owner) for e in entries] == [("empty", 0, 0o644, "root"), ("é&?.txt", 2, 0o600, "guest")]
    with pytest.raises(InvalidError, match="object_too_large"):
        box.read("/bin/busybox", max_size=10)
    with pytest.raises(NotFoundError, match="file_not_found"):
        box.read("/missing")
    with pytest.raises(InvalidError, match="file_is_directory"):
        box.read("/tmp")


def describe(root: Path) -> dict[str, object]:
    paths = {name: root / name for name in select(root, [])}
    return {name: os.readlink(p) if p.is_symlink() else (p.stat().st_mode, p.is_file() and p.read_bytes()) for name, p in paths.items()}


def test_a_tree_returns_unchanged(box: Sandbox, tmp_path: Path) -> None:
    source, remote = tmp_path / "source", f"/tmp/{unique()}"
    (source / "empty").mkdir(parents=True)
    (source / ("é" * 100)).mkdir()
    (source / ("é" * 100) / "large").write_bytes(random.Random(1).randbytes(3_000_001))
    (source / "run.sh").touch(0o750)
    (source / "link").symlink_to("run.sh")
    (source / "absolute").symlink_to("/missing")
    for _ in range(2):  # the second copy replaces the first
        box.upload(source, remote, user="guest")
        box.download(remote, tmp_path / "copy", outside_links=True)
        assert describe(tmp_path / "copy") == describe(source)
    with pytest.warns(UserWarning, match="left out .* absolute -> /missing"):
        box.download(remote, tmp_path / "safe")
    assert [link.name for link in (tmp_path / "safe").iterdir() if link.is_symlink()] == ["link"]
    assert box.run(["stat", "-c", "%u", f"{remote}/run.sh"]).stdout == "1000\n"
    box.upload(source / "run.sh", f"{remote}/empty")
    box.download(f"{remote}/empty/run.sh", tmp_path)
    assert (tmp_path / "run.sh").stat().st_mode & 0o777 == 0o750


def test_an_interrupted_download_is_repeated_or_leaves_the_old_file(box: Sandbox, relay: Relay, tmp_path: Path) -> None:
    content, target = bytes(2_000_000) + b"marker" * 9 + bytes(10), tmp_path / "file"
    box.write("/tmp/cut", content)
    target.write_text("old")
    relay.cut_once(b"marker")
    with pytest.raises(UnavailableError):
        Client(relay.address, retry_time=0).get(box.id).download("/tmp/cut", target)
    assert (os.listdir(tmp_path), target.read_text()) == (["file"], "old")
    relay.cut_once(b"marker")
    Client(relay.address).get(box.id).download("/tmp/cut", target)
    assert (target.read_bytes() == content, relay.cuts) == (True, 2)


def test_a_repeated_upload_sends_the_same_bytes(box: Sandbox, relay: Relay) -> None:
    source = io.BytesIO(b"skipped, sent")
    source.seek(9)
    relay.cut_once(b"written_bytes")
    Client(relay.address).get(box.id).write("/tmp/again", source)
    assert (box.read("/tmp/again"), relay.cuts) == (b"sent", 1)
