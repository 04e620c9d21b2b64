"""Starts many containers, attaches a running command to each, and removes them once all are attached.

arguments: IMAGE CONTAINERS
"""

import resource
import sys
from concurrent.futures import ThreadPoolExecutor

import docker

image, count = sys.argv[1], int(sys.argv[2])
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
client = docker.from_env(timeout=600)


def start(_: int) -> tuple[str, object]:
    container = client.containers.run(image, ["sleep", "3600"], detach=True)
    output = container.exec_run(["sh", "-c", "echo hello; exec sleep 3600"], stream=True).output
    assert next(output) == b"hello\n"
    return container.id, output  # The connection stays open while the stream has a reference.


with ThreadPoolExecutor(8) as pool:
    started = list(pool.map(start, range(count)))
    assert len(client.api.containers()) == count
    list(pool.map(lambda one: client.api.remove_container(one[0], force=True), started))
