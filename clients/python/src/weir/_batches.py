"""Calls a handler with lists of jobs, one list at a time."""

import asyncio
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from itertools import takewhile
from typing import Any

from ._consumer import SIGNAL_CHECK_EVERY, Consumer
from ._handlers import call_plain, is_async
from ._job import Job, Reject, Retry, is_failure
from ._nodes import log
from ._runs import Run

BatchHandler = Callable[[list[Job]], Any]


class Batches:
    """A batch is full at the consumer's concurrency.

    A redelivered job gets a batch of its own, so that it cannot make other jobs fail.
    """

    def __init__(self, consumer: Consumer, handler: BatchHandler, max_wait: float, loop: asyncio.AbstractEventLoop | None) -> None:
        self._consumer = consumer
        self._handler = handler
        self._max_wait = max_wait
        self._loop = loop
        self._coroutine: Future[object] | None = None
        # Guards all that follows.
        self._changed = threading.Condition()
        self._waiting: deque[Run] = deque()
        self._is_closed = False
        threading.Thread(target=self._handle_all, name="weir-handler", daemon=True).start()

    def begin(self, runs: list[Run]) -> None:
        with self._changed:
            self._waiting += runs
            self._changed.notify()

    def replace(self, count: int) -> None:
        """Batches have no timeout."""

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        return runs

    def close(self) -> None:
        with self._changed:
            self._is_closed = True
            self._changed.notify()
        if self._coroutine:
            self._coroutine.cancel()

    def _handle_all(self) -> None:
        while runs := self._next_batch():
            jobs = [run.job for run in runs if not run.is_lost]
            error = self._outcome_of(jobs) if jobs else None
            for run in runs:
                self._consumer.finish(run, error)

    def _next_batch(self) -> list[Run]:
        """Empty once the worker has ended."""
        with self._changed:
            self._changed.wait_for(lambda: self._waiting or self._is_closed)
            while not self._is_closed:
                new_count = len(list(takewhile(lambda run: run.job.deliveries == 1, self._waiting)))
                can_grow = new_count == len(self._waiting) < self._consumer.concurrency
                time_left = self._waiting[0].began_at + self._max_wait - time.monotonic()
                if not can_grow or time_left <= 0 or self._consumer.is_stopping:
                    return [self._waiting.popleft() for _ in range(max(new_count, 1))]
                self._changed.wait(min(time_left, SIGNAL_CHECK_EVERY))
            return []

    def _outcome_of(self, jobs: list[Job]) -> BaseException | None:
        count = len(jobs)
        first_id = jobs[0].id
        try:
            if self._loop and is_async(self._handler):
                self._coroutine = asyncio.run_coroutine_threadsafe(self._handler(jobs), self._loop)
                self._coroutine.result()
            else:
                call_plain(self._handler, jobs)
        except BaseException as error:  # noqa: BLE001 - It is the reason for the retry.
            if is_failure(error) and not self._is_closed:
                log.warning("the handler has failed at a batch of %d from entry %s on", count, first_id, exc_info=error)
            # Only a batch of one shows which job the handler rejects.
            return Retry(str(error)) if isinstance(error, Reject) and count > 1 else error
        return None
