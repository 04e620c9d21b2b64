"""Runs Compose projects that look for the user's logins and variables, on Inspect's backend. The argument is a registry that needs a login."""

import asyncio
import logging
import os
import sys
from pathlib import Path

from paddock_sandbox import AsyncClient, InvalidError
from paddock_sandbox._evals import compose, lease
from paddock_sandbox.inspect import PaddockSandboxEnvironment as Backend
from paddock_sandbox.inspect import _project

image = f"{sys.argv[1]}/redis:latest"
os.environ |= {"TOKEN": "listed", "OTHER": "unlisted", "PADDOCK_EVAL_VARIABLES": "TOKEN", "COMPOSE_PROFILES": "extra"}
warnings = []
handler = logging.Handler()
handler.emit = lambda record: warnings.append(record.getMessage())
logging.getLogger("paddock_sandbox").addHandler(handler)

files = {
    "task/compose.yaml": """include: [../shared/compose.yaml]
services:
  default:
    extends: {file: ../shared/base.yaml, service: base}
    environment: {START: 12:30, OTHER: "${OTHER:-default}", UNSET: $NEVER_SET}
    mem_limit: 256m
  unused: {image: missing.invalid/unused, profiles: [debug]}
""",
    "shared/compose.yaml": """services:
  extra: {extends: {file: base.yaml, service: base}, profiles: [extra], volumes: ["./data:/data"]}
""",
    "shared/base.yaml": f"""services:
  base:
    build: {{context: image, pull: true, args: {{BASE: "{image}"}}}}
    command: sleep infinity
    init: true
    network_mode: none
    environment: [TOKEN]
""",
    "shared/image/Dockerfile": "ARG BASE\nFROM $BASE\nRUN echo built >/origin\n",
    "shared/data/note": "shared\n",
    "task/memory.yaml": f"services: {{default: {{image: '{image}', build: {{additional_contexts: {{memory: /dev/shm}}}}}}}}",
}
for name, text in files.items():
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


async def refused(file, reason):
    try:
        await Backend.sample_init("task", file, {})
    except InvalidError as error:
        assert reason in str(error), error
    else:
        raise AssertionError(f"{file} was not refused")


async def main():
    await refused("task/compose.yaml", "outside the task's directory")
    await refused("task/memory.yaml", "needs /dev/shm")
    os.environ["PADDOCK_EVAL_DIRECTORIES"] = "shared"
    # A start that is given up leaves its builder running, and the next start joins it.
    async with AsyncClient() as client:
        given_up = asyncio.create_task(Backend.sample_init("task", "task/compose.yaml", {}))
        while not (builders := await client.sandboxes(labels={"harness": "inspect"}, states=["RUNNING"])):  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        given_up.cancel()
        await asyncio.wait([given_up])
        assert (await builders[0].refresh()).status == "RUNNING"
    services = await Backend.sample_init("task", "task/compose.yaml", {})
    try:
        assert set(services) == {"default", "extra"}, services
        seen = await services["default"].exec(["sh", "-c", "echo $TOKEN $OTHER $START; cat /origin"])
        assert seen.stdout == "listed default 12:30\nbuilt\n", seen
        assert await services["extra"].read_file("/data/note") == "shared\n"
    finally:
        await Backend.sample_cleanup("task", None, services, False)
    for subject in "your shell's OTHER", "NEVER_SET", "ignored: mem_limit":
        assert any(subject in line for line in warnings), warnings

    # The builder's Docker is wrapped, to record whether a login exists when the build starts.
    async with AsyncClient() as client, await client.create("docker", network=lease.policy(internet=True)) as box:
        spy = """#!/bin/sh
case "$*" in *--project-name=task*" build") { echo build; grep -rls auths /dev/shm /root /tmp /srv; } >>/var/tmp/seen ;; esac
exec /usr/bin/docker.real "$@"
"""
        await box.run(
            "mv /usr/bin/docker /usr/bin/docker.real && cat >/usr/bin/docker && chmod 755 /usr/bin/docker", user="root", stdin=spy, check=True
        )
        builder = compose.Compose(box, _project("task/compose.yaml", {}))
        await builder.load(to_build=True)
        await builder.fetch_images()
        assert (seen := (await box.run("cat /var/tmp/seen")).stdout) == "build\n", seen


asyncio.run(main())
