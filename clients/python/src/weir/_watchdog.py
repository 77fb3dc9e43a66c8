"""Cancels blocking calls that have waited too long for their next response. grpcio has a timeout only for a whole call."""

import math
import os
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from ._silence import Silence

_CHECK_EVERY = 0.1


class _Watchdog:
    """Its thread runs only while a call waits."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._waits: dict[Callable[[], object], tuple[float, Silence]] = {}
        self._lock = threading.RLock()
        self._is_running = False

    @contextmanager
    def cancelling_at(self, deadline: float, silence: Silence, cancel: Callable[[], object]) -> Iterator[None]:
        """Also cancels the call if its silence is too long."""
        if min(deadline, silence.check_at) < math.inf:
            # No thread can start while the interpreter exits.
            with self._lock, suppress(RuntimeError):
                self._waits[cancel] = (deadline, silence)
                if not self._is_running:
                    threading.Thread(target=self._watch, name="weir-watchdog", daemon=True).start()
                    self._is_running = True
        try:
            yield
        finally:
            self._waits.pop(cancel, None)

    def _watch(self) -> None:
        while True:
            time.sleep(_CHECK_EVERY)
            with self._lock:
                waits = self._waits.copy()
                self._is_running = bool(waits)
            if not waits:
                return
            now = time.monotonic()
            for cancel, (deadline, silence) in waits.items():
                if deadline <= now or silence.is_too_long(now):
                    cancel()


watchdog = _Watchdog()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=watchdog.reset)
