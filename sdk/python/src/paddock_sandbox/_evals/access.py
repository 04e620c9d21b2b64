"""What a task may have of the machine that runs the harness. Tasks are often downloaded, so they are not trusted."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from .._errors import InvalidError, invalid
from .._login import _login_file
from . import logins

VARIABLES = "PADDOCK_EVAL_VARIABLES"
DIRECTORIES = "PADDOCK_EVAL_DIRECTORIES"


def is_private(name: str) -> bool:
    """Recognizes Paddock's settings, Docker's logins, and a copy of Paddock's key under another name, such as E2B_API_KEY."""
    key = os.environ.get("PADDOCK_API_KEY", "").strip()
    return name.upper().startswith("PADDOCK_") or name.upper() == "DOCKER_AUTH_CONFIG" or (len(key) > 15 and key in os.environ.get(name, ""))


def listed_variables() -> set[str]:
    """Returns the shell variables that the user allows."""
    names = set(os.environ.get(VARIABLES, "").replace(",", " ").split())
    for name in sorted(names):
        if not name.isidentifier():  # The message omits the entry, which could be NAME=secret.
            raise invalid(f"{VARIABLES} has an entry that is not the name of a variable", "separate names with commas, as in HF_TOKEN,TZ")
        if is_private(name):
            raise invalid(f"{VARIABLES} lists {name}, but no task may have Paddock's variables, its key or registry logins", "remove that name")
    return names


def refuse_variables(names: Iterable[str]) -> None:
    """Raises an error if there are any names. They are those of shell variables that a task needs and may not have."""
    names = sorted(names)
    if private := ", ".join(filter(is_private, names)):
        raise invalid(f"the task asks for {private}, but no task may have Paddock's variables, its key or registry logins", "correct the task")
    if names:
        message = f"the task needs these variables of your shell, which {VARIABLES} does not list: {', '.join(names)}"
        raise invalid(message, f"if you trust the task with their values, add them to {VARIABLES}; otherwise unset them")


def check_task(directory: Path, settings: object) -> None:
    """Checks a Harbor task. Harbor itself follows the task's links, and inserts the variables that its settings name."""
    for pattern in "*", "*/Dockerfile", "*/docker-compose.yaml", "steps/*", "steps/*/*":
        for path in directory.glob(pattern):
            check_link(path)
    check_inside("the build", directory / "environment", directory)
    refuse_variables({name for name in _templates(settings) if name in os.environ} - listed_variables())


def _templates(value: object, expands: bool = False) -> Iterator[str]:
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _templates(item, expands or key in ("env", "headers"))
    elif isinstance(value, list):
        for item in value:
            yield from _templates(item, expands)
    elif isinstance(value, str) and expands:
        yield from re.findall(r"\$\{([^}:]+)", value)


def real(path: Path | str) -> Path:
    """Resolves symbolic links. Unlike Path.resolve, it accepts a loop of them."""
    return Path(os.path.realpath(path))


def private_files() -> list[Path]:
    """Returns the paths that hold the user's logins and variables."""
    server = Path(os.environ.get("PADDOCK_DATA_DIR") or "/var/lib/paddock")
    return [real(logins.config_file()), real(_login_file()), real(server / "cli.json"), Path("/proc")]


def check_link(path: Path) -> None:
    """Refuses a symbolic link of a task through which the harness would copy the user's logins or variables."""
    if path.is_symlink() and any(real(path).is_relative_to(private) or private.is_relative_to(real(path)) for private in private_files()):
        raise invalid(f"the task's link {path} leads to your logins or variables", "remove the link")


def allows(path: Path) -> bool:
    """Says whether the user lets tasks have this file or directory, although it is outside their own."""
    directories = [real(os.path.expanduser(entry)) for entry in os.environ.get(DIRECTORIES, "").split(os.pathsep) if entry]
    for directory in directories:
        if not directory.is_dir():
            raise invalid(f"{DIRECTORIES} lists {directory}, which is not a directory", f"separate directories with {os.pathsep!r}")
    return any(map(real(path).is_relative_to, directories)) and not any(map(real(path).is_relative_to, private_files()))


def check_inside(subject: str, path: Path, root: Path) -> None:
    """Refuses a path that leads out of the task's directory, unless the user allows it."""
    if not real(path).is_relative_to(real(root)) and not allows(path):
        raise outside(subject, path, root)


def outside(subject: str, path: Path, root: Path) -> InvalidError:
    remedy = f"if you trust the task with those files, add a directory that contains them to {DIRECTORIES}"
    return InvalidError("unsupported", f"{subject} needs {real(path)}, which is outside the task's directory, {root}", remedy)
