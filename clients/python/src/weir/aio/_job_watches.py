"""`JobWatches`: asks the nodes to report the ends of jobs, by one open `WaitForJobs` for each node."""

import asyncio
import itertools
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import grpc

from .._errors import Error
from .._node import Node
from .._nodes import Nodes
from .._shared_reads import BATCH_COUNT_MAX
from .._waits import Wait
from ..v1.calls_pb2 import JobWait, WaitForJobsRequest
from ..v1.groups_pb2 import Job
from ._tasks import result_of

# The seconds for which a call stays open without waits, so that the next wait need not open one.
_LINGER = 0.1

Report = Callable[[Job | None], None]
"""Gets None after any failure, which reading the job will explain."""


class JobWatches:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._by_address: dict[str, _Call] = {}

    def watch(self, wait: Wait, report: Report) -> Callable[[], None]:
        """Calls `report` once the job has ended, has changed for a watch, or can get no outcome. Returns a function that withdraws the watch."""
        node = self._nodes.node_for(wait.names[0])
        call = self._by_address.get(node.address)
        if not call or call.has_ended:
            call = self._by_address[node.address] = _Call(self._nodes, node)
        return call.add(wait, report)

    async def close(self) -> None:
        if tasks := [call.task for call in self._by_address.values() if call.task.cancel()]:
            await asyncio.wait(tasks)


class _Call:
    def __init__(self, nodes: Nodes, node: Node) -> None:
        self._nodes = nodes
        self._numbers = itertools.count()
        self._reports: dict[int, Report] = {}
        self._added: list[JobWait] = []
        self._withdrawn: list[int] = []
        self._changed = asyncio.Event()
        self.has_ended = False
        self.task = asyncio.create_task(self._run(node))
        self.task.add_done_callback(self._end)

    def add(self, wait: Wait, report: Report) -> Callable[[], None]:
        number = next(self._numbers)
        self._added.append(JobWait(number=number, stream=wait.names[0], group=wait.names[1], id=wait.id, seen_version=wait.seen_version))
        self._reports[number] = report
        self._changed.set()
        return lambda: self._withdraw(number)

    def _withdraw(self, number: int) -> None:
        if self._reports.pop(number, None):
            self._withdrawn.append(number)
            self._changed.set()

    def _end(self, _: object) -> None:
        self.has_ended = True
        while self._reports:
            self._reports.popitem()[1](None)

    async def _run(self, node: Node) -> None:
        with node.streaming() as connection, suppress(grpc.RpcError, grpc.aio.UsageError, Error):
            exchange = connection.calls.WaitForJobs(metadata=self._nodes.metadata_for(node))
            writing = asyncio.create_task(self._write_all(exchange))
            try:
                self._nodes.note_headers(node, await result_of(exchange.initial_metadata()))
                while response := await result_of(exchange.read()):
                    self._nodes.note_leaders(response.leaders)
                    for result in response.results:
                        if report := self._reports.pop(result.number, None):
                            report(result.job if result.HasField("job") else None)
                    if not self._reports:
                        self._changed.set()
            finally:
                exchange.cancel()
                writing.cancel()

    async def _write_all(self, exchange: Any) -> None:  # noqa: ANN401
        # The reader gets the call's error.
        with suppress(grpc.RpcError, asyncio.InvalidStateError):
            while await self._next_change():
                waits, self._added = self._added[:BATCH_COUNT_MAX], self._added[BATCH_COUNT_MAX:]
                # A wait must be added before it is withdrawn.
                withdrawn, self._withdrawn = ([], self._withdrawn) if self._added else (self._withdrawn, [])
                await exchange.write(WaitForJobsRequest(waits=waits, withdrawn=withdrawn))
            self.has_ended = True
            await exchange.done_writing()

    async def _next_change(self) -> bool:
        """False once the call has been idle for long enough."""
        while not (self._added or self._withdrawn):
            self._changed.clear()
            try:
                async with asyncio.timeout(None if self._reports else _LINGER):
                    await self._changed.wait()
            except TimeoutError:
                return bool(self._added)
        return True
