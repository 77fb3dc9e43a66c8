"""The errors of a call, and what they say about repeating it."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Self

import grpc
from google.rpc import error_details_pb2, status_pb2

from ._entry import Entry
from .v1 import streams_pb2

_CODES = {code.value[0]: code for code in grpc.StatusCode}

_NO_ANSWER = (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED)
# Without Weir's reason, a status comes from the connection or a proxy, and is an outage. But no waiting mends a 401, 403 or 404.
_LASTING = (grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNIMPLEMENTED)


class Error(Exception):
    """A call has failed. Unless this is an `UnknownOutcome` or a `LettersKept`, it has changed nothing."""

    def __init__(
        self,
        message: str,
        code: grpc.StatusCode = grpc.StatusCode.UNAVAILABLE,
        reason: str = "",
        metadata: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(message)
        self.code = code
        self.reason = reason
        """Such as `BACKLOG_FULL`; empty if no node has answered."""
        self.metadata = dict(metadata or {})

    @classmethod
    def after(cls, last: "Error", summary: str) -> Self:
        """The error of a whole call, from that of its last attempt."""
        return cls(f"{summary}: {last}", last.code, last.reason, last.metadata)

    @property
    def is_temporary(self) -> bool:
        """Whether another node, or a later attempt, may succeed."""
        is_broken = not self.reason and self.code not in _LASTING
        return self.code in _NO_ANSWER or is_broken or self.reason == "OVERLOADED"


class Unavailable(Error):
    """No node has served the call within the client's timeout."""


class UnknownOutcome(Error):
    """The write may have happened, or may still happen."""


class Conflict(Error):
    """The stream's last id is not the `last_id` of the append, so nothing was appended."""

    @property
    def last_id(self) -> str:
        """The id that the stream had instead."""
        return self.metadata["last_id"]

    @property
    def stream(self) -> str | None:
        """After `append_multi`: the first stream whose condition has failed."""
        return self.metadata.get("stream")


class PositionLost(Error):
    """A followed stream was deleted, has expired, or was restored to a state before the reader's position."""

    @property
    def last_id(self) -> str:
        """The stream's last id now; "0-0" if it is gone."""
        return self.metadata["last_id"]


class Trimmed(Error):
    """Trims or retention have removed entries that a read had yet to return."""

    @property
    def trimmed_id(self) -> str:
        """The greatest id that they have removed."""
        return self.metadata["trimmed_id"]


class NoOutcome(Error):
    """A job has no outcome: it is unknown or has not ended, or its group keeps no outcomes."""

    def __init__(self, message: str) -> None:
        super().__init__(message, grpc.StatusCode.FAILED_PRECONDITION, "NO_OUTCOME")


class JobFailed(Error):
    """A job has no result, because it is dead or was cancelled."""

    def __init__(self, message: str) -> None:
        super().__init__(message, grpc.StatusCode.FAILED_PRECONDITION, "JOB_FAILED")


class JobLost(Error):
    """A handler can't save, because its job is no longer this worker's. Let it end the handler."""

    def __init__(self, job_id: str) -> None:
        super().__init__(f"job {job_id} is no longer this worker's", grpc.StatusCode.FAILED_PRECONDITION, "JOB_LOST")


class ResultDropped(Error):
    """A job is done, but its result was not kept."""

    def __init__(self, job_id: str) -> None:
        cause = "it was over 8 KiB or no JSON, as the worker's log says, or the cluster had no room for it"
        super().__init__(f"job {job_id} is done, but its result was dropped: {cause}", grpc.StatusCode.FAILED_PRECONDITION, "RESULT_DROPPED")


class LettersKept(Error):
    """A redrive has left `kept` dead letters where they are. It has given the `redriven` others back to their group."""

    def __init__(self, redriven: int, kept: int, add_missing: bool) -> None:
        cause = "their entries no longer exist; `add_missing=True` appends those anew"
        if add_missing:
            cause = "the group has no room for them, or they have no fields; try again when it has fewer waiting jobs"
        message = f"{redriven} dead letters were redriven, but {kept} stay, because {cause}"
        super().__init__(message, grpc.StatusCode.FAILED_PRECONDITION, "LETTERS_KEPT")
        self.redriven = redriven
        self.kept = kept


class InvalidPayload(ValueError):
    """Data for a typed stream would not read back equal, or an entry doesn't fit the type."""

    def __init__(self, message: str, entry_id: str | None = None, entry: Entry | None = None) -> None:
        super().__init__(message)
        self.entry_id = entry_id
        """A read can go on after this id."""
        self.entry = entry
        """The entry that doesn't fit, with its fields."""


@dataclass(frozen=True)
class Failure:
    """The error of an attempt, and whether its write may have taken effect."""

    error: Error
    may_have_happened: bool

    @classmethod
    def of(cls, error: Error) -> Self:
        """For a request that was sent."""
        return cls(error, error.metadata.get("outcome", "UNKNOWN" if error.is_temporary else "NONE") != "NONE")


def error_of(failure: grpc.RpcError) -> Error:
    info = error_details_pb2.ErrorInfo()
    trailers: dict[str, bytes] = dict(iter(failure.trailing_metadata() or ()))  # type: ignore[arg-type]
    for detail in status_pb2.Status.FromString(trailers.get("grpc-status-details-bin", b"")).details:
        detail.Unpack(info)
    return Error(failure.details() or failure.code().name, failure.code(), info.reason, info.metadata)


def error_in(failure: streams_pb2.Failure) -> Error:
    """The error of one append or read among those of a call."""
    return Error(failure.message or failure.reason, _CODES[failure.code], failure.reason, failure.metadata)


