"""Uses E2B's SDK until standard input ends, and then prints what failed."""

import json
import os
import select
import sys
import time
from collections.abc import Callable
from typing import Any

from e2b import Sandbox

calls = 0
failures: list[str] = []


def attempt(what: str, call: Callable[..., Any], *args: Any) -> Any:
    global calls
    calls += 1
    try:
        return call(*args)
    except Exception as error:
        failures.append(f"{time.strftime('%H:%M:%S', time.gmtime())} {what}: {error!r}")
        return None


def cycle() -> None:
    if sandbox := attempt("create", Sandbox.create):
        attempt("write", sandbox.files.write, "/tmp/file", "text")
        attempt("command", sandbox.commands.run, "cat /tmp/file")
        attempt("kill", sandbox.kill)


cycle()
if failures:
    sys.exit(f"the SDK fails on a healthy cluster: {failures}")
print("started", flush=True)
while not select.select([sys.stdin], [], [], 1)[0]:
    cycle()
print(json.dumps({"Calls": calls, "Failures": failures}), flush=True)
# Skip the interpreter's shutdown, in which a thread of the SDK's native transport could abort the process.
os._exit(0)
