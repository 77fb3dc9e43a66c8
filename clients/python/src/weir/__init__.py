"""Client and worker for Weir. `weir.v1` has the generated messages and stubs of the whole gRPC API."""

from ._async_client import AsyncClient
from ._client import Client
from ._entry import Entry
from ._errors import Error, Unavailable, UnknownOutcome
from ._group import Group
from ._job import Job, Reject, Retry
from ._nodes import Tls
from ._reading import Entries
from ._worker import Worker

__all__ = [
    "AsyncClient",
    "Client",
    "Entries",
    "Entry",
    "Error",
    "Group",
    "Job",
    "Reject",
    "Retry",
    "Tls",
    "Unavailable",
    "UnknownOutcome",
    "Worker",
]
