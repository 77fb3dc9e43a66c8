"""Receives deliveries, extends them and settles them. It has threads of its own, so no handler holds it up.

Deliveries come over `Consume`, with credit only for handlers that are free. Settlements go by `Settle`, which any
node takes, and which may be repeated.
"""

import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from queue import Empty, SimpleQueue
from typing import Any

import grpc

from ._entry import entry_of
from ._errors import Error, UnknownOutcome
from ._job import Job, Retry, settlement_of
from ._nodes import MESSAGE_BYTES_MAX, Node, Nodes, log, pauses
from .v1 import groups_pb2

_SETTLEMENTS_MAX = 1000

# The longest sleep of a worker's main thread, in seconds. Python runs signal handlers only on that thread, and does not
# wake it if the kernel has given the signal to another one.
SIGNAL_CHECK_EVERY = 0.1


@dataclass
class Delivery:
    """It takes a place of the worker until its settlement is confirmed."""

    job: Job
    token: str
    extend_every: float
    extend_at: float
    settlement: groups_pb2.Settlement | None = None
    cancel: Callable[[], object] | None = None

    def lose(self) -> None:
        self.extend_at = math.inf
        self.job.lost.set()
        if self.cancel:
            self.cancel()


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
        self._held: dict[str, Delivery] = {}
        self._requests: SimpleQueue[groups_pb2.ConsumeRequest | None] = SimpleQueue()
        self._call: Any = None
        self._is_receiving = True
        self._is_settling = True
        self._is_stopping = False

    def stop(self) -> None:
        self._stops.put(None)

    def run(self, begin: Callable[[Delivery], None], drain_timeout: float) -> None:
        """Passes each delivery to `begin`, which must not block, until `stop` or an error that waiting can't mend."""
        if self._is_stopping:
            raise RuntimeError("a worker runs only once")
        threading.Thread(target=self._receive, args=[begin], name="weir-receive", daemon=True).start()
        threading.Thread(target=self._settle, name="weir-settle", daemon=True).start()
        try:
            error = self._wait_for_stop()
        finally:
            self._drain(drain_timeout)
        if error:
            raise error
        if self._held:
            raise UnknownOutcome(f"{len(self._held)} settlements are not confirmed; their entries may come again")

    def finish(self, delivery: Delivery, error: BaseException | None) -> None:
        """Takes the outcome of a handler."""
        with self._changed:
            delivery.settlement = delivery.settlement or settlement_of(delivery.token, error)
            self._changed.notify_all()

    def _wait_for_stop(self) -> Exception | None:
        while True:
            with suppress(Empty):
                return self._stops.get(timeout=SIGNAL_CHECK_EVERY)

    def _drain(self, timeout: float) -> None:
        def is_handled() -> bool:
            return not self._is_receiving and all(delivery.settlement for delivery in self._held.values())

        with self._changed:
            self._is_stopping = True
            self._requests.put(groups_pb2.ConsumeRequest(stop=True))
            self._changed.notify_all()
            self._changed.wait_for(is_handled, timeout)
            for delivery in self._held.values():
                if not delivery.settlement:
                    self.finish(delivery, Retry("the worker has stopped before its handler ended"))
                    delivery.lose()
            self._changed.wait_for(lambda: not (self._held and self._is_settling), self._nodes.timeout)
            self._is_settling = False
            self._changed.notify_all()
            if self._call is not None:
                self._call.cancel()

    def _receive(self, begin: Callable[[Delivery], None]) -> None:
        try:
            for pause in pauses():
                node = self._nodes.current
                try:
                    self._consume_at(node, begin)
                except grpc.RpcError as failure:
                    if self._is_stopping:
                        return
                    error = self._nodes.note_failure(node, failure)
                    if not error.is_temporary:
                        raise error from None
                    log.warning("cannot receive from %s, trying again: %s", node.address, error)
                with self._changed:
                    if self._changed.wait_for(lambda: self._is_stopping, pause):
                        return
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._stops.put(error)
        finally:
            with self._changed:
                self._is_receiving = False
                self._changed.notify_all()

    def _consume_at(self, node: Node, begin: Callable[[Delivery], None]) -> None:
        with self._changed:
            if self._is_stopping:
                return
            first = groups_pb2.ConsumeRequest(
                stream=self._stream,
                group=self._group,
                consumer=self._name,
                credit_entries=self.concurrency - len(self._held),
                message_bytes_max=MESSAGE_BYTES_MAX,
            )
            self._requests = SimpleQueue()
            self._requests.put(first)
            self._call = node.groups.Consume(iter(self._requests.get, None), metadata=self._nodes.metadata)
        try:
            for response in self._call:
                for message in response.deliveries:
                    self._accept(message, response.ack_wait_ms, begin)
                if response.stopped:
                    return
        finally:
            self._requests.put(None)

    def _accept(self, message: groups_pb2.Delivery, ack_wait_ms: int, begin: Callable[[Delivery], None]) -> None:
        entry = entry_of(message.entry)
        # A third of the time leaves two thirds for a failover.
        every = ack_wait_ms / 3000 or math.inf
        delivery = Delivery(Job(entry.id, entry.fields, message.deliveries), message.token, every, time.monotonic() + every)
        with self._changed:
            self._held[delivery.token] = delivery
            if self._is_stopping:
                delivery.settlement = groups_pb2.Settlement(token=delivery.token, action=groups_pb2.RELEASE)
            else:
                begin(delivery)
            self._changed.notify_all()

    def _settle(self) -> None:
        try:
            while settlements := self._next_settlements():
                self._send(settlements)
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._stops.put(error)
        with self._changed:
            self._is_settling = False
            self._changed.notify_all()

    def _next_settlements(self) -> list[groups_pb2.Settlement]:
        """Waits until some are due. Returns none once the worker has ended."""
        with self._changed:
            while self._is_settling:
                now = time.monotonic()
                due = [it for it in self._held.values() if it.settlement or it.extend_at <= now][:_SETTLEMENTS_MAX]
                if due:
                    return [it.settlement or groups_pb2.Settlement(token=it.token, action=groups_pb2.EXTEND) for it in due]
                next_at = min((it.extend_at for it in self._held.values()), default=math.inf)
                self._changed.wait(None if next_at == math.inf else next_at - now)
            return []

    def _send(self, settlements: list[groups_pb2.Settlement]) -> None:
        request = groups_pb2.SettleRequest(stream=self._stream, group=self._group, settlements=settlements)
        sent_at = time.monotonic()
        try:
            response = self._nodes.call(lambda node: node.groups.Settle, request, repeatable=True)
        except Error as error:
            if not error.is_temporary:
                raise
            log.warning("cannot settle, trying again: %s", error)
            return
        with self._changed:
            held_before = len(self._held)
            for settlement, result in zip(settlements, response.results, strict=True):
                delivery = self._held[settlement.token]
                _warn_of(result, delivery.job)
                if settlement.action != groups_pb2.EXTEND:
                    del self._held[settlement.token]
                elif result == groups_pb2.NOT_YOURS:
                    delivery.lose()
                else:
                    delivery.extend_at = sent_at + delivery.extend_every
            if freed := held_before - len(self._held):
                self._requests.put(groups_pb2.ConsumeRequest(credit_entries=freed))
                self._changed.notify_all()


def _warn_of(result: int, job: Job) -> None:
    if result == groups_pb2.PARKED:
        log.warning("entry %s will not come again: its group has no policy, or no dead-letter stream", job.id)
    elif result == groups_pb2.NOT_YOURS and not job.lost.is_set():
        log.warning("entry %s was settled or delivered again meanwhile", job.id)
