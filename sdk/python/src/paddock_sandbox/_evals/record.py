"""What Paddock knows about one trial, which may have a sandbox for its agent and others for its verifiers."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from weakref import WeakValueDictionary

from .._client import AsyncClient
from .._errors import InvalidError, PaddockError
from .._http import Json
from .._sandbox import AsyncSandbox
from .frozen import Frozen
from .lease import Lease

FILE_NAME = "paddock.json"


class RuntimeRequestError(RuntimeError):
    """The platform has failed a trial. Harbor knows an error by its class's name: it scores after an unknown one, but not after this."""


class Record:
    """The environments of a trial share one record, so that a failure in the agent's also keeps a separate verifier from running."""

    _all: "WeakValueDictionary[int, Record]" = WeakValueDictionary()

    def __init__(self, trial: object) -> None:
        self._trial = trial  # While this reference lasts, no other object can get the same ID.
        self.failure: BaseException | None = None
        self.sandboxes: list[Json] = []
        self.download_limit = 0
        self.environments = 0
        self.agent: Lease | None = None
        """The agent's sandbox, while it exists."""
        self.doubt: PaddockError | None = None
        """How Paddock has disturbed an earlier sandbox of the trial. It becomes the failure unless the tests pass."""
        self.judged = False
        """Whether any tests of the trial have run."""
        self._unmerged: list[Frozen] = []

    @classmethod
    def of(cls, trial: object) -> "Record":
        """`trial` is an object that the environments of one attempt share. A retry has the same name and directory, but a new object."""
        return cls._all.setdefault(id(trial), cls(trial))

    def fail(self, error: BaseException) -> RuntimeRequestError:
        """Remembers the first failure, because an agent or the harness may catch the error that this returns."""
        self.failure = self.failure or error
        return RuntimeRequestError(str(error))

    def check(self) -> None:
        if self.failure:
            raise RuntimeRequestError(str(self.failure)) from self.failure

    async def finish_recording(self, client: AsyncClient, frozen: Frozen, complete: bool) -> None:
        """Merges nothing before tests have run. The agent's sandbox ends before a separate verifier starts, so its recording waits."""
        self._unmerged.append(frozen)
        if complete and not self.failure and not self.judged:
            return
        while self._unmerged:
            try:
                await self._unmerged.pop(0).finish(client, complete and not self.failure)
            except PaddockError as error:
                self.fail(error)

    @contextmanager
    def copying(self) -> Iterator[None]:
        """Fails the trial if a copy fails, unless that is because the file is missing or is of a kind that cannot be copied."""
        try:
            yield
        except FileNotFoundError:
            raise
        except PaddockError as error:
            if error.code in ("file_not_found", "file_is_directory") or (isinstance(error, InvalidError) and error.code == "invalid_input"):
                raise
            raise self.fail(error) from error
        except OSError as error:  # For example, the harness's own disk is full.
            raise self.fail(error) from error

    def save(self, directory: Path) -> None:
        content = {"failure": str(self.failure) if self.failure else None, "sandboxes": self.sandboxes}
        directory.mkdir(parents=True, exist_ok=True)
        (directory / FILE_NAME).write_text(json.dumps(content, indent=4) + "\n")


async def blocked_connections(box: AsyncSandbox) -> tuple[list[Json], int]:
    """Returns what the sandbox's network policy has blocked, and how many older events the host no longer has."""
    answer = await box._http.get("/cube/sandbox/egress", host_outage=True, sandbox_id=box.id)
    fields = "name", "port", "protocol", "count", "reason", "allow_out"
    blocked = [{key: entry.get(key, "") for key in fields} for entry in answer.get("entries") or () if entry.get("verdict") == "blocked"]
    return blocked, answer.get("dropped", 0)


def describe(connection: Json) -> str:
    port = f":{connection['port']}" if connection["port"] else ""
    return f"{connection['name']}{port} ({connection['protocol']})"
