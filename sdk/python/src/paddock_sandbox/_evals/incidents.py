"""Decides from the server's list of incidents whether a trial's bad score can be trusted."""

import time
from collections.abc import Sequence
from dataclasses import asdict
from datetime import datetime, timedelta

from .. import models
from .._errors import ConflictError, PaddockError
from .._http import Json
from .._output import Result, printable
from .._sandbox import AsyncSandbox

_NAMED = 5  # incidents in an error's message
_REMEDIES = {
    "memory_limit": "give the task more memory",
    "process_limit": "give the task more memory",
    "disk_limit": "give the task more storage",
    "download_missed": "record the task again, or make those domains live",
    "download_failed": "run the trial again; if the recording is damaged, record the task again",
}


class Incidents:
    """The incidents of one sandbox, as they were last read."""

    def __init__(self, box: AsyncSandbox) -> None:
        self._box, self._revision = box, 0
        self._list: Sequence[models.Incident] = ()
        self._incomplete = ""
        self._tests_began: float | None = None
        self._in_tests: Sequence[models.Incident] = ()

    def begin_tests(self) -> None:
        self._tests_began = time.monotonic()

    async def read(self) -> None:
        """This waits through an outage."""
        found = await self._box.incidents()
        self._list, self._incomplete = found.incidents, found.incomplete or ""
        if self._tests_began is not None:  # The times are those of the host's clock, which may differ from this machine's.
            began = datetime.fromisoformat(found.now) - timedelta(seconds=time.monotonic() - self._tests_began)
            self._in_tests = [incident for incident in self._list if datetime.fromisoformat(incident.last_at) >= began]

    async def follow(self, result: Result) -> None:
        """Reads the list if the end of a command says that it has changed."""
        if result.incident_revision != self._revision:
            await self.read()
            self._revision = result.incident_revision

    def doubt(self, *, excuse_agent: bool) -> PaddockError | None:
        """Returns the error for a trial that has not passed, if an incident may be the cause.

        An agent may ask for any download, so with `excuse_agent` a miss counts only if it has happened during the tests.
        """
        causes = [each for each in self._list if each.kind != "download_missed" or not excuse_agent or each in self._in_tests]
        if causes:
            listed = "; ".join(": ".join(filter(None, (each.kind, each.subject, each.detail))) for each in causes[:_NAMED])
            listed += f"; and {len(causes) - _NAMED} more" if len(causes) > _NAMED else ""
            remedy = _REMEDIES.get(causes[0].kind, "run the trial again")
        elif self._incomplete:
            listed, remedy = f"its list of incidents is incomplete, because {self._incomplete}", "run the trial again"
        else:
            return None
        return ConflictError(
            "state_conflict", printable(f"the trial has not passed, but Paddock disturbed its sandbox {self._box.id}: {listed}"), remedy
        )

    def report(self) -> Json:
        """Returns the list for the trial's results."""
        return {"incidents": [asdict(incident) for incident in self._list], "incidents_incomplete": self._incomplete or None}
