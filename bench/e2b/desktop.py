"""Runs one step of the desktop figures, and prints its result as JSON. usage: start N | clone N SANDBOX"""

import io
import json
import sys
import time

from e2b_desktop import Sandbox
from PIL import Image

PATIENT = {"timeout": 3600, "request_timeout": 600}


def await_page(desktop):
    for _ in range(300):
        if Image.open(io.BytesIO(desktop.screenshot())).convert("RGB").getpixel((900, 600)) == (0xFF, 0xCC, 0):
            return desktop
        time.sleep(0.1)
    raise TimeoutError("no screenshot shows the page")


def cold():
    desktop = Sandbox.create(allow_internet_access=False, **PATIENT)
    desktop.files.write("/tmp/page.html", "<title>loaded</title><body bgcolor=#ffcc00><h1>A form</h1><input><button>Submit</button>")
    desktop.launch("google-chrome", "file:///tmp/page.html")
    # Screenshots would slow the browser's start more.
    desktop.commands.run("until xdotool search --sync --name ^loaded; do :; done", timeout=600)
    return await_page(desktop)


def fork(parent, count):
    clones = parent.fork(count=count, **PATIENT)
    for clone in clones:
        if isinstance(clone, Exception):
            raise clone
    return [await_page(clone) for clone in clones]


def timed(samples, action, *args):
    time.sleep(10)  # the last browser finishes its start
    began = time.monotonic_ns()
    result = action(*args)
    samples.append(time.monotonic_ns() - began)
    return result


step, n = sys.argv[1], int(sys.argv[2])
result = {"ids": [], "cold": [], "first": [], "second": []}
if step == "clone":
    result["ids"] = [clone.sandbox_id for clone in fork(Sandbox.connect(sys.argv[3], **PATIENT), n)]
else:
    for _ in range(n):
        parent = timed(result["cold"], cold)
        result["ids"].append(parent.sandbox_id)
        for which in ["first", "second"]:
            timed(result[which], fork, parent, 1)[0].kill()
print(json.dumps(result))
