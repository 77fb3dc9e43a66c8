"""Spans after OpenTelemetry's conventions for messaging. `docs/guides/traces.md` describes them."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from opentelemetry import trace
from opentelemetry.context import Context
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from ._entry import field_messages
from ._job import Job, Snooze
from ._tracing import Tracing, Write
from .v1.streams_pb2 import (
    AppendAllRequest,
    AppendMultiRequest,
    NewEntry,
    ScheduleRequest,
)

_W3C = TraceContextTextMapPropagator()

# The member of `tracestate` that marks the entries of a recurring schedule. Their trace would never end.
_LINK_ONLY = ("weir", "link")


class Spans(Tracing):
    def __init__(self) -> None:
        self._tracer = trace.get_tracer("weir")

    @contextmanager
    def sending(self, stream: str, request: Write) -> Iterator[None]:
        attributes = _attributes("send", stream)
        entries: Sequence[NewEntry] = [request]  # type: ignore[list-item]
        if isinstance(request, AppendAllRequest | AppendMultiRequest):
            appends = request.appends if isinstance(request, AppendMultiRequest) else [request]
            entries = [entry for append in appends for entry in append.entries]
            attributes["messaging.batch.message_count"] = len(entries)
        with _current(self._tracer.start_span(f"send {stream}", kind=trace.SpanKind.PRODUCER, attributes=attributes)):
            context: dict[str, str] = {}
            _W3C.inject(context)
            if context and isinstance(request, ScheduleRequest) and request.HasField("repeat"):
                context["tracestate"] = trace.get_current_span().get_span_context().trace_state.add(*_LINK_ONLY).to_header()
            for entry in entries:
                if entry.fields and all(field.name != b"traceparent" for field in entry.fields):
                    entry.fields.extend(field_messages(context))
            yield

    @contextmanager
    def processing(self, stream: str, group: str, work: Job | Sequence[Job]) -> Iterator[None]:
        attributes = _attributes("process", stream) | {"messaging.consumer.group.name": group}
        senders = [it for it in map(_sender_of, [work] if isinstance(work, Job) else work) if it.is_valid]
        parent = Context()
        if isinstance(work, Job):
            attributes |= {"messaging.message.id": work.id, "messaging.weir.delivery_count": work.deliveries}
            if senders and _LINK_ONLY not in senders[0].trace_state.items():
                parent = trace.set_span_in_context(trace.NonRecordingSpan(senders[0]), parent)
        else:
            attributes["messaging.batch.message_count"] = len(work)
        links = [trace.Link(it) for it in senders]
        with _current(self._tracer.start_span(f"process {stream}", parent, trace.SpanKind.CONSUMER, attributes, links)):
            yield


def _attributes(operation: str, stream: str) -> dict[str, str | int]:
    return {
        "messaging.system": "weir",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": stream,
    }


def _sender_of(job: Job) -> trace.SpanContext:
    fields = {name: job.raw(name).decode(errors="replace") for name in _W3C.fields if name in job}
    return trace.get_current_span(_W3C.extract(fields)).get_span_context()


@contextmanager
def _current(span: trace.Span) -> Iterator[None]:
    with trace.use_span(span, end_on_exit=True, record_exception=False, set_status_on_exception=False):
        try:
            yield
        except Snooze:
            raise
        except BaseException as error:
            span.record_exception(error)
            span.set_attribute("error.type", type(error).__name__)
            span.set_status(trace.StatusCode.ERROR, str(error))
            raise
