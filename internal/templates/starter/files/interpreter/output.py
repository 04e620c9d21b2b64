"""What a kernel's child processes write to its own streams. Only ipykernel reports that by itself."""

import codecs
import contextlib
import os

READ_BYTES = 1 << 20  # more than a pipe holds


class Output:
    def __init__(self) -> None:
        self.reader, self.writer = os.pipe()
        os.set_blocking(self.reader, False)
        self.decoder = codecs.getincrementaldecoder("utf-8")("replace")

    def take(self) -> str:
        with contextlib.suppress(BlockingIOError):
            return self.decoder.decode(os.read(self.reader, READ_BYTES))
        return ""

    def close(self) -> None:
        os.close(self.reader)
        os.close(self.writer)
