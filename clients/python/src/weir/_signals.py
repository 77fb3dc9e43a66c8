"""Stops workers when their process is told to end, and keeps that from the processes that it forks."""

import atexit
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

_SIGNALS = (signal.SIGINT, signal.SIGTERM)

# Signals within these seconds count as one. `timeout` and `npm run` pass on a signal that the whole group has got.
_SAME_SIGNAL_WITHIN = 1.0


def stopping_at_end(stop: Callable[[], None]) -> AbstractContextManager[None]:
    """On the main thread, calls `stop` at SIGTERM or Ctrl-C. Another thread gets no signals, so there it does that at exit."""
    return _handling.calling(stop) if threading.current_thread() is threading.main_thread() else _calling_at_exit(stop)


@contextmanager
def _calling_at_exit(stop: Callable[[], None]) -> Iterator[None]:
    """A server such as gunicorn handles the signals itself, and its exit would kill a daemon thread in the middle of a job."""
    pid = os.getpid()
    ended = threading.Event()

    def drain() -> None:
        if os.getpid() == pid:
            stop()
            ended.wait()

    atexit.register(drain)
    try:
        yield
    finally:
        atexit.unregister(drain)
        ended.set()


class _Handling:
    """The signal handlers of this process. A later signal has its usual effect."""

    def __init__(self) -> None:
        self._stops: list[Callable[[], None]] = []
        self._replaced: dict[int, Any] = {}
        self._first_at: float | None = None
        self._forking = threading.local()

    @contextmanager
    def calling(self, stop: Callable[[], None]) -> Iterator[None]:
        if not self._replaced:
            self._first_at = None
            # `None` stands for a handler that Python has not installed, and can't install again.
            self._replaced = {number: signal.signal(number, self._on_signal) or signal.SIG_DFL for number in _SIGNALS}
        self._stops.append(stop)
        try:
            yield
        finally:
            self._stops.remove(stop)
            if not self._stops:
                self._restore()

    def _on_signal(self, number: int, _frame: object) -> None:
        self._first_at = self._first_at or time.monotonic()
        for stop in self._stops:
            stop()
        if time.monotonic() - self._first_at > _SAME_SIGNAL_WITHIN:
            self._restore()
            signal.raise_signal(number)

    def _restore(self) -> None:
        while self._replaced:
            signal.signal(*self._replaced.popitem())

    def before_fork(self) -> None:
        """A signal that reached the child before it has its own handlers would be lost."""
        self._forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS if self._replaced else ())

    def after_fork(self) -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, self._forking.mask)

    def after_fork_in_child(self) -> None:
        self._restore()
        self.after_fork()


_handling = _Handling()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_handling.before_fork, after_in_parent=_handling.after_fork, after_in_child=_handling.after_fork_in_child
    )
