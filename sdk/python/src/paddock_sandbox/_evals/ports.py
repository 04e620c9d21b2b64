"""The ports of an allowed name. Harbor's Docker backend opens all of them for HTTP and TLS, and Paddock only those that are listed."""

import ipaddress
from collections.abc import Iterable
from fnmatch import fnmatchcase

from .._errors import InvalidError
from .._http import Json

ALWAYS_OPEN = (80, 443)
_NOT_FOR_THE_WEB = (22, 53, 9418)  # Docker's backend blocks SSH, DNS and Git's own protocol too.


def names_among(hosts: Iterable[str]) -> list[str]:
    """Leaves out addresses and networks, which open all of their ports."""
    return [host for host in hosts if not _is_address(host)]


def _is_address(host: str) -> bool:
    try:
        ipaddress.ip_network(host, strict=False)
    except ValueError:
        return False
    return True


def doubt(blocked: Iterable[Json], allowed_names: Iterable[str]) -> InvalidError | None:
    """Returns an error for a blocked connection that the task's own policy allows, because its loss could decide the score."""
    for connection in blocked:
        name, port = connection["name"], connection["port"]
        is_web_port = connection["protocol"] == "tcp" and port not in (*ALWAYS_OPEN, *_NOT_FOR_THE_WEB)
        if is_web_port and any(fnmatchcase(name, allowed.lower().rstrip(".")) for allowed in allowed_names):
            message = f"the task connected to port {port} of {name}, but an allowed name opens only ports 80 and 443"
            return InvalidError("unsupported", message, f"pass --ek allowed_ports={port}, or --ek allowed_ports=443 to keep the port closed")
    return None
