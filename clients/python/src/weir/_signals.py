"""Stops workers when their process is told to end, and keeps that from the processes that it forks."""

import atexit
import concurrent.futures.thread  # noqa: F401 - See `_register_at_exit`.
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

_SIGNALS = (signal.SIGINT, signal.SIGTERM)

# Signals within these seconds count as one. `timeout` and `npm run` pass on a signal that the whole group has got.
_SAME_SIGNAL_WITHIN = 1.0

# How to stop each worker on a daemon thread, by the event that is set when it has ended.
_on_daemon_threads: dict[threading.Event, Callable[[], None]] = {}


def stopping_at_end(stop: Callable[[], None]) -> AbstractContextManager[None]:
    """On the main thread, calls `stop` at SIGTERM or Ctrl-C. On a daemon thread, it does that at the exit."""
    thread = threading.current_thread()
    if thread is threading.main_thread():
        return _handling.calling(stop)
    return _calling_at_exit(stop) if thread.daemon else nullcontext()


def pass_on_signal() -> None:
    """Once the last worker has ended, calls the program's own handler for the signal that has stopped them."""
    if threading.current_thread() is threading.main_thread() and (number := _handling.take_received()):
        handler = signal.getsignal(number)
        # Python's and asyncio's own handlers would turn a clean stop into a `KeyboardInterrupt`.
        module = getattr(getattr(handler, "func", handler), "__module__", None) or ""
        if callable(handler) and not module.startswith(("_signal", "asyncio.")):
            handler(number, None)


@contextmanager
def _calling_at_exit(stop: Callable[[], None]) -> Iterator[None]:
    """A server such as gunicorn handles the signals itself, and its exit would kill a daemon thread in the middle of a job."""
    ended = threading.Event()
    _on_daemon_threads[ended] = stop
    try:
        yield
    finally:
        _on_daemon_threads.pop(ended, None)
        ended.set()


def _drain_daemon_threads() -> None:
    workers = dict(_on_daemon_threads)
    for stop in workers.values():
        stop()
    for ended in workers:
        ended.wait()


class _Handling:
    """The signal handlers of this process. A later signal has its usual effect."""

    def __init__(self) -> None:
        self._stops: list[Callable[[], None]] = []
        self._replaced: dict[int, Any] = {}
        self._first_at: float | None = None
        self._received: int | None = None
        self._forking = threading.local()

    @contextmanager
    def calling(self, stop: Callable[[], None]) -> Iterator[None]:
        if not self._replaced:
            self._first_at = None
            self._received = None
            # `None` stands for a handler that Python has not installed, and can't install again.
            self._replaced = {number: signal.signal(number, self._on_signal) or signal.SIG_DFL for number in _SIGNALS}
        self._stops.append(stop)
        try:
            yield
        finally:
            # A forked child has forgotten it.
            self._stops = [it for it in self._stops if it is not stop]
            if not self._stops:
                self._restore()

    def take_received(self) -> int | None:
        if self._stops:
            return None
        number = self._received
        self._received = None
        return number

    def _on_signal(self, number: int, _frame: object) -> None:
        self._received = number
        self._first_at = self._first_at or time.monotonic()
        for stop in self._stops:
            stop()
        if time.monotonic() - self._first_at > _SAME_SIGNAL_WITHIN:
            self._restore()
            self._received = None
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
        _on_daemon_threads.clear()
        self._stops = []
        self._restore()
        self.after_fork()


# Handlers may need executors, which shut down before the hooks of `atexit` run. Their own hooks run in reverse order.
_register_at_exit = getattr(threading, "_register_atexit", atexit.register)
_register_at_exit(_drain_daemon_threads)

_handling = _Handling()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(
        before=_handling.before_fork, after_in_parent=_handling.after_fork, after_in_child=_handling.after_fork_in_child
    )
