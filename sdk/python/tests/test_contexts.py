"""Draws a call, a context and a fault, and runs each combination in a process of its own, which must end and leave nothing behind."""

import itertools
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
from contextlib import suppress
from dataclasses import astuple, dataclass
from pathlib import Path

import pytest
import trial
from support import Relay, child_environment, unique

from paddock_sandbox import Client, Sandbox

DEADLINE = 90  # A trial takes a few seconds, and a hang would last for minutes or forever.
FAULTS = ["none", "path objects", "wrong type", "failing stream", "cut connection", "no master", "silent master", "Ctrl-C", "Ctrl-C repeatedly"]


@dataclass(frozen=True)
class Case:
    call: str
    context: str
    fault: str
    style: str = "blocking"

    def __str__(self) -> str:
        return ", ".join(astuple(self))

    def is_possible(self) -> bool:
        if self.style == "asyncio" and self.context not in trial.ALSO_WITH_ASYNCIO:
            return False
        if self.fault == "failing stream":
            return self.call in ("feed", "write")
        if self.fault == "silent master":  # Only these calls have a timeout. The others wait for two minutes.
            return self.call in ("run", "feed", "converse", "call_back")
        # The signal would kill a program whose last finalizers run, and would not reach a child.
        return not (self.fault.startswith("Ctrl-C") and self.context in ("last finalizer", "forked child"))


# Release 0.5.0 hangs or leaves a sandbox in each of these.
KNOWN = [
    Case("run", "main thread", "path objects"),
    Case("run", "last finalizer", "none"),
    Case("run", "unfinished generator", "none"),
    Case("run", "finalizer in the SDK's thread", "none"),
    Case("run", "finalizer in a log", "none"),
    Case("copy", "atexit", "none"),
    Case("run", "thread pool", "Ctrl-C repeatedly"),
    Case("run", "forked child", "none"),
    Case("converse", "main thread", "none"),
]


def draw(count: int, skip: int = 0) -> list[Case]:
    cases = itertools.starmap(Case, itertools.product(trial.CALLS, trial.CONTEXTS, FAULTS, ("blocking", "asyncio")))
    possible = [case for case in cases if case.is_possible() and case not in KNOWN]
    random.Random(os.environ.get("TEST_SEED", "1")).shuffle(possible)
    return possible[skip : skip + count]


def press_ctrl_c(program: "subprocess.Popen[str]", case: Case) -> None:
    """Only the main thread gets the signal, so a program that waits for another thread needs it several times."""
    once = case.fault == "Ctrl-C" and case.context not in ("thread pool", "late thread")
    time.sleep(random.Random(str(case)).uniform(0.01, 0.3))
    while program.poll() is None:
        program.send_signal(signal.SIGINT)
        time.sleep(DEADLINE if once and "finalizer" not in case.context else 0.2)


def check(case: Case, client: Client, relay: Relay, directory: Path) -> None:
    label, outcome = unique(), ""
    key = json.loads(Path(os.environ["PADDOCK_DATA_DIR"], "cli.json").read_text()).get("api_key", "")
    command = [sys.executable, trial.__file__, relay.address.replace("127.0.0.1", "localhost"), label, *astuple(case)]
    environment = child_environment() | {"PADDOCK_API_KEY": key}
    with (directory / "errors").open("w") as errors:
        program = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, cwd=directory, env=environment, text=True, start_new_session=True
        )
    watchdog = threading.Timer(DEADLINE, os.killpg, [program.pid, signal.SIGKILL])
    watchdog.start()
    assert program.stdin and program.stdout
    for line in program.stdout:
        if line == "ready\n":
            relay.refuses, relay.is_silent = case.fault == "no master", case.fault == "silent master"
            relay.cut_all()  # The call must look up the master's name again.
            if case.fault == "cut connection":
                relay.cut_once(b"HTTP/1.1")
            if case.fault.startswith("Ctrl-C"):
                threading.Thread(target=press_ctrl_c, args=[program, case], daemon=True).start()
        else:
            outcome, relay.refuses, relay.is_silent, relay.cut = line.strip(), False, False, lambda _: False
        with suppress(BrokenPipeError):
            os.write(program.stdin.fileno(), b"\n")
    status = program.wait()
    watchdog.cancel()
    left = client.sandboxes(labels={"trial": label})
    snapshots = [snapshot for snapshot in client.snapshots() if snapshot.name == label]
    for sandbox in left:
        sandbox.delete()
    report = f"{outcome}\n{(directory / 'errors').read_text()}"
    assert status != -signal.SIGKILL, f"the program hung: {report}"
    assert not left and not snapshots, f"the program left a sandbox or a snapshot: {report}"
    if case.fault.startswith("Ctrl-C"):
        assert status in (0, -signal.SIGINT), report
        return
    assert status == 0, report
    if case.fault == "cut connection":  # A call that is not safe to repeat reports the cut.
        assert outcome == "returned" or "UnavailableError" in outcome, report
    else:
        expected = {"wrong type": "TypeError", "failing stream": "SystemExit", "no master": "UnavailableError", "silent master": "UnavailableError"}
        assert expected.get(case.fault, "returned") in outcome, report


@pytest.mark.parametrize("case", [*KNOWN, Case("snapshot", "last finalizer", "none"), *draw(15)], ids=str)
def test_a_few_combinations(case: Case, client: Client, box: Sandbox, relay: Relay, tmp_path: Path) -> None:
    check(case, client, relay, tmp_path)


@pytest.mark.long
@pytest.mark.parametrize("case", draw(int(os.environ.get("TEST_TRIALS", "100")), skip=15), ids=str)
def test_many_combinations(case: Case, client: Client, box: Sandbox, relay: Relay, tmp_path: Path) -> None:
    check(case, client, relay, tmp_path)
