"""The cards that a task asks for."""

import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from .._errors import InvalidError, invalid

_IDLE_PAUSE = 0.5  # seconds; a model needs longer than this for any answer
_CAPABILITIES = {"gpu", "nvidia", "compute", "utility"}
_VARIABLE = "PADDOCK_EVAL_SHARE_GPUS"


def _shared_by_default() -> bool:
    text = os.environ.get(_VARIABLE, "")
    if text.lower() not in ("", "0", "false", "1", "true"):
        raise invalid(f"{_VARIABLE} is {text!r}, which is neither true nor false", "set it to 1, or unset it")
    return text.lower() in ("1", "true")


@dataclass(frozen=True)
class GPUs:
    """A sandbox whose cards are `shared` gives them up while its agent waits for the model."""

    count: int
    types: Sequence[str] = ()
    shared: bool = field(default_factory=_shared_by_default)

    @property
    def idle_pause(self) -> float | None:
        return _IDLE_PAUSE if self.shared else None


def refuse_nested(who: str) -> InvalidError:
    message = f"{who} needs a GPU, but it would run under Docker in its sandbox, where there is none"
    return InvalidError("unsupported", message, "use a single container with a Dockerfile or an image, or run the task elsewhere")


def requests_of(service: Mapping[str, Any]) -> list[Any]:
    """Returns the requests for devices that a Compose service makes, in any of its three ways."""
    reserved = service.get("deploy", {}).get("resources", {}).get("reservations", {}).get("devices") or []
    short = [{}] if service.get("gpus") == "all" else service.get("gpus") or []
    return [*reserved, *short] or ([{}] if service.get("runtime") == "nvidia" else [])


def of_service(name: str, service: Mapping[str, Any]) -> GPUs | None:
    """A request for all cards gets one, because a sandbox has no machine of its own whose cards it could take."""
    if not (requests := requests_of(service)):
        return None

    def refuse(what: str, remedy: str) -> InvalidError:
        return InvalidError("unsupported", f"service {name} {what}", remedy)

    request = requests[0]
    options = request.get("options") or {}
    if len(requests) > 1:
        raise refuse("has several requests for devices", "make one request, with a count")
    if (request.get("driver") or "nvidia") != "nvidia" or not _CAPABILITIES.issuperset(request.get("capabilities") or ()):
        raise refuse("needs a device other than an NVIDIA card for computing", "run the task elsewhere")
    if request.get("device_ids"):
        raise refuse("names its cards with device_ids, but Paddock chooses them", "use count instead")
    if set(options) - {"type"}:
        raise refuse("has options for its cards other than type", "leave them out")
    if not re.fullmatch(r"all|-1|\d+", count := str(request.get("count", "all"))):
        raise refuse(f"asks for {count} cards, but Paddock assigns only whole ones", "pass a number such as 1")
    types = [part.strip() for part in re.split("[,|]", options.get("type", "")) if part.strip()]
    return GPUs(1 if count in ("all", "-1") else int(count), types) if count != "0" else None
