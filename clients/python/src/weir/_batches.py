"""Decides which jobs a handler of batches gets next, and when. It does no I/O, and has no lock.

A redelivered job gets a batch of its own, so that it cannot make other jobs fail. After a failure the handler gets single
jobs, ever more rarely, until one succeeds. So an outage of its database uses up the deliveries of few jobs.
"""

import math
from collections import deque

from ._runs import Run

# The seconds after the second failure in a row. They double with each further one.
_PAUSE_FIRST = 0.1
_PAUSE_MAX = 5.0


class Batches:
    def __init__(self, size: int, max_wait: float) -> None:
        self._size = size
        self._max_wait = max_wait
        self._new: deque[Run] = deque()
        self._redelivered: deque[Run] = deque()
        self._next_pause = 0.0
        self._probe_at: float | None = None
        self.running: list[Run] = []

    @property
    def is_failing(self) -> bool:
        return self._probe_at is not None

    @property
    def due_at(self) -> float:
        if self.running or not (self._new or self._redelivered):
            return math.inf
        if self._probe_at is not None:
            return self._probe_at
        return 0 if self._redelivered else self._new_due_at()

    def _new_due_at(self) -> float:
        return 0 if len(self._new) >= self._size else self._new[0].began_at + self._max_wait

    def add(self, run: Run) -> None:
        (self._new if run.job.deliveries == 1 else self._redelivered).append(run)

    def stop_gathering(self) -> None:
        self._max_wait = 0

    def take_due(self, now: float) -> list[Run]:
        if now < self.due_at:
            return []
        if self.is_failing:
            # A new job has the most deliveries left.
            return [(self._new or self._redelivered).popleft()]
        if self._new and now >= self._new_due_at():
            return [self._new.popleft() for _ in range(min(len(self._new), self._size))]
        return [self._redelivered.popleft()]

    def take_all(self) -> list[Run]:
        waiting = [*self._redelivered, *self._new]
        self._redelivered.clear()
        self._new.clear()
        return waiting

    def end(self, now: float, *, has_failed: bool) -> None:
        self.running = []
        self._probe_at = now + self._next_pause if has_failed else None
        self._next_pause = min(2 * self._next_pause or _PAUSE_FIRST, _PAUSE_MAX) if has_failed else 0
