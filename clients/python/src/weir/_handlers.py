"""The two ways to call a handler: on threads, or as tasks of an event loop."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, TypeVar

from ._consumer import Consumer, Handlers
from ._job import Job, Retry, is_failure
from ._nodes import log
from ._runs import Run

Handler = Callable[[Job], Any]
_Work = TypeVar("_Work")


def is_async(handler: Callable[..., Any]) -> bool:
    return any(map(inspect.iscoroutinefunction, (handler, type(handler).__call__)))


def call_plain(handler: Callable[[_Work], Any], work: _Work) -> None:
    result = handler(work)
    # Its work is not done, so the entry must not be acknowledged.
    if result is not None and (inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result)):
        raise TypeError("the handler has returned a coroutine or a generator; declare it with `async def`")


def _finish(consumer: Consumer, run: Run, error: BaseException | None) -> bool:
    if is_failure(error):
        log.warning("the handler has failed at entry %s", run.job.id, exc_info=error)
    return consumer.finish(run, error)


def for_single_jobs(consumer: Consumer, handler: Handler, loop: asyncio.AbstractEventLoop | None) -> Handlers:
    return Tasks(consumer, handler, loop) if loop and is_async(handler) else Threads(consumer, handler)


class Threads:
    def __init__(self, consumer: Consumer, handler: Handler) -> None:
        self._consumer = consumer
        self._handler = handler
        self._waiting: SimpleQueue[Run | None] = SimpleQueue()
        self.replace(consumer.concurrency)

    def begin(self, runs: list[Run]) -> None:
        for run in runs:
            self._waiting.put(run)

    def replace(self, count: int) -> None:
        # Unlike an executor's threads, these let the process end while a handler hangs.
        for _ in range(count):
            threading.Thread(target=self._handle_all, name="weir-handler", daemon=True).start()

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        return runs

    def close(self) -> None:
        for _ in range(self._consumer.concurrency):
            self._waiting.put(None)

    def _handle_all(self) -> None:
        """Ends after a handler that was given up, since another thread has taken its place."""
        while (run := self._waiting.get()) and _finish(self._consumer, run, self._outcome_of(run.job)):
            pass

    def _outcome_of(self, job: Job) -> BaseException | None:
        try:
            call_plain(self._handler, job)
        except BaseException as error:  # noqa: BLE001 - It is the reason for the retry.
            return error
        return None


class Tasks:
    def __init__(self, consumer: Consumer, handler: Handler, loop: asyncio.AbstractEventLoop) -> None:
        self._consumer = consumer
        self._handler = handler
        self._loop = loop
        # The loop keeps only weak references to its tasks.
        self._runs: dict[asyncio.Task[None], Run] = {}
        self._loop_has_turned = threading.Event()
        loop.call_soon_threadsafe(self._loop_has_turned.set)

    def begin(self, runs: list[Run]) -> None:
        self._loop.call_soon_threadsafe(self._create_tasks, runs)

    def replace(self, count: int) -> None:
        """A task takes no thread."""

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        if self._loop_has_turned.is_set():
            self._loop_has_turned.clear()
            self._call_soon(self._loop_has_turned.set)
            return runs
        task = asyncio.current_task(self._loop)
        blocking = self._runs.get(task) if task else None
        return [blocking] if blocking else []

    def close(self) -> None:
        """The loop belongs to the caller."""

    def _call_soon(self, call: Callable[[], object]) -> None:
        # The loop may have been closed.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call)

    def _create_tasks(self, runs: list[Run]) -> None:
        for run in runs:
            self._create_task(run)

    def _create_task(self, run: Run) -> None:
        task = self._loop.create_task(self._handle(run.job))
        self._runs[task] = run
        task.add_done_callback(self._end)
        run.cancel = lambda: self._call_soon(task.cancel)
        if run.is_lost:
            task.cancel()

    async def _handle(self, job: Job) -> None:
        await self._handler(job)

    def _end(self, task: asyncio.Task[None]) -> None:
        error = Retry("the handler was cancelled") if task.cancelled() else task.exception()
        _finish(self._consumer, self._runs.pop(task), error)
