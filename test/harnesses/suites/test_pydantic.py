"""Pydantic AI's suite for workspace backends, through its E2B backend."""

import e2b
import pytest
from pydantic_ai.workspaces import conformance
from pydantic_ai_harness.e2b_sandbox import E2BSandboxBackend


@pytest.fixture
def anyio_backend():
    return "asyncio"


class TestPaddock(conformance.WorkspaceBackendSuite):
    @pytest.fixture
    def fresh_backend(self):
        backends = []

        def create():
            backends.append(E2BSandboxBackend(sandbox_timeout=600))
            return backends[-1]

        yield create
        for backend in backends:  # their timeout would only pause them
            if backend.ref:
                e2b.Sandbox.kill(backend.ref.id)

    @pytest.fixture
    def backend(self, fresh_backend):
        return fresh_backend()

    @pytest.fixture
    def attach_backend(self):
        return lambda ref: E2BSandboxBackend(ref=ref)

    @pytest.fixture
    def destroy_environment(self):
        async def destroy(backend):
            await e2b.AsyncSandbox.kill(backend.ref.id)

        return destroy
