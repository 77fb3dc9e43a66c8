"""`Worker` for asyncio."""

import asyncio
import functools
from collections.abc import Callable

from .._worker import run_async, wait_until_drained
from .._worker_plan import WorkerPlan
from ._consumer import Consumer
from ._tasks import finish_in_background
from ._transport import Transport


class Worker:
    """Runs a handler for each entry of a group, from `Group.worker`.

    A return acknowledges the entry, and an exception is the reason for a retry. Deliveries are extended on the event loop, so no
    handler may block it. The worker waits out any outage of the cluster.
    """

    def __init__(self, transport: Transport, plan: WorkerPlan) -> None:
        if not plan.is_async:
            raise TypeError("declare the handler with `async def`; a plain one needs a worker of `weir.Client`")
        self._transport = transport
        self._plan = plan
        self._stop_consumer: Callable[[], object] | None = None
        self._is_stopped = False

    def stop(self) -> None:
        """Takes no more entries, and lets its handlers finish. Other threads and signal handlers may call it."""
        if self._stop_consumer and not self._is_stopped:
            self._stop_consumer()
        self._is_stopped = True

    async def run(self) -> None:
        """Works until `stop`, SIGTERM or Ctrl-C, or until it is cancelled."""
        await run_async(self)

    async def run_async(self) -> None:
        """As `run`, but it leaves signals alone."""
        if self._stop_consumer:
            raise RuntimeError("a worker runs only once")
        session = self._transport.session
        owner = asyncio.current_task()
        assert owner
        consumer = Consumer(session, self._plan, owner)
        self._stop_consumer = functools.partial(session.loop.call_soon_threadsafe, consumer.stop)
        if self._is_stopped:
            return
        running = finish_in_background(consumer.run())
        session.worker_stops[running] = self.stop
        running.add_done_callback(session.worker_stops.pop)
        try:
            await wait_until_drained(self, running)
        finally:
            self._is_stopped = True
