"""Sends appends in batches, so that they are stored once and in order. `docs/design/producers.md` has the design."""

import asyncio
import itertools
import os
import threading
import time
from contextlib import suppress
from queue import SimpleQueue
from weakref import WeakSet

import grpc

from ._append_attempt import attempt
from ._append_queue import Answers, Append, AppendQueue, Batch, Outcome, Request
from ._errors import Conflict, Error, Failure, UnknownOutcome
from ._nodes import Nodes, pauses
from .v1.streams_pb2 import AppendRequest

# The most batches under way, each on a thread. All but one are sent again, or are those of `append_all`.
_BATCHES_MAX = 32

_FutureAnswers = list[tuple[asyncio.Future[Outcome], Outcome]]


class _ThisThread(threading.local):
    is_appending = False


class Appender:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._is_closed = False
        self.begin_anew()
        _all.add(self)

    def begin_anew(self) -> None:
        """Also for a forked child, which must send neither its parent's appends nor its parent's numbers."""
        self._this_thread = _ThisThread()
        # Guards all that follows.
        self._changed = threading.Condition()
        self._queue = AppendQueue(self._nodes.timeout)
        self._batches: set[Batch] = set()
        # While it is in its first attempt, the appends for the next batch gather.
        self._newest: Batch | None = None
        self._due_on: asyncio.AbstractEventLoop | None = None

    def append(self, stream: str, request: Request) -> list[str]:
        if self._this_thread.is_appending:
            # A handler of signals or of log records has interrupted an append, and can't wait for its end.
            return Appender(self._nodes).append(stream, request)
        caller: SimpleQueue[Outcome] = SimpleQueue()
        try:
            self._this_thread.is_appending = True
            with self._changed:
                is_lone = self._queue.is_empty
                self._push(Append(stream, request, caller))
                lone = self._take_batch() if is_lone else None
            if lone:
                self._send(lone)
            else:
                self._send_ready()
        finally:
            self._this_thread.is_appending = False
        return self._ids_of(caller.get(), request)

    async def append_async(self, stream: str, request: Request) -> list[str]:
        loop = asyncio.get_running_loop()
        caller = loop.create_future()
        with self._changed:
            self._push(Append(stream, request, caller))
            # The appends of this turn of the event loop share a batch.
            if self._due_on is not loop:
                self._due_on = loop
                loop.call_soon(self._send_ready)
        return self._ids_of(await caller, request)

    def close(self) -> None:
        """Waits until all appends are answered."""
        self._is_closed = True
        if not self._this_thread.is_appending:
            self._send_ready()
            with self._changed:
                self._changed.wait_for(lambda: self._queue.is_empty)

    def _push(self, append: Append) -> None:
        if self._is_closed:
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
        if self._newest or len(self._batches) == _BATCHES_MAX or not self._queue.has_ready:
            return None
        batch = self._queue.next_batch()
        self._batches.add(batch)
        if isinstance(batch.appends[0].request, AppendRequest):
            self._newest = batch
        return batch

    def _send_ready(self) -> None:
        with self._changed:
            self._due_on = None
            batches = list(iter(self._take_batch, None))
        for batch in batches:
            try:
                threading.Thread(target=self._send, args=[batch], name="weir-append", daemon=True).start()
            except RuntimeError:
                # No thread can start while the interpreter exits.
                self._send(batch)

    def _send(self, batch: Batch) -> None:
        try:
            self._this_thread.is_appending = True
            for pause in itertools.chain([0], pauses()):
                began = time.monotonic()
                outcomes = attempt(self._nodes, batch)
                self._settle(batch, outcomes, time.monotonic() - began)
                if not batch.appends:
                    return
                time.sleep(min(pause, batch.limit))
        except BaseException as cause:
            # Such as Ctrl-C. Later appends must not wait for this batch.
            failure = Failure(Error(repr(cause), grpc.StatusCode.ABORTED), may_have_happened=True)
            self._settle(batch, [failure] * len(batch.appends), 0)
            raise

    def _settle(self, batch: Batch, outcomes: list[Outcome], took: float) -> None:
        with self._changed:
            answers = self._queue.take_results(batch, outcomes, took)
            if batch is self._newest:
                self._newest = None
            if not batch.appends:
                self._batches.discard(batch)
                self._changed.notify_all()
        _tell_callers(answers)
        self._send_ready()


def _tell_callers(answers: Answers) -> None:
    """Wakes each event loop only once."""
    by_loop: dict[asyncio.AbstractEventLoop, _FutureAnswers] = {}
    for append, outcome in answers:
        if isinstance(append.caller, SimpleQueue):
            append.caller.put(outcome)
        else:
            by_loop.setdefault(append.caller.get_loop(), []).append((append.caller, outcome))
    for loop, own in by_loop.items():
        # The loop may have been closed.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(_set_results, own)


def _set_results(answers: _FutureAnswers) -> None:
    for future, outcome in answers:
        if not future.cancelled():
            future.set_result(outcome)


def _after_fork_in_child() -> None:
    for appender in _all:
        appender.begin_anew()


_all: WeakSet[Appender] = WeakSet()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork_in_child)
