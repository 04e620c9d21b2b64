import asyncio
import os
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from support import IMAGE

from paddock_sandbox import AsyncClient, CapacityError, Client, Sandbox

pytestmark = [pytest.mark.long, pytest.mark.anyio]


def peak_memory(program: str, *arguments: str) -> int:
    """Runs a program, and returns its largest resident size in bytes."""
    start = "import asyncio, resource, sys; from paddock_sandbox import *\n"
    report = "\nprint(open('/proc/self/status').read().split('VmHWM:')[1].split()[0])"
    peak = 1024 * int(subprocess.run([sys.executable, "-c", start + program + report, *arguments], stdout=subprocess.PIPE, check=True).stdout)
    print(f"peak memory: {peak / 1e6:.0f} MB")
    return peak


THOUSAND = """
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
async def hold(client):
    box = await client.get(sys.argv[1])
    processes = []
    for _ in range(20):
        processes += await asyncio.gather(*(box.start("cat", stdin=True) for _ in range(50)))
    for i, process in enumerate(processes):
        await process.write(str(i) * 1000)
        await process.close_stdin()
    for i, process in enumerate(processes):
        assert (await process.wait()).stdout == str(i) * 1000
asyncio.run(hold(AsyncClient()))
"""


def test_a_thousand_commands_in_100_mb(client: Client) -> None:
    with client.create(image=IMAGE, wait=600, cpu=2, memory="3Gi") as box:
        assert peak_memory(THOUSAND, box.id) < 100e6


COPY = """
box = Client().get(sys.argv[1])
box.upload(sys.argv[2], "/large")
box.download("/large", sys.argv[2])
with box.start("head -c 150000000 /dev/zero") as process:
    assert sum(len(output.data) for output in process) == 150000000
"""


@pytest.mark.parametrize(("tree", "size"), [(False, 2 << 30), (True, 160 << 20)])
def test_large_copies_in_100_mb(client: Client, tmp_path: Path, tree: bool, size: int) -> None:
    large = tmp_path / "large"
    with large.open("wb") as file:
        file.seek(size - 3)
        file.write(b"end")
    original = large.stat().st_ino
    with client.create(image=IMAGE, wait=600, cpu=2, disk="3Gi") as box:
        assert peak_memory(COPY, box.id, str(tmp_path if tree else large)) < 100e6
    with large.open("rb") as copy:
        copy.seek(size - 4)
        assert (copy.read(), large.stat().st_ino != original, large.stat().st_blocks * 512 < 1 << 20) == (b"\0end", True, True)
    large.unlink()


async def test_the_queue_and_a_command_survive_a_restart(box: Sandbox) -> None:
    async with AsyncClient(retry_time=120) as client, httpx.AsyncClient(trust_env=False, timeout=300) as control:
        process = await (await client.get(box.id)).start("echo ran >>/tmp/restart; cat", stdin=True)
        await process.write("before ")
        full = []
        with pytest.raises(CapacityError):
            while True:
                full.append(await client.create(image=IMAGE, cpu=2 * (os.cpu_count() or 1), memory="64Mi", disk="64Mi"))
        waiting = asyncio.create_task(client.create(image=IMAGE, cpu=2 * (os.cpu_count() or 1), memory="64Mi", disk="64Mi", wait=600))
        while not await client.queue():
            assert not waiting.done()
        (await control.post(os.environ["TEST_RESTART_URL"])).raise_for_status()
        await process.write("after")
        await process.close_stdin()
        assert ((await process.wait()).stdout, box.read("/tmp/restart")) == ("before after", b"ran\n")
        for sandbox in full:
            await sandbox.delete()
        await (await waiting).delete()
