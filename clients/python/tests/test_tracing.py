"""The spans that OpenTelemetry's SDK gets, with its instrumentation of gRPC switched on."""

import asyncio
from collections.abc import Iterator

import pytest
from opentelemetry import trace
from opentelemetry.instrumentation.grpc import (
    GrpcAioInstrumentorClient,
    GrpcInstrumentorClient,
)
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

import weir
from weir.testing import Server, work_until_empty

EXPORTER = InMemorySpanExporter()
PROVIDER = TracerProvider()
PROVIDER.add_span_processor(SimpleSpanProcessor(EXPORTER))
trace.set_tracer_provider(PROVIDER)
TRACER = trace.get_tracer("test")


@pytest.fixture(autouse=True)
def instrumented() -> Iterator[None]:
    instrumentors = [GrpcInstrumentorClient(), GrpcAioInstrumentorClient()]
    for it in instrumentors:
        it.instrument()
    EXPORTER.clear()
    yield
    for it in instrumentors:
        it.uninstrument()


def spans(name: str) -> list[ReadableSpan]:
    return [it for it in EXPORTER.get_finished_spans() if it.name == name]


def test_one_trace_survives_a_delay_a_retry_and_a_redrive(weir_server: Server, weir_client: weir.Client) -> None:
    def fail(job: weir.Job) -> None:
        if job.deliveries == 1:
            raise weir.Retry(delay=0)
        worker.stop()
        raise weir.Reject

    client = weir.Client(weir_server.grpc, tracing=True)
    group = client.group("jobs", "g").declare()
    with TRACER.start_as_current_span("request") as request:
        client.schedule("jobs", {"n": 1}, delay=0.01)
        weir_client.append("plain", {"n": 1})
    worker = group.worker(fail)
    worker.run()
    group.redrive()
    work_until_empty(group, lambda _: TRACER.start_span("query").end())

    [send] = spans("send jobs")
    deliveries = spans("process jobs")
    assert send.parent == request.get_span_context()
    assert [(it.parent.span_id, it.status.is_ok) for it in deliveries] == [(send.context.span_id, ok) for ok in (False, False, True)]
    assert spans("query")[0].parent == deliveries[2].context
    assert dict(client.last("plain")) == dict(next(iter(client.follow("plain", after="0")))) == {"n": "1"}


def test_batches_and_recurring_schedules_only_link(weir_server: Server) -> None:
    async def main() -> None:
        async def stop(_: object) -> None:
            worker.stop()

        async with weir.aio.Client(weir_server.grpc, tracing=True) as client:
            await client.append_all("batched", [{"n": 1}, {"n": 2}])
            await client.schedule("recurring", {"n": 1}, name="often", every=1)
            assert await client.last("batched")
            worker = (await client.group("batched", "g").declare()).batch_worker(stop, size=2, max_wait=3600)
            await worker.run()
            worker = (await client.group("recurring", "g").declare()).worker(stop)
            await worker.run()

    asyncio.run(main())
    for stream, count in [("batched", 2), ("recurring", 1)]:
        process = spans(f"process {stream}")[0]
        assert process.parent is None
        assert [it.context.span_id for it in process.links] == [spans(f"send {stream}")[0].context.span_id] * count
