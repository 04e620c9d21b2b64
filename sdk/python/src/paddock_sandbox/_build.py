"""The build of a template."""

from collections.abc import AsyncIterator

from . import models
from ._errors import BuildError
from ._http import Json, Repeat, Transport, segment
from ._remedies import for_python
from ._wire import decode


class AsyncBuild:
    """A build in progress, from `Client.build` or `Sandbox.commit`. It continues if its client goes away."""

    def __init__(self, http: Transport, answer: Json) -> None:
        self._http, self._info = http, decode(models.Job, answer.get("job"))
        self._path = f"/cube/template/jobs/{segment(self._info.job_id)}"
        self._seen = 0

    @property
    def info(self) -> models.Job:
        """The state as of the last call, with the phase and the progress in percent."""
        return self._info

    async def refresh(self) -> models.Job:
        """Reads the current state."""
        self._info = decode(models.Job, (await self._http.get("/cube/template/from-image", job_id=self._info.job_id)).get("job"))
        return self._info

    async def logs(self) -> AsyncIterator[str]:
        """Yields the lines of the log that it has not yielded before, until the build ends. It keeps `info` current."""
        while True:
            page = await self._http.get(f"{self._path}/logs", after=self._seen, wait=30)
            await self.refresh()
            for line in page.get("lines") or ():
                self._seen = line["seq"]
                yield line["line"]
            if page.get("ended"):
                return

    async def wait(self) -> str:
        """Waits for the end, and returns the template's ID. It raises `BuildError` if the build failed."""
        page: Json = {"next": self._seen}
        while not page.get("ended"):
            page = await self._http.get(f"{self._path}/logs", after=page["next"], wait=30)
        job = await self.refresh()
        if job.status == "FAILED":
            code = job.error_code or "internal"
            raise BuildError(code, f"job {job.job_id} failed: {job.error_message.removesuffix(': ' + code)}", for_python(job.error_remedy))
        return job.template_id

    async def cancel(self) -> None:
        """Stops the build."""
        self._info = decode(models.Job, (await self._http.post(f"{self._path}/cancel", {}, Repeat.ALWAYS)).get("job"))
