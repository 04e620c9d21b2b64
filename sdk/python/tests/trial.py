"""The program that test_contexts.py runs: it makes one call, in one context, inside a `with` block.

It prints a line at each step, and then waits for a line of input, so that the test can begin and end a fault.
"""

import asyncio
import atexit
import gc
import inspect
import io
import logging
import os
import pickle
import signal
import sys
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

from paddock_sandbox import AsyncClient, Client

Work = Callable[[Any], Coroutine[Any, Any, None]]

attempted = threading.Event()


def step(text: str, write: Any = os.write, read: Any = os.read) -> None:
    write(1, f"{text}\n".encode())
    read(0, 1)


async def get(value: Any) -> Any:
    """Lets one function use either the blocking or the asynchronous client."""
    return await value if inspect.isawaitable(value) else value


@asynccontextmanager
async def entered(value: Any) -> AsyncIterator[Any]:
    value = await get(value)
    if asynchronous:
        async with value:
            yield value
    else:
        with value:
            yield value


def place(path: str) -> Any:
    return {"path objects": Path(path), "wrong type": object()}.get(fault, path)


class Stream(io.BytesIO):
    def read(self, size: int | None = -1) -> bytes:
        if fault == "failing stream":
            raise SystemExit("the stream has failed")
        return super().read(size)


async def run(box: Any) -> None:
    assert (await get(box.run(["cat", place("/etc/passwd")], cwd=place("/tmp"), env={"A": place("/a")}, timeout=timeout))).stdout


async def feed(box: Any) -> None:
    assert (await get(box.run(["wc", "-c"], cwd=place("/"), stdin=Stream(bytes(3_000_000)), timeout=timeout))).stdout == "3000000\n"


async def converse(box: Any) -> None:
    async with entered(box.start("cat", cwd=place("/"), stdin=True, timeout=timeout)) as process:
        await get(process.write(bytes(5_000_000)))
        await get(process.close_stdin())
        assert len((await get(process.wait())).stdout_bytes) == 5_000_000


async def call_back(box: Any) -> None:
    lines: list[str] = []
    await get(box.run("seq 3", cwd=place("/"), timeout=timeout, on_line=lines.append))
    assert lines == ["1", "2", "3"]


async def write(box: Any) -> None:
    await get(box.write(place("/tmp/file"), Stream(b"data")))
    assert await get(box.read(place("/tmp/file"))) == b"data"


async def copy(box: Any) -> None:
    await get(box.download(place("/etc"), "etc"))
    await get(box.upload("etc", place("/tmp/etc")))


async def clone(box: Any) -> None:
    async with entered(box.clone(2)) as copies:
        await run(copies[1])


async def snapshot(box: Any) -> None:
    async with entered(box.snapshot(name=label)):
        await run(box)


async def serve(box: Any) -> None:
    pid = await get(box.spawn(["httpd", "-f", "-p", "8080", "-h", place("/etc")]))
    await get(box.wait_for_port(8080, timeout=timeout))
    async with entered(box.forward(8080)), entered(box.attach(pid)) as server:
        await get(server.kill())
        assert (await get(server.wait(timeout=timeout))).exit_code == 137


CALLS: dict[str, Work] = {work.__name__: work for work in (run, feed, converse, call_back, write, copy, clone, snapshot, serve)}


async def attempt(box: Any) -> None:
    step("ready")
    try:
        await CALLS[call](box)
    except (Exception, SystemExit) as error:
        step(f"raised {' '.join(kind.__name__ for kind in type(error).__mro__)}: {error!r}")
    else:
        step("returned")
    attempted.set()
    if fault.startswith("Ctrl-C") or context == "daemon thread":
        await get(box.run("sleep 1000"))


async def job() -> None:
    async with entered(box):
        await attempt(box)


def perform(work: Coroutine[Any, Any, None] | None = None) -> None:
    work = work or job()
    if asynchronous:
        return asyncio.run(work)
    with suppress(StopIteration):
        work.send(None)


class Finalized:
    def __del__(self) -> None:
        perform()


def make_garbage() -> None:
    gc.disable()
    cycle: list[object] = [Finalized()]
    cycle.append(cycle)


def in_pool() -> None:
    with ThreadPoolExecutor() as pool:
        pool.submit(perform).result()


def in_daemon_thread() -> None:
    """The program ends while the thread is still inside its block."""
    threading.Thread(target=perform, daemon=True).start()
    attempted.wait()


def in_late_thread() -> None:
    def work() -> None:
        threading.main_thread().join()
        perform()

    threading.Thread(target=work).start()


def in_last_finalizer() -> None:
    globals()["finalized"] = Finalized()


def in_log() -> None:
    """The garbage collector interrupts a thread that holds the lock of the program's log."""

    class Collecting(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            if record.name == "root":
                gc.collect()

    logging.basicConfig(level=logging.INFO, handlers=[Collecting()])
    make_garbage()
    logging.info("collect")


def in_sdk_thread() -> None:
    def collecting() -> Any:
        gc.collect()
        yield "RUNNING"

    make_garbage()
    client.sandboxes(states=collecting())


def in_generator() -> None:
    def unfinished() -> Any:
        with box, box.start("sleep 1000"):
            perform(attempt(box))
            yield

    globals()["generator"] = generator = unfinished()
    next(generator)


def in_notebook() -> None:
    async def cell() -> None:
        perform()

    asyncio.new_event_loop().run_until_complete(cell())


def in_signal_handler() -> None:
    def handle(*_: object) -> None:
        perform()
        sys.exit()

    signal.signal(signal.SIGALRM, handle)
    signal.setitimer(signal.ITIMER_REAL, 0.2)
    client.get(box.id).run("sleep 1000")


def in_forked_child() -> None:
    """The child leaves its parent's blocks, runs its parent's atexit functions, and exits."""
    with box, box.start("cat", stdin=True) as process:
        atexit.register(box.delete)
        atexit.register(process.kill)
        if (child := os.fork()) == 0:
            perform(attempt(box))
            sys.exit()
        assert os.waitpid(child, 0)[1] == 0
        assert box.refresh().status == "RUNNING"
        process.write("alive")
        process.close_stdin()
        assert process.wait().stdout == "alive"


def on_pickled_copy() -> None:
    async def work() -> None:
        async with entered(box):
            await attempt(pickle.loads(pickle.dumps(box)))

    perform(work())


CONTEXTS: dict[str, Callable[[], object]] = {
    "main thread": perform,
    "thread pool": in_pool,
    "daemon thread": in_daemon_thread,
    "late thread": in_late_thread,
    "atexit": lambda: atexit.register(perform),
    "pickled copy": on_pickled_copy,
    "last finalizer": in_last_finalizer,
    "finalizer in a log": in_log,
    "finalizer in the SDK's thread": in_sdk_thread,
    "unfinished generator": in_generator,
    "notebook": in_notebook,
    "signal handler": in_signal_handler,
    "forked child": in_forked_child,
}
ALSO_WITH_ASYNCIO = list(CONTEXTS)[:6]

if __name__ == "__main__":
    address, label, call, context, fault, style = sys.argv[1:]
    asynchronous, timeout = style == "asyncio", 2 if fault in ("silent master", "no master") else 100
    signal.signal(signal.SIGINT, signal.default_int_handler)
    client: Any = (AsyncClient if asynchronous else Client)(address, retry_time=1)
    created = client.create(image="python:3.13", labels={"trial": label}, cpu=0.5, memory="128Mi", disk="64Mi", wait=100, timeout=600)
    box = asyncio.run(created) if asynchronous else created  # With asyncio, the call thus runs in a second event loop.
    CONTEXTS[context]()
