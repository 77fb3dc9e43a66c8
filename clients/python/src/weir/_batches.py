"""Decides which jobs a handler of batches gets next, and when. It does no I/O, and has no lock.

A redelivered job gets a batch of its own, so that it cannot make other jobs fail. After a failure the handler gets single
jobs, ever more rarely, until one succeeds. So an outage of its database uses up the deliveries of few jobs.

Bad jobs must not look like an outage, so these single jobs, the probes, are spread over the waiting ones. After a success, up to
`size` redelivered jobs may fail without a pause. An outage then uses up no more deliveries than one failed batch does.
"""

import math
from collections import deque

from ._runs import Run

# The seconds after the second failure in a row. They double with each further one.
_PAUSE_FIRST = 0.1
_PAUSE_MAX = 5.0

# The part of the waiting jobs that lies between two probes. With the golden ratio, each probe is far from all earlier ones.
_PROBE_STRIDE = 0.618


class Batches:
    def __init__(self, size: int, max_wait: float) -> None:
        self._size = size
        self._max_wait = max_wait
        self._new: deque[Run] = deque()
        self._redelivered: deque[Run] = deque()
        self._next_pause = 0.0
        self._probe_at: float | None = None
        self._probe_place = 0.0
        self._tolerated_failures = 0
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
            return [self._take_probe()]
        if self._new and now >= self._new_due_at():
            return [self._new.popleft() for _ in range(min(len(self._new), self._size))]
        return [self._redelivered.popleft()]

    def _take_probe(self) -> Run:
        """One of the jobs that have the most deliveries left."""
        if self._new:
            return self._new.popleft()
        fewest = min(run.job.deliveries for run in self._redelivered)
        candidates = [run for run in self._redelivered if run.job.deliveries == fewest]
        self._probe_place = (self._probe_place + _PROBE_STRIDE) % 1
        probe = candidates[int(self._probe_place * len(candidates))]
        self._redelivered.remove(probe)
        return probe

    def take_all(self) -> list[Run]:
        waiting = [*self._redelivered, *self._new]
        self._redelivered.clear()
        self._new.clear()
        return waiting

    def end(self, now: float, *, has_failed: bool) -> None:
        was_redelivered = any(run.job.deliveries > 1 for run in self.running)
        self.running = []
        if has_failed and was_redelivered and self._tolerated_failures:
            self._tolerated_failures -= 1
            return
        self._tolerated_failures = 0 if has_failed else self._size
        self._probe_at = now + self._next_pause if has_failed else None
        self._next_pause = min(2 * self._next_pause or _PAUSE_FIRST, _PAUSE_MAX) if has_failed else 0
