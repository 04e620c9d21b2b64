"""Inspect's self-check for sandbox providers, on the backend TEST_BACKEND with the Compose file TEST_COMPOSE."""

import os

import pytest_asyncio
from inspect_ai.util._sandbox.registry import registry_find_sandboxenv
from inspect_ai.util._sandbox.self_check import *  # noqa: F403


@pytest_asyncio.fixture(scope="module")
async def sandbox_env():
    backend, config = registry_find_sandboxenv(os.environ["TEST_BACKEND"]), os.environ["TEST_COMPOSE"]
    await backend.task_init("self-check", config)
    environments = await backend.sample_init("self-check", config, {})
    yield environments["default"]
    await backend.sample_cleanup("self-check", config, environments, False)
    await backend.task_cleanup("self-check", config, True)
