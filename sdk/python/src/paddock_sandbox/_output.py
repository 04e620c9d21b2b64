"""What commands produce."""

import codecs
import re
from dataclasses import dataclass, field
from typing import Any, Literal

Stream = Literal["stdout", "stderr"]

_LONGEST_LINE = 1 << 20
_SHOWN = 2000  # This many characters of each stream appear in an error or a repr.
_SHOWN_IN_NOTEBOOK = 20_000

# Control characters other than the tab and the line feed, and the characters that change the direction of text.
_UNPRINTABLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def printable(text: str) -> str:
    """Escapes the characters with which a sandbox could control the terminal that shows its text."""
    return _UNPRINTABLE.sub(lambda match: ascii(match[0])[1:-1], text)


def tail(data: bytes, characters: int = _SHOWN) -> str:
    text = data[-4 * characters - 4 :].decode(errors="replace")
    return text if len(text) <= characters else "..." + text[-characters:]


def unfinished_character(data: bytes) -> bytes:
    """Returns the bytes at the end of data that only begin a character."""
    end = data[-3:]
    return end[codecs.utf_8_decode(end, "replace", False)[1] :]


@dataclass(frozen=True)
class Output:
    """A piece of a command's output. Its `data` may end within a line or a character."""

    stream: Literal["stdout", "stderr"]
    data: bytes

    @property
    def text(self) -> str:
        """The piece as UTF-8, with invalid bytes replaced. A character that is split between two pieces belongs to the second."""
        return codecs.utf_8_decode(vars(self).get("_begun", b"") + self.data, "replace", False)[0]

    def _continue(self, begun: bytes) -> bytes:
        """Records the character that the stream's previous piece has begun, and returns the one that this piece begins."""
        if begun:
            vars(self)["_begun"] = begun
        return unfinished_character(begun + self.data[-3:] if len(self.data) < 3 else self.data)


class Line(str):
    """A line of a command's output as text, without its line ending."""

    stream: Literal["stdout", "stderr"]
    _data: bytes


def _line(stream: Stream, data: bytes) -> Line:
    line = Line(data[:-1].removesuffix(b"\r") if data.endswith(b"\n") else data, "utf-8", "replace")
    line.stream, line._data = stream, data
    return line


class LineSplitter:
    """Regroups pieces of output into lines. It splits a line that exceeds 1 MiB."""

    def __init__(self) -> None:
        self._unfinished: dict[Stream, bytearray] = {"stdout": bytearray(), "stderr": bytearray()}

    def add(self, output: Output) -> list[Line]:
        unfinished = self._unfinished[output.stream]
        unfinished += output.data
        lines: list[bytes] = []
        if b"\n" in output.data:
            *complete, rest = bytes(unfinished).split(b"\n")
            lines, unfinished[:] = [line + b"\n" for line in complete], rest
        if len(unfinished) > _LONGEST_LINE:
            piece = bytes(unfinished[:_LONGEST_LINE])
            lines.append(piece.removesuffix(unfinished_character(piece)))
            del unfinished[: len(lines[-1])]
        return [_line(output.stream, line) for line in lines]

    def flush(self) -> list[Line]:
        """Returns the lines that have no ending yet."""
        lines = [_line(stream, bytes(unfinished)) for stream, unfinished in self._unfinished.items() if unfinished]
        for unfinished in self._unfinished.values():
            unfinished.clear()
        return lines


@dataclass(frozen=True, kw_only=True, repr=False)
class Result:
    """How a command ended, and the output that was not read from it before."""

    exit_code: int
    """After a signal, 128 plus its number, as in a shell."""
    stdout_bytes: bytes = field(repr=False)
    stderr_bytes: bytes = field(repr=False)
    truncated: bool = False
    """Some output is missing, because a stream exceeded `max_output`, or because an attached command's was no longer kept."""
    signal: str = ""
    reason: str = ""
    """Why it was killed, if known. It starts with a keyword such as "oom"."""
    gpu_wait: float = 0
    """The seconds, rounded down, for which an idle sandbox has waited for a GPU before the command could start."""
    incident_revision: int = 0
    """0 while the sandbox's host has noticed no incident. It changes with each one."""

    @property
    def stdout(self) -> str:
        """Standard output as UTF-8, with invalid bytes replaced."""
        return self.stdout_bytes.decode(errors="replace")

    @property
    def stderr(self) -> str:
        """Standard error as UTF-8, with invalid bytes replaced."""
        return self.stderr_bytes.decode(errors="replace")

    def __repr__(self) -> str:
        shown = {"stdout": tail(self.stdout_bytes), "stderr": tail(self.stderr_bytes), "truncated": self.truncated}
        shown |= {"signal": self.signal, "reason": self.reason}
        return f"Result(exit_code={self.exit_code}{''.join(f', {name}={value!r}' for name, value in shown.items() if value)})"

    def _repr_pretty_(self, printer: Any, cycle: bool) -> None:
        """Shows the output in IPython and Jupyter as a terminal would, followed by the status."""
        streams = [tail(data, _SHOWN_IN_NOTEBOOK).replace("\r\n", "\n").removesuffix("\n") for data in (self.stdout_bytes, self.stderr_bytes) if data]
        printer.text(printable("\n".join([*streams, f"[the command {self._ending()}]"])))

    def _ending(self) -> str:
        ending = f"exited with status {self.exit_code}"
        return f"{ending} ({self.reason or f'signal: {self.signal}'})" if self.reason or self.signal else ending
