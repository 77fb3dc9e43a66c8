"""Performs the steps of calls on an event loop."""

import asyncio
import time
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, TypeVar

import grpc

from .._append_queue import Batch
from .._appender import Appender
from .._async_poller import async_poller, starting_poller
from .._nodes import Call, Calls, Nodes, Send, Step, Steps
from .._process import prepare_for_async_grpc
from .._settings import Settings
from .._shared_reads import SharedReads, SmallRead
from .._steps import drive_async
from ..v1.groups_pb2 import CancelJobRequest, GetJobsRequest
from ..v1.streams_pb2 import AppendMultiRequest, ScheduleRequest
from ._gate import Gate
from ._job_watches import JobWatches
from ._open_requests import OpenRequests
from ._shared_writes import SharedWrites, SmallWrite
from ._tasks import finish_in_background, result_of
from ._waits import AsyncWaits

_T = TypeVar("_T")


class Transport:
    """Connects at the first call on each event loop, so a client can be made before its loop runs."""

    def __init__(self, settings: Settings) -> None:
        self.timeout = settings.timeout
        self._nodes = Nodes(settings, grpc.aio)
        self._session: Session | None = None

    @property
    def session(self) -> "Session":
        prepare_for_async_grpc()
        loop = asyncio.get_running_loop()
        if not self._session or self._session.loop is not loop:
            if self._session and self._session.loop.is_running():
                raise RuntimeError("another event loop is using this client; make one for each loop")
            self._session = Session(self._nodes, loop)
        return self._session

    async def run(self, calls: Calls[_T]) -> _T:
        return await drive_async(calls, self.call)

    async def call(self, call: Call) -> Any:  # noqa: ANN401
        request = call.request
        open_requests = self.session.open_requests
        if isinstance(request, ScheduleRequest | AppendMultiRequest):
            streams = [request.stream] if isinstance(request, ScheduleRequest) else [it.stream for it in request.appends]
            with open_requests.noting(streams, request):
                return await self._send(call)
        if isinstance(request, GetJobsRequest | CancelJobRequest) and request.HasField("request"):
            await open_requests.wait_for(request)
        return await self._send(call)

    async def _send(self, call: Call) -> Any:  # noqa: ANN401
        session = self.session
        if isinstance(call.request, SmallRead) and call.may_share and (response := await session.shared_reads.read_async(call.request)) is not None:
            return response
        if isinstance(call.request, SmallWrite) and call.may_share:
            return await session.shared_writes.write(call, call.request)
        async with session.unary_calls.turn() as deadline:
            return await session.call(call, deadline)


class Session:
    """All that belongs to one event loop."""

    def __init__(self, nodes: Nodes, loop: asyncio.AbstractEventLoop) -> None:
        with starting_poller():
            nodes.connect()
        async_poller.channel_owners.add(nodes)
        self.nodes = nodes
        self.loop = loop
        self.unary_calls = Gate(nodes.timeout)
        self.reads = Gate(nodes.timeout)
        self.followers = Gate(nodes.timeout)
        self.appender = Appender(nodes, self._start_batch)
        self.open_requests = OpenRequests()
        self.shared_reads = SharedReads(nodes, self._start)
        self.shared_writes = SharedWrites(nodes, self.unary_calls, self._start_sending, self._perform)
        self._watches = JobWatches(nodes)
        self.waits = AsyncWaits(self.call, self._watches)
        self.worker_stops: dict[asyncio.Task[None], Callable[[], None]] = {}
        self._sending: set[asyncio.Task[None]] = set()
        self._probes: set[asyncio.Task[None]] = set()
        nodes.start_probe = self._start_probe

    async def call(self, call: Call, deadline: float | None = None) -> Any:  # noqa: ANN401
        return await drive_async(self.nodes.attempts(call, deadline or time.monotonic() + self.nodes.timeout), self._perform)

    async def _perform(self, step: Step) -> object:
        if not isinstance(step, Send):
            await asyncio.sleep(step)
            return None
        call = step.stub(step.request, timeout=step.timeout, metadata=self.nodes.metadata_for(step.node))
        response = await result_of(call)
        self.nodes.note_headers(step.node, await call.initial_metadata())
        return response

    def _start_batch(self, batch: Batch) -> None:
        self._start(self.appender.attempts(batch))

    def _start(self, steps: Steps[None]) -> None:
        self._start_sending(drive_async(steps, self._perform))

    def _start_sending(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        task = finish_in_background(work)
        self._sending.add(task)
        task.add_done_callback(self._sending.discard)
        return task

    def _start_probe(self, probe: Send) -> None:
        async def send() -> None:
            # The channel may be closed.
            with suppress(grpc.RpcError, grpc.aio.UsageError):
                call = probe.stub(probe.request, timeout=probe.timeout, metadata=self.nodes.metadata_for(probe.node))
                await call
                self.nodes.note_probe(probe.node, await call.initial_metadata())

        task = self.loop.create_task(send())
        self._probes.add(task)
        task.add_done_callback(self._probes.discard)

    async def close(self) -> None:
        for stop in self.worker_stops.values():
            stop()
        if self.worker_stops:
            await asyncio.wait(self.worker_stops)
        self.appender.is_closed = True
        self.appender.send_ready()
        while self._sending:
            await asyncio.wait(self._sending)
        for probe in self._probes:
            probe.cancel()
        await self._watches.close()
        for channel in self.nodes.close():
            await channel.close()
