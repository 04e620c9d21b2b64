"""Starts Compose tasks twice each, as the backends do, and prints the times in nanoseconds.

The arguments are an image with Redis, and the number of tasks to time.
"""

import asyncio
import json
import sys
import time

from paddock_sandbox._evals import compose
from paddock_sandbox._evals.container import Exec
from paddock_sandbox._evals.lease import Size, connect, policy
from paddock_sandbox._evals.project import Project


async def start(task: int) -> int:
    cache = {
        "image": sys.argv[1],
        "command": ["redis-server", "--protected-mode", "no"],
        "healthcheck": {"test": ["CMD", "redis-cli", "ping"], "interval": "1s", "retries": 60},
    }
    client = {
        "build": {"dockerfile_inline": f"FROM {sys.argv[1]}\nRUN echo {task} >/task"},
        "command": ["sleep", "infinity"],
        "depends_on": {"cache": {"condition": "service_healthy"}},
    }
    project = Project(None, [json.dumps({"services": {"cache": cache, "client": client}})], {})
    began = time.monotonic_ns()
    async with connect() as api:
        lease, loaded = await compose.start(api, project, Size(), {})
        services = await loaded.up(policy())
        result = await services["client"].run(Exec(["redis-cli", "-h", "cache", "ping"]), 100)
        took = time.monotonic_ns() - began
        await lease.end()
    assert result.stdout == "PONG\n", result.stderr
    return took


# The first task also builds the template that all tasks share, so it does not count.
rounds = [[asyncio.run(start(task)) for _ in range(2)] for task in range(1 + int(sys.argv[2]))][1:]
print(json.dumps({"cold": [cold for cold, _ in rounds], "warm": [warm for _, warm in rounds]}))
