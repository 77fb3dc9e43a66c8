"""Receives deliveries, extends them and settles them, by tasks of the handlers' own event loop."""

import asyncio
import math
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

import grpc

from .._consume_call import REQUEST_TYPES
from .._errors import Error
from .._handlers import Tasks
from .._node import Connection, Node
from .._nodes import FIRST_ATTEMPT, pauses
from .._runs import Run
from .._saving import Save
from .._steps import drive_async
from .._worker_plan import WorkerPlan
from .._worker_state import WorkerState
from ..v1.groups_pb2 import ConsumeRequest
from ._tasks import finish_in_background, result_of
from ._transport import Session


class Consumer:
    """`owner` is the task that runs the worker."""

    def __init__(self, session: Session, plan: WorkerPlan, owner: asyncio.Task[Any]) -> None:
        self._session = session
        self._plan = plan
        self._state = WorkerState(plan, Tasks(plan, self._finish, owner))
        self._changed = asyncio.Event()

    def stop(self, error: Exception | None = None) -> None:
        if error:
            self._state.note_error(error)
        self._state.stop()
        self._notify()

    async def run(self) -> None:
        """Works until `stop`, or an error that waiting can't mend."""
        state = self._state
        tasks = [finish_in_background(loop()) for loop in [self._receive] + [self._settle] * state.settlers_count]
        try:
            await self._tick_until(lambda: state.is_stopping, math.inf)
            await self._tick_until(state.is_drained, self._plan.drain_timeout)
            state.give_up_all()
            self._notify()
            await self._wait_for(state.may_end, self._session.nodes.timeout)
        finally:
            state.is_settling = False
            self.stop()
            self._state.cancel_call()
        state.check_end()
        await asyncio.wait(tasks)

    def _finish(self, runs: list[Run], error: BaseException | None) -> bool:
        self._notify()
        return self._state.finish(runs, error)

    def _queue_save(self, run: Run, save: Save) -> None:
        def queue() -> None:
            self._notify()
            self._state.queue_save(run, save)

        self._session.loop.call_soon_threadsafe(queue)

    def _notify(self) -> None:
        self._changed.set()
        self._changed.clear()

    async def _wait(self, timeout: float) -> None:
        timer = self._session.loop.call_later(timeout, self._notify)
        await self._changed.wait()
        timer.cancel()

    async def _wait_for(self, condition: Callable[[], bool], timeout: float) -> bool:
        ends_at = time.monotonic() + timeout
        while not condition() and (left := ends_at - time.monotonic()) > 0:
            await self._wait(left)
        return condition()

    async def _tick_until(self, condition: Callable[[], bool], timeout: float) -> None:
        ends_at = time.monotonic() + timeout
        while (left := ends_at - time.monotonic()) > 0 and not await self._wait_for(condition, min(left, self._state.tick_time)):
            if self._state.tick():
                self._notify()

    async def _receive(self) -> None:
        nodes = self._session.nodes
        try:
            for pause in pauses():
                if self._state.is_stopping:
                    break
                node = nodes.node_for(self._plan.stream)
                with node.streaming() as connection:
                    has_failed = self._state.note_end_of_call(nodes, node, await self._consume_on(node, connection))
                await self._wait_for(lambda: self._state.is_stopping, pause if has_failed else 0)
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            self.stop(error)
        self._state.is_receiving = False
        self._notify()

    async def _consume_on(self, node: Node, connection: Connection) -> grpc.RpcError | Error | None:
        requests: asyncio.Queue[ConsumeRequest | None] = asyncio.Queue()
        exchange = connection.groups.Consume(metadata=self._session.nodes.metadata_for(node))
        self._state.cancel_call = exchange.cancel
        call = self._state.open_call(requests.put_nowait)
        writing = finish_in_background(_write_all(requests, exchange))
        try:
            self._session.nodes.note_headers(node, await result_of(exchange.initial_metadata()))
            while not call.is_done and (response := await result_of(exchange.read())):
                self._session.nodes.note_served(*REQUEST_TYPES)
                call.note(response)
                self._state.follow_leader(self._session.nodes, node, response)
                if response.deliveries:
                    self._state.accept(self._plan.runs_of(response, self._queue_save))
                    self._notify()
                if response.revoked_tokens:
                    self._state.revoke(response.revoked_tokens)
                    self._notify()
        except (grpc.RpcError, Error) as failure:
            return failure
        finally:
            self._state.end_call()
            exchange.cancel()
            # A write waits for ever if its call was cancelled before it began.
            asyncio.Task.cancel(writing)
        return None

    async def _settle(self) -> None:
        state = self._state
        try:
            while state.is_settling:
                answer: asyncio.Future[Sequence[int]] = self._session.loop.create_future()
                if batch := state.send_settlements(answer.set_result):
                    settling = state.results_or_settle(batch, await self._results_in(answer))
                    state.note_results(batch, await drive_async(settling, self._session.call))
                    self._notify()
                else:
                    await self._wait(state.idle_time())
        except Exception as error:  # noqa: BLE001 - `run` raises it.
            state.is_settling = False
            self.stop(error)

    async def _results_in(self, answer: asyncio.Future[Sequence[int]]) -> Sequence[int]:
        await asyncio.wait([answer], timeout=FIRST_ATTEMPT)
        if answer.done():
            return answer.result()
        # Another node may be faster.
        self._state.stop_call()
        return ()


async def _write_all(requests: asyncio.Queue[ConsumeRequest | None], exchange: Any) -> None:  # noqa: ANN401
    # The reader gets the call's error.
    with suppress(grpc.RpcError, asyncio.InvalidStateError):
        while request := await requests.get():
            await exchange.write(request)
