"""LangChain's suite for sandbox backends, through langchain-e2b."""

import e2b
import pytest
from langchain_e2b import E2BSandbox
from langchain_tests.integration_tests import sandboxes


class TestPaddock(sandboxes.SandboxIntegrationTests):
    @pytest.fixture(scope="class")
    def sandbox(self):
        with e2b.Sandbox.create(timeout=1800) as sandbox:
            yield E2BSandbox(sandbox=sandbox)
