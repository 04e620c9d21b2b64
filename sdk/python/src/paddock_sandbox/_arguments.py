"""The types that the public methods accept for paths, commands and data."""

import os
from collections.abc import Mapping, Sequence
from typing import Protocol


class Readable(Protocol):
    """A text or binary stream."""

    def read(self, size: int, /) -> bytes | str: ...


AnyPath = str | bytes | os.PathLike[str] | os.PathLike[bytes]
CommandLine = AnyPath | Sequence[AnyPath]
Environment = Mapping[str, AnyPath] | Mapping[bytes, AnyPath]
Data = str | bytes | bytearray | memoryview
Source = Data | Readable
