"""Agent runs, through the Workspace API, which the master forwards."""

import hashlib
import json
import math
import os
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from pathlib import Path

from . import models
from ._arguments import AnyPath
from ._errors import NotFoundError, PaddockError, from_detail, unavailable
from ._http import Interrupted, Json, Repeat, Response, Transport, segment
from ._repository.source import resolve
from ._tasks import Backoff, finish, log
from ._transfer import save
from ._wire import decode, request_id

_NO_ENTRIES = 2**63 - 1


def runs_path() -> str:
    return f"/api/v1/tenants/{segment(os.environ.get('PADDOCK_TENANT', '').strip() or '-')}/runs"  # "-" is the key's tenant


async def _post(http: Transport, path: str, body: Json, key: str = "") -> Json:
    return await http.post(path, body, Repeat.ALWAYS, headers={"Idempotency-Key": key or request_id()})


async def start(http: Transport, body: Json) -> "AsyncRun":
    """Starts a run. If the caller is cancelled meanwhile, it waits for the run's ID and cancels the run."""
    body = await resolve(http, runs_path().removesuffix("/runs"), body)
    key, runs = request_id(), list[AsyncRun]()

    async def submit() -> None:
        runs.append(AsyncRun(http, await _post(http, runs_path(), body, key)))

    try:
        await finish(submit)
    except BaseException:
        if runs:
            await runs[0]._discard()
        raise
    return runs[0]


async def _events(response: Response) -> AsyncIterator[tuple[bytes, Json]]:
    """Parses server-sent events. Only a blank line completes one."""
    name, data, unread = b"", b"", b""
    async for chunk in response.chunks():
        *lines, unread = (unread + chunk).split(b"\n")
        for line in lines:
            field, _, value = line.removesuffix(b"\r").partition(b":")
            if field == b"event":
                name = value.strip()
            elif field == b"data":
                data += value + b"\n"
            elif not line.strip() and name:
                yield name, json.loads(data.strip() or "{}")
                name, data = b"", b""


class AsyncRun:
    """An agent's work on a repository, from `Client.start_run`. It continues if its client goes away."""

    def __init__(self, http: Transport, answer: Json) -> None:
        self._http, self._info = http, decode(models.RunInfo, answer)
        self._path = f"{runs_path()}/{segment(self._info.id)}"

    @property
    def id(self) -> str:
        """The run's ID."""
        return self._info.id

    @property
    def info(self) -> models.RunInfo:
        """The state as of the last call."""
        return self._info

    async def refresh(self) -> models.RunInfo:
        """Reads the current state."""
        self._info = decode(models.RunInfo, await self._http.get(self._path))
        return self._info

    async def follow(self, *, after: int = 0) -> AsyncIterator[models.Entry]:
        """Yields each entry of the thread whose `seq` exceeds `after` once, until the run is done. It reconnects without a limit."""
        async with aclosing(self._follow(after)) as entries:
            async for entry in entries:
                if entry:
                    yield entry

    async def wait(self) -> models.RunInfo:
        """Waits until the status and the delivery are final. A run that failed is not an error: see its `status`."""
        async with aclosing(self._follow(_NO_ENTRIES)) as changes:
            async for _ in changes:
                if self._info.phase in ("releasing", "done"):
                    return self._info
        return await self.refresh()

    async def send(self, text: str) -> None:
        """Queues a message for the agent."""
        await _post(self._http, f"{self._path}/thread/messages", {"content": [{"type": "text", "text": text}]})

    async def end(self) -> None:
        """Stops the agent, even within a turn, and has the run save its work."""
        self._info = decode(models.RunInfo, await _post(self._http, f"{self._path}/thread/end", {}))

    async def cancel(self) -> None:
        """Is like `end`, but the status becomes "cancelled"."""
        self._info = decode(models.RunInfo, await _post(self._http, f"{self._path}/cancel", {}))

    async def diff(self) -> models.Diff:
        """Returns the changes that the run saved."""
        return decode(models.Diff, await self._http.get(f"{self._path}/revision/diff"))

    async def download_bundle(self, target: AnyPath) -> None:
        """Saves the run's commits as a Git bundle. It was made in the sandbox, so treat it as untrusted."""
        revision = (await self.refresh()).delivery.revision
        if not revision or not revision.bundle:
            raise NotFoundError("not_found", f"run {self.id} has saved no commits", "wait for the run, and check its delivery")
        expected = revision.bundle.sha256

        def verify(path: Path) -> None:
            digest = hashlib.sha256()
            with path.open("rb") as file:
                while data := file.read(1 << 20):
                    digest.update(data)
            if digest.hexdigest() != expected:
                raise unavailable(f"the bundle of run {self.id} does not have its SHA-256")

        await self._http.request("GET", f"{self._path}/revision/bundle", lambda response: save(response, Path(os.fsdecode(target)), verify))

    async def _discard(self) -> None:
        try:
            await finish(self.cancel)
        except PaddockError as error:
            log.warning("run %s may remain: %s", self.id, error)

    async def _follow(self, after: int) -> AsyncGenerator[models.Entry | None, None]:
        """Yields None for a change of the run itself."""
        backoff = Backoff()
        while True:
            headers = {"Accept": "text/event-stream", "Last-Event-ID": str(after)}
            try:
                async with self._http.open("GET", f"{self._path}/thread/events", None, headers) as response:
                    if not response.headers.get("Content-Type", "").startswith("text/event-stream"):
                        raise PaddockError("peer_unavailable", "the response is not an event stream", "check the reverse proxy")
                    async for name, data in _events(response):
                        if name == b"end":
                            return
                        if name == b"error":
                            raise from_detail(data["error"])
                        backoff = Backoff()
                        if name == b"run":
                            self._info = decode(models.RunInfo, data)
                            yield None
                        elif name == b"entry" and data["seq"] > after:
                            after = data["seq"]
                            yield decode(models.Entry, data)
            except Interrupted:
                pass
            except PaddockError as error:
                if not error.retryable:
                    raise
            await backoff.wait(math.inf)
