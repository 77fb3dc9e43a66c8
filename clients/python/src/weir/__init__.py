"""Client and worker for Weir. `weir.v1` has the generated messages and stubs of the whole gRPC API."""

from . import aio
from ._append_multi import StreamAppend
from ._client import Client
from ._entry import Entry, TypedEntry
from ._erasure import Erased
from ._errors import (
    Conflict,
    Error,
    InvalidPayload,
    JobFailed,
    JobLost,
    LettersKept,
    NoOutcome,
    PositionLost,
    ResultDropped,
    Trimmed,
    Unavailable,
    UnknownOutcome,
)
from ._group import Group
from ._group_calls import Depth
from ._job import Job, LostBecause, Reject, Retry, Snooze, TypedJob
from ._job_state import JobState
from ._reading import Entries
from ._selected_jobs import ListedJob, Redriven
from ._settings import Tls
from ._stream import Stream
from ._stream_calls import StreamStatus
from ._worker import Running, Worker, run, run_async, running

__all__ = [
    "Client",
    "Conflict",
    "Depth",
    "Entries",
    "Entry",
    "Erased",
    "Error",
    "Group",
    "InvalidPayload",
    "Job",
    "JobFailed",
    "JobLost",
    "JobState",
    "LettersKept",
    "ListedJob",
    "LostBecause",
    "NoOutcome",
    "PositionLost",
    "Redriven",
    "Reject",
    "ResultDropped",
    "Retry",
    "Running",
    "Snooze",
    "Stream",
    "StreamAppend",
    "StreamStatus",
    "Tls",
    "Trimmed",
    "TypedEntry",
    "TypedJob",
    "Unavailable",
    "UnknownOutcome",
    "Worker",
    "aio",
    "run",
    "run_async",
    "running",
]
