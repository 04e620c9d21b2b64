"""Writes models.py, _sync.py and the package's version. With --check, it only reports whether they are current."""

import re
import subprocess
import sys
from pathlib import Path

import generate_models
import generate_sync

SDK = Path(__file__).resolve().parents[1]
PACKAGE = SDK / "src" / "paddock_sandbox"
REPOSITORY = SDK.parents[1]


def formatted(path: Path, source: str) -> str:
    for command in (["check", "--select", "I,F401", "--fix", "--quiet"], ["format"]):
        ruff = ["ruff", *command, "--no-cache", "--stdin-filename", str(path)]
        source = subprocess.run(ruff, input=source, stdout=subprocess.PIPE, encoding="utf-8", check=True, cwd=SDK).stdout
    return source


def main() -> None:
    models, sync, project = PACKAGE / "models.py", PACKAGE / "_sync.py", SDK / "pyproject.toml"
    version = (REPOSITORY / "VERSION").read_text().strip()
    files = {
        models: formatted(models, generate_models.source(REPOSITORY / "api")),
        sync: formatted(sync, generate_sync.source(PACKAGE)),
        project: re.sub(r"(?m)^version = .*", f'version = "{version}"', project.read_text()),
    }
    for path, text in files.items():
        if sys.argv[1:] != ["--check"]:
            path.write_text(text, encoding="utf-8")
        elif path.read_text(encoding="utf-8") != text:
            sys.exit(f"{path.relative_to(REPOSITORY)} is stale: run make generate")


if __name__ == "__main__":
    main()
