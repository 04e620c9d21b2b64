import asyncio
import os
import signal
import subprocess
import sys
import threading

import anyio
import pytest
from support import IMAGE, Relay, unique, until_gone

from paddock_sandbox import AsyncClient, Client, Sandbox

pytestmark = pytest.mark.anyio


async def cancel_repeatedly(task: "asyncio.Task[object]") -> None:
    while task.cancel():
        await asyncio.wait([task], timeout=0.002)
    assert task.cancelled()


def withhold(relay: Relay, marker: bytes) -> tuple[threading.Event, threading.Event]:
    """Holds back the first data with the marker. Returns the events that report and end that."""
    arrived, release = threading.Event(), threading.Event()

    def cut(data: bytes) -> bool:
        if marker in data and not arrived.is_set():
            arrived.set()
            release.wait()
        return False

    relay.cut = cut
    return arrived, release


@pytest.mark.parametrize("clone", [False, True])
async def test_cancelled_before_the_response(box: Sandbox, relay: Relay, clone: bool) -> None:
    labels = {"case": unique()}
    async with AsyncClient(relay.address) as client:
        source = await client.create(image=IMAGE, labels=labels) if clone else None
        arrived, release = withhold(relay, b"sandbox_id")
        task = asyncio.create_task(source.clone(2) if source else client.create(image=IMAGE, labels=labels))
        assert await asyncio.to_thread(arrived.wait, 120)
        assert len(await client.sandboxes(labels=labels)) == (3 if clone else 1)
        await cancel_repeatedly(task)
        release.set()
        assert [left.id for left in await client.sandboxes(labels=labels)] == ([source.id] if source else [])
        if source:
            await source.delete()


async def test_an_anyio_scope_deletes_its_sandbox(box: Sandbox) -> None:
    async with AsyncClient() as client:
        with anyio.CancelScope() as scope:
            async with await client.create(image=IMAGE) as made:
                scope.cancel()
                await made.run("sleep 1000")
        assert (await made.refresh()).status == "TERMINATED"


async def test_a_command_is_killed_although_its_start_was_not_reported(box: Sandbox, relay: Relay) -> None:
    async with AsyncClient(relay.address) as client:
        remote = await client.get(box.id)
        arrived, release = withhold(relay, b'"pid"')
        task = asyncio.create_task(remote.run("echo $$ >/tmp/cancelled; sleep 1000"))
        assert await asyncio.to_thread(arrived.wait, 120)
        await remote.run("until [ -s /tmp/cancelled ]; do sleep 0.05; done", timeout=60)
        task.cancel()
        release.set()
        await cancel_repeatedly(task)
        await remote.run(until_gone("/tmp/cancelled"), timeout=60)


PROGRAMS = {
    "blocking": """
with Client().create(image=IMAGE) as box, box.start("sleep 1000") as process:
    print(box.id, flush=True)
    process.wait()
""",
    "asyncio": """
async def main():
    async with await AsyncClient().create(image=IMAGE) as box, await box.start("sleep 1000") as process:
        asyncio.get_running_loop().call_soon(lambda: print(box.id, flush=True))
        await process.wait()
asyncio.run(main())
""",
}


@pytest.mark.parametrize("kind", PROGRAMS)
def test_ctrl_c(client: Client, box: Sandbox, kind: str) -> None:
    start = f"import asyncio, signal; from paddock_sandbox import *; signal.signal(2, signal.default_int_handler); IMAGE = {IMAGE!r}"
    with subprocess.Popen([sys.executable, "-c", start + PROGRAMS[kind]], stdout=subprocess.PIPE, text=True) as program:
        assert program.stdout
        sandbox_id = program.stdout.readline().strip()
        program.send_signal(signal.SIGINT)
    assert (program.returncode, client.get(sandbox_id).info.status) == (-signal.SIGINT, "TERMINATED")


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_client_works_after_a_fork(box: Sandbox) -> None:
    if (child := os.fork()) == 0:
        status = 1
        try:
            box.refresh()
            status = box.run("exit 7").exit_code
        finally:
            os._exit(status)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
    assert box.refresh().status == "RUNNING"
