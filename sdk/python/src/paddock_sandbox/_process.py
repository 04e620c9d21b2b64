"""A running command."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

from . import _sources
from ._arguments import Data, Source
from ._blocks import ends_block, watch_block
from ._command import Command, Watch
from ._errors import CommandError, CommandTimeoutError, WaitTimeoutError, invalid
from ._output import Line, LineSplitter, Output, Result
from ._shutdown import Cleanup, main_thread_has_ended
from ._tasks import background, call_back, finish, warn

MAX_OUTPUT = 16 << 20


class AsyncProcess:
    """A running command, from `Sandbox.start` or `Sandbox.attach`. Iterate over it, or over `lines()`, for its output.

    A command from `start` blocks while 1 MiB of its output is unread, and leaving a `with` block kills it.
    A command from `attach` never waits for this reader, and keeps running after the block.
    """

    def __init__(self, command: Command, stdin: bool) -> None:
        self._command, self._stdin = command, stdin
        self._kept = {"stdout": bytearray(), "stderr": bytearray()}
        self._truncated = False
        self._begun = {"stdout": b"", "stderr": b""}  # The last piece of each stream may have ended within a character.
        self._splitter, self._unread_lines = LineSplitter(), deque[Line]()
        self._cleanup: Cleanup | None = None
        self._reported_loss = 0

    def __reduce__(self) -> tuple[object, ...]:
        raise TypeError("a Process cannot be pickled or copied; pass the sandbox and the process's pid, and call Sandbox.attach(pid)")

    async def __aenter__(self) -> "AsyncProcess":
        self._enter()
        return self

    @ends_block
    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def _enter(self) -> None:
        if not self._cleanup and not self._command.inherited:
            self._cleanup = Cleanup(f"a command in sandbox {self._command.sandbox_id}", self._command.stop)
            self._cleanup.is_due_at_exit = watch_block()

    async def __aiter__(self) -> AsyncIterator[Output]:
        for unread in self._take_back_lines():
            yield unread
        while output := await self._next():
            self._begun[output.stream] = output._continue(self._begun[output.stream])
            yield output
        self._result()

    async def lines(self) -> AsyncIterator[Line]:
        """Yields the lines of both streams as they arrive, as text without line endings. Each line's `stream` says where it is from."""
        async for batch in self._lines():
            while batch:
                yield batch.popleft()

    async def _lines(self) -> AsyncIterator[deque[Line]]:
        """Yields the lines that have arrived, and expects the caller to remove those that it uses."""
        while True:
            if self._unread_lines:
                yield self._unread_lines
            elif output := await self._next():
                self._unread_lines.extend(self._splitter.add(output))
            elif last := self._splitter.flush():
                self._unread_lines.extend(last)
            else:
                break
        self._result()

    def _take_back_lines(self) -> list[Output]:
        """Returns the output that `lines` has received but not yielded."""
        lines = [*self._unread_lines, *self._splitter.flush()]
        self._unread_lines.clear()
        return [Output(line.stream, line._data) for line in lines]

    async def _next(self) -> Output | None:
        output, lost = await self._command.read(), self._command.lost
        if isinstance(self._command, Watch) and lost > self._reported_loss:
            warn(f"{lost - self._reported_loss} bytes of the output of process {self.pid} are missing, because the sandbox no longer has them")
            self._reported_loss = lost
        return output

    @property
    def pid(self) -> int:
        """The process's ID in the sandbox."""
        return self._command.pid

    async def write(self, data: Data) -> None:
        """Sends input. It waits while the command has 1 MiB that it has not read, and meanwhile stores up to 16 MiB of unread output."""
        if not self._stdin:
            raise invalid("the command's input is closed", "start it with stdin=True, and write before close_stdin")
        await self._command.write(_sources.to_bytes(data))

    async def close_stdin(self) -> None:
        """Ends the input."""
        self._stdin = False
        await self._command.end_input()

    async def kill(self, signal: int = 9) -> None:
        """Sends a Linux signal to the command and its children, unless it has ended."""
        if self._command.inherited and main_thread_has_ended():
            return  # A forked child that exits also runs the `atexit` functions and the finalizers of its parent.
        if not self._command.done:
            await self._command.signal(signal)

    async def wait(self, *, max_output: int | None = None, timeout: float | None = None) -> Result:
        """Waits for the end. The result has the unread output.

        A stream of more than 16 MiB raises `CommandError`, unless `max_output` says how many of its last bytes to keep.

        After `timeout` seconds it raises `WaitTimeoutError`. The command then keeps running, and you can wait again.
        The output until then is kept for the result, so a later iteration does not yield it.
        """
        if timeout is None:
            return await self._wait(max_output)
        if not timeout >= 0:
            raise invalid(f"timeout is {timeout!r}", "pass a number of seconds that is not negative")
        with suppress(TimeoutError):
            return await asyncio.wait_for(self._wait(max_output), max(timeout, 0.001))
        if self._command.done:
            return await self._wait(max_output)
        raise WaitTimeoutError("deadline_exceeded", f"the command is still running after {timeout:g} seconds", "wait again, or kill it")

    async def _wait(self, max_output: int | None, on_line: Callable[[Line], object] | None = None) -> Result:
        for unread in self._take_back_lines():
            self._keep(unread, max_output)
        while output := await self._command.read():
            self._keep(output, max_output)
            if on_line:
                await call_back(on_line, self._splitter.add(output))
        if on_line:
            await call_back(on_line, self._splitter.flush())
        return self._result(must_be_whole=max_output is None)

    def _keep(self, output: Output, max_output: int | None) -> None:
        kept, limit = self._kept[output.stream], MAX_OUTPUT if max_output is None else max_output
        kept += output.data
        if len(kept) > limit:
            del kept[: len(kept) - limit]
            self._truncated = True

    async def close(self) -> None:
        """Kills a command from `start` unless it has ended, and releases the connection."""
        if self._cleanup:
            self._cleanup.is_due_at_exit = lambda: True
        if not self._command.done:
            await finish(self._command.stop)
        if self._cleanup:
            self._cleanup.dismiss()

    async def _discard(self) -> None:
        await self.close()

    def _result(self, must_be_whole: bool = False) -> Result:
        command, status = self._command, self._command.exit or {"signal": "SIGKILL", "signal_number": 9}
        skipped = isinstance(command, Watch) and command.lost > 0
        result = Result(
            exit_code=128 + status["signal_number"] if status.get("signal_number") else status.get("code", 0),
            stdout_bytes=bytes(self._kept["stdout"]),
            stderr_bytes=bytes(self._kept["stderr"]),
            truncated=self._truncated or skipped,
            signal=status.get("signal", ""),
            reason=status.get("reason", ""),
            gpu_wait=command.gpu_wait,
            incident_revision=status.get("incident_revision", 0),
        )
        error: CommandError
        if isinstance(command.error, CommandTimeoutError):
            error = CommandTimeoutError("deadline_exceeded", command.error.message, "raise `timeout=`, or start a server with `spawn()`")
        elif command.error:
            raise command.error
        elif command.lost and not skipped:
            error = CommandError(
                "output_lost", f"{command.lost} bytes of output were dropped while the client was disconnected", "write it to a file"
            )
        elif self._truncated and must_be_whole:
            remedy = "pass max_output to keep more or only the end, stream the output with `start()`, or write it to a file"
            error = CommandError("output_lost", f"the command {result._ending()} after more than {MAX_OUTPUT >> 20} MiB of output", remedy)
        else:
            return result
        error.result = result
        raise error


async def connected(command: Command, stdin: bool) -> AsyncProcess:
    """Returns the command's process once it runs. If the caller does not get it, the command is stopped."""
    process = AsyncProcess(command, stdin)
    try:
        cleanup = Cleanup(f"a command in sandbox {command.sandbox_id}", command.stop)
        try:
            await command.started()
        finally:
            cleanup.dismiss()
    except GeneratorExit:  # The call's event loop is gone.
        raise
    except BaseException:
        await process.close()
        raise
    if command.error and not command.pid:
        raise command.error
    return process


async def communicate(process: AsyncProcess, source: Source | None, max_output: int | None, on_line: Callable[[Line], object] | None) -> Result:
    """Sends a command its input while it waits for the end."""
    feeder = None if source is None else background(feed(process, source))
    try:
        return await process._wait(max_output, on_line)
    finally:
        if feeder and not feeder.cancel() and not feeder.cancelled() and (failure := feeder.result()):
            raise failure


async def feed(process: AsyncProcess, source: Source) -> BaseException | None:
    """Sends all of the input. If the source fails, it kills the command, which must not take a part for the whole, and returns the failure."""
    process._command.read_while_writing = True
    try:
        async for data in _sources.chunks(source):
            await process.write(data)
    except (asyncio.CancelledError, GeneratorExit):
        raise
    except BaseException as failure:
        process._command.abandon()
        return failure
    await process.close_stdin()
    return None
