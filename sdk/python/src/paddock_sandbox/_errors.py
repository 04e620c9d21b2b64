"""Exceptions, and how the server's errors map to them."""

from collections.abc import Mapping
from typing import Any

from ._output import Result, printable
from ._remedies import for_python


class PaddockError(Exception):
    """A failed call. Compare `code`, which docs/faults.md lists; the texts may change between releases."""

    _without_effect = False  # the request was never sent, or the master refused its only attempt

    def __init__(self, code: str, message: str, remedy: str = "", cause: str = "", retryable: bool = False) -> None:
        super().__init__(code, message)
        self.code: str = code
        self.message: str = message
        self.remedy: str = remedy
        self.cause: str = cause
        self.retryable: bool = retryable

    def __str__(self) -> str:
        cause = f": {self.cause}" if self.cause not in self.message else ""
        return printable(f"{self.message}{cause} [{self.code}]" + (f"; remedy: {self.remedy}" if self.remedy else ""))


class InvalidError(PaddockError):
    """The request is malformed, or asks for something that is not supported."""


class InvalidTypeError(InvalidError, TypeError):
    """An argument has a type that the call does not accept."""


class AuthError(PaddockError):
    """The key is missing or invalid, or lacks a permission."""


class NotFoundError(PaddockError):
    """The sandbox, file or other object does not exist, or no longer does."""


class ConflictError(PaddockError):
    """The object's state does not allow the request."""


class CapacityError(PaddockError):
    """The hosts, a quota or a queue have no room."""


class UnavailableError(PaddockError):
    """The server, or something that it needs, did not respond."""


class BuildError(PaddockError):
    """A build or a commit failed."""


class CommandError(PaddockError):
    """A command failed although `check` was set, or some of its output was lost."""

    result: Result


class CommandTimeoutError(CommandError):
    """A command was killed at its timeout. `result` has its output until then."""


class WaitTimeoutError(PaddockError):
    """A command did not end, or a port did not open, in the time that the call was to wait. Nothing was stopped."""


_BY_STATUS: dict[int, type[PaddockError]] = {
    **dict.fromkeys((400, 405, 410, 413, 428), InvalidError),
    **dict.fromkeys((401, 403), AuthError),
    404: NotFoundError,
    409: ConflictError,
    429: CapacityError,
    503: UnavailableError,
}

# An error within a stream has no HTTP status. These are the codes that streams report.
STREAM_STATUS = {
    **dict.fromkeys(("invalid_input", "unsupported"), 400),
    "unauthenticated": 401,
    **dict.fromkeys(("not_found", "sandbox_not_found", "sandbox_gone", "command_not_found", "file_not_found"), 404),
    **dict.fromkeys(("state_conflict", "sandbox_not_ready", "sandbox_disk_full", "command_lost", "port_not_open", "port_loopback_only"), 409),
    **dict.fromkeys(("quota_exceeded", "queue_full", "wait_expired"), 429),
}


def from_detail(detail: Mapping[str, Any], status: int = 0) -> PaddockError:
    code, retryable = str(detail.get("code", "internal")), bool(detail.get("retryable"))
    if code == "no_capacity":  # its status is that of an outage
        status = 429
    kind = _BY_STATUS.get(status or STREAM_STATUS.get(code, 503 if retryable else 500), PaddockError)
    return kind(code, detail.get("message", "").removesuffix(f": {code}"), for_python(detail.get("remedy", "")), detail.get("cause", ""), retryable)


def invalid(message: str, remedy: str) -> InvalidError:
    return InvalidError("invalid_input", message, remedy)


def wrong_type(subject: str, accepted: str, found: str) -> InvalidError:
    """Returns an error that is also a `TypeError`."""
    return InvalidTypeError("invalid_input", f"{subject} must be {accepted}, not {found}")


def unavailable(message: str, cause: object = "", remedy: str = "check the address, and that the master is running") -> UnavailableError:
    text = str(cause) or (type(cause).__name__ if cause else "")
    return UnavailableError("peer_unavailable", message, remedy, text, True)
