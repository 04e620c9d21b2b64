"""A context: one Jupyter kernel, which runs one piece of code at a time."""

import asyncio
import contextlib
import json
import os
import queue
import secrets
import shutil
import socket
import sys
import tempfile
import time
import uuid
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from jupyter_client.kernelspec import KernelSpec, KernelSpecManager
from jupyter_client.manager import AsyncKernelManager

from events import Event, error_event, translate
from languages import HERE, Language
from output import Output

Send = Callable[[Event], Awaitable[None]]

POLL_SECONDS = 0.25
START_SECONDS = 300
INTERRUPT_EVERY_SECONDS = 2
INTERRUPTS_BEFORE_KILL = 5
RENEW_SECONDS = 60
RENEWAL = Path(HERE, "renewal.py").read_text()
BACKPRESSURE = Path(HERE, "backpressure.py").read_text()


class KernelDied(Exception):
    pass


class FixedSpec(KernelSpecManager):
    """Finds one command, whatever kernels the user installs."""

    language: Language

    def get_kernel_spec(self, kernel_name: str) -> KernelSpec:
        flag = ["-f"] if self.language.ipykernel else []
        return KernelSpec(argv=[*self.language.command, *flag, "{connection_file}"], interrupt_mode=self.language.interrupt_mode)


class Kernel:
    """A kernel's process and the connection to it, over Unix sockets or loopback."""

    def __init__(self, language: Language) -> None:
        specs = FixedSpec()
        specs.language = language
        os.makedirs(tempfile.gettempdir(), 0o700, exist_ok=True)  # code may have emptied /tmp
        self.directory = tempfile.mkdtemp(prefix="kernel-")
        self.manager = AsyncKernelManager(
            kernel_spec_manager=specs,
            transport=language.transport,
            ip=os.path.join(self.directory, "socket") if language.transport == "ipc" else "127.0.0.1",
            connection_file=os.path.join(self.directory, "connection.json"),
        )
        self.client: Any = None
        self.discarding: asyncio.Task[None] | None = None
        self.variables = dict(os.environ)
        self.language = language
        self.sandbox = socket.gethostname()  # where its secrets were made
        self.used = False  # it has run a user's code
        self.executions = 0
        self.outputs = {} if language.ipykernel else {"stdout": Output(), "stderr": Output()}

    async def start(self, cwd: str) -> None:
        streams = {name: output.writer for name, output in self.outputs.items()}
        await self.manager.start_kernel(cwd=cwd, env={**os.environ, "PYDEVD_DISABLE_FILE_VALIDATION": "1"}, **streams)
        provisioner: Any = self.manager.provisioner
        Path(self.directory, "group").write_text(str(provisioner.pid))  # for supervise.sh
        self.client = self.manager.client()
        self.client.start_channels(stdin=False, hb=False, control=False)
        await self.client.wait_for_ready(timeout=START_SECONDS)
        if self.language.ipykernel:
            await self.run(self.language.in_kernel(BACKPRESSURE + "apply_backpressure()"), None, asyncio.Event())
        if self.language.after_start:
            await self.run(self.language.after_start, None, asyncio.Event())

    async def renew(self) -> None:
        """Gives a kernel that was copied from another sandbox its own secrets. A used one keeps its seeds and keys."""
        sandbox = socket.gethostname()
        if sandbox == self.sandbox or not self.language.ipykernel:
            return
        if self.used:
            await self.run(self.language.in_kernel(RENEWAL + "renew_secure_generators()"), None, asyncio.Event())
        else:
            key = secrets.token_hex(32).encode()
            code = self.language.in_kernel(RENEWAL + f"renew_kernel({key!r}, '{uuid.uuid4()}')")
            request = self.submit(code, silent=True)
            for session in (self.client.session, self.manager.session):
                session.key, session.session = key, str(uuid.uuid4())
            await asyncio.wait_for(self.follow(request, None, asyncio.Event()), RENEW_SECONDS)
            file = Path(self.manager.connection_file)
            file.write_text(json.dumps(json.loads(file.read_text()) | {"key": key.decode()}))
        self.sandbox = sandbox

    async def kill(self) -> None:
        """Ends the process. A run in progress notices that by itself."""
        if self.manager.has_kernel and await self.manager.is_alive():
            await self.manager.signal_kernel(9)

    async def release(self) -> None:
        self.stop_discarding()
        if self.client is not None:
            self.client.stop_channels()
        if self.manager.has_kernel:
            await self.manager.shutdown_kernel(now=True)
        await self.forward_output(None)
        while self.outputs:
            self.outputs.popitem()[1].close()
        shutil.rmtree(self.directory, ignore_errors=True)

    async def run(self, code: str, send: Send | None, abandoned: asyncio.Event) -> None:
        """Runs code to its end, silently if send is None. Abandoned code is interrupted, then killed."""
        for output in self.outputs.values():
            output.set_lossless(send is not None)
        try:
            await self.follow(self.submit(code, silent=send is None), send, abandoned)
        finally:
            for output in self.outputs.values():
                output.set_lossless(False)
        if abandoned.is_set() and self.language.after_interrupt:
            await self.run(self.language.after_interrupt, None, asyncio.Event())

    def submit(self, code: str, silent: bool) -> str:
        """Sends a request, which the caller must follow."""
        self.stop_discarding()
        return str(self.client.execute(code, silent=silent, allow_stdin=False, stop_on_error=False))

    async def discard(self) -> None:
        """Reads what the kernel's threads write between requests, so that they never wait."""
        while True:
            await self.client.iopub_channel.socket.recv_multipart()
            await asyncio.sleep(0)

    def stop_discarding(self) -> None:
        if self.discarding is not None:
            self.discarding.cancel()

    async def follow(self, request: str, send: Send | None, abandoned: asyncio.Event) -> None:
        interrupts, next_interrupt = 0, 0.0
        marker = ""  # a later request, whose first message follows the last of this one
        while True:
            if abandoned.is_set() and time.monotonic() >= next_interrupt:
                interrupts, next_interrupt = interrupts + 1, time.monotonic() + INTERRUPT_EVERY_SECONDS
                await (self.kill() if interrupts > INTERRUPTS_BEFORE_KILL else self.manager.interrupt_kernel())
            if any(output.full() for output in self.outputs.values()):
                await self.forward_output(send)
            try:
                message = await self.client.get_iopub_msg(timeout=POLL_SECONDS)
            except ValueError:  # signed with the previous key
                continue
            except queue.Empty:
                await self.forward_output(send)
                if not await self.manager.is_alive():
                    raise KernelDied from None
                if await self.take_replies(request):  # its messages are late, or an interrupt prevented the last
                    marker = self.client.kernel_info()
                continue
            parent = message["parent_header"].get("msg_id") or None
            if parent == marker or (parent == request and message["content"].get("execution_state") == "idle"):
                await self.forward_output(send)
                await self.take_replies(request)
                self.discarding = asyncio.create_task(self.discard())
                return
            if parent == request and send is not None and (event := translate(message["msg_type"], message["content"])):
                if "execution_count" in event and not self.language.ipykernel:  # JJava counts silent requests too
                    event["execution_count"] = self.executions = self.executions + 1
                await send(self.language.adapt(event))

    async def forward_output(self, send: Send | None) -> None:
        """Sends what bypassed the kernel's messages, or logs it if send is None."""
        for name, output in self.outputs.items():
            text = output.take()
            if send is None:
                sys.stderr.write(text)
            elif text and (event := translate("stream", {"name": name, "text": text})):
                await send(event)

    async def take_replies(self, request: str) -> bool:
        """Empties the shell channel, and reports whether it had the reply to request."""
        found = False
        while await self.client.shell_channel.msg_ready():
            with contextlib.suppress(ValueError):  # signed with the previous key
                found |= (await self.client.get_shell_msg())["parent_header"].get("msg_id") == request
        return found


class Context:
    def __init__(self, context_id: str, language: Language, cwd: str) -> None:
        self.id, self.language, self.cwd = context_id, language, cwd
        self._kernel: Kernel | None = None
        self._turn = asyncio.Lock()
        self._closed = False

    async def execute(self, code: str, lasting: dict[str, str], variables: dict[str, str], send: Send, abandoned: asyncio.Event) -> None:
        """Runs code after the code that came before it, with the sandbox's lasting environment variables and its own."""
        async with self._turn:
            try:
                kernel = await self._running()
                if abandoned.is_set():
                    return
                kernel.used = True
                # A restored kernel has the variables of another sandbox.
                if changed := dict(lasting.items() - kernel.variables.items()):
                    for request in self.language.set_lasting(changed):
                        await kernel.run(request, None, asyncio.Event())
                    kernel.variables |= changed
                if variables:
                    await kernel.run(self.language.set_variables(variables), None, asyncio.Event())
                await kernel.run(code, send, abandoned)
                if variables:
                    await kernel.run(self.language.restore_variables, None, asyncio.Event())
            except KernelDied:
                await self._release()
                await send(error_event("KernelDied", "The kernel exited or was killed, possibly for lack of memory; its state is lost"))
            except (OSError, RuntimeError) as error:
                await send(error_event("KernelUnavailable", str(error)))

    async def renew(self) -> None:
        """Renews a kernel that has run no code. Any other may be busy, and is renewed before its next code."""
        if self._kernel is not None and not self._kernel.used and self._kernel.sandbox != socket.gethostname():
            async with self._turn:
                await self._running()

    async def restart(self) -> None:
        """Replaces the kernel, without waiting for the code that it runs."""
        await self._kill()
        async with self._turn:
            await self._release()
            await self._running()

    async def close(self) -> None:
        self._closed = True
        await self._kill()
        async with self._turn:
            await self._release()

    async def _running(self) -> Kernel:
        if self._closed:
            raise RuntimeError("The context was removed")
        if self._kernel is not None and await self._kernel.manager.is_alive():
            with contextlib.suppress(KernelDied, OSError):  # a new kernel has new secrets too
                await self._kernel.renew()
                return self._kernel
        await self._release()
        kernel = self._kernel = Kernel(self.language)
        try:
            await kernel.start(self.cwd)
        except Exception:
            await self._release()
            raise
        return kernel

    async def _kill(self) -> None:
        if self._kernel is not None:
            await self._kernel.kill()

    async def _release(self) -> None:
        kernel, self._kernel = self._kernel, None
        if kernel is not None:
            await kernel.release()
