"""Records or replays the downloads of a trial's sandbox, and keeps a download that did not work from deciding a score."""

import asyncio
import hashlib
import math
import random
import re
import time
import uuid
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from .. import _recordings, models
from .._client import AsyncClient
from .._errors import ConflictError, NotFoundError, PaddockError, invalid
from .._http import Json
from .._output import printable
from .._sandbox import AsyncSandbox
from .lease import policy
from .once import find

_LONGEST_MERGE_WAIT = 3600
_NAMED_MISSES = 5  # in an error's message

# The index comes last, so that it never names a body that the volume lacks. It belongs to the egress proxy's user.
_MERGE = """set -e
trap 'rm -f /to/.new' EXIT
cd /from
for body in *; do
    case $body in *.jsonl | '*') continue ;; esac
    cmp -s "$body" "/to/$body" || { cp "$body" /to/.new; chmod 644 /to/.new; mv /to/.new "/to/$body"; }
done
if [ -e "$1" ]; then cp "$1" /to/.new; else : >/to/.new; fi
chmod 644 /to/.new
chown 65534 /to/.new
sync /to/.new
mv /to/.new "/to/$1"
"""


def task_name(text: str) -> str:
    """Returns the name of a task in a recording. Different texts get different names."""
    name = re.sub(r"[^A-Za-z0-9._-]+", "-", text).lstrip("._-")[:110]
    return name if name and name == text else f"{name or 'task'}-{hashlib.sha256(text.encode(errors='replace')).hexdigest()[:12]}"


class Frozen:
    """The recording of one sandbox. A volume has one writer, so each sandbox records into a volume of its own, which `finish` merges."""

    def __init__(self, mount: models.NamedVolumeMount, task: str) -> None:
        self._mount, self._task = mount, task
        self._scratch = self._merger = ""
        self._before_tests: Counter[tuple[str, str]] = Counter()
        self._problems: list[Json] = []
        self._dropped = 0

    @classmethod
    def of(cls, record: str | None, replay: str | None, live: Sequence[str], task: str) -> "Frozen | None":
        """Returns None if the options name no recording."""
        if ":" in (record or replay or ""):
            raise invalid("an evaluation names the tasks of its recording itself", "give only the volume, and for a replay perhaps @VERSION")
        mount = _recordings.mount(record, replay, live)
        if not mount:
            return None
        name = task_name(task)
        return cls(replace(mount, downloads=models.Downloads(task=name, live=list(live))), name)

    @property
    def records(self) -> bool:
        return not self._mount.read_only

    async def volumes(self, client: AsyncClient, disk: int) -> list[models.NamedVolumeMount]:
        """Returns the mounts of the sandbox, which has `disk` MiB. Call `finish` afterwards, even if this fails."""
        if not self.records:
            return [self._mount]
        self._merger = await find(client, "base") or ""
        if not self._merger:
            remedy = "run `paddock tpl starter base`, and `paddock tpl share base` for other tenants"
            raise NotFoundError("template_not_found", "recording an evaluation needs the template base", remedy)
        size = min(await _recordings.provide_volume(client._http, self._mount.name) >> 20, max(disk, 16))
        self._scratch = f"{self._mount.name[:100]}.part-{uuid.uuid4().hex[:12]}"
        await client.create_volume(self._scratch, f"{size}Mi")
        return [replace(self._mount, name=self._scratch)]

    async def read_log(self, box: AsyncSandbox) -> None:
        """Fetches the downloads that have not worked so far, and raises an error if the recording or its log is at fault."""
        log = await box._http.get("/cube/sandbox/egress", host_outage=True, sandbox_id=box.id)
        earlier = self._misses()
        self._problems, self._dropped = [entry for entry in log.get("entries") or () if entry.get("download")], log.get("dropped", 0)
        if failed := [_key(entry) for entry in self._problems if entry["download"] != "missed"]:
            raise self._error("did not work", failed, "run the trial again; if the recording is damaged, record the task again")
        if earlier - self._misses():
            self._dropped = self._dropped or 1

    def _misses(self) -> Counter[tuple[str, str]]:
        counts: Counter[tuple[str, str]] = Counter()
        for entry in self._problems:
            counts[_key(entry)] += entry["count"]
        return counts

    async def begin_tests(self, box: AsyncSandbox) -> None:
        """Excuses the misses so far: an agent may ask for anything. A recording excuses none, because its solution needed them."""
        await self.read_log(box)
        self._before_tests = Counter() if self.records else self._misses()

    def doubt(self) -> PaddockError | None:
        """Returns the error for a trial that has not passed, if the log as last read says that a download may be the cause."""
        if misses := list(self._misses() - self._before_tests):
            return self._error("lacks downloads of a trial that failed", misses, "record the task again, or make those domains live")
        if self._dropped:
            return self._error("may lack downloads of a trial that failed", [("the egress log", "it is incomplete")], "run the trial again")
        return None

    def _error(self, what: str, causes: list[tuple[str, str]], remedy: str) -> PaddockError:
        listed = "; ".join(f"{subject} ({reason})" if subject else reason for subject, reason in causes[:_NAMED_MISSES])
        more = f"; and {len(causes) - _NAMED_MISSES} more" if len(causes) > _NAMED_MISSES else ""
        return ConflictError("state_conflict", printable(f"the recording {self._mount.name} {what}: {listed}{more}"), remedy)

    def report(self, box: AsyncSandbox) -> Json:
        """Describes the recording and its misses, for the trial's results."""
        version = next((mount.version for mount in box.info.named_volumes if mount.downloads), None)
        misses = [{"url": subject, "reason": reason, "count": count} for (subject, reason), count in self._misses().items()]
        mode = "record" if self.records else "replay"
        return {"mode": mode, "volume": self._mount.name, "version": version, "task": self._task, "misses": misses}

    async def finish(self, client: AsyncClient, complete: bool) -> None:
        """Replaces the task in the recording if the run is `complete`, and removes the sandbox's volume. The sandbox must be gone."""
        if not self._scratch:
            return
        try:
            if complete:
                await self._merge(client)
        finally:
            with suppress(NotFoundError):
                await client.delete_volume(self._scratch)
            self._scratch = ""

    async def _merge(self, client: AsyncClient) -> None:
        """The task's own template could change the downloads of other tasks, so the sandbox has the operator's."""
        mounts = [
            models.NamedVolumeMount(name=self._scratch, path="/from", read_only=True),  # so that the two volumes can be on different hosts
            models.NamedVolumeMount(name=self._mount.name, path="/to"),
        ]
        deadline = time.monotonic() + _LONGEST_MERGE_WAIT
        while True:
            try:
                box = await client.create(
                    self._merger, wait=_LONGEST_MERGE_WAIT, timeout=600, throwaway=True, idle_pause=math.inf, network=policy(), volumes=mounts
                )
                break
            except ConflictError as error:
                if error.code != "volume_in_use" or time.monotonic() > deadline:
                    raise
            await asyncio.sleep(random.uniform(0.5, 2))
        async with box:
            result = await box.run(["/bin/sh", "-c", _MERGE, "sh", f"{self._task}.jsonl"], user="root")
        if result.exit_code:
            cause = (f"the task {self._task}", result.stderr.strip()[-500:])
            raise self._error("could not be extended", [cause], "if its volume is full, create a larger one and record again")


def _key(entry: Json) -> tuple[str, str]:
    destination = f"{entry['name']}:{entry['port']}" if entry["name"] else ""
    return entry.get("url") or destination, entry.get("reason", "")
