"""The tenant's uploaded files, which the Workspace API stores under their SHA-256."""

import hashlib
import io
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import IO

import anyio
import httpcore

from .._errors import NotFoundError, UnavailableError, unavailable
from .._http import Interrupted, Response, Transport, segment
from .._tasks import in_thread
from .git import unusable

CHUNK = 1 << 20
_ALWAYS_READ = 256 << 10  # The server reads a body of this size even if it refuses the request.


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
        path = self._path(digest)
        with suppress(Interrupted, UnavailableError):
            async with self._http.open("PUT", path, None, headers, content()) as response:
                await response.json()
                return
        if size > _ALWAYS_READ:
            await self._raise_refusal(path, headers)
        await self._http.request("PUT", path, Response.json, content=content, headers=headers)

    async def _raise_refusal(self, path: str, headers: dict[str, str]) -> None:
        """Sends only the headers of a failed upload again, and raises the server's refusal if there is one.

        The server refuses a file that exceeds its limit or the quota without reading it. The next write then fails,
        and asyncio discards the response, so the refusal looks like a lost connection.
        """

        async def no_content() -> AsyncIterator[bytes]:
            yield b""
            raise httpcore.WriteError  # This is the only way to make httpx read the response before the request is complete.

        headers = headers | {"Connection": "close"}  # Otherwise the master would wait for content before it passes the refusal on.
        with anyio.move_on_after(3), suppress(Interrupted, UnavailableError):  # A server that accepts the file waits for it.
            async with self._http.open("PUT", path, None, headers, no_content()):
                pass

    async def add(self, content: IO[bytes] | bytes) -> tuple[str, int]:
        """Uploads content unless the server has it already, and returns its digest and size."""
        file = io.BytesIO(content) if isinstance(content, bytes) else content
        digest, size = await in_thread(digest_of, file)
        if not await self.has(digest):
            await self.put(file, digest, size)
        return digest, size
