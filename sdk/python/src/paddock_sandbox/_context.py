"""Build contexts: the Dockerfile, and the files that .dockerignore leaves."""

import hashlib
import os
import stat
import tempfile
from pathlib import Path
from typing import IO

from ._archive import pack
from ._dockerfile import may_read
from ._errors import NotFoundError, invalid
from ._http import Json, Response, Transport
from ._ignore import Rule, parse_ignore
from ._ignore import select as select
from ._login import read_text
from ._tasks import in_thread
from ._transfer import from_file


def read_rules(root: Path, dockerfile: Path | None) -> list[Rule]:
    candidates = [*([Path(f"{dockerfile}.dockerignore")] if dockerfile else []), root / ".dockerignore"]
    return next((parse_ignore(read_text(file)) for file in candidates if file.exists()), [])


def _is_unreadable(path: Path) -> bool:
    mode = path.lstat().st_mode
    needed = os.R_OK | os.X_OK if stat.S_ISDIR(mode) else os.R_OK
    return not stat.S_ISLNK(mode) and not os.access(path, needed, effective_ids=os.access in os.supports_effective_ids)


def _write(root: Path, dockerfile: Path | None, text: str, archive: IO[bytes], times: bool) -> tuple[str, bool]:
    """Returns the archive's digest, and whether it has the whole context. Equal files give an equal archive, which is uploaded once."""
    digest, is_whole = hashlib.sha256(), True

    def omits(name: str) -> bool:
        """Like the CLI, a build does not fail at an unreadable file that its Dockerfile never copies."""
        nonlocal is_whole
        if not _is_unreadable(root / name) or may_read(text, root, name):
            return False
        is_whole = False
        return True

    for data in pack(root, select(root, read_rules(root, dockerfile), omits), times=times):
        digest.update(data)
        archive.write(data)
    return f"sha256:{digest.hexdigest()}", is_whole


def _find_dockerfile(root: Path | None, name: str | os.PathLike[str] | None) -> Path:
    if name:
        return Path(root or "", name)
    for default in ("Dockerfile", "dockerfile", "Containerfile"):
        if root and (root / default).is_file():
            return root / default
    raise invalid(f"{root} has no Dockerfile" if root else "there is nothing to build", "pass a context with a Dockerfile, dockerfile, text or image")


async def prepare(http: Transport, root: Path | None, dockerfile: str | os.PathLike[str] | None, text: str | None, times: bool = False) -> Json:
    """Uploads a context unless the server has it, and returns the fields of a build that describe it."""
    file = None
    if text is None:
        file = _find_dockerfile(root, dockerfile)
        text = read_text(file)
    if root is None:
        return {"dockerfile": text}
    with tempfile.TemporaryFile() as archive:
        ref, is_whole = await in_thread(_write, root, file, text, archive, times)
        try:
            await http.get(f"/cube/uploads/{ref}")
        except NotFoundError:
            headers = {"Content-Length": str(archive.tell()), "Content-Type": "application/octet-stream"}
            archive.seek(0)
            await http.request("PUT", f"/cube/uploads/{ref}", Response.json, content=from_file(archive), headers=headers)
    return {"dockerfile": text, "context": [ref], "whole_context": is_whole}
