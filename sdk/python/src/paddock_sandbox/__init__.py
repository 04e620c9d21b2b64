"""Client for Paddock's sandboxes, builds and agent runs."""

from . import models
from ._build import AsyncBuild
from ._client import AsyncClient
from ._errors import (
    AuthError,
    BuildError,
    CapacityError,
    CommandError,
    CommandTimeoutError,
    ConflictError,
    InvalidError,
    NotFoundError,
    PaddockError,
    UnavailableError,
    WaitTimeoutError,
)
from ._forks import Clones, Snapshot
from ._forward import AsyncForward
from ._output import Line, Output, Result
from ._process import AsyncProcess
from ._runs import AsyncRun
from ._sandbox import AsyncSandbox
from ._sync import Build, Client, Forward, Process, Run, Sandbox
from ._tasks import PaddockWarning

__all__ = [
    "AsyncBuild",
    "AsyncClient",
    "AsyncForward",
    "AsyncProcess",
    "AsyncRun",
    "AsyncSandbox",
    "AuthError",
    "Build",
    "BuildError",
    "CapacityError",
    "Client",
    "Clones",
    "CommandError",
    "CommandTimeoutError",
    "ConflictError",
    "Forward",
    "InvalidError",
    "Line",
    "NotFoundError",
    "Output",
    "PaddockError",
    "PaddockWarning",
    "Process",
    "Result",
    "Run",
    "Sandbox",
    "Snapshot",
    "UnavailableError",
    "WaitTimeoutError",
    "models",
]
