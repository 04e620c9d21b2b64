"""Executes a short command on each daemon in turn, and prints each daemon's times in nanoseconds.

arguments: IMAGE ROUNDS HOST...
"""

import json
import sys
import time

import docker

image, rounds, *hosts = sys.argv[1:]
containers = [docker.DockerClient(base_url=host).containers.run(image, ["sleep", "3600"], detach=True) for host in hosts]
times: list[list[int]] = [[] for _ in hosts]
for _ in range(int(rounds) + 1):
    for container, samples in zip(containers, times, strict=True):
        start = time.perf_counter_ns()
        result = container.exec_run(["echo", "hello"])
        samples.append(time.perf_counter_ns() - start)
        assert result == (0, b"hello\n"), result
for container in containers:
    container.remove(force=True)
print(json.dumps([samples[1:] for samples in times]))  # The first round warms up.
