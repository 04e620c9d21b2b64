"""Replaces the secrets that a Python process shares with its copies in other sandboxes.

The server imports this file, and sends its text to the kernels.
"""

import os
import sys


def renew_secure_generators() -> None:
    """Reseeds the generators whose sequence no program can rely on."""
    if ssl := sys.modules.get("_ssl"):
        ssl.RAND_add(os.urandom(48), 48)
    if tempfile := sys.modules.get("tempfile"):
        vars(tempfile)["_name_sequence"] = None


def renew_process() -> None:
    """Also replaces what a user's code may have seeded or handed to its children."""
    renew_secure_generators()
    for name in ("random", "numpy.random"):
        if module := sys.modules.get(name):
            module.seed()
    if multiprocessing := sys.modules.get("multiprocessing"):
        multiprocessing.current_process().authkey = os.urandom(32)


def renew_kernel(key: bytes, session_id: str) -> None:
    renew_process()
    app = sys.modules["ipykernel.kernelapp"].IPKernelApp.instance()
    app.iopub_thread._pipe_uuid = os.urandom(16)  # authenticates the output of forked children
    app.session.session = session_id
    app.session.key = key  # last, so that a reply with this key proves the rest
