"""Needs a cluster with TLS."""

import json
import os
import subprocess
from pathlib import Path

import pytest
from support import IMAGE

from paddock_sandbox import Client, UnavailableError

pytestmark = pytest.mark.tls


def test_the_ca_comes_from_the_server_a_file_or_the_login(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    saved = json.loads(Path(os.environ["PADDOCK_DATA_DIR"], "cli.json").read_text())
    with Client().create(image=IMAGE, wait=600) as box:
        assert box.run("echo local").stdout == "local\n"
        monkeypatch.delenv("PADDOCK_DATA_DIR")
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        with pytest.raises(UnavailableError, match="CERTIFICATE_VERIFY_FAILED"):
            Client(saved["address"]).get(box.id)
        assert Client(saved["address"], ca_file=saved["ca_file"]).get(box.id).run("echo file").stdout == "file\n"
        subprocess.run([os.environ["TEST_PADDOCK"], "login", saved["address"], "--ca-file", saved["ca_file"]], check=True)
        assert Client().get(box.id).run("echo login").stdout == "login\n"
