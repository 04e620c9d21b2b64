"""Fixtures for the cluster that test/pythonsdk starts.

PADDOCK_DATA_DIR leads to the cluster, in which the image python:3.13 has only BusyBox. TEST_PYTHON_IMAGE has Python, TEST_PADDOCK is the CLI,
TEST_REPOSITORY a Git repository, and a request to TEST_RESTART_URL kills and restarts the server.
"""

import os
from collections.abc import Iterator

import pytest
from support import IMAGE, Relay

from paddock_sandbox import Client, Sandbox


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture(scope="session")
def client() -> Iterator[Client]:
    with Client() as client:
        yield client


@pytest.fixture(scope="session")
def box(client: Client) -> Iterator[Sandbox]:
    with client.create(image=IMAGE, wait=600) as box:
        yield box


@pytest.fixture
def relay() -> Iterator[Relay]:
    relay = Relay(os.environ["PADDOCK_MASTER_LISTEN"])
    yield relay
    relay.close()
