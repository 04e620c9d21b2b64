"""Makes ipykernel wait for the server, where it would drop the messages that are read too slowly.

The server sends this file's text to the kernels. kernel.R and Interpreter.java do the same for theirs.
"""

import sys

import zmq


def apply_backpressure() -> None:
    thread = sys.modules["ipykernel.kernelapp"].IPKernelApp.instance().iopub_thread
    thread.schedule(lambda: thread.socket.setsockopt(zmq.XPUB_NODROP, 1))  # only that thread may use the socket
    sys.modules["ipykernel.iostream"].OutStream.flush_timeout = 60  # a flush that waits longer writes a warning
