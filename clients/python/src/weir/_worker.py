"""`Worker`: runs a handler for each delivery, on threads or on an event loop."""

import asyncio
import inspect
import signal
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from queue import SimpleQueue
from typing import Any

from ._consumer import SIGNAL_CHECK_EVERY, Consumer, Delivery
from ._job import Job, Reject, Retry
from ._nodes import log

Handler = Callable[[Job], Any]


class Worker:
    """Runs a handler for each entry of a group, from `Group.worker`.

    A delivery is extended for as long as its handler runs, so that needs its own timeout. A return acknowledges the
    entry. An exception is the reason for a retry. The worker waits out any outage of the cluster.
    """

    def __init__(self, consumer: Consumer, handler: Handler, drain_timeout: float) -> None:
        self._consumer = consumer
        self._handler = handler
        self._is_async = any(map(inspect.iscoroutinefunction, (handler, type(handler).__call__)))
        self._drain_timeout = drain_timeout

    def stop(self) -> None:
        """Takes no more entries, gives back those that no handler has begun, and lets the others finish."""
        self._consumer.stop()

    def run(self) -> None:
        """Works until `stop`; on the main thread also until SIGTERM or Ctrl-C."""
        with _stopping_at_signals(self.stop):
            if self._is_async:
                asyncio.run(self.run_async())
            else:
                self._run_on_threads()

    async def run_async(self) -> None:
        """Works until `stop`, or until it is cancelled, which stops it in the same way. It leaves signals alone."""
        loop = asyncio.get_running_loop()
        executor = ThreadPoolExecutor(1, "weir-worker")
        running = loop.run_in_executor(executor, lambda: self._run_on(loop) if self._is_async else self._run_on_threads())
        executor.shutdown(wait=False)
        try:
            # A cancellation of `wait` leaves `running` alone.
            while not running.done():
                await asyncio.wait([running], timeout=SIGNAL_CHECK_EVERY)
        finally:
            self.stop()
            await running

    def _run_on(self, loop: asyncio.AbstractEventLoop) -> None:
        # The loop keeps only weak references to its tasks.
        tasks: set[asyncio.Task[None]] = set()

        def begin(delivery: Delivery) -> None:
            task = loop.create_task(handle(delivery.job))
            tasks.add(task)
            task.add_done_callback(lambda _: end(delivery, task))
            delivery.cancel = lambda: loop.call_soon_threadsafe(task.cancel)
            if delivery.job.lost.is_set():
                task.cancel()

        async def handle(job: Job) -> None:
            await self._handler(job)

        def end(delivery: Delivery, task: asyncio.Task[None]) -> None:
            tasks.remove(task)
            self._finish(delivery, Retry("the handler was cancelled") if task.cancelled() else task.exception())

        def hand_over(delivery: Delivery) -> None:
            loop.call_soon_threadsafe(begin, delivery)

        self._consumer.run(hand_over, self._drain_timeout)

    def _run_on_threads(self) -> None:
        waiting: SimpleQueue[Delivery | None] = SimpleQueue()
        # Unlike an executor's threads, these let the process end while a handler hangs.
        for _ in range(self._consumer.concurrency):
            threading.Thread(target=self._handle_all, args=[waiting], name="weir-handler", daemon=True).start()
        try:
            self._consumer.run(waiting.put, self._drain_timeout)
        finally:
            for _ in range(self._consumer.concurrency):
                waiting.put(None)

    def _handle_all(self, waiting: SimpleQueue[Delivery | None]) -> None:
        while delivery := waiting.get():
            try:
                result = self._handler(delivery.job)
                # Its work is not done, so the entry must not be acknowledged.
                if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
                    raise TypeError("the handler has returned a coroutine or a generator; declare it with `async def`")
            except BaseException as error:  # noqa: BLE001 - It is the reason for the retry.
                self._finish(delivery, error)
            else:
                self._finish(delivery, None)

    def _finish(self, delivery: Delivery, error: BaseException | None) -> None:
        if error is not None and not isinstance(error, Retry | Reject):
            log.warning("the handler has failed at entry %s", delivery.job.id, exc_info=error)
        self._consumer.finish(delivery, error)


@contextmanager
def _stopping_at_signals(stop: Callable[[], None]) -> Iterator[None]:
    """A second signal has its usual effect."""
    numbers = (signal.SIGINT, signal.SIGTERM) if threading.current_thread() is threading.main_thread() else ()
    before = {number: signal.getsignal(number) for number in numbers}

    def restore() -> None:
        for number, handler in before.items():
            signal.signal(number, handler)

    def on_signal(*_: object) -> None:
        restore()
        stop()

    for number in numbers:
        signal.signal(number, on_signal)
    try:
        yield
    finally:
        restore()
