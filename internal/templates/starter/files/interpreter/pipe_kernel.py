"""A Jupyter kernel for bash, JavaScript or TypeScript, whose state is that of one child process.

The child reads a line with the path of a file of code from one pipe, runs the code, and writes a
line of JSON to another: {"result": FORMATS}, {"error": {"ename", "evalue", "traceback"}} or {}.
Its last two arguments are those pipes' descriptors.
"""

import codecs
import contextlib
import json
import os
import select
import signal
import subprocess
import sys
from typing import Any

from ipykernel.kernelapp import IPKernelApp
from ipykernel.kernelbase import Kernel

from languages import HERE, IN_KERNEL

COMMANDS = {
    "bash": ["bash", f"{HERE}/driver.sh"],
    "javascript": ["node", f"{HERE}/driver.js", "javascript"],
    "typescript": ["node", f"{HERE}/driver.js", "typescript"],
}
POLL_SECONDS = 0.25
READ_BYTES = 1 << 20  # more than a pipe holds


class Child:
    """The interpreter. It is in the kernel's process group, so it gets the same signals."""

    def __init__(self, command: list[str]) -> None:
        their_requests, self.requests = os.pipe()
        self.replies, their_replies = os.pipe()
        pipes = (their_requests, their_replies)
        self.process: Any = subprocess.Popen(
            [*command, *map(str, pipes)], pass_fds=pipes, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
        )
        for pipe in pipes:
            os.close(pipe)
        decoder = codecs.getincrementaldecoder("utf-8")
        self.streams = {getattr(self.process, name).fileno(): (name, decoder("replace")) for name in ("stdout", "stderr")}

    def close(self) -> None:
        os.close(self.requests)
        os.close(self.replies)
        self.process.stdout.close()
        self.process.stderr.close()


class PipeKernel(Kernel):
    implementation = "paddock"
    implementation_version = "1"
    banner = ""
    child: Child | None = None

    def do_execute(self, code: str, silent: bool, *args: Any, **kwargs: Any) -> dict[str, Any]:
        if silent and code.startswith(IN_KERNEL):
            exec(code, {})
            return self.success()
        signal.signal(signal.SIGINT, lambda *_: None)  # the child reports an interrupt
        path = os.path.join(os.path.dirname(IPKernelApp.instance().abs_connection_file), "cell")
        with open(path, "w", encoding="utf-8") as file:
            file.write(code + "\n")
        reply = self.run(path)
        if "result" in reply and not silent:
            self.publish("execute_result", {"data": reply["result"], "metadata": {}, "execution_count": self.execution_count})
        if "error" in reply:
            self.publish("error", reply["error"])
            return {"status": "error", "execution_count": self.execution_count, **reply["error"]}
        return self.success()

    def success(self) -> dict[str, Any]:
        return {"status": "ok", "execution_count": self.execution_count, "payload": [], "user_expressions": {}}

    def run(self, path: str) -> Any:
        if self.child is not None and self.child.process.poll() is not None:  # killed while idle
            self.child.close()
            self.child = None
        child = self.child = self.child or Child(COMMANDS[str(self.language_info["name"])])
        with contextlib.suppress(BrokenPipeError):  # the loop finds that it has exited
            os.write(child.requests, path.encode() + b"\n")
        reply = b""
        while not reply.endswith(b"\n") and child.process.poll() is None:
            if child.replies in select.select([child.replies, *child.streams], [], [], POLL_SECONDS)[0]:
                reply += os.read(child.replies, READ_BYTES)
            self.forward_output(child)
        self.forward_output(child)
        if reply.endswith(b"\n"):
            return json.loads(reply)
        child.close()
        self.child = None
        message = f"The interpreter exited with status {child.process.returncode}; its state is lost"
        return {"error": {"ename": "KernelDied", "evalue": message, "traceback": []}}

    def forward_output(self, child: Child) -> None:
        for pipe in select.select(list(child.streams), [], [], 0)[0]:
            name, decoder = child.streams[pipe]
            if not (data := os.read(pipe, READ_BYTES)):
                del child.streams[pipe]
            elif text := decoder.decode(data):
                self.publish("stream", {"name": name, "text": text})

    def publish(self, kind: str, content: dict[str, Any]) -> None:
        self.send_response(self.iopub_socket, kind, content)  # type: ignore[no-untyped-call]


if __name__ == "__main__":
    PipeKernel.language_info = {"name": sys.argv.pop(1)}
    IPKernelApp.launch_instance(kernel_class=PipeKernel)
