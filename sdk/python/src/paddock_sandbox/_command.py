"""A command across its connections. It starts at most once, and its input and output arrive once and in order."""

import asyncio
import time
from collections import deque
from contextlib import suppress

from ._errors import ConflictError, PaddockError, UnavailableError
from ._http import Interrupted, Json, Repeat, Transport
from ._output import Output
from ._socket import MAX_DATA, Socket
from ._tasks import Backoff, background, log

_WINDOW = 1 << 20  # how much input or output may be unacknowledged
_ACK_BYTES, _ACK_MESSAGES = 64 << 10, 64  # well within the guest's window
_REATTACH_TIME = 120  # the guest's grace period
_SLACK = 10  # how long after a command's timeout the guest may report it


class Command:
    def __init__(self, http: Transport, request: Json, has_input: bool) -> None:
        self._http, self._request, self._has_input = http, request, has_input
        self._sandbox_id: str = request["sandbox_id"]
        self._time_left: float = request["timeout_ms"] / 1000  # counts only the time with a connection
        self._waiters: list[asyncio.Future[None]] = []

        self._attached = False  # a connection has reached the sandbox, so the command may be running
        self._id = self._ticket = ""  # without an ID, the guest cannot reattach
        self.pid = 0
        self.exit: Json | None = None
        self.error: Exception | None = None
        self.lost = 0  # bytes of output that the guest dropped

        self._output: deque[tuple[Output, int]] = deque()  # each piece with the offset of its end
        self._received = self._buffered = 0
        self._ack = self._unacknowledged = 0  # the offset to send, and the pieces that were read since

        self._input = bytearray()  # what the process has not taken yet
        self._taken = 0
        self._input_ended = False

        self._stopping = False
        self._task = background(self._run())

    @property
    def done(self) -> bool:
        return self.exit is not None or self.error is not None

    def _notify(self) -> None:
        waiters, self._waiters = self._waiters, []
        for waiter in waiters:
            if not waiter.done():
                waiter.set_result(None)

    async def _change(self) -> None:
        self._waiters.append(asyncio.get_running_loop().create_future())
        await self._waiters[-1]

    async def started(self) -> None:
        while not self.pid and not self.done:
            await self._change()

    async def read(self) -> Output | None:
        """Returns None at the end. The guest sends only a window beyond what was read."""
        while not self._output:
            if self.done:
                return None
            await self._change()
        output, offset = self._output.popleft()
        self._buffered -= len(output.data)
        self._unacknowledged += 1
        if self._unacknowledged >= _ACK_MESSAGES or offset - self._ack >= _ACK_BYTES:
            self._ack, self._unacknowledged = offset, 0
            self._notify()
        return output

    async def write(self, data: bytes) -> None:
        """Discards what a command that has ended cannot take."""
        for start in range(0, len(data), MAX_DATA):
            piece = data[start : start + MAX_DATA]
            while not self.done and len(self._input) + len(piece) > _WINDOW:
                await self._change()
            if self.done:
                return
            self._input += piece
            self._notify()

    def end_input(self) -> None:
        self._input_ended = True
        self._notify()

    async def signal(self, number: int) -> None:
        await self._http.post("/cube/sandbox/exec/signal", {"sandbox_id": self._sandbox_id, "pid": self.pid, "signal": number}, Repeat.NEVER)

    async def stop(self) -> None:
        """Kills the command unless it has ended, and closes the connection."""
        if self.done:
            return
        self._stopping = True
        if self._attached:
            if self._task.done():  # a closing event loop has cancelled it
                self._task = background(self._run())
            with suppress(asyncio.TimeoutError):
                await asyncio.wait_for(self.started(), _SLACK)
        if self.pid and not self.done:
            try:
                await self.signal(9)
            except PaddockError as error:
                log.info("could not kill process %d of sandbox %s: %s", self.pid, self._sandbox_id, error)
        if not self.done:
            self._fail(self._lost("was closed"))
            self._task.cancel()

    def abandon(self) -> None:
        """Stops the command without waiting for that."""
        background(self.stop())

    def _lost(self, what: str) -> PaddockError:
        return ConflictError("command_lost", f"the command in sandbox {self._sandbox_id} {what}", "check its effects before you run it again")

    def _fail(self, error: Exception) -> None:
        if not self.done:
            self.error = error
            self._notify()

    async def _run(self) -> None:
        backoff = Backoff()
        while not self.done:
            ticket = self._ticket
            try:
                await self._connect()
            except (Interrupted, PaddockError) as failure:
                if self._ticket != ticket:
                    backoff = Backoff()
                if not await backoff.wait(self._patience(failure)):
                    self._fail(failure.error if isinstance(failure, Interrupted) else failure)
            except Exception as error:
                self._fail(error)

    def _patience(self, failure: Interrupted | PaddockError) -> float:
        patience = self._http.patience(failure, Repeat.ALWAYS)
        if not self._attached:
            return patience
        return _REATTACH_TIME if self._id and (patience or isinstance(failure, Interrupted)) else 0

    async def _connect(self) -> None:
        query: Json = {"sandbox_id": self._sandbox_id, "reattach": "true"}
        if self._id:
            query |= {"command_id": self._id, "ticket": self._ticket, "offset": self._received}
        try:
            socket = await Socket.dial(self._http, "/cube/sandbox/exec", query)
        except PaddockError as error:
            if self._id and error.retryable:
                raise Interrupted(error) from error
            raise
        try:
            await self._serve(socket, await socket.ready())
        except Interrupted:
            socket.abort()
            raise
        except PaddockError as error:
            if not self._patience(error):
                self._fail(error)
            raise
        finally:
            if self.done:
                await socket.close({"hang_up": True})
            socket.abort()

    async def _serve(self, socket: Socket, ready: Json) -> None:
        pid, offset, input_offset = ready.get("pid", 0), ready.get("offset", 0), ready.get("input_offset", 0)
        if offset < self._received or (self.pid and not pid) or not 0 <= input_offset - self._taken <= len(self._input):
            raise self._lost("has returned to an earlier state")
        if self._stopping and not pid:
            raise self._lost("was closed")
        self.lost += offset - self._received
        self._attached, self._received, self.pid = True, offset, pid
        self._id, self._ticket = ready.get("command_id", ""), ready.get("ticket", "")
        self._notify()
        if not self._id:
            socket.silent_limit *= 6  # there is no second attempt
        began = time.monotonic()
        # The master enforces the timeout only on the connection that starts the command.
        overdue = asyncio.get_running_loop().call_later(max(0, self._time_left) + _SLACK, self._expire) if pid else None
        sender = background(self._send(socket, not pid, offset, input_offset))
        try:
            await self._receive(socket)
        finally:
            sender.cancel()
            self._time_left -= time.monotonic() - began
            if overdue:
                overdue.cancel()

    def _expire(self) -> None:
        self._fail(UnavailableError("deadline_exceeded", f"sandbox {self._sandbox_id} did not end the command at its timeout"))
        self._task.cancel()

    async def _receive(self, socket: Socket) -> None:
        while not self.done:
            while self._buffered > 2 * _WINDOW:  # an old guest has no window, and a new connection gets a new one
                await self._change()
            message = await socket.receive()
            if isinstance(message, bytes):
                output = Output("stdout" if message[0] == 1 else "stderr", message[1:])
                self._received += len(output.data)
                self._buffered += len(output.data)
                self._output.append((output, self._received))
            elif "exit" in message:
                self.exit = message["exit"]
            elif "pid" in message:
                self.pid = message["pid"]
            elif (taken := min(message.get("ack", 0) - self._taken, len(self._input))) > 0:
                del self._input[:taken]
                self._taken += taken
            self._notify()

    async def _send(self, socket: Socket, start: bool, acknowledged: int, offset: int) -> None:
        if start:
            await socket.send({"start": self._request, "input": self._has_input})
        ended = not self._has_input
        while True:
            offset = max(offset, self._taken)
            if self._id and acknowledged < self._ack:
                acknowledged = self._ack
                await socket.send({"ack": acknowledged})
            elif data := bytes(self._input[offset - self._taken : offset - self._taken + MAX_DATA]):
                offset += len(data)
                await socket.send(data)
            elif self._input_ended and not ended:
                ended = True
                await socket.send({"eof": True})
            else:
                await self._change()
