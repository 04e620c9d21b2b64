"""Fills memory of the card and reads it back. With the argument hold, it waits for SIGTERM in between."""

import ctypes
import pathlib
import signal
import sys

cuda = ctypes.CDLL("libcuda.so.1")


def call(name, *args):
    if status := getattr(cuda, name)(*args):
        sys.exit(f"{name}: error {status}")


context, memory, value = ctypes.c_void_p(), ctypes.c_uint64(), ctypes.c_uint32()
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
call("cuInit", 0)
call("cuDevicePrimaryCtxRetain", ctypes.byref(context), 0)
call("cuCtxSetCurrent", context)
call("cuMemAlloc_v2", ctypes.byref(memory), ctypes.c_size_t(1 << 30))
call("cuMemsetD32_v2", memory, 42, ctypes.c_size_t(1 << 28))
if sys.argv[1:] == ["hold"]:
    pathlib.Path("holding").touch()
    signal.sigwait([signal.SIGTERM])
call("cuMemcpyDtoH_v2", ctypes.byref(value), memory, ctypes.c_size_t(4))
print("intact" if value.value == 42 else "damaged")
