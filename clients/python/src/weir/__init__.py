"""Client and worker for Weir. `weir.v1` has the generated messages and stubs of the whole gRPC API."""

from ._async_client import AsyncClient
from ._client import Client
from ._entry import Entry
from ._errors import Conflict, Error, Trimmed, Unavailable, UnknownOutcome
from ._group import Depth, Group, Redriven
from ._job import Job, Reject, Retry, Snooze
from ._nodes import Tls
from ._reading import Entries
from ._worker import Worker, run, run_async, running

__all__ = [
    "AsyncClient",
    "Client",
    "Conflict",
    "Depth",
    "Entries",
    "Entry",
    "Error",
    "Group",
    "Job",
    "Redriven",
    "Reject",
    "Retry",
    "Snooze",
    "Tls",
    "Trimmed",
    "Unavailable",
    "UnknownOutcome",
    "Worker",
    "run",
    "run_async",
    "running",
]
