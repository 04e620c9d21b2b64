"""Times a create and its first command with each SDK in turn, and prints the nanoseconds as JSON. usage: ROUNDS"""

import json
import os
import sys
import time

from e2b import Sandbox
from paddock_sandbox import Client
from paddock_sandbox.models import NetworkConfig

WARMUPS = 5
client = Client(os.environ["MASTER_URL"], os.environ["E2B_API_KEY"])


def with_e2b():
    sandbox = Sandbox.create()
    return sandbox.commands.run("echo ok").stdout, sandbox.kill


def with_paddock():
    """Asks for the same sandbox and the same command as E2B's SDK."""
    box = client.create("base", timeout=300, network=NetworkConfig(allow_internet_access=True))
    return box.run(["/bin/bash", "-l", "-c", "echo ok"], user="user").stdout, box.delete


took = {"e2b": [], "paddock": []}
for i in range(-WARMUPS, int(sys.argv[1])):
    for name, first_command in (("e2b", with_e2b), ("paddock", with_paddock)):
        time.sleep(0.5)  # the host refills its warm pool
        began = time.perf_counter_ns()
        output, delete = first_command()
        if i >= 0:
            took[name].append(time.perf_counter_ns() - began)
        assert output == "ok\n", output
        delete()
print(json.dumps(took))
