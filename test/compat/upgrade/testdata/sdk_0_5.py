"""A user's program, written for the Python SDK of 0.5.0. It must keep working without changes.

usage: sdk_0_5.py before|after DIRECTORY

The half "before" runs against the release, and the half "after" against the upgraded server.
DIRECTORY keeps what the program remembers in between.
"""

import asyncio
import json
import sys
from pathlib import Path

import paddock_sandbox
from paddock_sandbox import AsyncClient, Client, CommandError, ConflictError, NotFoundError
from paddock_sandbox.models import NamedVolumeMount

LABELS = {"made-by": "python"}
MOUNTS = [NamedVolumeMount(name="python", path="/data")]


def expect(got, want):
    if got != want:
        raise AssertionError(f"got {got!r}, want {want!r}")


def expect_error(kind, code, call):
    try:
        call()
    except kind as error:
        expect(error.code, code)
    else:
        raise AssertionError(f"the call did not fail with {code}")


def before(client, directory):
    client.create_volume("python", "16Mi")
    keeper = client.create("box", name="python-keeper", timeout=3600, labels=LABELS, volumes=MOUNTS)
    keeper.write("/data/note", "volume")
    keeper.run("echo memory >/dev/shm/note", check=True)
    keeper.pause()

    worker = client.create("box", name="python-worker", timeout=3600, labels=LABELS, env={"OWN": "value"})
    tree = directory / "tree"
    tree.mkdir()
    (tree / "page").write_text("first")
    worker.upload(tree, "/root/tree")
    pid = worker.spawn(["sleep", "86400"])
    snapshot = worker.snapshot(name="python")
    worker.write("/root/tree/page", "second")

    cursor = list(client.events(subject=keeper.id))[-1].cursor
    notes = {"keeper": keeper.id, "worker": worker.id, "pid": pid, "snapshot": snapshot.snapshot_id, "cursor": cursor}
    (directory / "notes.json").write_text(json.dumps(notes))


def after(client, directory):
    notes = json.loads((directory / "notes.json").read_text())
    expect({box.id for box in client.sandboxes(labels=LABELS)}, {notes["keeper"], notes["worker"]})
    check_keeper(client, notes)
    check_worker(client, notes, directory)
    asyncio.run(use_new_sandbox())
    expect(client.sandboxes(labels=LABELS), [])


def check_keeper(client, notes):
    expect(client.get("python-keeper").info.status, "PAUSED")
    expect_error(ConflictError, "already_exists", lambda: client.create("box", name="python-keeper"))
    keeper = client.create("box", name="python-keeper", reuse=True)
    expect(keeper.id, notes["keeper"])
    expect(keeper.run("cat /dev/shm/note /data/note", check=True).stdout, "memory\nvolume")
    keeper.delete()
    expect_error(NotFoundError, "sandbox_not_found", lambda: client.get("python-keeper"))
    later = [event.type for event in client.events(subject=keeper.id, after=notes["cursor"])]
    expect(later.count("sandbox.running"), 1)  # The resume follows the cursor, and the create precedes it.


def check_worker(client, notes, directory):
    worker = client.get("python-worker")
    expect(worker.run(f"kill -0 {notes['pid']} && echo $OWN", check=True).stdout, "value\n")
    expect_error(CommandError, "command_failed", lambda: worker.run("exit 3", check=True))
    worker.download("/root/tree", directory / "copy")
    expect((directory / "copy" / "page").read_text(), "second")
    with worker.clone()[0] as clone:
        expect(clone.read("/root/tree/page"), b"second")
    expect([snapshot.name for snapshot in client.snapshots(sandbox_id=worker.id)], ["python"])
    worker.rollback(notes["snapshot"])
    expect(worker.read("/root/tree/page"), b"first")
    worker.delete()
    client.delete_snapshot(notes["snapshot"])


async def use_new_sandbox():
    async with AsyncClient() as client, await client.create("box", labels=LABELS, volumes=MOUNTS, wait=60) as box:
        process = await box.start("cat /data/note -", stdin=True)
        await process.write(" and input")
        await process.close_stdin()
        expect((await process.wait()).stdout, "volume and input")


if __name__ == "__main__":
    half = {"before": before, "after": after}[sys.argv[1]]
    with Client() as connection:
        half(connection, Path(sys.argv[2]))
    print("finished with the SDK in", Path(paddock_sandbox.__file__).parent)
