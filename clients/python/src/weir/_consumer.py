"""Receives deliveries, extends them and settles them. It has threads of its own, so no handler holds it up."""

import asyncio
import threading
import time
from collections.abc import Sequence
from contextlib import closing, suppress
from queue import Empty, SimpleQueue
from typing import Any

import grpc

from ._consume_call import REQUEST_TYPES
from ._forks import pollers
from ._handlers import Handlers, Tasks, Threads
from ._node import Connection, Node
from ._nodes import FIRST_ATTEMPT, pauses
from ._runs import Batch, Run
from ._saving import Save
from ._transport import Transport
from ._worker_plan import WorkerPlan
from ._worker_state import WorkerState
from .v1.groups_pb2 import ConsumeRequest

Stops = SimpleQueue[None]
"""Requests to stop, and errors. A signal handler may put into this kind of queue, but not take a lock."""


class Consumer:
    """With the task that runs the worker as `owner`, coroutines run on its loop."""

    def __init__(self, transport: Transport, plan: WorkerPlan, stops: Stops, owner: asyncio.Task[Any] | None) -> None:
        self._transport = transport
        self._plan = plan
        self._stops = stops
        self._handlers: Handlers = Tasks(plan, self._finish, owner) if owner and plan.is_async else Threads(plan, self._finish)
        # Guards all that follows.
        self._changed = threading.Condition()
        self._state = WorkerState(plan, self._handlers)

    def run(self) -> None:
        """Works until a stop, or an error that waiting can't mend."""
        pollers.note_worker()
        threading.Thread(target=self._receive, name="weir-receive", daemon=True).start()
        for _ in range(self._state.settlers_count):
            threading.Thread(target=self._settle, name="weir-settle", daemon=True).start()
        with closing(self._handlers):
            try:
                self._wait_for_stop()
            finally:
                self._drain()
        self._state.check_end()

    def _fail(self, error: Exception) -> None:
        with self._changed:
            self._state.note_error(error)
        self._stops.put(None)

    def _finish(self, runs: list[Run], error: BaseException | None) -> bool:
        with self._changed:
            self._changed.notify_all()
            return self._state.finish(runs, error)

    def _queue_save(self, run: Run, save: Save) -> None:
        with self._changed:
            self._changed.notify_all()
            self._state.queue_save(run, save)

    def _tick(self) -> None:
        with self._changed:
            if self._state.tick():
                self._changed.notify_all()

    def _wait_for_stop(self) -> None:
        while True:
            with suppress(Empty):
                return self._stops.get(timeout=self._state.tick_time)
            self._tick()

    def _drain(self) -> None:
        state = self._state
        ends_at = time.monotonic() + self._plan.drain_timeout
        with self._changed:
            state.stop()
            self._changed.notify_all()
            while not state.is_drained() and (left := ends_at - time.monotonic()) > 0:
                self._changed.wait(min(left, state.tick_time))
                self._tick()
            state.give_up_all()
            self._changed.notify_all()
            self._changed.wait_for(state.may_end, self._transport.timeout)
            state.is_settling = False
            self._changed.notify_all()
            self._state.cancel_call()

    def _receive(self) -> None:
        try:
            for pause in pauses():
                nodes = self._transport.nodes
                node = nodes.node_for(self._plan.stream)
                with node.streaming() as connection:
                    has_failed = self._state.note_end_of_call(nodes, node, self._consume_on(node, connection))
                with self._changed:
                    if self._changed.wait_for(lambda: self._state.is_stopping, pause if has_failed else 0):
                        return
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._fail(error)
        finally:
            with self._changed:
                self._state.is_receiving = False
                self._changed.notify_all()

    def _consume_on(self, node: Node, connection: Connection) -> grpc.RpcError | None:
        requests: SimpleQueue[ConsumeRequest | None] = SimpleQueue()
        nodes = self._transport.nodes
        with self._changed:
            if self._state.is_stopping:
                return None
            call = self._state.open_call(requests.put)
            responses = connection.groups.Consume(iter(requests.get, None), metadata=nodes.metadata_for(node))
            self._state.cancel_call = responses.cancel
        try:
            nodes.note_headers(node, responses.initial_metadata())
            for response in responses:
                nodes.note_served(*REQUEST_TYPES)
                runs = self._plan.runs_of(response, self._queue_save)
                with self._changed:
                    call.note(response)
                    self._state.follow_leader(nodes, node, response)
                    if runs:
                        self._state.accept(runs)
                        self._changed.notify_all()
                    if response.revoked_tokens:
                        self._state.revoke(response.revoked_tokens)
                        self._changed.notify_all()
                    if call.is_done:
                        break
        except grpc.RpcError as failure:
            return failure
        finally:
            with self._changed:
                self._state.end_call()
            responses.cancel()
        return None

    def _settle(self) -> None:
        try:
            while sent := self._send_next():
                batch, answer = sent
                results = self._transport.run(self._state.results_or_settle(batch, self._results_in(answer)))
                with self._changed:
                    self._state.note_results(batch, results)
                    self._changed.notify_all()
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self._fail(error)
        with self._changed:
            self._state.is_settling = False
            self._changed.notify_all()

    def _send_next(self) -> tuple[Batch, SimpleQueue[Sequence[int]]] | None:
        """Waits for settlements, and sends them. Returns None once the worker has ended."""
        with self._changed:
            while self._state.is_settling:
                answer: SimpleQueue[Sequence[int]] = SimpleQueue()
                if batch := self._state.send_settlements(answer.put):
                    return batch, answer
                self._changed.wait(self._state.idle_time())
        return None

    def _results_in(self, answer: SimpleQueue[Sequence[int]]) -> Sequence[int]:
        with suppress(Empty):
            return answer.get(timeout=FIRST_ATTEMPT)
        # Another node may be faster.
        with self._changed:
            self._state.stop_call()
        return ()
