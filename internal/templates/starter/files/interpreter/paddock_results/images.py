"""Makes a result of each Pillow image that code shows, or saves to a file."""

import contextlib
import functools
import io
import os
import sys
from typing import Any

from IPython.display import display

# Code that converts a directory of photos must not send them all to the client.
MAX_PER_EXECUTION = 20
# These save images that are displayed in another way.
IGNORED_CALLERS = ("PIL.", "matplotlib.")
FILES = (str, bytes, os.PathLike, io.BufferedWriter, io.BufferedRandom)


def display_shown(module: Any) -> None:
    """Pillow prefers any installed viewer, such as the xdg-open that R depends on, even without a screen."""
    module.register(module.IPythonViewer, 0)


def display_saved(shell: Any, module: Any) -> None:
    original, kernel, shown = module.Image.save, os.getpid(), 0

    def reset() -> None:
        nonlocal shown
        shown = 0

    @functools.wraps(original)
    def save(self: Any, fp: object, *args: Any, **kwargs: Any) -> None:
        nonlocal shown
        original(self, fp, *args, **kwargs)
        caller = str(sys._getframe(1).f_globals.get("__name__"))
        if isinstance(fp, FILES) and shown < MAX_PER_EXECUTION and os.getpid() == kernel and not caller.startswith(IGNORED_CALLERS):
            shown += 1
            with contextlib.suppress(Exception):  # the save has succeeded
                display(self)

    shell.events.register("post_execute", reset)
    module.Image.save = save
