"""Waits for the HEALTHCHECK of a prebuilt image, as `docker compose up --wait` does."""

import asyncio
import time

from .. import models
from .._client import AsyncClient
from .._errors import CommandTimeoutError, ConflictError
from .._output import printable
from . import progress
from .container import Container, Exec, NotStartedError

_PERIOD = 0.5  # Only the first success matters, so the check runs more often than its image says.
_MAX_OUTPUT = 1000


async def check_of(client: AsyncClient, template: str) -> models.HealthCheck | None:
    answer = await client._http.get("/cube/template", template_id=template, include_request="true")
    check = (answer.get("image_config") or {}).get("health_check")
    return models.HealthCheck(**check) if check else None


async def wait(container: Container, check: models.HealthCheck) -> None:
    """Raises an error when Docker would have called the container unhealthy."""
    progress.current().wait_for(f"the image's HEALTHCHECK to pass in the sandbox {container.box.id}")
    deadline = time.monotonic() + (check.start_period_ms + check.retries * check.interval_ms) / 1000
    failures = 0
    while (output := await _attempt(container, check)) is not None:
        failures += 1
        if failures >= check.retries and time.monotonic() > deadline:
            message = printable(f"the image's HEALTHCHECK has not passed in the sandbox {container.box.id}: {output}")
            raise ConflictError("sandbox_not_ready", message, "correct the image, or give the task more CPU")
        await asyncio.sleep(_PERIOD)


async def _attempt(container: Container, check: models.HealthCheck) -> str | None:
    """Returns why the check has failed, or None."""
    try:
        result = await container.run(Exec(check.command, timeout=check.timeout_ms / 1000), _MAX_OUTPUT)
    except (NotStartedError, CommandTimeoutError) as error:
        return str(error)
    return f"it exited with status {result.exit_code}. {result.stdout}{result.stderr}".strip() if result.exit_code else None
