"""The end of the program: the cleanup that its `with` blocks have not done, and the calls that its finalizers make."""

import asyncio
import atexit
import codecs
import contextvars
import importlib
import os
import signal
import sys
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from types import ModuleType

from ._errors import ConflictError, NotFoundError, PaddockError
from ._loop import run_here
from ._tasks import background, finish, log, warn

_PATIENCE = 10  # The program gives up and exits when no cleanup has succeeded for this many seconds.
_AT_ONCE = 32
_LIBRARIES = sys.stdlib_module_names | {"anyio", "certifi", "h11", "httpcore", "httpx", "idna", "sniffio", "websockets"}

_owed: dict["Cleanup", int] = {}  # Each cleanup has the ID of the process that owes it.
_modules: dict[str, ModuleType] = {}
_exited: set[int] = set()  # This has the process's ID once its final cleanup has begun.
_is_exiting_thread = contextvars.ContextVar("is_exiting_thread", default=False)


codecs.lookup("idna")  # A name lookup needs this codec, which a late finalizer could not load.

# httpx imports these during its first request. A child that is forked during an import would inherit the import's lock.
for _name in "sniffio", "anyio._backends._asyncio":
    with suppress(ImportError):
        importlib.import_module(_name)


def main_thread_has_ended() -> bool:
    """Reports whether Python is waiting for the remaining threads, or running `atexit` functions or the last finalizers."""
    return bool(getattr(threading, "_SHUTTING_DOWN", False)) or sys.is_finalizing()


def is_exiting() -> bool:
    """Reports whether the final cleanup has begun."""
    return os.getpid() in _exited


def is_left_behind() -> bool:
    """Reports whether the caller is a thread that the program no longer waits for."""
    return is_exiting() and not _is_exiting_thread.get()


def exiting() -> PaddockError:
    return ConflictError("state_conflict", "the program is exiting", "wait for this thread before the program ends")


class Cleanup:
    """Something that an open `with` block or an unfinished call must remove. If the program exits first, that removes it.

    A forked child never does its parent's cleanup. `work` must be safe to repeat. At the exit, those that are `early` finish before the others begin.
    """

    def __init__(self, subject: str, work: Callable[[], Awaitable[object]], early: bool = False) -> None:
        self.subject, self._work, self.early = subject, work, early
        self.is_due_at_exit: Callable[[], bool] = lambda: True
        _owed[self] = os.getpid()
        if is_left_behind():
            raise exiting()

    def dismiss(self) -> None:
        _owed.pop(self, None)

    async def run(self) -> None:
        """Does the cleanup, unless it is done. After a failure, the program's exit tries it again."""
        if _owed.get(self) == os.getpid():
            await self._work()
            self.dismiss()

    async def run_quietly(self) -> None:
        """Is like `run`, but does not replace the exception that is under way."""
        try:
            await self.run()
        except PaddockError as error:
            log.warning("%s may remain: %s", self.subject, error)


class Owner:
    """Deletes an object at the end of a `with` block, but only in the process that obtained the object."""

    def __init__(self, subject: str, delete: Callable[[], Awaitable[object]]) -> None:
        self._subject, self._delete = subject, delete
        self._cleanup: Cleanup | None = None
        self.process: int | None = os.getpid()  # This is None for a copy, such as an unpickled one.

    @property
    def is_here(self) -> bool:
        return self.process == os.getpid()

    def enter(self, is_open: Callable[[], bool]) -> None:
        """`is_open` comes from `watch_block`."""
        if not self.is_here:
            warn(
                f"this `with` block does not delete {self._subject}, because its handle is a copy or comes from another process; delete it explicitly"
            )
        elif not self._cleanup or self._cleanup not in _owed:
            self.owe().is_due_at_exit = is_open

    def owe(self) -> Cleanup:
        """Makes the program's exit delete the object, unless something does so earlier."""
        self._cleanup = Cleanup(self._subject, self._delete_unless_gone)
        return self._cleanup

    async def leave(self, failing: bool) -> None:
        """With `failing`, an exception is under way, which a failure of the delete must not replace."""
        if self.is_here:
            cleanup = self._cleanup or self.owe()
            cleanup.is_due_at_exit = lambda: True
            if cleanup in _owed:
                await finish(cleanup.run_quietly if failing else cleanup.run)

    async def _delete_unless_gone(self) -> None:
        with suppress(NotFoundError):
            await self._delete()


def _still_owed(only_early: bool) -> list[Cleanup]:
    own = [cleanup for cleanup, process in _owed.copy().items() if process == os.getpid()]
    return [cleanup for cleanup in own if cleanup.is_due_at_exit() and (cleanup.early or not only_early)]


async def _clean_up(only_early: bool) -> None:
    attempts: dict[asyncio.Task[None], Cleanup] = {}
    tried: set[Cleanup] = set()
    loop = asyncio.get_running_loop()
    deadline = loop.time() + _PATIENCE
    while loop.time() < deadline:
        # Other threads may still add to the list.
        for cleanup in [cleanup for cleanup in _still_owed(only_early) if cleanup not in tried][: _AT_ONCE - len(attempts)]:
            tried.add(cleanup)
            attempts[background(cleanup.run())] = cleanup
        if not attempts:
            break
        finished, _ = await asyncio.wait(attempts, timeout=deadline - loop.time(), return_when=asyncio.FIRST_COMPLETED)
        for attempt in finished:
            cleanup = attempts.pop(attempt)
            if error := attempt.exception():
                cleanup.dismiss()
                log.warning("%s may remain: %s", cleanup.subject, error)
            else:
                deadline = loop.time() + _PATIENCE
    for cleanup in _still_owed(only_early):
        cleanup.dismiss()
        log.warning("%s may remain: the master did not respond before the program exited", cleanup.subject)


def _at_exit() -> None:
    handler = signal.getsignal(signal.SIGINT)
    with suppress(ValueError):  # Only the main thread can set a handler.
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # Someone who presses Ctrl-C until the program ends must not skip the cleanup.
    try:
        _is_exiting_thread.set(True)
        _exited.add(os.getpid())
        for only_early in True, False:
            if _still_owed(only_early):
                run_here(_clean_up(only_early))
    finally:
        _modules.update({name: module for name, module in sys.modules.copy().items() if module and name.partition(".")[0] in _LIBRARIES})
        with suppress(ValueError, TypeError):
            signal.signal(signal.SIGINT, handler)


class _LastToExit:
    """Runs the cleanup after all `atexit` functions, which may still need sandboxes, even those that were registered earlier.

    CPython releases its references to those functions when it has called the last one.
    """

    _was_called = False

    def __call__(self) -> None:
        self._was_called = True

    def __del__(self) -> None:
        if self._was_called:
            _at_exit()


atexit.register(_LastToExit() if sys.implementation.name == "cpython" else _at_exit)


def prepare_for_finalizer() -> None:
    """Lets a finalizer make a call after Python has begun to unload its modules.

    The HTTP libraries import modules during each request, which fails once Python has emptied `sys.modules`.
    """
    if _modules and all(vars(module).get("__name__") for module in _modules.values() if type(module) is ModuleType):
        sys.modules.update(_modules)
    else:
        raise RuntimeError("Python has unloaded the modules that Paddock needs; clean up in a `with` block or with atexit instead")
