"""Handles that reach another process, thread or event loop, and what `with` deletes."""

import asyncio
import copy
import dataclasses
import itertools
import multiprocessing
import pickle
import socket
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

import pytest
from support import IMAGE, Relay, child_environment, unique, until_gone

from paddock_sandbox import AsyncClient, AsyncProcess, Client, CommandError, NotFoundError, PaddockWarning, Sandbox, WaitTimeoutError
from paddock_sandbox._shutdown import _owed


def status(box: Sandbox) -> str:
    return box.refresh().status


def in_worker(client: Client, box: Sandbox) -> str:
    with pytest.warns(PaddockWarning, match="does not delete"), box:
        return client.get(box.id).run("echo $0", check=True).stdout + box.run("echo 2; exit 3", check=True).stdout


def test_a_worker_gets_a_client_and_a_sandbox_and_returns_an_error(client: Client, box: Sandbox) -> None:
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool, pytest.raises(CommandError, match="status 3") as failed:
        pool.submit(in_worker, client, box).result()
    assert (failed.value.result.stdout, status(copy.deepcopy(box))) == ("2\n", "RUNNING")


def test_a_process_explains_why_it_cannot_be_pickled(box: Sandbox) -> None:
    with box.start("cat", stdin=True) as process, pytest.raises(TypeError, match="attach"):
        pickle.dumps(process)


def test_another_client_follows_and_stops_a_server(box: Sandbox, relay: Relay) -> None:
    pid = box.spawn("echo ready; sleep 1000 & echo $! >/tmp/server; until [ -e /tmp/go ]; do sleep 0.05; done; echo later >&2; wait")
    other = Client(relay.address).get(box.id)
    assert [command.command[:2] for command in other.commands() if command.pid == pid] == [["/bin/sh", "-c"]]
    with other.attach(pid) as server:
        lines = server.lines()
        assert next(lines) == "ready"
        relay.cut_once(b"later")
        box.write("/tmp/go", "")
        later = next(lines)
        assert (later, later.stream, relay.cuts) == ("later", "stderr", 1)
        with pytest.raises(WaitTimeoutError):
            server.wait(timeout=0.1)
    with other.attach(pid) as server:  # Leaving the first block did not stop it.
        other.kill(pid, 15)
        result = server.wait()
    assert (result.exit_code, result.stdout, result.stderr, result.truncated) == (143, "ready\n", "later\n", False)
    box.run(until_gone("/tmp/server"), timeout=60, check=True)
    assert other.attach(pid).wait().exit_code == 143
    with pytest.raises(NotFoundError, match="command_not_found"):
        other.attach(1 << 20)


def test_following_does_not_take_a_command_from_its_client(box: Sandbox) -> None:
    with box.start("cat", stdin=True) as process, box.attach(process.pid) as follower:
        process.write("both")
        process.close_stdin()
        assert process.wait().stdout == follower.wait().stdout == "both"


def test_output_that_is_no_longer_kept_is_reported(box: Sandbox) -> None:
    pid = box.spawn("seq 1000000")
    box.attach(pid).wait()
    with pytest.warns(PaddockWarning, match="are missing"):
        assert list(box.attach(pid).lines())[-1] == "1000000"
    assert box.attach(pid).wait().truncated


async def echo(process: AsyncProcess, text: str) -> str:
    await process.write(text + "\n")
    return await anext(process.lines())


def test_a_process_moves_between_event_loops(box: Sandbox) -> None:
    remote = asyncio.run(AsyncClient().get(box.id))
    process = asyncio.run(remote.start("cat", stdin=True))
    assert asyncio.run(echo(process, "after a closed loop")) == "after a closed loop"
    stopped = asyncio.new_event_loop()
    assert stopped.run_until_complete(echo(process, "1")) == "1"
    assert asyncio.run(echo(process, "after a stopped loop")) == "after a stopped loop"

    async def share() -> None:
        assert await echo(process, "2") == "2"
        assert await asyncio.to_thread(asyncio.run, echo(process, "beside a running loop")) == "beside a running loop"
        with ThreadPoolExecutor() as pool:
            assert pool.submit(asyncio.run, echo(process, "beside a blocked loop")).result() == "beside a blocked loop"
        await process.close_stdin()
        assert (await process.wait()).exit_code == 0

    stopped.run_until_complete(share())
    stopped.run_until_complete(asyncio.wait(asyncio.all_tasks(stopped) or [stopped.create_task(asyncio.sleep(0))]))
    stopped.close()


def test_a_forward_ends_with_its_event_loop(box: Sandbox) -> None:
    forward = asyncio.run(asyncio.run(AsyncClient().get(box.id)).forward(8080))
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", forward.port))
    asyncio.run(forward.close())


def test_keep(client: Client, box: Sandbox) -> None:
    name = unique()
    with client.create(image=IMAGE, name=name, reuse=True, labels={"case": name}) as first:
        pass
    with client.create(image=IMAGE, name=name, reuse=True) as second, client.get(name), client.sandboxes(labels={"case": name})[0]:
        assert second.id == first.id
    assert not [cleanup for cleanup in _owed if first.id in cleanup.subject]
    with client.get(name, keep=False):
        assert status(first) == "RUNNING"
    assert status(first) == "TERMINATED"
    with client.create(image=IMAGE, name=name, reuse=True, keep=False) as third:
        pass
    assert status(third) == "TERMINATED"


def test_with_deletes_snapshots_and_clones(client: Client, box: Sandbox) -> None:
    name = unique()
    with client.create(image=IMAGE) as parent, parent.snapshot(name=name) as before:
        assert client.snapshots(sandbox_id=parent.id) == [before] == [pickle.loads(pickle.dumps(before))]
        assert vars(before) == dataclasses.asdict(before)
        parent.write("/tmp/later", "")
        parent.rollback(name)
        with client.create(snapshot=name) as restored:
            assert not parent.exists("/tmp/later") and not restored.exists("/tmp/later")
        with pytest.raises(ZeroDivisionError), parent.clone(2) as copies:
            both = [copies.pop(), *copies]
            copies[0].delete()
            raise ZeroDivisionError
        assert [status(one) for one in (parent, *both)] == ["RUNNING", "TERMINATED", "TERMINATED"]
    assert not client.snapshots(sandbox_id=parent.id)


def test_a_label_without_a_value_matches_nothing(client: Client, box: Sandbox) -> None:
    assert client.sandboxes(labels={"job": None}) == client.sandboxes(labels={"job": 7}) == []


def test_no_output_is_lost_or_repeated_between_two_event_loops(box: Sandbox) -> None:
    loops = [asyncio.new_event_loop() for _ in range(2)]
    process = loops[0].run_until_complete(loops[0].run_until_complete(AsyncClient().get(box.id)).start("seq 1500000"))
    received = bytearray()

    async def read(pieces: int) -> bool:
        async for output in process:
            received.extend(output.data)
            if not (pieces := pieces - 1):
                await asyncio.sleep(0.01)  # More output is on its way when the loop stops.
                return True
        return False

    for loop in itertools.cycle(loops):
        if not loop.run_until_complete(read(20)):
            break
    assert received == b"".join(b"%d\n" % i for i in range(1, 1500001))
    for loop in loops:
        for task in asyncio.all_tasks(loop):
            task.cancel()
        loop.run_until_complete(asyncio.wait([*asyncio.all_tasks(loop), loop.create_task(asyncio.sleep(0))]))
        loop.close()


AT_EXIT = """
import asyncio, atexit, contextlib, sys, threading
atexit.register(lambda: print(last.run("echo still there").stdout))
from paddock_sandbox import Client

def create(name):
    return Client().create(image=sys.argv[1], labels={"exit": sys.argv[2], "kind": name})

def unfinished():
    with contextlib.ExitStack() as stack:
        yield stack.enter_context(create("unfinished"))

with contextlib.ExitStack() as stack:
    stack.enter_context(create("popped"))
    stack.pop_all()
    stack.enter_context(create("popped and held"))
    held = stack.pop_all()

def worker():
    with contextlib.ExitStack() as stack:
        stack.enter_context(create("popped in a thread"))
        stack.pop_all()
        stack.enter_context(create("open in a thread"))
        entered.set()
        threading.Event().wait()

async def task():
    async with contextlib.AsyncExitStack() as stack:
        await stack.enter_async_context(create("popped in a task")._inner)
        return stack.pop_all()

create("entered by hand").__enter__()
if sys.argv[3] == "generator":
    generator = unfinished()
    last = next(generator)
else:
    last, entered = create("plain"), threading.Event()
    threading.Thread(target=worker, daemon=True).start()
    entered.wait()
    held_by_task = asyncio.run(task())
"""


@pytest.mark.parametrize(("others", "kept"), [("generator", []), ("threads", ["plain", "popped in a task", "popped in a thread"])])
def test_the_exit_waits_for_earlier_atexit_functions_and_respects_pop_all(client: Client, box: Sandbox, others: str, kept: list[str]) -> None:
    label = unique()
    done = subprocess.run([sys.executable, "-c", AT_EXIT, IMAGE, label, others], env=child_environment(), capture_output=True, text=True)
    left = client.sandboxes(labels={"exit": label})
    for sandbox in left:
        sandbox.delete()
    assert (done.stdout.strip(), done.stderr) == ("still there", "")
    assert sorted(sandbox.info.labels["kind"] for sandbox in left) == sorted(["popped", "popped and held", *kept])


IN_A_DEBUG_LOG = """
import logging, sys
from paddock_sandbox import Client, ConflictError, _portal

class Interrupted(logging.Handler):
    def emit(self, record):
        if record.name == "root":
            try:
                with box:
                    pass
            except ConflictError as error:
                print(error.message)

box = Client().create(image=sys.argv[1], labels={"log": sys.argv[2]})
_portal._STUCK_SECONDS = 1
logging.basicConfig(level=logging.DEBUG, handlers=[Interrupted()])
logging.info("the handler holds its lock")
"""


def test_a_call_that_needs_its_callers_lock_raises_and_leaves_nothing(client: Client, box: Sandbox) -> None:
    label = unique()
    done = subprocess.run([sys.executable, "-c", IN_A_DEBUG_LOG, IMAGE, label], env=child_environment(), capture_output=True, text=True, timeout=90)
    assert (done.stdout, done.stderr, client.sandboxes(labels={"log": label})) == ("the SDK's thread is blocked\n", "", [])


def test_a_block_waits_for_the_cleanup_of_an_interrupted_snapshot(client: Client) -> None:
    label = unique()

    async def interrupt(delay: float) -> None:
        async with AsyncClient() as other:
            async with await other.create(image=IMAGE) as box:
                await box.run("head -c 50000000 /dev/urandom >/tmp/data", check=True)
                saving = asyncio.create_task(box.snapshot(name=label))
                await asyncio.sleep(delay)
                saving.cancel()  # As after a second Ctrl-C, nobody waits for it.
            await asyncio.wait([saving])

    for delay in 0.002, 0.01, 0.03:
        asyncio.run(interrupt(delay))
    assert not [snapshot for snapshot in client.snapshots() if snapshot.name == label]
