"""The registry logins of `docker login` on this machine."""

import base64
import json
import os
import re
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path

from .._errors import invalid
from .._login import read_text
from .syntax import expand_leniently

_HUB = "docker.io"
HUB_KEY = "https://index.docker.io/v1/"  # Docker's name for its login


def registry_of(image: str) -> str:
    first, slash, _ = image.partition("/")
    return first if slash and (first == "localhost" or "." in first or ":" in first) and first != "index.docker.io" else _HUB


def base_images(dockerfile: str, args: Mapping[str, str] | None = None) -> list[str]:
    """Returns the images that a build reads: those of FROM first, and then those of `--from`, of mounts and of `# syntax`."""
    text = re.sub(r"\\[ \t]*\n", " ", re.sub(r"(?m)^[ \t]*#.*\n", "", dockerfile))
    variables: dict[str, str] = {}
    for line in re.findall(r"(?im)^[ \t]*ARG[ \t]+(.*)", text):
        for name, default in re.findall(r"(\w+)=[\"']?([^\s\"']*)", line):
            variables.setdefault(name, expand_leniently(default, variables | dict(args or {})))
    lines = re.findall(r"(?im)^[ \t]*FROM\s+(?:--\S+\s+)*(\S+)(?:\s+AS\s+(\S+))?", text)
    others = re.findall(r"(?i)(?:--from=|--mount=(?:\S*,)?from=)([^\s,]+)", text) + re.findall(r"(?i)\A#\s*syntax\s*=\s*(\S+)", dockerfile)
    stages = {"", "scratch", *(stage.lower() for _, stage in lines)}
    images = [expand_leniently(image, variables | dict(args or {})).strip("\"'") for image in [*(image for image, _ in lines), *others]]
    return [image for image in images if image.lower() not in stages and not image.isdigit()]


def config_file() -> Path:
    return Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker", "config.json")


def find(images: Iterable[str]) -> dict[str, tuple[str, str]]:
    """Returns a user and a password for each of the images' registries that has a login."""
    file = config_file()
    if not file.exists():
        return {}
    logins = {}
    try:
        config = json.loads(read_text(file) or "{}")
        saved = {registry_of(re.sub(r"^https?://", "", key) + "/"): entry for key, entry in config.get("auths", {}).items()}
        for registry in dict.fromkeys(map(registry_of, images)):
            key = HUB_KEY if registry == _HUB else registry
            if helper := config.get("credHelpers", {}).get(key) or (registry in saved and config.get("credsStore")):
                done = subprocess.run([f"docker-credential-{helper}", "get"], input=key, capture_output=True, text=True, timeout=60)
                if done.returncode == 0:
                    answer = json.loads(done.stdout)
                    logins[registry] = answer["Username"], answer["Secret"]
            elif auth := saved.get(registry, {}).get("auth"):
                user, _, password = base64.b64decode(auth).decode().partition(":")
                logins[registry] = user, password
    except (AttributeError, KeyError, OSError, ValueError, subprocess.TimeoutExpired) as error:
        detail = error if isinstance(error, OSError) else type(error).__name__  # another error could quote a password
        raise invalid(f"cannot read the logins of {file}: {detail}", "run `docker login` again, or set DOCKER_CONFIG") from None
    return logins


def docker_config(logins: dict[str, tuple[str, str]]) -> str:
    auths = {HUB_KEY if host == _HUB else host: {"auth": base64.b64encode(":".join(login).encode()).decode()} for host, login in logins.items()}
    return json.dumps({"auths": auths})
