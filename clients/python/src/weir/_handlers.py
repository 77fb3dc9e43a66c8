"""The two ways to call a handler: on threads, or as tasks of an event loop. One call has the runs of a job or a batch."""

import asyncio
import math
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import SimpleQueue
from typing import Any, Protocol

from ._job import Retry, is_failure
from ._nodes import log
from ._runs import Interrupted, Run
from ._worker_plan import WorkerPlan

Finish = Callable[[list[Run], BaseException | None], bool]
"""Takes the outcome of a handler. Returns False if that was given up before."""

# In seconds. Handlers start in two halves only if together they keep the event loop busy for this long. For quicker ones, the
# additional commit costs more than it saves.
_BUSY_TIME_MIN = 0.002

# The turns of the event loop from a handler's end until gRPC has its settlement.
_TURNS_TO_SETTLE = 4


class Handlers(Protocol):
    """No method may block."""

    def begin(self, calls: list[list[Run]]) -> None: ...

    def replace(self, count: int) -> None:
        """Makes up for handlers that were given up, and may never return."""

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        """The runs that no other handler has blocked since the last call."""

    def close(self) -> None: ...


def _log_failure(runs: list[Run], error: BaseException | None) -> None:
    # A handler that was told to stop may do so by an exception.
    if is_failure(error) and not all(run.is_lost for run in runs):
        place = f"entry {runs[0].job.id}" if len(runs) == 1 else f"a batch of {len(runs)} from entry {runs[0].job.id} on"
        log.warning("the handler has failed at %s", place, exc_info=error)


class Threads:
    def __init__(self, plan: WorkerPlan, finish: Finish) -> None:
        self._plan = plan
        self._finish = finish
        self._count = plan.concurrency if plan.max_wait is None else 1
        self._waiting: SimpleQueue[list[Run]] = SimpleQueue()
        self.replace(self._count)

    def begin(self, calls: list[list[Run]]) -> None:
        for runs in calls:
            self._waiting.put(runs)

    def replace(self, count: int) -> None:
        # Unlike an executor's threads, these let the process end while a handler hangs.
        for _ in range(count):
            threading.Thread(target=self._handle_all, name="weir-handler", daemon=True).start()

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        return runs

    def close(self) -> None:
        for _ in range(self._count):
            self._waiting.put([])

    def _handle_all(self) -> None:
        """Ends after a handler that was given up, since another thread has taken its place."""
        while (runs := self._waiting.get()) and self._finish(runs, self._outcome_of(runs)):
            pass

    def _outcome_of(self, runs: list[Run]) -> BaseException | None:
        try:
            self._plan.handle(runs)
        except BaseException as error:  # noqa: BLE001 - It is the reason for the retry.
            _log_failure(runs, error)
            return error
        return None


class Tasks:
    """`owner` is the task that runs the worker."""

    def __init__(self, plan: WorkerPlan, finish: Finish, owner: asyncio.Task[Any]) -> None:
        self._plan = plan
        self._finish = finish
        self._owner = owner
        self._loop = owner.get_loop()
        # The loop keeps only weak references to its tasks.
        self._calls: dict[asyncio.Task[None], list[Run]] = {}
        self._handlers_keep_loop_busy = False
        self._loop_has_turned = threading.Event()
        self._call_soon(self._loop_has_turned.set)

    def begin(self, calls: list[list[Run]]) -> None:
        self._loop.call_soon_threadsafe(self._create_tasks, calls)

    def replace(self, count: int) -> None:
        """A task takes no thread."""

    def able_to_run(self, runs: Iterable[Run]) -> Iterable[Run]:
        if self._loop_has_turned.is_set():
            self._loop_has_turned.clear()
            self._call_soon(self._loop_has_turned.set)
            return runs
        blocking = asyncio.current_task(self._loop)
        return self._calls.get(blocking, []) if blocking else []

    def close(self) -> None:
        """The loop belongs to the caller."""

    def _call_soon(self, call: Callable[[], object]) -> None:
        # The loop may have been closed.
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(call)

    def _create_tasks(self, calls: list[list[Run]]) -> None:
        """If handlers keep the loop busy, the settlements of one half leave before the other half starts. The halves then take turns."""
        count = math.ceil(self._plan.concurrency / 2) if self._handlers_keep_loop_busy else len(calls)
        first, rest = calls[:count], calls[count:]
        for runs in first:
            self._create_task(runs)
        self._loop.call_soon(self._note_started, len(first), time.monotonic())
        if rest:
            self._create_tasks_after(_TURNS_TO_SETTLE, rest)

    def _note_started(self, count: int, created_at: float) -> None:
        """Runs when each of these handlers has ended, or waits for the first time."""
        time_of_each = (time.monotonic() - created_at) / count
        self._handlers_keep_loop_busy = time_of_each * self._plan.concurrency >= _BUSY_TIME_MIN

    def _create_tasks_after(self, turns_count: int, calls: list[list[Run]]) -> None:
        if turns_count:
            self._loop.call_soon(self._create_tasks_after, turns_count - 1, calls)
        else:
            self._create_tasks(calls)

    def _create_task(self, runs: list[Run]) -> None:
        def cancel_if_lost() -> None:
            if all(run.is_lost for run in runs):
                self._call_soon(task.cancel)

        task = self._loop.create_task(self._plan.handle_async(runs))
        self._calls[task] = runs
        task.add_done_callback(self._end)
        for run in runs:
            run.cancel = cancel_if_lost
        if all(run.is_lost for run in runs):
            task.cancel()

    def _end(self, task: asyncio.Task[None]) -> None:
        runs = self._calls.pop(task)
        error = Retry("the handler was cancelled") if task.cancelled() else task.exception()
        # A loop that ends cancels all its tasks at once.
        if error is not None and task.cancelling() and self._owner.cancelling():
            error = Interrupted()
        elif task.cancelled() and not runs[0].is_lost:
            log.warning("the handler of entry %s was cancelled, but not by its worker", runs[0].job.id)
        for run in runs:
            # The reference would keep the job in memory until the next garbage collection.
            run.cancel = None
        _log_failure(runs, error)
        self._finish(runs, error)
