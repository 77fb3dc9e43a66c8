"""Lets concurrent small reads share `ReadMany` calls to their leaders. `docs/internals/design/leaders.md` has the design.

A shared call is tried once. A read that it leaves without a result *goes alone*: its caller makes the read's own call, with
the usual retries.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, NamedTuple

from google.protobuf.message import Message

from ._callers import Caller, tell_callers
from ._errors import Error, Failure, error_in
from ._node import Node
from ._nodes import Nodes, Steps
from .v1 import groups_pb2, reads_pb2

# The most reads, writes or waits in one request: as many as a node accepts.
BATCH_COUNT_MAX = 1000

# With so many calls under way, further reads gather. With only one, a shard without a leader would hold up all others.
BATCHES_MAX = 4

SmallRead = reads_pb2.LastEntryRequest | reads_pb2.GetEntryRequest | groups_pb2.GetGroupRequest | groups_pb2.GetJobsRequest

_FIELD_NAMES = {
    reads_pb2.LastEntryRequest: "last_entry",
    reads_pb2.GetEntryRequest: "get_entry",
    groups_pb2.GetGroupRequest: "get_group",
    groups_pb2.GetJobsRequest: "get_jobs",
}

_Outcome = Message | Error | None
"""None for a read that goes alone."""


class _Read(NamedTuple):
    message: reads_pb2.Read
    caller: Caller[_Outcome]


class _ThisThread(threading.local):
    is_reading = False


class SharedReads:
    """`start` must have the steps of a call performed in the background."""

    def __init__(self, nodes: Nodes, start: Callable[[Steps[None]], None]) -> None:
        self._nodes = nodes
        self._start = start
        self._this_thread = _ThisThread()
        # Guards all that follows.
        self._lock = threading.RLock()
        self._by_leader: dict[str, deque[_Read]] = {}
        self._calls_count = 0
        self._due_on: asyncio.AbstractEventLoop | None = None

    def read(self, request: SmallRead, perform: Callable[[Steps[None]], None]) -> Any:  # noqa: ANN401
        """Returns the response, or None if the read must go alone. This thread makes the call if one may begin."""
        # A handler of signals may have interrupted a read.
        if self._this_thread.is_reading:
            return None
        caller: SimpleQueue[_Outcome] = SimpleQueue()
        try:
            self._this_thread.is_reading = True
            with self._lock:
                self._push(request, caller)
                call = self._take_call()
            if call:
                perform(call)
        finally:
            self._this_thread.is_reading = False
        return _response_in(caller.get())

    async def read_async(self, request: SmallRead) -> Any:  # noqa: ANN401
        """As `read`. The reads of this turn of the event loop share a call."""
        loop = asyncio.get_running_loop()
        caller = loop.create_future()
        with self._lock:
            self._push(request, caller)
            if self._due_on is not loop:
                self._due_on = loop
                loop.call_soon(self._send_ready)
        return _response_in(await caller)

    def _push(self, request: SmallRead, caller: Caller[_Outcome]) -> None:
        fields: dict[str, Any] = {_FIELD_NAMES[type(request)]: request}
        self._by_leader.setdefault(self._nodes.leader_of(request.stream), deque()).append(_Read(reads_pb2.Read(**fields), caller))

    def _send_ready(self) -> None:
        with self._lock:
            self._due_on = None
            calls = list(iter(self._take_call, None))
        for call in calls:
            self._start(call)

    def _take_call(self) -> Steps[None] | None:
        """The leaders take turns."""
        if self._calls_count == BATCHES_MAX or not self._by_leader:
            return None
        leader = next(iter(self._by_leader))
        waiting = self._by_leader.pop(leader)
        reads = [waiting.popleft() for _ in range(min(len(waiting), BATCH_COUNT_MAX))]
        if waiting:
            self._by_leader[leader] = waiting
        self._calls_count += 1
        return self._call(leader, reads)

    def _call(self, leader: str, reads: list[_Read]) -> Steps[None]:
        answers = None
        try:
            # The client may be closed. The callers then meet that error in their own calls.
            with suppress(ValueError):
                answers = yield from self._attempt(leader, reads)
        finally:
            with self._lock:
                self._calls_count -= 1
                if answers is None:
                    # In an outage, the waiting reads must not wait for one failed call after another.
                    reads += [read for waiting in self._by_leader.values() for read in waiting]
                    self._by_leader.clear()
                    answers = [(read.caller, None) for read in reads]
            tell_callers(answers)
            self._send_ready()

    def _attempt(self, leader: str, reads: list[_Read]) -> Steps[list[tuple[Caller[_Outcome], _Outcome]] | None]:
        """Returns None if the whole call has failed. Queues the reads again for which the response had no room."""
        nodes = self._nodes
        node = nodes.node_at(leader)
        request = reads_pb2.ReadManyRequest(reads=[read.message for read in reads])
        response = yield from nodes.once(node, node.reads.ReadMany, request, nodes.batch_limit)
        if isinstance(response, Failure):
            return None
        nodes.note_leaders(response.leaders)
        answers = []
        left_out = []
        for read, result in zip(reads, response.results, strict=True):
            if name := result.WhichOneof("result"):
                answers.append((read.caller, self._error_of(node, result) if name == "failure" else getattr(result, name)))
            else:
                left_out.append(read)
        if left_out:
            with self._lock:
                self._by_leader.setdefault(leader, deque()).extendleft(reversed(left_out))
        return answers

    def _error_of(self, node: Node, result: reads_pb2.ReadResult) -> Error | None:
        error = self._nodes.note_failure(node, error_in(result.failure), reads_pb2.ReadManyRequest)
        return None if error.is_temporary else error


def _response_in(outcome: _Outcome) -> Message | None:
    if isinstance(outcome, Error):
        raise outcome
    return outcome
