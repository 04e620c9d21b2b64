"""Lets one test run with the SDK's sync or async classes. The Go test chooses in the environment."""

import asyncio
import inspect
import os
import time
import unittest
import uuid

import e2b

ASYNC = os.environ["E2B_TEST_FLAVOR"] == "async"
PATIENCE = 300  # seconds, which a slow machine does not reach

client = e2b.E2B(request_timeout=PATIENCE)
Sandbox = client.AsyncSandbox if ASYNC else client.Sandbox
Secret = client.AsyncSecret if ASYNC else client.Secret
Template = client.AsyncTemplate if ASYNC else client.Template
Volume = client.AsyncVolume if ASYNC else client.Volume


async def do(result):
    """Returns the result of a sync or async call."""
    return await result if inspect.isawaitable(result) else result


def unique():
    return f"p{uuid.uuid4().hex[:8]}"


async def run(sandbox, command, **options):
    return (await do(sandbox.commands.run(command, timeout=PATIENCE, **options))).stdout.strip()


async def pages(paginator):
    found = []
    while paginator.has_next:
        found.append(await do(paginator.next_items()))
    return found


async def until(holds):
    deadline = time.monotonic() + PATIENCE
    while not await do(holds()):
        assert time.monotonic() < deadline, "timed out"
        await asyncio.sleep(0.1)


class Case(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)  # it reports every sync call as slow

    async def create(self, template="base", **options):
        """Creates a sandbox that is killed when the test ends."""
        sandbox = await do(Sandbox.create(template, timeout=4 * PATIENCE, **options))

        async def kill():
            await do(sandbox.kill())

        self.addAsyncCleanup(kill)
        return sandbox
