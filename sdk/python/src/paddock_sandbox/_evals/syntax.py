"""The YAML and the variables of Compose files, read by Docker Compose's rules."""

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import yaml

from .._errors import invalid

_MAX_VALUES = 200_000  # Aliases let a small file expand to any size.
_NAME = r"[A-Za-z_][A-Za-z0-9_]*"
_REFERENCE = re.compile(rf"\$(?:(?P<escaped>\$)|(?P<bare>{_NAME})|\{{(?P<name>{_NAME})(?P<operator>\}}|:?[-+?])|(?P<broken>\{{))")
_SCALARS = {
    "tag:yaml.org,2002:null": r"~|null|Null|NULL|",
    "tag:yaml.org,2002:bool": r"true|True|TRUE|false|False|FALSE",
    "tag:yaml.org,2002:int": r"0|-?[1-9][0-9]{0,17}",
    "tag:yaml.org,2002:float": r"(0|[1-9][0-9]*)\.[0-9]+",
    "tag:yaml.org,2002:merge": r"<<",
    "!number-or-date": r"[-+]?(0[xXoObB][0-9a-fA-F_]+|(?=\.?[0-9])[0-9_]*\.?[0-9_]*([eE][-+]?[0-9]+)?|\.(inf|Inf|INF|nan|NaN|NAN))"
    r"|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt ].*)?",
}


class Unusual(str):
    """A value that only Docker Compose reads correctly, such as 0755, a date or `!reset null`."""


def documents(text: str) -> list[dict[str, Any]]:
    """Returns the documents of a Compose file. Unlike in YAML 1.1, `yes` and `12:30` are text, and a repeated key is an error."""
    try:
        loader = yaml.SafeLoader(text)
        loader.yaml_implicit_resolvers = {None: [(tag, re.compile(rf"(?:{pattern})\Z")) for tag, pattern in _SCALARS.items()]}
        loader.yaml_multi_constructors = {"!": _tagged}
        found = []
        while loader.check_node() and (node := loader.get_node()):
            _check_nodes(node)
            found.append(loader.construct_document(node) or {})
    except (yaml.YAMLError, RecursionError, ValueError, KeyError) as error:
        raise invalid(f"the Compose file is not valid YAML: {error}", "correct the file") from None
    return [_with_services(content) for content in found or [{}]]


def _with_services(content: Any) -> dict[str, Any]:
    services = content.get("services") or {} if isinstance(content, dict) else None
    if not isinstance(services, dict) or not all(isinstance(service or {}, dict) for service in services.values()):
        raise invalid("the Compose file has no mapping of services", "correct the file")
    return dict(content, services={str(name): service or {} for name, service in services.items()})


def _check_nodes(root: Any) -> None:
    pending, count = [root], 0
    while pending:
        node = pending.pop()
        if isinstance(node, yaml.ScalarNode):
            continue
        count += len(node.value)
        if count > _MAX_VALUES:
            raise ValueError(f"it expands to more than {_MAX_VALUES} values")
        if isinstance(node, yaml.SequenceNode):
            pending += node.value
            continue
        seen = set()
        for key, value in node.value:
            if not isinstance(key, yaml.ScalarNode):
                raise ValueError(f"the key in line {key.start_mark.line + 1} is not text")
            if key.value in seen:
                raise ValueError(f"line {key.start_mark.line + 1} repeats the key {key.value!r}")
            seen.add(key.value)
            pending.append(value)


def _tagged(loader: Any, tag: str, node: Any) -> object:
    if isinstance(node, yaml.ScalarNode) or tag == "reset":
        return Unusual("" if tag == "reset" else node.value)
    return loader.construct_mapping(node, deep=True) if isinstance(node, yaml.MappingNode) else loader.construct_sequence(node, deep=True)


def expand(text: str, variables: Mapping[str, str], on_use: Callable[[str, bool], None] | None = None) -> str:
    """Replaces variables, and raises ValueError where Docker Compose reports a mistake.

    With `on_use`, nothing is raised. It gets each variable's name, and whether the text has no default for it.
    """
    parts, position = [], 0
    while match := _REFERENCE.search(text, position):
        parts.append(text[position : match.start()])
        name, operator, position = match["bare"] or match["name"], match["operator"] or "}", match.end()
        end = position if operator == "}" else _closing_brace(text, position)
        if match["broken"] or end < 0:
            if not on_use:
                raise ValueError
            continue
        if match["escaped"]:
            parts.append("$")
            continue
        value = variables.get(name)
        is_set = bool(value) if operator[0] == ":" else value is not None
        if on_use:
            on_use(name, operator[-1] in "}?")
        elif operator[-1] == "?" and not is_set:
            raise ValueError
        uses_word = (operator[-1] == "-" and not is_set) or (operator[-1] == "+" and is_set)
        parts.append(expand(text[position:end], variables, on_use) if uses_word else value or "")
        position = end if operator == "}" else end + 1
    return "".join(parts) + text[position:]


def expand_leniently(text: str, variables: Mapping[str, str]) -> str:
    """Replaces variables, and leaves it to Docker Compose to report mistakes."""
    return expand(text, variables, lambda name, needed: None)


def _closing_brace(text: str, start: int) -> int:
    depth = 1
    for index in range(start, len(text)):
        depth += {"{": 1, "}": -1}.get(text[index], 0)
        if depth > 20:
            break
        if not depth:
            return index
    return -1


def uses(value: object, key: str = "") -> Iterator[tuple[str, bool]]:
    """Yields each variable that a part of a file interpolates or passes on by its name alone, and whether it has no default."""
    passes_on = key in ("environment", "args")
    if isinstance(value, dict):
        for name, item in value.items():
            yield from [(str(name), True)] if passes_on and item is None else uses(item, "" if passes_on else str(name))
    elif isinstance(value, list):
        for item in value:
            yield from uses(item, key)
    elif isinstance(value, str) and passes_on and value.isidentifier():
        yield value, True
    elif isinstance(value, str):
        required: set[str] = set()
        expand(value, {}, lambda name, needed: required.add(name) if needed else None)
        yield from ((name, name in required) for name in re.findall(rf"\$\{{?({_NAME})", value.replace("$$", "")))


def env_file(text: str) -> dict[str, str | None]:
    """Returns the values of a file such as .env, before interpolation. A name without a value gets None."""
    line = r"""(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*(?:$|[=:][ \t]*(?:'([^']*)'|"((?:\\.|[^"\\])*)"|(.*)))"""
    values: dict[str, str | None] = {}
    for match in re.finditer(line, text):
        name, literal, quoted, bare = match.groups()
        if literal is not None:
            values[name] = literal.replace("$", "$$")
        elif quoted is not None:
            values[name] = quoted.replace("\\$", "$$")
        else:
            values[name] = bare and bare.partition(" #")[0].strip()
    return values
