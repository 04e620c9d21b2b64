"""Finds the server and the key as the `paddock` command does."""

import codecs
import ipaddress
import json
import os
import ssl
import sys
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path
from urllib.parse import urlsplit

from ._errors import InvalidError, UnavailableError, invalid


@dataclass(frozen=True)
class Target:
    address: str
    key: str = field(repr=False)
    ca: str = field(repr=False)  # These certificates, in PEM, are trusted besides the system's.
    proxy: str = field(repr=False)  # Its URL may hold a password.

    @cached_property
    def tls(self) -> ssl.SSLContext | None:
        if self.address.startswith("http:"):
            return None
        context = ssl.create_default_context()
        if self.ca:
            context.load_verify_locations(cadata=self.ca)
        return context

    def __reduce__(self) -> tuple[object, ...]:
        return Target, (self.address, self.key, self.ca, self.proxy)


def read_text(path: Path) -> str:
    """Reads a file that a person may have saved, with any byte order mark and line ending."""
    data = path.read_bytes()
    try:
        text = data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
    except UnicodeError:
        raise invalid(f"{path} is not UTF-8 text", "save it as UTF-8") from None
    return text.replace("\r\n", "\n").replace("\r", "\n")


def _given(value: str | None, variable: str) -> str:
    return (value or os.environ.get(variable, "")).removeprefix("\ufeff").strip()


def _canonical(address: str) -> str:
    try:
        url = urlsplit(address)
        valid = url.scheme in ("http", "https") and url.hostname and url.port != 0 and "@" not in url.netloc and not url.query + url.fragment
    except ValueError:
        valid = False
    if not valid:  # the message omits the text, which may hold a password
        raise invalid("the master's address is not a valid URL", "use http://HOST:PORT or https://HOST:PORT")
    return f"{url.scheme}://{url.netloc.lower().removesuffix(':80' if url.scheme == 'http' else ':443')}{url.path.rstrip('/')}"


def _settings(path: Path) -> dict[str, str]:
    """Returns the content of a login or of a server's file for clients, or nothing if this user has none."""
    try:
        saved = json.loads(read_text(path))
        return {name: saved.get(name, "").strip() for name in ("api_key", "ca", "ca_file")} | {
            "address": _canonical(saved["address"].strip()),
            "insecure_http": "true" if saved.get("insecure_http") or path.name == "cli.json" else "",  # A server's own file is for its machine.
        }
    except OSError:
        return {}
    except (ValueError, AttributeError, KeyError, InvalidError):
        raise invalid(f"{path} is damaged", "run `paddock login URL` again") from None


def _login_file() -> Path:
    if sys.platform == "win32":
        base = os.environ.get("APPDATA", "")
    elif sys.platform == "darwin":
        base = os.path.expanduser("~/Library/Application Support")
    else:
        base = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")
    return Path(base, "paddock", "login.json")


def _saved(address: str) -> dict[str, str]:
    """Returns the settings for address, or for the default server. A saved key never goes to another server."""
    data_dir = os.environ.get("PADDOCK_DATA_DIR")
    files = [] if data_dir or os.environ.get("PADDOCK_CONFIG") else [_login_file()]
    for file in [*files, Path(data_dir or "/var/lib/paddock", "cli.json")]:
        try:
            saved = _settings(file)
        except InvalidError:
            if address:
                continue
            raise
        if saved and address in ("", saved["address"]):
            return saved
    return {}


def _checked_proxy(proxy: str) -> str:
    try:
        url = urlsplit(proxy)
        valid = url.scheme in ("http", "https") and url.hostname and url.port != 0 and not url.path.strip("/") + url.query + url.fragment
        valid = valid and "%" not in (url.hostname or "") and (url.username is None) == (url.password is None)
    except ValueError:
        valid = False
    if proxy and not (valid and proxy.isascii() and proxy.isprintable()):  # The message omits the text, which may hold a password.
        raise invalid("the proxy's address is not a valid URL", "set proxy= or PADDOCK_CLIENT_PROXY to http://HOST:PORT or https://HOST:PORT")
    return proxy


def _is_plain_remote(address: str) -> bool:
    """Says whether requests to a URL would leave this machine without TLS."""
    url = urlsplit(address)
    host = (url.hostname or "").removesuffix(".")
    try:
        is_loopback = ipaddress.ip_address(host).is_loopback
    except ValueError:
        is_loopback = f".{host}".endswith(".localhost")
    return url.scheme == "http" and not is_loopback


def find_target(address: str | None, api_key: str | None, ca_file: str | None, proxy: str | None = None) -> Target:
    address = _given(address, "PADDOCK_ADDRESS")
    address = address and _canonical(address)
    saved = _saved(address)
    address = address or saved.get("address")
    if not address:
        remedy = "run `paddock login URL`, set PADDOCK_ADDRESS and PADDOCK_API_KEY, or set PADDOCK_DATA_DIR to the data directory of a local server"
        raise UnavailableError("peer_unavailable", "no master address is configured", remedy)
    key = _given(api_key, "PADDOCK_API_KEY") or saved.get("api_key", "")
    if not (key.isascii() and key.isprintable()):
        raise invalid("the API key contains a line break or another invalid character", "pass the key alone, on one line")
    proxy = _checked_proxy(_given(proxy, "PADDOCK_CLIENT_PROXY"))
    if address.startswith("http:"):
        agreed = _given(saved.get("insecure_http"), "PADDOCK_INSECURE_HTTP").lower() in ("1", "true", "yes", "on")
        if not agreed and (_is_plain_remote(address) or _is_plain_remote(proxy)):
            message = "the server's address does not use TLS, so others on the network could read the API key"
            raise invalid(message, "use its https:// address; on a network that you trust, set PADDOCK_INSECURE_HTTP=true")
        return Target(address, key, "", proxy)
    ca_file = _given(ca_file, "PADDOCK_CA_FILE") or saved.get("ca_file", "")
    try:
        ca = (read_text(Path(ca_file)).encode("ascii", "ignore").decode() or "empty") if ca_file else saved.get("ca", "")
        target = Target(address, key, ca, proxy)
        _ = target.tls  # This reports a bad certificate now, and not at the first call.
    except (OSError, ValueError) as error:
        raise invalid(f"cannot use the CA of {ca_file or 'the login'}: {error}", "name a PEM file, such as the cluster's ca.crt") from None
    return target
