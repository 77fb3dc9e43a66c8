"""Cancels blocking calls that have waited too long for their next response. grpcio has a timeout only for a whole call."""

import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

_CHECK_EVERY = 0.1


class _Watchdog:
    """Its thread runs only while a call waits."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._deadlines: dict[Callable[[], object], float] = {}
        self._lock = threading.RLock()
        self._is_running = False

    @contextmanager
    def cancelling_at(self, deadline: float, cancel: Callable[[], object]) -> Iterator[None]:
        if deadline < math.inf:
            # No thread can start while the interpreter exits.
            with self._lock, suppress(RuntimeError):
                self._deadlines[cancel] = deadline
                if not self._is_running:
                    threading.Thread(target=self._watch, name="weir-watchdog", daemon=True).start()
                    self._is_running = True
        try:
            yield
        finally:
            self._deadlines.pop(cancel, None)

    def _watch(self) -> None:
        while True:
            time.sleep(_CHECK_EVERY)
            with self._lock:
                deadlines = self._deadlines.copy()
                self._is_running = bool(deadlines)
            if not deadlines:
                return
            for cancel, deadline in deadlines.items():
                if deadline <= time.monotonic():
                    cancel()


watchdog = _Watchdog()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=watchdog.reset)
