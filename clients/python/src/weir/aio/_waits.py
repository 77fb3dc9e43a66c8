"""The waits of `weir.aio`. A node reports the end of each job. In case it doesn't, one task for each group reads the jobs'
states, up to a thousand in a call.

The older an unwatched wait is, the more rarely its job is read. Its interval is a power of two, and it is due at the multiples of
that interval, so waits that began at different times are still read together.
"""

import asyncio
import math
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass

from .._errors import Error
from .._job_state import JobState
from .._nodes import Call
from .._shared_reads import BATCH_COUNT_MAX
from .._steps import drive_async
from .._waits import (
    FIRST_READ_TIME,
    READ_AGAIN_AFTER,
    Names,
    Wait,
    first_reads,
    read_jobs,
)
from ..v1 import groups_pb2
from ._job_watches import JobWatches

_INTERVAL_MS_MIN = 4
_INTERVAL_MS_MAX = 256


@dataclass(slots=True, eq=False)
class _Open:
    wait: Wait
    outcome: asyncio.Future[JobState]
    due_ms: int | None = None
    """When its job is read next."""
    withdraw: Callable[[], None] | None = None
    """Set while a node watches the job."""
    watch_again_at: float = 0

    def fail(self, error: Exception) -> None:
        if not self.outcome.done():
            self.outcome.set_exception(error)


class AsyncWaits:
    def __init__(self, call: Callable[[Call], Awaitable[object]], watches: JobWatches) -> None:
        self._call = call
        self._watches = watches
        self._by_group: dict[Names, _GroupWaits] = {}

    async def wait(self, wait: Wait, call: Callable[[Call], Awaitable[object]]) -> JobState:
        """`call` makes a call that may share its message with others."""
        try:
            async with asyncio.timeout(None if wait.timeout is None else wait.left_of(wait.time_limit)):
                state = await drive_async(first_reads(wait), lambda step: call(step) if isinstance(step, Call) else asyncio.sleep(step))
                return state or await self._reported(wait)
        except TimeoutError:
            raise wait.timeout_error() from None

    async def _reported(self, wait: Wait) -> JobState:
        names = wait.names
        if names not in self._by_group or self._by_group[names].reading.done():
            self._by_group[names] = _GroupWaits(names, self._call, self._watches)
        waits = self._by_group[names]
        entry = _Open(wait, asyncio.get_running_loop().create_future())
        waits.count += 1
        try:
            waits.read_later(entry)
            return await entry.outcome
        finally:
            waits.remove(entry)
            if not waits.count and self._by_group.get(names) is waits:
                del self._by_group[names]


class _GroupWaits:
    def __init__(self, names: Names, call: Callable[[Call], Awaitable[object]], watches: JobWatches) -> None:
        self._names = names
        self._call = call
        self._watches = watches
        self._by_due_ms: dict[int, set[_Open]] = {}
        self._changed = asyncio.Event()
        self.count = 0
        self.reading = asyncio.create_task(self._read_all())

    def remove(self, entry: _Open) -> None:
        if entry.withdraw:
            entry.withdraw()
        self._unschedule(entry)
        self.count -= 1
        if not self.count:
            self.reading.cancel()

    def read_later(self, entry: _Open) -> None:
        if entry.outcome.done():
            return
        now = time.monotonic()
        wait = entry.wait
        if not entry.withdraw and now >= entry.watch_again_at:
            # The client may be closed. The next read then meets that error.
            with suppress(ValueError):
                entry.withdraw = self._watches.watch(wait, lambda job: self._note_report(entry, job))
        wanted_ms = min(max(int((now - wait.began) * 1000) // 8, _INTERVAL_MS_MIN), _INTERVAL_MS_MAX)
        interval_ms = 1 << (wanted_ms - 1).bit_length()
        # A shorter timeout is noticed only by a read, so such a wait is polled as well.
        if entry.withdraw and (wait.timeout is None or wait.timeout >= FIRST_READ_TIME):
            interval_ms = int(READ_AGAIN_AFTER * 1000)
        self._read_at(entry, (int(now * 1000) // interval_ms + 1) * interval_ms)

    def _note_report(self, entry: _Open, job: groups_pb2.Job | None) -> None:
        entry.withdraw = None
        entry.watch_again_at = time.monotonic() + READ_AGAIN_AFTER
        if job is None:
            self._read_at(entry, 0)
        else:
            self._note(entry, job)

    def _note(self, entry: _Open, job: groups_pb2.Job) -> None:
        # A read that was under way must not change a watch that has gone on to its next wait.
        if entry.outcome.done():
            return
        try:
            state = entry.wait.state_in(job)
        except (Error, TimeoutError) as error:
            return entry.fail(error)
        if state is None:
            self.read_later(entry)
        else:
            entry.outcome.set_result(state)

    def _unschedule(self, entry: _Open) -> None:
        if entry.due_ms in self._by_due_ms:
            self._by_due_ms[entry.due_ms].discard(entry)

    def _read_at(self, entry: _Open, due_ms: int) -> None:
        self._unschedule(entry)
        entry.due_ms = due_ms
        if due_ms not in self._by_due_ms:
            self._changed.set()
        self._by_due_ms.setdefault(due_ms, set()).add(entry)

    async def _read_all(self) -> None:
        while True:
            self._changed.clear()
            now_ms = time.monotonic() * 1000
            if due := [entry for ms in list(self._by_due_ms) if ms <= now_ms for entry in self._by_due_ms.pop(ms)]:
                await self._read(due)
                continue
            pause_ms = min(self._by_due_ms, default=math.inf) - now_ms
            with suppress(TimeoutError):
                async with asyncio.timeout(min(pause_ms / 1000, READ_AGAIN_AFTER)):
                    await self._changed.wait()

    async def _read(self, due: list[_Open]) -> None:
        while due:
            try:
                jobs = await drive_async(read_jobs(self._names, [it.wait.id for it in due[:BATCH_COUNT_MAX]]), self._call)
            except Exception as error:  # noqa: BLE001 - Each caller raises it.
                for entry in due:
                    if isinstance(error, Error) and error.is_temporary:
                        self.read_later(entry)
                    else:
                        entry.fail(error)
                return
            for entry, job in zip(due, jobs, strict=False):
                self._note(entry, job)
            due = due[len(jobs) :]
