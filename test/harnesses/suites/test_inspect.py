"""Inspect's self-check for sandbox providers, through inspect-sandboxes."""

import e2b
import pytest_asyncio
from inspect_ai.util._sandbox.self_check import *  # noqa: F403
from inspect_sandboxes.e2b._single_env import E2BSingleServiceEnvironment


@pytest_asyncio.fixture
async def sandbox_env():
    sandbox = await e2b.AsyncSandbox.create(timeout=600)
    yield E2BSingleServiceEnvironment(sandbox)
    await sandbox.kill()
