"""Receives deliveries, extends them and settles them. It has threads of its own, so no handler holds it up.

Deliveries come over `Consume`, with credit only for handlers that are free. One batch of settlements is under way at a
time, in the same message as its credit. If that call fails or is slow, the batch goes by `Settle`, which any node takes, and
which may be repeated.
"""

import math
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Protocol

import grpc

from ._consume_call import ConsumeCall, Results
from ._errors import Error, UnknownOutcome
from ._forks import pollers
from ._job import job_of, retry_rules_of
from ._nodes import FIRST_ATTEMPT, MESSAGE_BYTES_MAX, Node, Nodes, log, pauses
from ._runs import Batch, Delivery, Run, Runs
from .v1 import groups_pb2

# The longest sleep of a worker's main thread, in seconds. Python runs signal handlers only on that thread, and does not
# wake it if the kernel has given the signal to another one.
SIGNAL_CHECK_EVERY = 0.1

# A timeout is counted in at least this number of ticks, so that a handler which blocks the others costs them only one or two.
_TIMEOUT_TICKS = 10


class Handlers(Protocol):
    """Calls the handler. No method may block."""

    def begin(self, runs: list[Run]) -> None: ...

    def replace(self, count: int) -> None:
        """Makes up for handlers that were given up, and may never return."""

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        """The runs that no other handler has blocked since the last call."""

    def close(self) -> None: ...


class Consumer:
    def __init__(self, nodes: Nodes, stream: str, group: str, name: str, concurrency: int) -> None:
        self.concurrency = concurrency
        self._nodes = nodes
        self._stream = stream
        self._group = group
        self._name = name
        # A signal handler may put into this kind of queue, but not take a lock.
        self._stops: SimpleQueue[Exception | None] = SimpleQueue()
        # Guards all that follows.
        self._changed = threading.Condition()
        self._runs = Runs()
        self._batch: Batch = []
        self._results: Results | None = None
        self._call: ConsumeCall | None = None
        self._is_receiving = True
        self._is_settling = True
        self.is_stopping = False

    def stop(self) -> None:
        self._stops.put(None)

    def run(self, handlers: Handlers, timeout: float | None, drain_timeout: float) -> None:
        """Works until `stop`, or an error that waiting can't mend."""
        if self.is_stopping:
            raise RuntimeError("a worker runs only once")
        pollers.note_worker()
        threading.Thread(target=self._receive, args=[handlers], name="weir-receive", daemon=True).start()
        threading.Thread(target=self._settle, name="weir-settle", daemon=True).start()
        tick = min(SIGNAL_CHECK_EVERY, (timeout or math.inf) / _TIMEOUT_TICKS)
        ticked_at = time.monotonic()

        def give_up_late() -> None:
            nonlocal ticked_at
            if not timeout:
                return
            with self._changed:
                now = time.monotonic()
                # A handler that holds the interpreter's lock delays this thread as well as all other handlers.
                self._runs.charge(handlers.able_to_run(self._runs.running), min(now - ticked_at, 2 * timeout / _TIMEOUT_TICKS), now)
                ticked_at = now
                count = self._runs.give_up_longer_than(timeout, now)
                handlers.replace(count)
                if count or self._runs.ended:
                    self._changed.notify_all()

        try:
            error = self._wait_for_stop(tick, give_up_late)
        finally:
            self._drain(drain_timeout, tick, give_up_late)
        if error:
            raise error
        if count := self._unconfirmed_count():
            raise UnknownOutcome(f"{count} settlements are not confirmed; their entries may come again")

    def finish(self, run: Run, error: BaseException | None) -> bool:
        """Takes the outcome of a handler. Returns False if that was given up before."""
        with self._changed:
            self._changed.notify_all()
            return self._runs.end(run, error)

    def _free_count(self) -> int:
        return 0 if self.is_stopping else max(self.concurrency - self._runs.places_count, 0)

    def _unconfirmed_count(self) -> int:
        return len(self._batch) + len(self._runs.ended)

    def _wait_for_stop(self, tick: float, on_tick: Callable[[], None]) -> Exception | None:
        while True:
            with suppress(Empty):
                return self._stops.get(timeout=tick)
            on_tick()

    def _drain(self, timeout: float, tick: float, on_tick: Callable[[], None]) -> None:
        ends_at = time.monotonic() + timeout
        with self._changed:
            self.is_stopping = True
            if self._call:
                self._call.stop()
            self._changed.notify_all()
            while (self._is_receiving or self._runs.running) and (left := ends_at - time.monotonic()) > 0:
                self._changed.wait(min(left, tick))
                on_tick()
            self._runs.give_up_all()
            self._changed.notify_all()
            self._changed.wait_for(lambda: not (self._unconfirmed_count() and self._is_settling), self._nodes.timeout)
            self._is_settling = False
            self._changed.notify_all()
            if self._call:
                self._call.end()

    def _receive(self, handlers: Handlers) -> None:
        try:
            for pause in pauses():
                node = self._nodes.current
                try:
                    self._consume_at(node, handlers)
                    raise Error("the node has not answered settlements in time")
                except (grpc.RpcError, Error) as failure:
                    if self.is_stopping:
                        return
                    error = self._nodes.note_failure(node, failure)
                    if not error.is_temporary:
                        raise error from None
                    log.warning("cannot receive from %s, trying again: %s", node.address, error)
                with self._changed:
                    if self._changed.wait_for(lambda: self.is_stopping, pause):
                        return
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._stops.put(error)
        finally:
            with self._changed:
                self._is_receiving = False
                self._changed.notify_all()

    def _consume_at(self, node: Node, handlers: Handlers) -> None:
        with self._changed:
            if self.is_stopping:
                return
            first = groups_pb2.ConsumeRequest(
                stream=self._stream,
                group=self._group,
                consumer=self._name,
                credit_entries=self._free_count(),
                message_bytes_max=MESSAGE_BYTES_MAX,
            )
            call = ConsumeCall(node, first, self._nodes.metadata)
            self._call = call
        try:
            self._nodes.note_cluster(call.responses.initial_metadata())
            for response in call.responses:
                with self._changed:
                    call.note(response)
                    if response.deliveries:
                        self._accept(response, handlers)
                    if call.is_done:
                        return
        finally:
            with self._changed:
                self._call = None
                call.end()

    def _accept(self, response: groups_pb2.ConsumeResponse, handlers: Handlers) -> None:
        now = time.monotonic()
        rules = retry_rules_of(response)
        # A third of the time leaves two thirds for a failover.
        every = response.ack_wait_ms / 3000 or math.inf
        runs = [Run(job_of(it), Delivery(it.token, it.deliveries, rules, every, now + every), now) for it in response.deliveries]
        if self.is_stopping:
            for run in runs:
                self._runs.release(run)
        else:
            handlers.begin([run for run in runs if self._runs.take(run)])
        self._changed.notify_all()

    def _settle(self) -> None:
        try:
            while self._wait_for_batch():
                self._send_batch()
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._stops.put(error)
        with self._changed:
            self._is_settling = False
            self._changed.notify_all()

    def _wait_for_batch(self) -> bool:
        """Returns False once the worker has ended. A batch that has failed stays."""
        with self._changed:
            while self._is_settling and not self._batch:
                now = time.monotonic()
                self._batch = self._runs.next_batch(now)
                self._results = self._call.offer(self._free_count(), self._settlements()) if self._call else None
                if not self._batch:
                    self._changed.wait(None if self._runs.extend_at == math.inf else self._runs.extend_at - now)
            return self._is_settling

    def _settlements(self) -> list[groups_pb2.Settlement]:
        return [settlement for _, settlement in self._batch]

    def _wait_for_results(self) -> Sequence[int]:
        on_call = self._results
        self._results = None
        try:
            # A forked child can repeat a message on its parent's connection, so results may be those of another batch.
            if on_call and len(results := on_call.get(timeout=FIRST_ATTEMPT)) == len(self._batch):
                return results
        except Empty:
            # Another node may be faster.
            if call := self._call:
                call.stop()
        request = groups_pb2.SettleRequest(stream=self._stream, group=self._group, settlements=self._settlements())
        return list(self._nodes.call(lambda node: node.groups.Settle, request, repeatable=True).results)

    def _send_batch(self) -> None:
        try:
            results = self._wait_for_results()
        except Error as error:
            if not error.is_temporary:
                raise
            log.warning("cannot settle, trying again: %s", error)
            return
        now = time.monotonic()
        with self._changed:
            for (run, settlement), result in zip(self._batch, results, strict=True):
                self._runs.note_result(run, settlement, result, now)
            self._batch = []
            self._changed.notify_all()
