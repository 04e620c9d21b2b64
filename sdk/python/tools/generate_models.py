"""Turns the schemas that the SDK uses, and those that they refer to, into dataclasses."""

import keyword
import re
import textwrap
from pathlib import Path
from typing import Any

import yaml

ROOTS = {
    "master": [
        "Sandbox",
        "Snapshot",
        "NamedVolume",
        "DirectoryEntry",
        "CommandInfo",
        "Template",
        "Job",
        "Event",
        "WaitingCreates",
        "IncidentsResponse",
    ],
    "workspace": ["Run", "Entry", "Diff"],
}
RENAMED = {"Sandbox": "SandboxInfo", "Run": "RunInfo", "Usage": "RunUsage", "IncidentsResponse": "Incidents"}
# Callers build these. An omitted field is None, because it may differ from false or empty.
INPUTS = {"NetworkConfig", "InjectRule", "NamedVolumeMount", "Downloads", "RunSetup", "RunPublish"}
# These may hold credentials, so repr omits them.
SECRET = re.compile(r".*_access_token|value|headers|env")
ENVELOPE = {"requestID", "ret", "error", "warnings"}  # The transport reads these fields of every response.
SCALARS = {"string": ("str", '""'), "integer": ("int", "0"), "number": ("float", "0.0"), "boolean": ("bool", "False")}

HEADER = '''"""The API's objects. Generated from the OpenAPI documents by `make generate`; do not edit."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any
'''


def docstring(schema: dict[str, Any]) -> list[str]:
    text = schema.get("description", "").replace("\\", "\\\\").replace('"""', "'''")
    return ['    """' + "\n    ".join(textwrap.wrap(text, 130)) + ' """'] if text else []


def annotation(schema: dict[str, Any], pending: list[str]) -> tuple[str, str]:
    """Returns a type and the arguments of `field` for its zero value, which the server omits."""
    if "$ref" in schema:
        pending.append(name := schema["$ref"].rpartition("/")[2])
        return RENAMED.get(name, name), "default=None"
    kind = schema.get("type")
    if kind == "array":
        return f"list[{annotation(schema['items'], pending)[0]}]", "default_factory=list"
    if kind == "object":
        return f"dict[str, {annotation(schema.get('additionalProperties') or {}, pending)[0]}]", "default_factory=dict"
    if kind is None:
        return "Any", "default=None"
    return SCALARS[kind][0], f"default={SCALARS[kind][1]}"


def model(name: str, schema: dict[str, Any], pending: list[str]) -> str:
    lines = ["@dataclass(frozen=True, kw_only=True)", f"class {RENAMED.get(name, name)}:", *docstring(schema)]
    for key, value in schema["properties"].items():
        if name.endswith("Response") and key in ENVELOPE:
            continue
        attribute = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", key).lower()
        attribute += "_" * keyword.iskeyword(attribute)
        kind, default = annotation(value, pending)
        if key in schema.get("required", ()) and (name in INPUTS or "$ref" in value):
            default = ""
        elif name in INPUTS or "$ref" in value:
            kind, default = f"{kind} | None", "default=None"
        arguments = [default] * bool(default) + ["repr=False"] * bool(SECRET.fullmatch(key)) + [f'metadata={{"json": "{key}"}}'] * (attribute != key)
        if arguments == [default] and default.startswith("default="):
            lines.append(f"    {attribute}: {kind} = {default.removeprefix('default=')}")
        else:
            lines.append(f"    {attribute}: {kind}" + (f" = field({', '.join(arguments)})" if arguments else ""))
        lines += docstring(value)
    return "\n".join(lines)


def source(api: Path) -> str:
    models: dict[str, str] = {}
    for document, roots in ROOTS.items():
        schemas = yaml.load((api / f"{document}.openapi.yaml").read_bytes(), yaml.CSafeLoader)["components"]["schemas"]
        pending = list(roots)
        while pending:
            name = pending.pop()
            text = model(name, schemas[name], pending)
            if models.setdefault(name, text) != text:
                raise ValueError(f"the documents disagree about the schema {name}")
    return "\n\n".join([HEADER, *(models[name] for name in sorted(models))]) + "\n"
