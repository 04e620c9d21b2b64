"""What commands produce."""

import re
from dataclasses import dataclass, field
from typing import Literal

# Control characters other than the tab and the line feed, and the characters that change the direction of text.
_UNPRINTABLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def printable(text: str) -> str:
    """Escapes the characters with which a sandbox could control the terminal that shows its text."""
    return _UNPRINTABLE.sub(lambda match: ascii(match[0])[1:-1], text)


@dataclass(frozen=True)
class Output:
    """A piece of a command's output. It may end within a line or a character."""

    stream: Literal["stdout", "stderr"]
    data: bytes


@dataclass(frozen=True, kw_only=True)
class Result:
    """How a command ended, and the output that was not read from it before."""

    exit_code: int
    """After a signal, 128 plus its number, as in a shell."""
    stdout_bytes: bytes = field(repr=False)
    stderr_bytes: bytes = field(repr=False)
    truncated: bool = False
    """A stream exceeded `max_output`, and only its end was kept."""
    signal: str = ""
    reason: str = ""
    """Why it was killed, if known. It starts with a keyword such as "oom"."""

    @property
    def stdout(self) -> str:
        """Standard output as UTF-8, with invalid bytes replaced."""
        return self.stdout_bytes.decode(errors="replace")

    @property
    def stderr(self) -> str:
        """Standard error as UTF-8, with invalid bytes replaced."""
        return self.stderr_bytes.decode(errors="replace")
