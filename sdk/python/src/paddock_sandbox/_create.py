"""Creates sandboxes as they were requested, and so that none is left if the caller does not get them."""

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from ._errors import InvalidError, PaddockError
from ._http import Json, Repeat, Transport
from ._remedies import for_python
from ._shutdown import Cleanup
from ._tasks import finish
from ._wire import encode, request_id

T = TypeVar("T")


async def create(http: Transport, path: str, body: Json, accept: Callable[[Json], Awaitable[T]], wait: float = 0) -> T:
    """Revokes the request unless `accept` returns. That also stops a request that has yet to arrive."""
    key, answer = request_id(), None
    request = encode(body) | {"requestID": key}
    revoke = Cleanup(f"a sandbox of the request {key}", lambda: http.post("/cube/sandbox/revoke", {"create_request_id": key}, Repeat.ALWAYS))
    try:
        answer = await http.post(path, request, Repeat.ALWAYS, wait=wait)
        created = await accept(answer)
    except GeneratorExit:  # The call's event loop is gone, so the program's exit revokes the request.
        raise
    except BaseException as failure:
        if answer is None and isinstance(failure, PaddockError) and failure._without_effect:
            revoke.dismiss()
        else:
            await finish(revoke.run_quietly)
        raise
    revoke.dismiss()
    return created


def check_honored(answer: Json) -> None:
    """Refuses a new sandbox whose create the master has partly ignored."""
    for warning in () if answer.get("reused") else answer.get("warnings") or ():
        if "has no effect" in warning:
            raise InvalidError("invalid_input", for_python(warning), "omit the option, or use a template that does not set it")


async def check_security(http: Transport, body: Json, user: str | None, capabilities: Sequence[str]) -> None:
    """The master prefers a template's user and capabilities to those of a create, without a warning."""
    planned = (await http.post("/cube/sandbox/preview", body, Repeat.ALWAYS))["cubelet_request"]
    granted = planned.get("privileges", {}).get("capabilities", ())
    if (user and planned.get("user") != user) or any(f"CAP_{name.upper().removeprefix('CAP_')}" not in granted for name in capabilities):
        raise InvalidError("invalid_input", "the template or snapshot sets the user and the capabilities", "omit them, or set them in the build")
