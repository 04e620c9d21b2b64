"""A user's program, written for the Python SDK of 0.6.0. It must keep working without changes.

usage: sdk_0_6.py before|after DIRECTORY

The half "before" runs against the release, and the half "after" against the upgraded server.
DIRECTORY keeps what the program remembers in between.
"""

import asyncio
import pickle
import sys
from pathlib import Path

import paddock_sandbox
from paddock_sandbox import AsyncClient, Client
from paddock_sandbox.models import NamedVolumeMount

LABELS = {"made-by": "python"}
MOUNTS = [NamedVolumeMount(name="python", path="/data")]


def expect(got, want):
    if got != want:
        raise AssertionError(f"got {got!r}, want {want!r}")


def before(client, directory):
    client.create_volume("python", "16Mi")
    with client.create("box", name="python-keeper", timeout=3600, labels=LABELS, volumes=MOUNTS, keep=True) as keeper:
        keeper.write(Path("/data/note"), memoryview(b"volume"))
        keeper.run("echo memory >/dev/shm/note", check=True)
        keeper.pause()

    worker = client.create("box", timeout=3600, labels=LABELS)
    worker.mkdir("/root/tree")
    worker.write("/root/tree/page", "first")
    worker.snapshot(name="python")
    worker.remove("/root/tree", recursive=True)
    pid = worker.spawn("echo before; until [ -e /root/go ]; do sleep 1; done; echo after; exit 3")
    (directory / "notes").write_bytes(pickle.dumps((worker, pid)))


def after(client, directory):
    worker, pid = pickle.loads((directory / "notes").read_bytes())
    expect(pid in [command.pid for command in worker.commands()], True)
    with worker.attach(pid) as process:
        worker.write("/root/go", "")
        result = process.wait(timeout=120)
    expect((result.stdout, result.exit_code), ("before\nafter\n", 3))

    expect(worker.exists("/root/tree"), False)
    worker.rollback("python")
    with worker.clone() as clones:
        expect(clones[0].read("/root/tree/page"), b"first")
    worker.delete()
    client.delete_snapshot("python")

    with client.create("box", name="python-keeper", reuse=True, keep=False) as keeper:
        lines = []
        keeper.run("cat /dev/shm/note /data/note", check=True, on_line=lines.append)
        expect(lines, ["memory", "volume"])
    asyncio.run(use_new_sandbox())
    expect(client.sandboxes(labels=LABELS), [])


async def use_new_sandbox():
    async with AsyncClient() as client, await client.create("box", labels=LABELS, volumes=MOUNTS, wait=60) as box:
        expect((await box.run("cat /data/note -", stdin=" and input")).stdout, "volume and input")


if __name__ == "__main__":
    half = {"before": before, "after": after}[sys.argv[1]]
    with Client() as connection:
        half(connection, Path(sys.argv[2]))
    print("finished with the SDK in", Path(paddock_sandbox.__file__).parent)
