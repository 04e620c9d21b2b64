"""Measures how long a trial has waited for a server that did not answer or for a GPU, so that this time does not decide a score."""

import math
import time

from .._errors import CapacityError, PaddockError, unavailable
from .._http import Interrupted, Repeat, Transport
from .._sandbox import AsyncSandbox

_HARMLESS = 5  # Outages of fewer seconds in all are not blamed for a timeout.
_LONGEST_PAUSE = 3  # Failures that are at most this many seconds apart belong to one outage.


class WatchedTransport(Transport):
    """`lost` is the sum of all outages in seconds. Requests and commands ask for their `patience` after each failed attempt."""

    lost = 0.0
    gpu_wait = 0.0  # the seconds in which any command has waited for a card
    _failed_at = _gpu_reported_at = -math.inf

    @property
    def in_outage(self) -> bool:
        return time.monotonic() - self._failed_at < _LONGEST_PAUSE

    def check_timeout(self) -> None:
        """Raises an error if outages or waits for a GPU may be the reason why a trial has run out of time."""
        if self.lost > _HARMLESS:
            raise unavailable(f"the trial ran out of time after Paddock had not answered for {self.lost:.0f} seconds")
        if self.gpu_wait:
            message = f"the trial ran out of time after it had waited for a GPU for {self.gpu_wait:.0f} seconds"
            raise CapacityError("no_capacity", message, "run fewer trials at once, or give the agent more time")

    def note_gpu_wait(self) -> None:
        now = time.monotonic()
        self.gpu_wait += min(1, now - self._gpu_reported_at)  # The reports of commands that wait together overlap.
        self._gpu_reported_at = now

    def patience(self, failure: Interrupted | PaddockError, repeat: Repeat, host_outage: bool = False) -> float:
        patience = super().patience(failure, repeat, host_outage)
        if patience:
            if self.in_outage:
                self.lost += time.monotonic() - self._failed_at
            self._failed_at = time.monotonic()
        return patience


def gpu_report(box: AsyncSandbox) -> dict[str, int]:
    """Returns what the report on a trial's sandbox says about its cards, if it has any."""
    return {"gpu_wait_seconds": round(box._http.gpu_wait)} if box.info.gpus and isinstance(box._http, WatchedTransport) else {}
