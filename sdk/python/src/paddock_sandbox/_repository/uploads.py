"""The tenant's uploaded files, which the Workspace API stores under their SHA-256."""

import hashlib
import io
from collections.abc import AsyncIterator
from typing import IO

from .._errors import NotFoundError, unavailable
from .._http import Response, Transport, segment
from .._tasks import in_thread
from .git import unusable

CHUNK = 1 << 20


def digest_of(file: IO[bytes]) -> tuple[str, int]:
    """Returns the SHA-256 and the size of a file."""
    digest = hashlib.sha256()
    file.seek(0)
    while data := file.read(CHUNK):
        digest.update(data)
    return digest.hexdigest(), file.tell()


class Uploads:
    def __init__(self, http: Transport, tenant_path: str) -> None:
        self._http, self._tenant_path = http, tenant_path

    def _path(self, digest: str) -> str:
        return f"{self._tenant_path}/uploads/{segment(digest)}"

    async def recent(self, key: str) -> list[str]:
        """Returns the digests of the manifests with this key that runs have recently started from, newest first."""
        page = await self._http.get(f"{self._tenant_path}/repositories/{key}/uploads")
        return [item["sha256"] for item in page.get("items") or ()]

    async def has(self, digest: str) -> bool:
        """Reports whether the server has a file, and if so keeps the server from removing it for a while."""

        async def ignore(response: Response) -> None:
            pass

        try:  # Only HEAD renews the file's grace period, but only the response to GET has a body that explains a refusal.
            await self._http.request("GET", self._path(digest), Response.read, headers={"Range": "bytes=0-0"})
        except NotFoundError:
            return False
        await self._http.request("HEAD", self._path(digest), ignore)
        return True

    async def download(self, digest: str, file: IO[bytes]) -> None:
        """Replaces the content of `file`, and rewinds it."""

        async def receive(response: Response) -> None:
            file.seek(0)
            file.truncate()
            async for chunk in response.chunks():
                await in_thread(file.write, chunk)

        await self._http.request("GET", self._path(digest), receive)
        if (await in_thread(digest_of, file))[0] != digest:
            raise unavailable(f"the upload {digest} does not have its SHA-256")
        file.seek(0)

    async def put(self, file: IO[bytes], digest: str, size: int) -> None:
        async def content() -> AsyncIterator[bytes]:
            file.seek(0)
            left = size
            while left:
                data = await in_thread(file.read, min(left, CHUNK))
                if not data:
                    raise unusable(f"{file.name} changed during its upload", "start the run again")
                left -= len(data)
                yield data

        headers = {"Content-Type": "application/octet-stream", "Content-Length": str(size)}
        await self._http.request("PUT", self._path(digest), Response.json, content=content, headers=headers)

    async def add(self, content: IO[bytes] | bytes) -> tuple[str, int]:
        """Uploads content unless the server has it already, and returns its digest and size."""
        file = io.BytesIO(content) if isinstance(content, bytes) else content
        digest, size = await in_thread(digest_of, file)
        if not await self.has(digest):
            await self.put(file, digest, size)
        return digest, size
