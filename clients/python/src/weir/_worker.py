"""`Worker`, and running several of them in one process."""

import asyncio
import threading
from collections.abc import AsyncIterator
from concurrent.futures import Future
from contextlib import asynccontextmanager
from typing import Any, Protocol

from ._consumer import Consumer, Stops
from ._nodes import log
from ._signals import pass_on_signal, stopping_at_end
from ._transport import Transport
from ._worker_plan import WorkerPlan
from ._worker_state import SIGNAL_CHECK_EVERY


class AnyWorker(Protocol):
    """A worker of the blocking client or of `weir.aio`."""

    def stop(self) -> None: ...

    async def run_async(self) -> None: ...


class Worker:
    """Runs a handler for each entry of a group, from `Group.worker`.

    A delivery is extended for as long as its handler runs. A return acknowledges the entry. An exception is the reason for
    a retry. The worker waits out any outage of the cluster.
    """

    def __init__(self, transport: Transport, plan: WorkerPlan) -> None:
        self._transport = transport
        self._plan = plan
        self._stops = Stops()
        self._has_run = False

    def stop(self) -> None:
        """Takes no more entries, gives back those that no handler has begun, and lets the others finish."""
        self._stops.put(None)

    def run(self) -> None:
        """Works until `stop`. On the main thread also until SIGTERM or Ctrl-C, and on a daemon thread until the exit."""
        with stopping_at_end(self.stop):
            if self._plan.is_async:
                asyncio.run(self.run_async())
            else:
                self._consume(None)

    async def run_async(self) -> None:
        """Works until `stop`, or until it is cancelled, which stops it in the same way. It leaves signals alone."""
        ended: Future[None] = Future()
        threading.Thread(target=self._run_beside, args=[asyncio.current_task(), ended], name="weir-worker", daemon=True).start()
        await wait_until_drained(self, asyncio.wrap_future(ended))

    def _run_beside(self, owner: asyncio.Task[Any], ended: Future[None]) -> None:
        ended.set_running_or_notify_cancel()
        try:
            self._consume(owner)
        except BaseException as error:  # noqa: BLE001 - `run_async` raises it.
            ended.set_exception(error)
        else:
            ended.set_result(None)

    def _consume(self, owner: asyncio.Task[Any] | None) -> None:
        if self._has_run:
            raise RuntimeError("a worker runs only once")
        self._has_run = True
        with self._transport.serving_worker(self.stop):
            Consumer(self._transport, self._plan, self._stops, owner).run()


async def wait_until_drained(worker: AnyWorker, running: asyncio.Future[None]) -> None:
    """A cancellation stops the worker, and is raised once that has settled its jobs."""
    cancellation = None
    while not running.done():
        try:
            # A cancellation of `wait` leaves `running` alone.
            await asyncio.wait([running], timeout=SIGNAL_CHECK_EVERY)
        except asyncio.CancelledError as error:
            cancellation = error
            worker.stop()
    running.result()
    if cancellation:
        raise cancellation


def run(*workers: AnyWorker) -> None:
    """`Worker.run` for several workers. A signal, or the error of one, drains them all."""
    with stopping_at_end(lambda: _stop_all(workers)):
        asyncio.run(_run_all(workers))


async def run_async(*workers: AnyWorker) -> None:
    """As `run`, on your own event loop. Unlike `Worker.run_async`, it handles SIGTERM and Ctrl-C.

    If the program had a handler for the signal, as a server has, that is called once the workers have drained.
    """
    try:
        with stopping_at_end(lambda: _stop_all(workers)):
            await _run_all(workers)
    finally:
        pass_on_signal()


class Running:
    """The workers of a `running` block, for a health check."""

    def __init__(self) -> None:
        self.errors: dict[AnyWorker, Exception] = {}
        """The error of each worker that has failed."""

    @property
    def is_healthy(self) -> bool:
        """Whether no worker has ended with an error. An outage of the cluster ends none."""
        return not self.errors

    def check(self) -> None:
        """Raises the error of the first worker that has ended with one."""
        if self.errors:
            raise next(iter(self.errors.values())).with_traceback(None)

    async def _run(self, worker: AnyWorker) -> None:
        try:
            await worker.run_async()
        except Exception as error:  # noqa: BLE001 - `check` raises it.
            log.exception("a worker has stopped")
            self.errors[worker] = error


@asynccontextmanager
async def running(*workers: AnyWorker) -> AsyncIterator[Running]:
    """Runs workers beside a block, such as FastAPI's lifespan, and drains them at its end. It leaves signals alone.

    If a worker ends with an error, the others go on. The error is logged at once, shown by the `Running` that the block gets,
    and raised at the end of the block.
    """
    status = Running()
    all_ended = asyncio.gather(*map(status._run, workers), return_exceptions=True)
    try:
        yield status
    finally:
        _stop_all(workers)
        await all_ended
        status.check()


def _stop_all(workers: tuple[AnyWorker, ...]) -> None:
    for worker in workers:
        worker.stop()


async def _run_all(workers: tuple[AnyWorker, ...]) -> None:
    async def run_one(worker: AnyWorker) -> None:
        try:
            await worker.run_async()
        except Exception:
            _stop_all(workers)
            raise

    for outcome in await asyncio.gather(*map(run_one, workers), return_exceptions=True):
        if outcome is not None:
            raise outcome
