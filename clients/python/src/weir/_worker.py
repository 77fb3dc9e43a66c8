"""`Worker`, and running several of them in one process."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager, closing

from ._consumer import SIGNAL_CHECK_EVERY, Consumer, Handlers
from ._nodes import log
from ._signals import pass_on_signal, stopping_at_end

StartHandlers = Callable[[asyncio.AbstractEventLoop | None], Handlers]


class Worker:
    """Runs a handler for each entry of a group, from `Group.worker`.

    A delivery is extended for as long as its handler runs. A return acknowledges the entry. An exception is the reason for
    a retry. The worker waits out any outage of the cluster.
    """

    def __init__(
        self, consumer: Consumer, start_handlers: StartHandlers, needs_loop: bool, timeout: float | None, drain_timeout: float
    ) -> None:
        self._consumer = consumer
        self._start_handlers = start_handlers
        self._needs_loop = needs_loop
        self._timeout = timeout
        self._drain_timeout = drain_timeout

    def stop(self) -> None:
        """Takes no more entries, gives back those that no handler has begun, and lets the others finish."""
        self._consumer.stop()

    def run(self) -> None:
        """Works until `stop`. On the main thread also until SIGTERM or Ctrl-C, and on a daemon thread until the exit."""
        with stopping_at_end(self.stop):
            if self._needs_loop:
                asyncio.run(self.run_async())
            else:
                self._consume(None)

    async def run_async(self) -> None:
        """Works until `stop`, or until it is cancelled, which stops it in the same way. It leaves signals alone."""
        ended: Future[None] = Future()
        threading.Thread(target=self._run_beside, args=[asyncio.get_running_loop(), ended], name="weir-worker", daemon=True).start()
        running = asyncio.wrap_future(ended)
        try:
            # A cancellation of `wait` leaves `running` alone.
            while not running.done():
                await asyncio.wait([running], timeout=SIGNAL_CHECK_EVERY)
        finally:
            self.stop()
            await running

    def _run_beside(self, loop: asyncio.AbstractEventLoop, ended: Future[None]) -> None:
        ended.set_running_or_notify_cancel()
        try:
            self._consume(loop)
        except Exception as error:  # noqa: BLE001 - `run_async` raises it.
            ended.set_exception(error)
        else:
            ended.set_result(None)

    def _consume(self, loop: asyncio.AbstractEventLoop | None) -> None:
        with closing(self._start_handlers(loop)) as handlers:
            self._consumer.run(handlers, self._timeout, self._drain_timeout)


def run(*workers: Worker) -> None:
    """`Worker.run` for several workers. A signal, or the error of one, drains them all."""
    with stopping_at_end(lambda: _stop_all(workers)):
        asyncio.run(_run_all(workers))


async def run_async(*workers: Worker) -> None:
    """As `run`, on your own event loop. Unlike `Worker.run_async`, it handles SIGTERM and Ctrl-C.

    If the program had a handler for the signal, as a server has, that is called once the workers have drained.
    """
    try:
        with stopping_at_end(lambda: _stop_all(workers)):
            await _run_all(workers)
    finally:
        pass_on_signal()


@asynccontextmanager
async def running(*workers: Worker) -> AsyncIterator[None]:
    """Runs workers beside a block, such as FastAPI's lifespan, and drains them at its end. It leaves signals alone.

    An error that ends the workers is logged at once, and raised at the end of the block.
    """

    async def run_and_log() -> None:
        try:
            await _run_all(workers)
        except Exception:
            log.exception("the workers have stopped")
            raise

    task = asyncio.create_task(run_and_log())
    try:
        yield
    finally:
        _stop_all(workers)
        await task


def _stop_all(workers: tuple[Worker, ...]) -> None:
    for worker in workers:
        worker.stop()


async def _run_all(workers: tuple[Worker, ...]) -> None:
    async def run_one(worker: Worker) -> None:
        try:
            await worker.run_async()
        except Exception:
            _stop_all(workers)
            raise

    for outcome in await asyncio.gather(*map(run_one, workers), return_exceptions=True):
        if outcome is not None:
            raise outcome
