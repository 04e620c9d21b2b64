"""A running command."""

from collections.abc import AsyncIterator
from contextlib import suppress

from ._command import Command
from ._errors import CommandError, CommandTimeoutError, NotFoundError, PaddockError, invalid
from ._output import Output, Result
from ._tasks import finish

MAX_OUTPUT = 16 << 20


class AsyncProcess:
    """A running command, from `Sandbox.start`. Iterate over it for its output: it blocks while 1 MiB is unread.

    Leaving a `with` block kills it.
    """

    def __init__(self, command: Command, stdin: bool) -> None:
        self._command, self._stdin = command, stdin
        self._kept = {"stdout": bytearray(), "stderr": bytearray()}
        self._truncated = False

    async def __aenter__(self) -> "AsyncProcess":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def __aiter__(self) -> AsyncIterator[Output]:
        while output := await self._command.read():
            yield output
        self._result()

    @property
    def pid(self) -> int:
        """The process's ID in the sandbox."""
        return self._command.pid

    async def write(self, data: bytes | str) -> None:
        """Sends input. It waits while the command has 1 MiB that it has not read."""
        if not self._stdin:
            raise invalid("the command's input is closed", "start it with stdin=True, and write before close_stdin")
        await self._command.write(data.encode() if isinstance(data, str) else data)

    async def close_stdin(self) -> None:
        """Ends the input."""
        self._stdin = False
        self._command.end_input()

    async def kill(self, signal: int = 9) -> None:
        """Sends a Linux signal to the command and its children, unless it has ended."""
        if not self._command.done:
            with suppress(NotFoundError):
                await self._command.signal(signal)

    async def wait(self, *, max_output: int = MAX_OUTPUT) -> Result:
        """Waits for the end. The result has the last `max_output` unread bytes of each stream."""
        while output := await self._command.read():
            self._keep(output, max_output)
        return self._result()

    def _keep(self, output: Output, max_output: int) -> None:
        kept = self._kept[output.stream]
        kept += output.data
        if len(kept) > max_output:
            del kept[: len(kept) - max_output]
            self._truncated = True

    async def close(self) -> None:
        """Kills the command unless it has ended, and releases its connection."""
        if not self._command.done:
            await finish(self._command.stop)

    def _result(self) -> Result:
        command, status = self._command, self._command.exit or {"signal": "SIGKILL", "signal_number": 9}
        result = Result(
            exit_code=128 + status["signal_number"] if status.get("signal_number") else status.get("code", 0),
            stdout_bytes=bytes(self._kept["stdout"]),
            stderr_bytes=bytes(self._kept["stderr"]),
            truncated=self._truncated,
            signal=status.get("signal", ""),
            reason=status.get("reason", ""),
        )
        error: CommandError
        if isinstance(command.error, PaddockError) and command.error.code == "deadline_exceeded" and command.pid:
            error = CommandTimeoutError("deadline_exceeded", command.error.message, "raise the command's timeout")
        elif command.error:
            raise command.error
        elif command.lost:
            error = CommandError(
                "output_lost", f"{command.lost} bytes of output were dropped while the client was disconnected", "write it to a file"
            )
        else:
            return result
        error.result = result
        raise error
