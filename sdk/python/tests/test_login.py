import os
import subprocess
from pathlib import Path

import pytest
from support import Relay

from paddock_sandbox import AuthError, Client, InvalidError, UnavailableError


def test_the_login_of_the_cli(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, relay: Relay) -> None:
    address, login = f"http://{os.environ['PADDOCK_MASTER_LISTEN']}", tmp_path / "paddock" / "login.json"
    monkeypatch.delenv("PADDOCK_DATA_DIR")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    subprocess.run([os.environ["TEST_PADDOCK"], "login", address], check=True)
    monkeypatch.delenv("PADDOCK_API_KEY")
    assert Client().queue() == Client(address.upper() + "/").queue() == []
    with pytest.raises(AuthError):
        Client(relay.address).queue()  # the key is not sent to another address
    with pytest.raises(AuthError):
        Client(api_key="wrong").queue()
    for encoding in ("utf-8-sig", "utf-16"):
        login.write_text(login.read_text("utf-8-sig"), encoding, newline="\r\n")
        assert Client().queue() == []
    login.write_text("{")
    with pytest.raises(InvalidError, match="paddock login"):
        Client()


def test_a_key_leaves_the_machine_without_tls_only_by_agreement(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(InvalidError, match="PADDOCK_INSECURE_HTTP"):
        Client("http://paddock.invalid")
    monkeypatch.setenv("PADDOCK_INSECURE_HTTP", "true")
    Client("http://paddock.invalid").close()  # It sends nothing.


def test_the_local_server(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.delenv("PADDOCK_API_KEY")
    monkeypatch.setenv("HTTP_PROXY", "http://127.0.0.1:1")
    assert Client().queue() == []
    monkeypatch.setenv("PADDOCK_DATA_DIR", str(tmp_path))
    with pytest.raises(UnavailableError, match="paddock login"):
        Client()


@pytest.mark.parametrize(("address", "key"), [("127.0.0.1:1", "k"), ("http://u:hidden@127.0.0.1:1", "k"), ("http://127.0.0.1:1", "a\nhidden")])
def test_bad_settings_are_not_repeated(address: str, key: str) -> None:
    with pytest.raises(InvalidError) as failed:
        Client(address, key)
    assert "hidden" not in str(failed.value)


def test_an_address_without_a_server() -> None:
    with pytest.raises(UnavailableError, match="127.0.0.1:1"):
        Client("http://127.0.0.1:1").create("base")
