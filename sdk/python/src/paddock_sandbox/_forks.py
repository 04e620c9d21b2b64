"""Snapshots and clones, which a `with` block can delete."""

import asyncio
from collections.abc import Iterable
from typing import Any, TypeVar

from . import models
from ._blocks import ends_block, watch_block
from ._errors import invalid
from ._http import Json, Repeat, Transport
from ._portal import call
from ._shutdown import Cleanup, Owner
from ._tasks import finish
from ._wire import decode

S = TypeVar("S")
B = TypeVar("B", bound="_Block")


def snapshot_id(snapshot: models.Snapshot | str) -> str:
    return snapshot if isinstance(snapshot, str) else snapshot.snapshot_id


async def delete_snapshot(http: Transport, snapshot: models.Snapshot | str) -> None:
    reference = snapshot_id(snapshot)
    # A repeated request for a name could delete a newer snapshot that has that name.
    await http.delete("/cube/snapshot", {"snapshot_id": reference}, Repeat.ALWAYS if reference.startswith("snap-") else Repeat.NEVER)


class _Block:
    """Supports both `with` and `async with`."""

    def _enter(self) -> None:
        raise NotImplementedError

    async def _leave(self, failing: bool) -> None:
        raise NotImplementedError

    def __enter__(self: B) -> B:
        self._enter()
        return self

    @ends_block
    def __exit__(self, *exception: object) -> None:
        call(self.__aexit__(*exception))

    async def __aenter__(self: B) -> B:
        return self.__enter__()

    @ends_block
    async def __aexit__(self, *exception: object) -> None:
        await self._leave(bool(exception and exception[0]))


class Snapshot(models.Snapshot, _Block):
    """A snapshot, from `Sandbox.snapshot`. Leaving a `with` block deletes it, but not the sandboxes that were created from it."""

    __slots__ = ("_owner",)  # This keeps the connection out of `vars`, where a program expects only the fields.
    _owner: Owner

    def __eq__(self, other: object) -> bool:
        return isinstance(other, models.Snapshot) and vars(self) == vars(other)

    __hash__ = models.Snapshot.__hash__

    def __reduce__(self) -> tuple[Any, ...]:
        """A copy has only the fields."""
        return models.Snapshot, (), vars(self)

    def _enter(self) -> None:
        if not hasattr(self, "_owner"):
            raise invalid("this copy of a snapshot has no connection", "use the result of Sandbox.snapshot, or call delete_snapshot")
        self._owner.enter(watch_block())

    async def _leave(self, failing: bool) -> None:
        await self._owner.leave(failing)

    async def _discard(self) -> None:
        self._owner.enter(lambda: True)
        await self._owner.leave(failing=True)


# Each call of `take_snapshot` is here, with its sandbox's ID and its task, until it sets the event.
_taking: dict[asyncio.Event, tuple[str, asyncio.Task[Any] | None]] = {}


async def delete_after_snapshots(http: Transport, sandbox_id: str) -> None:
    """Deletes a sandbox once its cancelled snapshots are removed. An earlier delete would make them fail, and remain as failed."""
    for taken, (of, task) in _taking.copy().items():
        if of == sandbox_id and task and task.cancelling() and task.get_loop() is asyncio.get_running_loop():
            await taken.wait()
    await http.delete("/cube/sandbox", {"sandbox_id": sandbox_id}, Repeat.ALWAYS)


async def take_snapshot(http: Transport, body: Json) -> Snapshot:
    """If the caller is cancelled or the program exits meanwhile, this waits for the snapshot and deletes it."""

    async def take() -> models.Snapshot:  # The request's ID makes a repeated request return the same snapshot.
        return decode(models.Snapshot, (await http.post("/cube/sandbox/snapshot", body, Repeat.ALWAYS)).get("snapshot"))

    async def undo() -> None:
        await delete_snapshot(http, await take())

    cleanup = Cleanup(f"a snapshot of sandbox {body['sandbox_id']}", undo, early=True)  # It needs the sandbox, which the exit may delete.
    _taking[taken := asyncio.Event()] = body["sandbox_id"], asyncio.current_task()
    try:
        info = await take()
    except asyncio.CancelledError:
        await finish(cleanup.run_quietly)
        raise
    except Exception:
        cleanup.dismiss()
        raise
    finally:
        del _taking[taken]
        taken.set()
    cleanup.dismiss()
    snapshot = Snapshot(**vars(info))
    object.__setattr__(snapshot, "_owner", Owner(f"snapshot {info.snapshot_id}", lambda: delete_snapshot(http, info)))
    return snapshot


class Clones(list[S], _Block):
    """The copies from `Sandbox.clone`, as a list. Leaving a `with` block deletes all of them, also those that you have removed from the list."""

    def __init__(self, copies: Iterable[S] = ()) -> None:
        super().__init__(copies)
        self._owners: list[Owner] = [getattr(copy, "_inner", copy)._owner for copy in self]  # type: ignore[union-attr]

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)

    def _enter(self) -> None:
        is_open = watch_block()
        for owner in self._owners:
            owner.enter(is_open)

    async def _leave(self, failing: bool) -> None:
        async def leave_all() -> None:
            for outcome in await asyncio.gather(*(owner.leave(failing) for owner in self._owners), return_exceptions=True):
                if isinstance(outcome, BaseException):
                    raise outcome

        await finish(leave_all)

    async def _discard(self) -> None:
        self._enter()
        await self._leave(failing=True)
