"""The options that make a sandbox record its downloads in a volume, or replay them."""

from collections.abc import Sequence
from contextlib import suppress

from . import models
from ._errors import NotFoundError, invalid
from ._http import Repeat, Transport

_DEFAULT_TASK = "default"
_VOLUME_BYTES = 10 << 30


def mount(record: str | None, replay: str | None, live: Sequence[str] | None) -> models.NamedVolumeMount | None:
    """Parses `record`, which is VOLUME[:TASK], or `replay`, which is VOLUME[@VERSION][:TASK]."""
    if record is not None and replay is not None:
        raise invalid("record and replay cannot be combined", "record first, and replay afterwards")
    if (text := replay if record is None else record) is None:
        if live:
            raise invalid("live domains need a recording", "also set record or replay")
        return None
    volume, has_task, task = text.partition(":")
    name, has_version, version = volume.partition("@")
    if not name or (has_task and not task) or (has_version and (record or not version)):
        raise invalid(f"{text!r} does not name a recording", "write record as VOLUME[:TASK], and replay as VOLUME[@VERSION][:TASK]")
    downloads = models.Downloads(task=task or _DEFAULT_TASK, live=list(live or ()), internet_by_default=True)
    return models.NamedVolumeMount(name=name, path="", read_only=record is None, version=version or None, downloads=downloads)


async def provide_volume(http: Transport, name: str) -> int:
    """Creates the volume of a recording unless it exists, and returns its size."""
    with suppress(NotFoundError):
        return int((await http.get("/cube/volume", name=name))["volume"]["size_bytes"])
    await http.post("/cube/volume", {"name": name, "size_bytes": _VOLUME_BYTES}, Repeat.ORDERED)
    return _VOLUME_BYTES
