"""Where spans begin. Without the option `tracing` there are none, and OpenTelemetry is not imported."""

from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext

from ._job import Job
from .v1.streams_pb2 import (
    AppendAllRequest,
    AppendMultiRequest,
    AppendRequest,
    ScheduleRequest,
)

Write = AppendRequest | AppendAllRequest | AppendMultiRequest | ScheduleRequest

_NO_SPAN = nullcontext()


class Tracing:
    def sending(self, stream: str, request: Write) -> AbstractContextManager[None]:
        """The span of a write. It adds its context to the request's entries."""
        return _NO_SPAN

    def processing(self, stream: str, group: str, work: Job | Sequence[Job]) -> AbstractContextManager[None]:
        """The span of a handler."""
        return _NO_SPAN


def tracing_of(is_on: bool) -> Tracing:
    if not is_on:
        return Tracing()
    try:
        from ._spans import Spans
    except ImportError as error:
        raise ImportError("tracing needs OpenTelemetry: pip install opentelemetry-api") from error
    return Spans()
