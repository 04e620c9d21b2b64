"""Patterns in the syntax of .dockerignore, and the walk of a directory that applies them."""

import os
import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from ._errors import invalid

_TOKEN = re.compile(r"\*\*/?|\\.|\[(?:\\.|[^\]\\])+\]|.")
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]"}


class Rule(NamedTuple):
    pattern: re.Pattern[str]
    excludes: bool  # It is false for an exception, which begins with "!".
    ancestors: re.Pattern[str]  # This matches the directories below which the pattern could match.


def _translate(token: str) -> str:
    if token == "[":
        raise re.error("unclosed [")
    return _WILDCARDS.get(token) or (token if token[0] == "[" else re.escape(token[-1]))


def _ancestors(tokens: list[str]) -> str:
    choices, before = ["(?!)"], ""
    for token in tokens:
        if token.startswith("**"):
            choices.append(before + ".*")
            break
        if token[-1] == "/":
            choices.append(before)
        before += _translate(token)
    return "|".join(choices)


def parse_ignore(text: str, source: str = ".dockerignore") -> list[Rule]:
    rules = []
    for line in text.split("\n"):
        if line.startswith("#") or not (line := line.strip()):
            continue
        tokens = _TOKEN.findall(posixpath.normpath(line.removeprefix("!").strip()).lstrip("/"))
        try:
            pattern = "".join(map(_translate, tokens)) + "(?:/.*)?"  # A pattern also matches all that is below a directory.
            rules.append(Rule(re.compile(pattern, re.DOTALL), line[0] != "!", re.compile(_ancestors(tokens), re.DOTALL)))
        except re.error as error:
            raise invalid(f"{source} has the invalid pattern {line!r}: {error}", "correct the pattern") from None
    return rules


def _children(root: Path, prefix: str) -> list[tuple[str, bool]]:
    """Returns the names in a directory, last first, and whether each is a directory."""
    try:
        with os.scandir(root / prefix) as entries:
            return sorted(((prefix + entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries), reverse=True)
    except FileNotFoundError:
        if not prefix:
            raise
        return []  # It was deleted during the walk.


def deciding_rule(rules: Sequence[Rule], name: str) -> int | None:
    """Returns the index of the rule that excludes name, or None if name is kept."""
    for index in reversed(range(len(rules))):
        if rules[index].pattern.fullmatch(name):
            return index if rules[index].excludes else None
    return None


def select(root: Path, rules: Sequence[Rule], omits: Callable[[str], bool] | None = None) -> Iterator[str]:
    """Yields the names below root that the rules keep, in order, each directory before its content. It follows no link.

    An excluded directory is read only if an exception could match in it. A name that `omits` accepts is skipped with all its content.
    """
    remaining = _children(root, "")
    withheld: list[str] = []  # These directories are excluded, but appear if an exception keeps something in them.
    while remaining:
        name, is_directory = remaining.pop()
        while withheld and not name.startswith(withheld[-1] + "/"):
            withheld.pop()
        index = deciding_rule(rules, name)
        if index is not None and not (is_directory and any(not rule.excludes and rule.ancestors.fullmatch(name) for rule in rules[index:])):
            continue
        if omits and omits(name):
            continue
        withheld.append(name)
        if index is None:
            yield from withheld
            withheld.clear()
        if is_directory:
            remaining += _children(root, name + "/")
