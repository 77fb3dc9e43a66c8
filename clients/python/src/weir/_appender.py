"""Sends appends in batches, so that they are stored once and in order. `docs/internals/design/producers.md` has the design."""

import asyncio
import itertools
import threading
import time
from collections.abc import Callable

import grpc

from ._append_attempt import attempt
from ._append_queue import Append, AppendQueue, Batch, Outcome, Request
from ._callers import tell_callers
from ._errors import Conflict, Error, Failure, UnknownOutcome
from ._nodes import Nodes, Steps, pauses
from .v1.streams_pb2 import AppendRequest

# The most batches under way. All but one for each leader are ahead, are sent again, or are those of `append_all`.
_BATCHES_MAX = 32


class Appender:
    """`start` must have the `attempts` of a batch performed."""

    def __init__(self, nodes: Nodes, start: Callable[[Batch], None]) -> None:
        self._nodes = nodes
        self._start = start
        self.is_closed = False
        self.begin_anew()

    def begin_anew(self) -> None:
        """Also for a forked child, which must send neither its parent's appends nor its parent's numbers."""
        # Guards all that follows.
        self._changed = threading.Condition()
        self._queue = AppendQueue(self._nodes.timeout, self._nodes.leader_of)
        self._batches: set[Batch] = set()
        # By leader. While such a batch is in its first attempt and not ahead, the appends for the next one gather.
        self._newest: dict[str, Batch] = {}
        self._due_on: asyncio.AbstractEventLoop | None = None

    async def append_async(self, stream: str, request: Request) -> list[str]:
        loop = asyncio.get_running_loop()
        caller = loop.create_future()
        append = Append(stream, request, caller)
        with self._changed:
            self._push(append)
            # The appends of this turn of the event loop share a batch.
            if self._due_on is not loop:
                self._due_on = loop
                loop.call_soon(self.send_ready)
        return self._ids_of(await caller, append.request)

    def _push(self, append: Append) -> None:
        if self.is_closed:
            raise ValueError("the client is closed")
        self._queue.push(append)

    def _ids_of(self, outcome: Outcome, request: Request) -> list[str]:
        if not isinstance(outcome, Failure):
            return outcome
        # A node looks for the request id before it checks the condition, so no earlier attempt has appended.
        if outcome.error.reason == "LAST_ID_DIFFERS":
            raise Conflict.after(outcome.error, "nothing was appended")
        error = self._nodes.last_error(outcome)
        if isinstance(error, UnknownOutcome):
            error.metadata.update(producer=request.producer, request_id=request.request_id)
        raise error

    def _take_batch(self) -> Batch | None:
        for newest in list(self._newest.values()):
            if self._queue.unblock_streams(newest):
                del self._newest[newest.leader]
        leader = next((it for it in self._queue.ready_leaders if it not in self._newest), None)
        if leader is None or len(self._batches) == _BATCHES_MAX:
            return None
        batch = self._queue.next_batch(leader)
        self._batches.add(batch)
        if isinstance(batch.appends[0].request, AppendRequest):
            self._newest[leader] = batch
        return batch

    def send_ready(self) -> None:
        with self._changed:
            self._due_on = None
            batches = list(iter(self._take_batch, None))
        for batch in batches:
            self._start(batch)

    def attempts(self, batch: Batch) -> Steps[None]:
        try:
            for pause in itertools.chain([0], pauses()):
                began = time.monotonic()
                with self._changed:
                    self._queue.link(batch)
                outcomes = yield from attempt(self._nodes, batch)
                self._settle(batch, outcomes, time.monotonic() - began)
                if not batch.appends:
                    return
                yield min(pause, batch.limit)
        except BaseException as cause:
            # Such as Ctrl-C. Later appends must not wait for this batch.
            failure = Failure(Error(repr(cause), grpc.StatusCode.ABORTED, "INTERRUPTED"), may_have_happened=True)
            self._settle(batch, [failure] * len(batch.appends), 0)
            raise

    def _settle(self, batch: Batch, outcomes: list[Outcome], took: float) -> None:
        with self._changed:
            answers = self._queue.take_results(batch, outcomes, took)
            if batch is self._newest.get(batch.leader):
                del self._newest[batch.leader]
            if not batch.appends:
                self._batches.discard(batch)
                self._changed.notify_all()
        tell_callers((append.caller, outcome) for append, outcome in answers)
        self.send_ready()
