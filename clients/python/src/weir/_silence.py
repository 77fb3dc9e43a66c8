"""`Silence`: notices that the node of a follower or a worker is gone. It does no I/O.

A proxy answers pings itself, so behind one only a missing response or heartbeat shows that.
"""

import math
import time

from ._errors import Error

HEARTBEAT_MS = 3000

# A wait is counted in this number of steps, so that a pause of this process counts only as one. A step is half a heartbeat.
_STEPS = 5

# The seconds for a call's first response. After a silent node they are few, since a proxy may choose that node again.
_OPENING = 5.0
_OPENING_AFTER_SILENCE = 1.0
_OPENING_MAX = 10.0


class Silence:
    """Watches the calls of one follower or worker, one after the other."""

    def __init__(self) -> None:
        self.check_at = math.inf
        self.error: Error | None = None
        """Why the current call was given up."""
        self._step = math.inf
        self._steps_count = 0
        self._is_opening = False
        self._opening_since = math.inf
        # Each open call that is given up doubles the limit, until responses come in time again. On a slow line, a large
        # response may take longer than several heartbeats.
        self._factor = 1

    def begin_call(self) -> None:
        """Later attempts get half the time that has passed, so that a slow node has its chance, too."""
        now = time.monotonic()
        self._opening_since = min(self._opening_since, now)
        first = _OPENING_AFTER_SILENCE if self._factor > 1 else _OPENING
        self._step = min(max((now - self._opening_since) / 2, first), _OPENING_MAX) / _STEPS
        self._is_opening = True
        self.error = None
        self.begin_wait()

    def begin_wait(self) -> None:
        self._steps_count = 0
        self.check_at = time.monotonic() + self._step

    def note_response(self, heartbeat_ms: int) -> None:
        """A node confirms heartbeats in its first response."""
        if self._is_opening:
            self._step = heartbeat_ms / 2000 or math.inf
        elif self._steps_count < _STEPS:
            self._factor = 1
        self._is_opening = False
        self._opening_since = math.inf
        self.begin_wait()

    def is_too_long(self, now: float) -> bool:
        """True once for a call, which must then be cancelled."""
        if now < self.check_at:
            return False
        self._steps_count += 1
        self.check_at = now + self._step
        if self._steps_count < _STEPS * (1 if self._is_opening else self._factor):
            return False
        missing = "answer" if self._is_opening else "heartbeat"
        self.error = Error(f"no {missing} has come for {self._steps_count * self._step:.0f} s")
        self._factor *= 1 if self._is_opening else 2
        self.check_at = math.inf
        return True
