"""What commands produce."""

from dataclasses import dataclass, field
from typing import Literal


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
