"""Measures how long a trial has waited for a server that did not answer, so that this time does not decide a score."""

import math
import time

from .._errors import PaddockError, unavailable
from .._http import Interrupted, Repeat, Transport

_HARMLESS = 5  # Outages of fewer seconds in all are not blamed for a timeout.
_LONGEST_PAUSE = 3  # Failures that are at most this many seconds apart belong to one outage.


class WatchedTransport(Transport):
    """`lost` is the sum of all outages in seconds. Requests and commands ask for their `patience` after each failed attempt."""

    lost = 0.0
    _failed_at = -math.inf

    @property
    def in_outage(self) -> bool:
        return time.monotonic() - self._failed_at < _LONGEST_PAUSE

    def check_timeout(self) -> None:
        """Raises an error if outages may be the reason why a trial has run out of time."""
        if self.lost > _HARMLESS:
            raise unavailable(f"the trial ran out of time after Paddock had not answered for {self.lost:.0f} seconds")

    def patience(self, failure: Interrupted | PaddockError, repeat: Repeat, host_outage: bool = False) -> float:
        patience = super().patience(failure, repeat, host_outage)
        if patience:
            if self.in_outage:
                self.lost += time.monotonic() - self._failed_at
            self._failed_at = time.monotonic()
        return patience
