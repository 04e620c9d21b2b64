"""Creates sandboxes so that none is left if the caller does not get them."""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ._errors import PaddockError
from ._http import Json, Repeat, Transport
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
