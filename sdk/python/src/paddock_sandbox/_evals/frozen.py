"""Records or replays the downloads of a trial's sandbox."""

import hashlib
import re
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from .. import _recordings, models
from .._client import AsyncClient
from .._errors import NotFoundError, PaddockError, invalid
from .._http import Json
from .._sandbox import AsyncSandbox
from .once import find


def task_name(text: str) -> str:
    """Returns the name of a task in a recording. Different texts get different names."""
    name = re.sub(r"[^A-Za-z0-9._-]+", "-", text).lstrip("._-")[:110]
    return name if name and name == text else f"{name or 'task'}-{hashlib.sha256(text.encode(errors='replace')).hexdigest()[:12]}"


class Frozen:
    """The recording of one sandbox. A volume has one writer, so each sandbox records into a volume of its own, which `finish` merges."""

    def __init__(self, mount: models.NamedVolumeMount, task: str) -> None:
        self._mount, self._task = mount, task
        self._scratch = ""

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
        if not await find(client, "base"):  # The merge would fail only after the trial.
            remedy = "run `paddock tpl starter base`, and `paddock tpl share base` for other tenants"
            raise NotFoundError("template_not_found", "recording an evaluation needs the template base", remedy)
        size = min(await _recordings.provide_volume(client._http, self._mount.name), max(disk, 16) << 20)
        self._scratch = f"{self._mount.name[:100]}.part-{uuid.uuid4().hex[:12]}"
        return [replace(self._mount, name=self._scratch, size_bytes=size)]

    def report(self, box: AsyncSandbox) -> Json:
        """Describes the recording, for the trial's results."""
        version = next((mount.version for mount in box.info.named_volumes if mount.downloads), None)
        return {"mode": "record" if self.records else "replay", "volume": self._mount.name, "version": version, "task": self._task}

    async def finish(self, client: AsyncClient, complete: bool) -> None:
        """Replaces the task in the recording if the run is `complete`, and removes the sandbox's volume. The sandbox must be gone."""
        scratch, self._scratch = self._scratch, ""
        if not scratch:
            return
        if complete:
            try:
                await client.merge_volume(scratch, self._mount.name, self._task, replace=True)
            except PaddockError as error:
                command = f"paddock volume merge --replace {scratch} {self._mount.name} {self._task}"
                error.remedy = f"{error.remedy}; the trial's downloads remain in the volume {scratch}, and `{command}` adds them"
                raise
        with suppress(NotFoundError):
            await client.delete_volume(scratch)
