"""Serves a directory from a sandbox named `dev`, and shows the server's log until you press Ctrl-C.

The sandbox and its server outlive this program. A second run updates the files and finds the same server.

usage: python dev_server.py DIRECTORY
"""

import sys
from contextlib import suppress

from paddock_sandbox import Client

SERVER = ["python3", "-u", "-m", "http.server", "8000", "--directory", "/tmp/site"]

if len(sys.argv) != 2:
    sys.exit(__doc__)

with Client().create("base", name="dev", reuse=True, keep=True, timeout=3600) as box:
    box.upload(sys.argv[1], "/tmp/site", exclude=[".git", "**/__pycache__"])
    running = [
        command.pid
        for command in box.commands()
        if command.command == SERVER and not command.exit
    ]
    pid = running[0] if running else box.spawn(SERVER)
    box.wait_for_port(8000)
    with (
        box.forward(8000) as forward,
        box.attach(pid) as server,
        suppress(KeyboardInterrupt),
    ):
        print(f"Process {pid} serves http://127.0.0.1:{forward.port}/", flush=True)
        for line in server.lines():
            print(line, flush=True)

print("The server keeps running. To stop it, run: paddock sandbox delete dev")
