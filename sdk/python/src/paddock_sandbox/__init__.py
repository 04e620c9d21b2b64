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
)
from ._forward import AsyncForward
from ._output import Output, Result
from ._process import AsyncProcess
from ._runs import AsyncRun
from ._sandbox import AsyncSandbox
from ._sync import Build, Client, Forward, Process, Run, Sandbox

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
    "CommandError",
    "CommandTimeoutError",
    "ConflictError",
    "Forward",
    "InvalidError",
    "NotFoundError",
    "Output",
    "PaddockError",
    "Process",
    "Result",
    "Run",
    "Sandbox",
    "UnavailableError",
    "models",
]
