"""Lets concurrent calls of `schedule`, `unschedule` and `cancel` share batches to their leaders.
`docs/internals/design/leaders.md` has the design.

Only one *run* of a name is under way: its next writes that are repeated alike. A batch is tried once. A write that it leaves
without a result *goes alone*: it gets a call of its own, with the usual retries.
"""

import asyncio
import time
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from typing import Any, NamedTuple

from google.protobuf.message import Message

from .._errors import Error, Failure, error_in
from .._node import Node
from .._nodes import Call, Nodes, Step, Steps
from .._shared_reads import BATCH_COUNT_MAX, BATCHES_MAX
from .._steps import drive_async
from ..v1.calls_pb2 import CallManyRequest, Write, WriteResult
from ..v1.groups_pb2 import CancelJobRequest
from ..v1.streams_pb2 import ScheduleRequest, UnscheduleRequest
from ._gate import Gate, expired

SmallWrite = ScheduleRequest | UnscheduleRequest | CancelJobRequest

_FIELD_NAMES: dict[type, str] = {ScheduleRequest: "schedule", UnscheduleRequest: "unschedule", CancelJobRequest: "cancel_job"}

# A batch takes no more writes once it has this many bytes.
_BATCH_BYTES = 128 << 10

# For so many writes, a batch gets its least time once more.
_WRITES_PER_LIMIT = 50

_Name = tuple[str, str, int, int, str, str] | tuple[str, str]
"""A stream, and what a write changes in it."""


@dataclass(slots=True)
class _Waiting:
    call: Call
    caller: asyncio.Future[Message]
    since: float
    """From when its timeout counts: its call, or the last answer to another write while it waited."""


class _Tried(NamedTuple):
    waiting: _Waiting
    outcome: Message | Failure
    is_final: bool


class _Lane:
    """The names whose next writes are repeated alike. Only a write that can't be repeated must wait for a slow node."""

    def __init__(self, *, is_repeatable: bool) -> None:
        self.is_repeatable = is_repeatable
        self.by_leader: dict[str, deque[_Name]] = {}
        self.senders_count = 0


class SharedWrites:
    """`start` must run a coroutine in the background, and `perform` a step of a call."""

    def __init__(
        self,
        nodes: Nodes,
        gate: Gate,
        start: Callable[[Coroutine[Any, Any, None]], asyncio.Task[None]],
        perform: Callable[[Step], Awaitable[object]],
    ) -> None:
        self._nodes = nodes
        self._gate = gate
        self._start = start
        self._perform = perform
        # Each of these names is in a lane, or has a run under way.
        self._by_name: dict[_Name, deque[_Waiting]] = {}
        self._lanes = {it: _Lane(is_repeatable=it) for it in (True, False)}
        self._answered_at = 0.0

    async def write(self, call: Call, request: SmallWrite) -> Message:
        name = _name_of(request)
        is_new = name not in self._by_name
        waiting = _Waiting(call, asyncio.get_running_loop().create_future(), time.monotonic())
        self._by_name.setdefault(name, deque()).append(waiting)
        if is_new:
            self._send_next_of(name)
        return await waiting.caller

    def _send_next_of(self, name: _Name) -> None:
        if not (line := self._by_name[name]):
            del self._by_name[name]
            return
        lane = self._lanes[line[0].call.repeatable]
        lane.by_leader.setdefault(self._nodes.leader_of(name[0]), deque()).append(name)
        if lane.senders_count < BATCHES_MAX:
            lane.senders_count += 1
            self._start(self._send_batches(lane))

    async def _send_batches(self, lane: _Lane) -> None:
        """The leaders take turns."""
        while lane.by_leader:
            leader = next(iter(lane.by_leader))
            names = lane.by_leader.pop(leader)
            runs = self._take_runs(names, lane)
            if names:
                lane.by_leader[leader] = names
            # A batch for a shard without a leader may take the whole timeout, and must not stop the others meanwhile.
            await asyncio.wait([self._start(self._send_runs(leader, runs, lane))], timeout=self._nodes.batch_limit)
        lane.senders_count -= 1

    def _take_runs(self, names: deque[_Name], lane: _Lane) -> dict[_Name, list[_Waiting]]:
        """Leaves out the writes whose callers were cancelled, and fails those whose timeout has passed."""
        runs: dict[_Name, list[_Waiting]] = {}
        now = time.monotonic()
        count = size = 0
        while names and count < BATCH_COUNT_MAX and size < _BATCH_BYTES:
            name = names.popleft()
            line = self._by_name[name]
            run = runs[name] = []
            while line and line[0].call.repeatable == lane.is_repeatable and count < BATCH_COUNT_MAX and size < _BATCH_BYTES:
                waiting = line.popleft()
                waiting.since = max(waiting.since, self._answered_at)
                if waiting.since + self._nodes.timeout <= now:
                    self._finish(waiting, expired())
                elif not waiting.caller.done():
                    run.append(waiting)
                    count += 1
                    size += waiting.call.request.ByteSize()
        return runs

    async def _send_runs(self, leader: str, runs: dict[_Name, list[_Waiting]], lane: _Lane) -> None:
        sent_at = time.monotonic()
        writes = [waiting for run in runs.values() for waiting in run]
        try:
            results = iter(await drive_async(self._try_once(leader, writes, lane), self._perform) if writes else ())
        except Exception as error:  # noqa: BLE001 - The client may be closed. Each caller raises it.
            for waiting in writes:
                self._finish(waiting, error)
            results = iter(())
        for name, run in runs.items():
            tried = [it for _, it in zip(run, results, strict=False)]
            # A write fails if a later one of its run is final, since repeating it would change their order.
            final_count = max((at + 1 for at, it in enumerate(tried) if it.is_final), default=0)
            for waiting, outcome, _ in tried[:final_count]:
                self._finish(waiting, self._nodes.last_error(outcome) if isinstance(outcome, Failure) else outcome)
            if left := tried[final_count:]:
                self._start(self._send_alone(name, left, sent_at))
            else:
                self._send_next_of(name)

    def _try_once(self, leader: str, writes: list[_Waiting], lane: _Lane) -> Steps[list[_Tried]]:
        nodes = self._nodes
        node = nodes.node_at(leader)
        request = CallManyRequest(writes=[_message_of(it.call.request) for it in writes])
        if lane.is_repeatable:
            # A slow node needs longer for many writes, and giving them up would send it a call for each.
            limit = min(nodes.batch_limit * (1 + len(writes) / _WRITES_PER_LIMIT), nodes.timeout / 2)
            response = yield from nodes.once(node, node.call_many, request, limit)
        else:
            response = yield from nodes.once(node, node.call_many, request, nodes.batch_limit, time.monotonic() + nodes.timeout)
        if isinstance(response, Failure):
            # A node that stops may send the results before its refusal, which says nothing about them.
            failure = Failure(response.error, response.may_have_happened or response.error.reason == "STOPPING")
            return [_Tried(it, failure, failure.may_have_happened and not lane.is_repeatable) for it in writes]
        nodes.note_leaders(response.leaders)
        return [self._tried(node, waiting, result) for waiting, result in zip(writes, response.writes, strict=True)]

    def _tried(self, node: Node, waiting: _Waiting, result: WriteResult) -> _Tried:
        if not result.HasField("failure"):
            return _Tried(waiting, getattr(result, _FIELD_NAMES[type(waiting.call.request)]), is_final=True)
        failure = Failure.of(self._nodes.note_failure(node, error_in(result.failure), CallManyRequest))
        return _Tried(waiting, failure, not failure.error.is_temporary or (failure.may_have_happened and not waiting.call.repeatable))

    async def _send_alone(self, name: _Name, left: list[_Tried], sent_at: float) -> None:
        for waiting, failure, _ in left:
            assert isinstance(failure, Failure)
            try:
                if not waiting.caller.done():
                    self._finish(waiting, await self._call_again(waiting, failure, sent_at))
            except Exception as error:  # noqa: BLE001 - The caller raises it.
                self._finish(waiting, error)
        self._send_next_of(name)

    async def _call_again(self, waiting: _Waiting, failure: Failure, sent_at: float) -> Any:  # noqa: ANN401
        if not failure.may_have_happened:
            async with self._gate.turn(waiting.since) as deadline:
                return await drive_async(self._nodes.attempts(waiting.call, deadline), self._perform)
        # A schedule is safe to repeat only for one timeout after its first attempt.
        deadline = sent_at + self._nodes.timeout
        if deadline <= time.monotonic():
            raise self._nodes.last_error(failure)
        return await drive_async(self._nodes.attempts(waiting.call, deadline, may_have_happened=True), self._perform)

    def _finish(self, waiting: _Waiting, outcome: Message | Exception) -> None:
        if not (isinstance(outcome, Error) and outcome.is_temporary):
            self._answered_at = time.monotonic()
        if waiting.caller.done():
            return
        if isinstance(outcome, Exception):
            waiting.caller.set_exception(outcome)
        else:
            waiting.caller.set_result(outcome)


def _name_of(request: SmallWrite) -> _Name:
    if isinstance(request, CancelJobRequest):
        return request.stream, request.group, request.id.ms, request.id.seq, request.request.producer, request.request.request_id
    return request.stream, request.name or getattr(request, "request_id", "")


def _message_of(request: Message) -> Write:
    fields: dict[str, Any] = {_FIELD_NAMES[type(request)]: request}
    return Write(**fields)
