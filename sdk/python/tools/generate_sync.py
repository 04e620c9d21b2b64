"""Derives the blocking classes from the asynchronous ones, with the same signatures and documentation."""

import ast
import re
from pathlib import Path

MODULES = ["_client", "_sandbox", "_process", "_forward", "_build", "_runs"]
SPECIAL = {"__aenter__": "__enter__", "__aexit__": "__exit__", "__aiter__": "__iter__", "__repr__": "__repr__"}
CREATES = {"create", "clone", "snapshot", "start", "attach", "forward", "start_run"}  # an interrupted call must remove what these return

HEADER = '''"""The blocking classes. Generated from the asynchronous ones by `make generate`; do not edit."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Literal

from . import models
from ._arguments import AnyPath, CommandLine, Data, Environment, Source
from ._blocks import ends_block
from ._forks import Clones, Snapshot
from ._output import Line, Output, Result
from ._portal import call, drain, iterate, wrap
from ._process import MAX_OUTPUT
'''


def docstring(node: ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    text = ast.get_docstring(node, clean=False)
    return f'"""{text}"""' if text else ""


def body(node: ast.FunctionDef | ast.AsyncFunctionDef, owner: str, returns: str) -> str:
    arguments = [a.arg for a in node.args.args[1:]] + [f"{a.arg}={a.arg}" for a in node.args.kwonlyargs]
    listed = ", ".join(arguments + ([f"*{node.args.vararg.arg}"] if node.args.vararg else []))
    if node.name == "__init__":
        return f"self._inner = {owner}({listed})"
    if node.name == "__aenter__":
        return "self._inner._enter(); return self" if owner in ("AsyncSandbox", "AsyncProcess") else "return self"
    if node.name == "lines":
        return "return drain(self._inner._lines())"
    value = f"self._inner.{node.name}" + ("" if "property" in map(ast.unparse, node.decorator_list) else f"({listed})")
    if returns.startswith("AsyncIterator"):
        value = f"iterate({value})"
    elif isinstance(node, ast.AsyncFunctionDef):
        value = f"call({value}, creates=True)" if node.name in CREATES else f"call({value})"
    if wrapped := re.fullmatch(r"(?:(\w+)\[)?Async(\w+)\]?", returns):
        each = f"wrap({wrapped[2]}, item) for item in {value}"
        value = {None: f"wrap({wrapped[2]}, {value})", "list": f"[{each}]", "Clones": f"Clones({each})", "AsyncIterator": f"({each})"}[wrapped[1]]
    return value if returns == "None" else f"return {value}"


def blocking(owner: ast.ClassDef) -> str:
    lines = [f"class {owner.name.removeprefix('Async')}:", f"    {docstring(owner)}", f"    _inner: {owner.name}"]
    for node in owner.body:
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) or not node.returns:
            continue
        if node.name.startswith("_") and node.name not in SPECIAL and (owner.name, node.name) != ("AsyncClient", "__init__"):
            continue
        returns = ast.unparse(node.returns).strip("'")
        lines += [f"    @{ast.unparse(decorator)}" for decorator in node.decorator_list]
        lines.append(f"    def {SPECIAL.get(node.name, node.name)}({ast.unparse(node.args)}) -> {returns.replace('Async', '')}:")
        lines += [f"        {line}" for line in (docstring(node), body(node, owner.name, returns)) if line]
    return "\n".join(lines)


def source(package: Path) -> str:
    imports, classes = [], []
    for module in MODULES:
        for node in ast.parse((package / f"{module}.py").read_bytes()).body:
            if isinstance(node, ast.ClassDef) and node.name.startswith("Async"):
                imports.append(f"from .{module} import {node.name}")
                classes.append(blocking(node))
    return "\n".join([HEADER, *imports, *classes]) + "\n"
