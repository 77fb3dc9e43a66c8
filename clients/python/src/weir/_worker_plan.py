"""`WorkerPlan`: the options of a worker, and how it calls its handler."""

import inspect
import math
import time
import weakref
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn

from ._errors import JobLost
from ._job import Job, job_of, prepare_saving, retry_rules_of, unwrapped
from ._job_state import dropped_result, result_of
from ._nodes import log
from ._runs import Delivery, Run
from ._saving import Save
from ._tracing import Tracing
from .v1 import groups_pb2

QueueSave = Callable[[Run, Save], None]
"""Any thread may call it."""


@dataclass(frozen=True, kw_only=True)
class WorkerPlan:
    stream: str
    group: str
    name: str
    handler: Callable[[Any], Any]
    convert: Callable[[Job], Job]
    tracing: Tracing
    concurrency: int
    """The most jobs at a time, which is also the size of a batch."""
    max_wait: float | None
    """None unless the handler takes batches."""
    timeout: float | None
    drain_timeout: float

    @property
    def is_async(self) -> bool:
        return any(map(inspect.iscoroutinefunction, (self.handler, type(self.handler).__call__)))

    def runs_of(self, response: groups_pb2.ConsumeResponse | groups_pb2.FetchResponse, queue: QueueSave | None = None) -> list[Run]:
        """It runs the validators of a typed stream, so the caller must hold no lock. Without `queue`, saves stay in their jobs."""
        now = time.monotonic()
        rules = retry_rules_of(response)
        ack_wait = response.ack_wait_ms / 1000 or math.inf
        # A third of the time leaves two thirds for a failover.
        every = ack_wait / 3
        runs = [
            Run(job_of(it), Delivery(it.token, it.deliveries, rules, every, now + every, ack_wait, now), now) for it in response.deliveries
        ]
        for run, message in zip(runs, response.deliveries, strict=True):
            try:
                run.job = self.convert(run.job)
            except Exception as error:  # noqa: BLE001 - It is the reason for the retry.
                log.warning("entry %s does not fit the stream's type: %s", run.job.id, error)
                run.invalid = error
            # A strong reference would keep the job in memory until the next garbage collection.
            prepare_saving(run.job, message, queue and partial(_send_save, queue, weakref.ref(run), run.job.id))
        return runs

    def handle(self, runs: list[Run]) -> None:
        work = self._work_of(runs)
        with self.tracing.processing(self.stream, self.group, work):
            try:
                result = self.handler(work)
            except BaseExceptionGroup as group:
                _raise_unwrapped(group)
        if result is not None and inspect.isawaitable(result):
            raise TypeError("the handler has returned a coroutine; declare it with `async def`")
        self._keep_results(runs, work, _finished(result))

    async def handle_async(self, runs: list[Run]) -> None:
        work = self._work_of(runs)
        with self.tracing.processing(self.stream, self.group, work):
            try:
                result = await self.handler(work)
            except BaseExceptionGroup as group:
                _raise_unwrapped(group)
        self._keep_results(runs, work, _finished(result))

    def _keep_results(self, runs: list[Run], work: Job | list[Job], returned: object) -> None:
        """The handler of a batch may sort its list, so its results are matched to the list's final order."""
        rules = runs[0].delivery.rules
        if returned is None or not (rules and rules.result_bytes_max):
            return
        jobs, values = (work, returned) if isinstance(work, list) else ([work], [returned])
        if sorted(map(id, jobs)) != sorted(id(run.job) for run in runs):
            return _drop_results(runs, "the handler has changed its list, which no longer has each job once")
        if not (isinstance(values, list | tuple) and len(values) == len(jobs)):
            return _drop_results(runs, "the handler of a batch must return a list with one result for each job")
        by_job = dict(zip(map(id, jobs), values, strict=True))
        for run in runs:
            value = by_job[id(run.job)]
            run.result = None if value is None else result_of(run.job.id, value, rules.result_bytes_max)

    def _work_of(self, runs: list[Run]) -> Job | list[Job]:
        return runs[0].job if self.max_wait is None else [run.job for run in runs]


def _send_save(queue: QueueSave, of_job: weakref.ref[Run], job_id: str, save: Save) -> None:
    if (run := of_job()) is None or run.is_lost:
        raise JobLost(job_id)
    queue(run, save)


def _finished(returned: object) -> object:
    """Refuses work that a handler has only prepared, so that its entry is not acknowledged."""
    if returned is not None and (inspect.iscoroutine(returned) or inspect.isgenerator(returned) or inspect.isasyncgen(returned)):
        raise TypeError("the handler has returned a coroutine or a generator, which has not run; await it, or make a list of it")
    return returned


def _drop_results(runs: list[Run], cause: str) -> None:
    for run in runs:
        run.result = dropped_result(run.job.id, cause)


def _raise_unwrapped(group: BaseExceptionGroup[BaseException]) -> NoReturn:
    """The group stays in the traceback, as the context of a request that it has wrapped."""
    raise unwrapped(group)
