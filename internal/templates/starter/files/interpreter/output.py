"""What a kernel's child processes write to its own streams. Only ipykernel reports that by itself."""

import asyncio
import codecs
import contextlib
import os

READ_BYTES = 1 << 20  # more than a pipe holds
BUFFER_BYTES = 4 << 20


class Output:
    """A pipe that the event loop drains into a bounded buffer."""

    def __init__(self) -> None:
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        self.decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self.loop = asyncio.get_running_loop()
        self.buffer, self.dropped = bytearray(), 0
        self.set_lossless(False)

    def set_lossless(self, lossless: bool) -> None:
        """Chooses whether a full buffer makes writers wait for take, or loses its oldest bytes."""
        self.lossless = lossless
        self.loop.add_reader(self.reader, self._drain)

    def full(self) -> bool:
        return len(self.buffer) >= BUFFER_BYTES

    def take(self) -> str:
        self._drain()
        note = f"[{self.dropped} bytes of earlier output were dropped]\n" if self.dropped else ""
        text = note + self.decoder.decode(self.buffer)
        self.buffer, self.dropped = bytearray(), 0
        self.loop.add_reader(self.reader, self._drain)
        return text

    def close(self) -> None:
        self.loop.remove_reader(self.reader)
        os.close(self.reader)
        os.close(self.writer)

    def _drain(self) -> None:
        with contextlib.suppress(BlockingIOError):
            self.buffer += os.read(self.reader, READ_BYTES)
        if self.full() and self.lossless:
            self.loop.remove_reader(self.reader)
        elif self.full():
            self.dropped += len(self.buffer) - BUFFER_BYTES
            del self.buffer[:-BUFFER_BYTES]
