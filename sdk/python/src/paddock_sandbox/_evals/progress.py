"""Tells a trial's log what the start of its environment is doing."""

import logging
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from .._output import printable
from .._tasks import log

_LONGEST_LINE = 2000
_REPLAYED_LINES = 100


class Progress:
    """The log of one start, or of a build that several starts share. `waits_for` completes the sentence "It is waiting for"."""

    def __init__(self, logger: logging.Logger | None = None) -> None:
        self.waits_for = "Paddock's server"
        self._logger = logger
        self._followers: list[Progress] = []
        self._recent: deque[tuple[int, str]] = deque(maxlen=_REPLAYED_LINES)

    def note(self, text: str, level: int = logging.DEBUG) -> None:
        """Logs a line, which may come from an untrusted build."""
        text = printable(text[:_LONGEST_LINE])
        self._recent.append((level, text))
        if self._logger:
            self._logger.log(level, "%s", text)
        for follower in self._followers:
            follower.note(text, level)

    @property
    def recent_lines(self) -> list[str]:
        return [text for _, text in self._recent]

    def wait_for(self, subject: str, *, quietly: bool = False) -> None:
        if subject != self.waits_for and not quietly:
            self.note(f"Waiting for {subject}")
        self.waits_for = printable(subject[:_LONGEST_LINE])
        for follower in self._followers:
            follower.wait_for(subject, quietly=True)

    @contextmanager
    def followed_by(self, follower: "Progress") -> Iterator[None]:
        """Passes the recent lines, and then each new one, to the follower."""
        for level, text in self._recent:
            follower.note(text, level)
        follower.wait_for(self.waits_for, quietly=True)
        self._followers.append(follower)
        try:
            yield
        finally:
            self._followers.remove(follower)

    @contextmanager
    def as_current(self) -> Iterator[None]:
        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)


_current: ContextVar[Progress | None] = ContextVar("progress", default=None)


def warn(lines: Iterable[str]) -> None:
    """Adds warnings to the trial's log."""
    for line in lines:
        current().note(line, logging.WARNING)


def current() -> Progress:
    """Returns the progress of the start that the caller works for. Outside a start, lines go to the SDK's logger."""
    return _current.get() or Progress(log)
