"""The waits of `weir.aio`. While callers wait for jobs of a group, one task reads those for all of them."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress

from .._entry import job_id_message
from .._job_state import JobState
from .._nodes import Call
from .._steps import drive_async
from .._waits import Names, Wait, Waits, read_due


class AsyncWaits:
    def __init__(self, call: Callable[[Call], Awaitable[object]]) -> None:
        self._call = call
        self._added = asyncio.Event()
        # The loop keeps only weak references to its tasks.
        self._by_group: dict[Names, tuple[Waits, asyncio.Task[None]]] = {}

    async def wait(self, names: Names, job_id: str, timeout: float | None) -> JobState:
        outcome: asyncio.Future[JobState] = asyncio.get_running_loop().create_future()
        wait = Wait(job_id_message(job_id), outcome, timeout)
        if names not in self._by_group or self._by_group[names][1].done():
            waits = Waits()
            self._by_group[names] = (waits, asyncio.create_task(self._read_all(names, waits)))
        self._by_group[names][0].add(wait)
        self._added.set()
        try:
            return await asyncio.wait_for(outcome, wait.time_limit)
        except TimeoutError:
            raise wait.timeout_error() from None

    async def _read_all(self, names: Names, waits: Waits) -> None:
        while (pause := waits.due_in()) is not None:
            if pause:
                self._added.clear()
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._added.wait(), pause)
            waits.read_later(await drive_async(read_due(names, waits.take_due()), self._call))
        del self._by_group[names]
