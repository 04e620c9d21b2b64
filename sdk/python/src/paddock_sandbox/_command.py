"""A command across its connections. It starts at most once, and its input and output arrive once and in order."""

import asyncio
import os
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress

from ._errors import CommandTimeoutError, ConflictError, NotFoundError, PaddockError, UnavailableError, invalid
from ._http import Interrupted, Json, Repeat, Transport
from ._output import Output
from ._shutdown import exiting, is_exiting
from ._socket import MAX_DATA, Socket
from ._tasks import Backoff, background, log

_WINDOW = 1 << 20  # how much input or output may be unacknowledged
_ACK_BYTES, _ACK_MESSAGES = 64 << 10, 64  # well within the guest's window
_REATTACH_TIME = 120  # the guest's grace period
_GRACE = 5  # For this many seconds after a command's timeout, the client waits for the guest to report it.
_STOP_TIME = 10  # A stop waits this long for the process's ID, and again for the kill.
_UNREAD_LIMIT = 16 << 20  # The client stores this much output for a caller that writes all input before it reads.
_DEADLOCK_TIME = 10  # With that store full, a write fails when the command takes no input for this many seconds.


async def send_signal(http: Transport, sandbox_id: str, pid: int, number: int) -> None:
    """Sends a signal to a command and its children, unless it has ended."""
    with suppress(NotFoundError):
        await http.post("/cube/sandbox/exec/signal", {"sandbox_id": sandbox_id, "pid": pid, "signal": number}, Repeat.NEVER)


class Command:
    """One event loop serves the connection. Other loops may use the command too, and take over if that loop no longer runs.

    The timeout counts from now. For a `patient` command it counts from the process's start, and never ends the wait for a lost master.
    A wait for a GPU never counts.
    """

    def __init__(self, http: Transport, request: Json, has_input: bool, patient: bool = False) -> None:
        self._http, self._request, self._has_input, self._patient = http, request, has_input, patient
        self.sandbox_id: str = request["sandbox_id"]
        self._timeout: float = request.get("timeout_ms", 0) / 1000
        self._began = time.monotonic()
        self._waiters: list[asyncio.Future[None]] = []

        self._attached = False  # a connection has reached the sandbox, so the command may be running
        self._id = self._ticket = ""  # without an ID, the guest cannot reattach
        self._socket: Socket | None = None
        self._connections = 0
        self.pid = 0
        self.exit: Json | None = None
        self.error: BaseException | None = None
        self.lost = 0  # bytes of output that the guest dropped
        self.gpu_wait = 0  # seconds for which the sandbox has waited for a card

        self._output: deque[tuple[Output, int]] = deque()  # each piece with the offset of its end
        self._received = self._stored = self._consumed = 0
        self._room = 2 * _WINDOW  # an old guest has no window, and a new connection gets a new one
        self._ack = self._unacknowledged = 0  # the offset to send, and the pieces that were read since

        self._input = bytearray()  # what the process has not taken yet
        self._taken = 0
        self._input_ended = False
        self._readers = self._writers = 0  # the calls that are waiting
        self.read_while_writing = False

        self._stopping = False
        self._process = os.getpid()
        self._begin()

    @property
    def done(self) -> bool:
        return self.exit is not None or self.error is not None

    @property
    def inherited(self) -> bool:
        """Whether this process is a forked child of the one that has the connection."""
        return self._process != os.getpid()

    def _begin(self) -> None:
        self._loop, self._task = asyncio.get_running_loop(), background(self._run())

    def _post(self, function: Callable[[], object], loop: asyncio.AbstractEventLoop) -> None:
        if loop is asyncio.get_running_loop():
            function()
        else:
            with suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(function)

    def _notify(self) -> None:
        self._post(self._wake, self._loop)

    def _wake(self) -> None:
        waiters, self._waiters = self._waiters, []
        _release(waiters)

    async def _serves_here(self) -> bool:
        """Makes sure that some event loop serves the connection, and reports whether it is the caller's."""
        if self.inherited:
            message = "the command's connection belongs to the process that forked this one"
            raise ConflictError("state_conflict", message, "follow the command with Sandbox.attach(pid)")
        owner = self._loop
        if owner is not asyncio.get_running_loop():
            if await _responds(owner) or self.done or self._loop is not owner:
                return False
            waiters, self._waiters = self._waiters, []
            self._post(self._task.cancel, owner)
            self._post(lambda: _release(waiters), owner)
        elif self.done or not self._task.done():  # Otherwise a closing event loop has cancelled the task.
            return True
        self._begin()
        return False

    async def _change(self) -> None:
        """Returns when the state may have changed."""
        if await self._serves_here():
            await self._notified()

    async def _notified(self) -> None:
        """Is like `_change`, for the tasks of a connection, which must never take the command back from another loop."""
        if asyncio.get_running_loop() is not self._loop:
            raise asyncio.CancelledError
        self._waiters.append(self._loop.create_future())
        await self._waiters[-1]

    async def started(self) -> None:
        while not self.pid and not self.done:
            await self._change()

    async def read(self) -> Output | None:
        """Returns None at the end. The guest sends only a window beyond what was read."""
        self._readers += 1
        self.read_while_writing |= self._writers > 0
        try:
            while not self._output:
                if self.done and not self._output:
                    return None
                await self._change()
        finally:
            self._readers -= 1
        output, offset = self._output.popleft()
        self._consumed += len(output.data)
        self._unacknowledged += 1
        if not self.inherited and (
            self._unacknowledged >= _ACK_MESSAGES or offset - self._ack >= _ACK_BYTES or not self._output and self._room > 2 * _WINDOW
        ):
            self._ack, self._unacknowledged = max(self._ack, offset), 0
            self._notify()
        return output

    async def write(self, data: bytes) -> None:
        """Discards what a command that has ended cannot take."""
        await self._serves_here()
        self.read_while_writing |= self._readers > 0
        for start in range(0, len(data), MAX_DATA):
            piece = data[start : start + MAX_DATA]
            await self._room_for_input(len(piece))
            if self.done:
                return
            self._input += piece
            self._notify()

    async def _room_for_input(self, size: int) -> None:
        """A program such as `cat` takes no more input while its output is unread. So if nothing else reads, this stores the output."""
        self._writers += 1
        try:
            while not self.done and len(self._input) + size > _WINDOW:
                if self.read_while_writing:
                    await self._change()
                elif self._stored - self._consumed < _UNREAD_LIMIT:
                    self._store_output()
                    await self._change()
                else:
                    await self._fail_if_deadlocked()
        finally:
            self._writers -= 1

    def _store_output(self) -> None:
        """Lets the guest send more, although the caller has not read what has arrived."""
        if self._ack < self._received:
            self._ack, self._room = self._received, _UNREAD_LIMIT + 2 * _WINDOW
            self._notify()

    async def _fail_if_deadlocked(self) -> None:
        taken = self._taken
        for _ in range(_DEADLOCK_TIME * 20):
            await asyncio.sleep(0.05)
            if self.done or self.read_while_writing or self._taken > taken:
                return
        raise invalid("the command takes no more input until its 16 MiB of output are read", "read while you write, or use run(stdin=...)")

    async def end_input(self) -> None:
        await self._serves_here()
        self._input_ended = True
        self._notify()

    async def signal(self, number: int) -> None:
        await send_signal(self._http, self.sandbox_id, self.pid, number)

    async def stop(self) -> None:
        """Kills the command unless it has ended, and closes the connection. A forked child leaves its parent's command alone."""
        if self.done or self.inherited:
            return
        self._stopping = True
        if self._attached and not self.pid:
            with suppress(TimeoutError):
                await asyncio.wait_for(self.started(), _STOP_TIME)
        if self.pid and not self.done:
            await self._kill()
        self._end(self._lost("was closed"))

    async def _kill(self) -> None:
        try:
            await asyncio.wait_for(self.signal(9), _STOP_TIME)
        except (TimeoutError, PaddockError) as error:
            log.info("could not kill process %d of sandbox %s: %s", self.pid, self.sandbox_id, error)

    def abandon(self) -> None:
        """Stops the command without waiting for that."""
        background(self.stop())

    def _lost(self, what: str) -> PaddockError:
        return ConflictError("command_lost", f"the command in sandbox {self.sandbox_id} {what}", "check its effects before you run it again")

    def _fail(self, error: BaseException) -> None:
        if not self.done:
            self.error = error
            self._notify()

    def _end(self, error: BaseException) -> None:
        """Fails the command, and closes its connection."""
        if not self.done:
            self._fail(error)
            self._post(self._task.cancel, self._loop)

    def _report_failure(self, task: asyncio.Task[None]) -> None:
        if not task.cancelled() and (error := task.exception()):
            self._end(error)

    async def _run(self) -> None:
        if self._attached and not self._id:
            return self._fail(self._lost("lost its connection when its event loop ended"))
        backoff, timer = Backoff(), background(self._enforce_timeout())
        try:
            while not self.done:
                connections = self._connections
                try:
                    await self._connect()
                except (Interrupted, PaddockError) as failure:
                    if self._connections != connections:
                        backoff = Backoff()
                    if not await backoff.wait(self._patience(failure)):
                        self._fail(failure.error if isinstance(failure, Interrupted) else failure)
                except Exception as error:
                    self._fail(error)
        finally:
            _cancel(timer)

    async def _enforce_timeout(self) -> None:
        """The guest kills the command at its timeout. This ends the call if that is never reported."""
        if not self._timeout:
            return
        if self._patient and not self.pid:
            while not self.pid:
                await self._notified()
            self._began = time.monotonic()
        # Counting single seconds gives an event loop that was blocked the time to receive the command's status.
        waited = 0
        while waited < _GRACE * (2 if self._patient else 1):
            if (left := self._began + self._timeout - time.monotonic()) > 0:  # A wait for a GPU postpones the beginning.
                waited = 0
                await asyncio.sleep(left)
                continue
            self._store_output()  # The status of a command that has ended in time may wait behind unread output.
            await asyncio.sleep(1)
            waited = 0 if self._patient and not (self._socket and self._socket.responsive) else waited + 1
        if self.done:
            return
        if self.pid and self._socket and self._socket.responsive:
            background(self._kill())
            self._end(CommandTimeoutError("deadline_exceeded", f"the command timed out after {self._timeout:g} seconds"))
        else:
            what = "the command's result" if self._attached else "the command's start"
            message = f"sandbox {self.sandbox_id} did not report {what} within the timeout of {self._timeout:g} seconds"
            self._end(UnavailableError("deadline_exceeded", message, "check that the master responds, or raise `timeout=`"))

    def _note_gpu_wait(self) -> None:
        if not self.gpu_wait:
            log.info("sandbox %s is waiting for a GPU", self.sandbox_id)
        self.gpu_wait += 1
        self._began = time.monotonic() + 2  # The next report is due before this, however short the timeout is.

    def _patience(self, failure: Interrupted | PaddockError) -> float:
        patience = self._http.patience(failure, Repeat.ALWAYS)
        if not self._attached:
            return patience
        return _REATTACH_TIME if self._id and (patience or isinstance(failure, Interrupted)) else 0

    def _route(self) -> tuple[str, Json]:
        query: Json = {"sandbox_id": self.sandbox_id, "reattach": "true"}
        if self._id:
            query |= {"command_id": self._id, "ticket": self._ticket, "offset": self._received}
        return "/cube/sandbox/exec", query

    async def _connect(self) -> None:
        try:
            socket = await Socket.dial(self._http, *self._route())
        except PaddockError as error:
            if self._id and error.retryable:
                raise Interrupted(error) from error
            raise
        socket.on_gpu_wait = self._note_gpu_wait
        try:
            ready = await socket.ready()
            self._stop_if_replaced()
            self._socket = socket
            self._connections += 1
            await self._serve(socket, ready)
        except Interrupted:
            socket.abort()
            raise
        except PaddockError as error:
            if error.code == "deadline_exceeded" and self.pid and not self._patience(error):
                self._fail(CommandTimeoutError(error.code, error.message.partition(f": {error.code}")[0]))
            elif not self._patience(error):
                self._fail(error)
            raise
        except GeneratorExit:  # The event loop is gone, so nothing can be sent.
            self._socket = None
            raise
        finally:
            if self._socket is socket:
                self._socket = None
                if self.done:
                    await socket.close({"hang_up": True})
            socket.abort()

    async def _serve(self, socket: Socket, ready: Json) -> None:
        pid, offset, input_offset = ready.get("pid", 0), ready.get("offset", 0), ready.get("input_offset", 0)
        if offset < self._received or (self.pid and not pid) or not 0 <= input_offset - self._taken <= len(self._input):
            raise self._lost("has returned to an earlier state")
        if self._stopping and not pid:
            raise self._lost("was closed")
        self._skip_to(offset)
        self._attached, self.pid = True, pid
        self._id, self._ticket = ready.get("command_id", ""), ready.get("ticket", "")
        self._notify()
        if not self._id:
            socket.silent_limit *= 6  # there is no second attempt
        sender = background(self._send(socket, not pid, offset, input_offset))
        sender.add_done_callback(self._report_failure)
        try:
            await self._receive(socket)
        finally:
            _cancel(sender)

    def _stop_if_replaced(self) -> None:
        """An event loop that runs again may deliver old messages before it sees that another loop has taken over."""
        if asyncio.current_task() is not self._task:
            raise asyncio.CancelledError

    def _skip_to(self, offset: int) -> None:
        self.lost += offset - self._received
        self._received = offset

    async def _receive(self, socket: Socket) -> None:
        while not self.done:
            while self._stored - self._consumed > self._room:
                await self._notified()
            message = await socket.receive()
            self._stop_if_replaced()
            if isinstance(message, bytes):
                output = Output("stdout" if message[0] == 1 else "stderr", message[1:])
                self._received += len(output.data)
                self._stored += len(output.data)
                self._output.append((output, self._received))
            elif "exit" in message and self._stopping and is_exiting():
                self._fail(exiting())  # The kill is not a result of the command's work.
            elif "exit" in message and not self.done:
                self.exit = message["exit"]
            elif "pid" in message:
                self.pid = message["pid"]
            elif "ready" in message:
                self._skip_to(message["ready"].get("offset", 0))
            elif (taken := min(message.get("ack", 0) - self._taken, len(self._input))) > 0:
                del self._input[:taken]
                self._taken += taken
            self._notify()

    async def _send(self, socket: Socket, start: bool, acknowledged: int, offset: int) -> None:
        if start:
            await socket.send({"start": self._request, "input": self._has_input})
        ended = not self._has_input
        while True:
            offset, complete = max(offset, self._taken), self._input_ended
            if self._id and acknowledged < self._ack:
                acknowledged = self._ack
                await socket.send({"ack": acknowledged})
            elif data := bytes(self._input[offset - self._taken : offset - self._taken + MAX_DATA]):
                offset += len(data)
                await socket.send(data)
            elif complete and not ended:
                ended = True
                await socket.send({"eof": True})
            else:
                await self._notified()


class Watch(Command):
    """Follows a command that another client has started. The command never waits for this reader, so output may be skipped."""

    def __init__(self, http: Transport, sandbox_id: str, pid: int) -> None:
        super().__init__(http, {"sandbox_id": sandbox_id, "pid": pid}, has_input=False)

    def _route(self) -> tuple[str, Json]:
        return "/cube/sandbox/exec/watch", self._request | {"offset": self._received}

    async def _serve(self, socket: Socket, ready: Json) -> None:
        if ready.get("offset", 0) < self._received:
            raise self._lost("has returned to an earlier state")
        self._skip_to(ready.get("offset", 0))
        self._attached, self._id, self.pid = True, "watch", self._request["pid"]
        self._notify()
        await self._receive(socket)

    async def stop(self) -> None:
        """Closes the connection, and leaves the command running."""
        if not self.inherited:
            self._end(ConflictError("command_lost", f"the client no longer follows the command in sandbox {self.sandbox_id}", "attach again"))


def _release(waiters: list[asyncio.Future[None]]) -> None:
    for waiter in waiters:
        if not waiter.done():
            waiter.set_result(None)


def _cancel(task: asyncio.Task[None]) -> None:
    if not task.get_loop().is_closed():
        task.cancel()


async def _responds(loop: asyncio.AbstractEventLoop) -> bool:
    """Reports whether the event loop of another thread does its work, which it cannot while that thread waits for the caller."""
    answers: list[None] = []
    with suppress(RuntimeError):  # The loop is closed.
        loop.call_soon_threadsafe(answers.append, None)
    for _ in range(200):
        if not loop.is_running():
            break
        await asyncio.sleep(0.005)
        if answers:
            return True
    return False
