"""The files of a task's directory that go to the server. A template's alias covers exactly these."""

import hashlib
import os
import shutil
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from .. import _archive, _transfer
from .._sandbox import AsyncSandbox
from . import access


@dataclass(frozen=True)
class Tree:
    root: Path
    omits: Callable[[Path], bool] | None = None
    digests: dict[tuple[Path, str], str] = field(default_factory=dict, compare=False)

    @cached_property
    def _private(self) -> set[Path]:
        """The paths of the user's logins, also as they would be spelled below `root`."""
        root, files = access.real(self.root), access.private_files()
        return {*files, *(self.root / file.relative_to(root) for file in files if file.is_relative_to(root))}

    def leaves_out(self, path: Path) -> bool:
        return path in self._private or bool(self.omits and self.omits(path))

    def names(self, prefix: str = "") -> Iterator[str]:
        for name in sorted(os.listdir(self.root / prefix)):
            path = self.root / prefix / name
            if not self.leaves_out(path):
                yield prefix + name
                if path.is_dir() and not path.is_symlink():
                    yield from self.names(f"{prefix}{name}/")

    def among(self, names: Iterable[str]) -> list[str]:
        """Returns those of the names that are not omitted."""
        return [name for name in names if not any(self.leaves_out(self.root / part) for part in [Path(name), *Path(name).parents[:-1]])]

    def digest(self, names: Iterable[str], purpose: str) -> str:
        """Covers names, modes, links and contents. Trees that share `digests` keep the first result for each purpose."""
        if known := self.digests.get((self.root, purpose)):
            return known
        total = hashlib.sha256()
        for data in _archive.pack(self.root, names, times=False):
            total.update(data)
        return self.digests.setdefault((self.root, purpose), total.hexdigest())

    def whole_digest(self) -> str:
        """Covers everything. Here, `root` may also be a single file."""
        return self.digest(self.names(), "all files") if self.root.is_dir() else hashlib.sha256(self.root.read_bytes()).hexdigest()

    def copy(self, names: Iterable[str], target: Path) -> None:
        for name in names:
            if (source := self.root / name).is_symlink() or source.is_file():
                shutil.copy(source, target / name, follow_symlinks=False)
            elif source.is_dir():
                (target / name).mkdir()
                (target / name).chmod(source.stat().st_mode | 0o700)

    async def upload(self, box: AsyncSandbox, target: str) -> None:
        """Copies everything. Here, `root` may also be a single file."""
        if not self.root.is_dir():
            await box.upload(self.root, target, user="root")
            return
        content = _transfer.from_thread(lambda: _archive.pack(self.root, self.names(), times=True))
        await _transfer.put(box._http, box._file(target, "root") | {"archive": "true"}, content)
