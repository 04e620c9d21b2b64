import base64
import os
import socket
from collections.abc import Iterator

import pytest
from support import Relay

from paddock_sandbox import Client, InvalidError, Sandbox, UnavailableError

LOGIN = "me:p%40ss%2Fword"
UNREACHABLE = "http://127.0.0.1:1"  # Only the proxy knows that this means the master.


class Proxy(Relay):
    """An HTTP proxy that demands a login, and leads every request to the master."""

    def _greet(self, near: socket.socket, far: socket.socket) -> bool:
        head = b""
        while not head.endswith(b"\r\n\r\n") and (byte := near.recv(1)):
            head += byte
        if base64.b64encode(b"me:p@ss/word") not in head:
            near.sendall(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            return False
        near.sendall(b"HTTP/1.1 200 OK\r\n\r\n") if head.startswith(b"CONNECT") else far.sendall(head)
        return True


@pytest.fixture
def proxy() -> Iterator[str]:
    server = Proxy(os.environ["PADDOCK_MASTER_LISTEN"])
    yield server.address
    server.close()


def test_requests_and_commands_go_through_a_chosen_proxy(client: Client, box: Sandbox, proxy: str, monkeypatch: pytest.MonkeyPatch) -> None:
    key = client._inner._http.target.key
    monkeypatch.setenv("PADDOCK_CLIENT_PROXY", proxy.replace("//", f"//{LOGIN}@"))
    remote = Client(UNREACHABLE, key).get(box.id)
    assert remote.run("echo through").stdout == "through\n"
    remote._inner._http = Client(UNREACHABLE, key, retry_time=0, proxy=proxy.replace("//", "//me:wrong-secret@"))._inner._http
    for call in remote.refresh, lambda: remote.run("true"):
        with pytest.raises(UnavailableError, match="407.*proxy") as failed:
            call()
        assert "wrong-secret" not in str(failed.value)


def test_a_failed_connection_mentions_the_unused_variable(proxy: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HTTP_PROXY", proxy.replace("//", f"//{LOGIN}@"))
    with pytest.raises(UnavailableError, match="does not use HTTP_PROXY.*PADDOCK_CLIENT_PROXY"):
        Client(UNREACHABLE).sandboxes()


@pytest.mark.parametrize(
    "url", ["me:secret@proxy:3128", "socks5://me:secret@proxy", "http://me:secret@proxy/path", "http://secret@proxy", "http://me:secret@"]
)
def test_an_invalid_proxy_is_refused_without_its_password(url: str) -> None:
    with pytest.raises(InvalidError, match="proxy's address") as failed:
        Client(UNREACHABLE, proxy=url)
    assert "secret" not in str(failed.value)
