"""Jupyter's messages as the lines of a response to /execute."""

import contextlib
import json
import re
import time
from typing import Any

Event = dict[str, Any]

FIELDS = {
    "text/plain": "text",
    "text/html": "html",
    "text/markdown": "markdown",
    "text/latex": "latex",
    "image/svg+xml": "svg",
    "image/png": "png",
    "image/jpeg": "jpeg",
    "application/pdf": "pdf",
    "application/json": "json",
    "application/javascript": "javascript",
    "application/vnd.paddock.table+json": "data",
    "application/vnd.paddock.chart+json": "chart",
}
# The kernels of R and Java send these as text, because their encoders would round numbers and drop nulls.
ENCODED_FIELDS = {"application/vnd.paddock.json-text": "json", "application/vnd.paddock.table-text": "data"}
COLOR = re.compile(r"\x1b\[[0-9;]*m")


def error_event(name: str, value: str, traceback: str = "") -> Event:
    return {"type": "error", "name": name, "value": value, "traceback": traceback}


def result_event(formats: dict[str, Any], main: bool) -> Event:
    event: Event = {"type": "result", "is_main_result": main}
    for media_type, value in formats.items():
        if media_type in FIELDS:
            event[FIELDS[media_type]] = value
        elif media_type in ENCODED_FIELDS:
            with contextlib.suppress(TypeError, ValueError, RecursionError):
                event[ENCODED_FIELDS[media_type]] = json.loads(value)
        else:
            event.setdefault("extra", {})[media_type] = value
    text = event.get("text")
    if isinstance(text, str) and len(text) > 1 and text[0] == text[-1] and text[0] in "'\"":
        event["text"] = text[1:-1]  # the SDKs expect a string without its quotes
    return event


def translate(kind: str, content: dict[str, Any]) -> Event | None:
    match kind:
        case "stream":
            return {"type": content["name"], "text": content["text"], "timestamp": time.time_ns()}
        case "execute_result" | "display_data":
            return result_event(content["data"], kind == "execute_result")
        case "error":
            return error_event(content["ename"], content.get("evalue", ""), COLOR.sub("", "\n".join(content["traceback"])))
        case "execute_input":
            return {"type": "number_of_executions", "execution_count": content["execution_count"]}
    return None
