"""The HTTP API that E2B's code interpreter SDKs call on port 49999.

The optional argument is the directory for the kernels' files.
"""

import asyncio
import json
import os
import re
import socket
import sys
import tempfile
import uuid
from typing import Any

from tornado import httpclient, iostream, web

from context import Context
from events import Event
from languages import LANGUAGES, Language
from optional import OPTIONAL
from renewal import renew_process

PORT = 49999
GUEST_URL = "http://127.0.0.1:49983/envs"
HOME = "/home/user"
KEEPALIVE_SECONDS = 5
VARIABLE_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")

contexts: dict[str, Context] = {}
defaults: dict[str, Context] = {}


class Refusal(web.HTTPError):
    """An error whose message is the response's body."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(status)
        self.message = message


class BadArgument(Refusal):
    """A bad request that a caller of the SDKs can cause."""

    def __init__(self, message: str) -> None:
        super().__init__(400, message)


def find_language(name: str | None) -> Language:
    language = (LANGUAGES | OPTIONAL).get((name or "python").strip().lower())
    if language is None:
        raise BadArgument(f"Language {name!r:.100} is not supported; use python, bash, javascript, typescript, r or java")
    if not os.path.exists(language.needs):
        raise BadArgument(
            f"Language {language.name!r} is not supported by this template; build it with `paddock tpl starter code-interpreter-v1 --with r,java`"
        )
    return language


def find_context(context_id: str) -> Context:
    if context_id not in contexts:
        raise Refusal(404, f"Context {context_id:.100} not found")
    return contexts[context_id]


def add_context(language: Language, cwd: str) -> Context:
    context = Context(str(uuid.uuid4()), language, cwd)
    contexts[context.id] = context
    return context


def default_context(language: Language) -> Context:
    if language.name not in defaults or defaults[language.name].id not in contexts:
        defaults[language.name] = add_context(language, HOME)
    return defaults[language.name]


def describe(context: Context) -> dict[str, str]:
    return {"id": context.id, "language": context.language.name, "cwd": context.cwd}


def text_field(body: dict[str, Any], name: str) -> str | None:
    value = body.get(name)
    if value is not None and not isinstance(value, str):
        raise Refusal(400, f"{name} must be a string")
    return value


def variables_field(body: dict[str, Any]) -> dict[str, str]:
    given = body.get("env_vars") or {}
    if not isinstance(given, dict) or not all(
        VARIABLE_NAME.fullmatch(name) and isinstance(value, str) and "\0" not in value for name, value in given.items()
    ):
        raise BadArgument("env_vars must map variable names to strings")
    return given


class Identity:
    """Notices by the hostname that the server was copied to another sandbox."""

    def __init__(self) -> None:
        self.sandbox = socket.gethostname()
        self.ids_known = False  # a client may have the ids of the contexts

    def refresh(self) -> None:
        if self.sandbox == socket.gethostname():
            return
        self.sandbox = socket.gethostname()
        renew_process()
        if not self.ids_known:
            for old in list(contexts):
                context = contexts.pop(old)
                context.id = str(uuid.uuid4())
                contexts[context.id] = context


identity = Identity()


class Handler(web.RequestHandler):
    def prepare(self) -> None:
        identity.refresh()

    def body(self) -> dict[str, Any]:
        try:
            body = json.loads(self.request.body or b"{}")
            json.dumps(body, ensure_ascii=False).encode()  # a lone surrogate cannot reach a kernel
        except (ValueError, RecursionError) as error:
            raise Refusal(400, f"The body is not valid JSON: {error}") from error
        if not isinstance(body, dict):
            raise Refusal(400, "The body must be a JSON object")
        return body

    def reply(self, value: object) -> None:
        self.set_header("Content-Type", "application/json")
        self.finish(json.dumps(value))

    def write_error(self, status_code: int, **kwargs: Any) -> None:
        error = kwargs["exc_info"][1] if "exc_info" in kwargs else None
        self.set_header("Content-Type", "text/plain; charset=utf-8")
        # Before 2.9, the JavaScript SDK shows only the status line of a 400.
        if isinstance(error, BadArgument) and "Sec-Fetch-Mode" in self.request.headers:
            self.set_status(400, "".join(c if " " <= c <= "~" and c != "<" else "?" for c in error.message))
            self.set_header("X-Paddock-Keep-Reason", "1")
        self.finish(error.message if isinstance(error, Refusal) else str(error or status_code))


class Health(Handler):
    async def get(self) -> None:
        for context in list(contexts.values()):  # a create from a checkpoint waits for this
            await context.renew()
        self.reply("OK")


class Contexts(Handler):
    def prepare(self) -> None:
        super().prepare()
        identity.ids_known = True

    def get(self) -> None:
        self.reply([describe(context) for context in contexts.values()])

    async def post(self) -> None:
        body = self.body()
        language = find_language(text_field(body, "language"))
        cwd = os.path.join(HOME, text_field(body, "cwd") or HOME)
        if not (os.path.isdir(cwd) and os.access(cwd, os.X_OK)):
            raise BadArgument(f"cwd {cwd!r:.200} is not a directory that the user can enter")
        context = add_context(language, cwd)
        try:
            await context.restart()
        except Exception:
            contexts.pop(context.id, None)
            raise
        self.reply(describe(context))


class Removal(Handler):
    async def delete(self, context_id: str) -> None:
        await contexts.pop(find_context(context_id).id).close()
        self.reply(None)


class Restart(Handler):
    async def post(self, context_id: str) -> None:
        await find_context(context_id).restart()
        self.reply(None)


class Execute(Handler):
    def initialize(self) -> None:
        self.abandoned = asyncio.Event()
        self.sending = asyncio.Lock()  # of two concurrent flushes, Tornado never completes the first

    def on_connection_close(self) -> None:
        self.abandoned.set()

    async def post(self) -> None:
        lasting = await self.authenticate()
        body = self.body()
        code, context_id, language = (text_field(body, name) for name in ("code", "context_id", "language"))
        variables = variables_field(body)
        if code is None:
            raise Refusal(400, "code is missing")
        if context_id and language:
            raise Refusal(400, "Give context_id or language, not both")
        context = find_context(context_id) if context_id else default_context(find_language(language))

        self.set_header("Content-Type", "application/x-ndjson")
        execution = asyncio.create_task(context.execute(code, lasting, variables, self.send, self.abandoned))
        while not execution.done():
            await self.send({"type": "keepalive"})
            await asyncio.wait([execution], timeout=KEEPALIVE_SECONDS)
        execution.result()
        await self.send({"type": "end_of_execution"})

    async def authenticate(self) -> dict[str, str]:
        """Only the guest agent knows the sandbox's access token, so it judges the caller's. Returns the sandbox's variables."""
        token = self.request.headers.get("X-Access-Token")
        response = await httpclient.AsyncHTTPClient().fetch(
            GUEST_URL, headers={"X-Access-Token": token} if token else {}, raise_error=False, request_timeout=60
        )
        if response.code != 200:
            raise Refusal(401, "X-Access-Token is missing or is not this sandbox's access token")
        variables = {"HOSTNAME": identity.sandbox} | (json.loads(response.body) or {})
        # A start command may have extended PATH.
        return {name: value for name, value in variables.items() if VARIABLE_NAME.fullmatch(name) and name != "PATH"}

    async def send(self, event: Event) -> None:
        async with self.sending:
            if self.abandoned.is_set():
                return
            self.write(json.dumps(event) + "\n")
            try:
                await self.flush()
            except iostream.StreamClosedError:
                self.abandoned.set()


async def main() -> None:
    await default_context(find_language("python")).restart()
    default_context(find_language("javascript"))  # its kernel starts at the first use
    routes: Any = [
        ("/health", Health),
        ("/execute", Execute),
        ("/contexts", Contexts),
        ("/contexts/([^/]+)", Removal),
        ("/contexts/([^/]+)/restart", Restart),
    ]
    web.Application(routes).listen(PORT, "0.0.0.0")
    await asyncio.Event().wait()


if __name__ == "__main__":
    tempfile.tempdir = sys.argv[1] if len(sys.argv) > 1 else None
    asyncio.run(main())
