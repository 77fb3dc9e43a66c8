"""The one thread on which grpcio polls for all its asyncio channels. A forked child lacks that thread.

The thread leaves a pointer to its stack in grpcio, and unlike the blocking client's threads it can't be parked for a fork. In a
child, grpcio ends the inherited calls and follows that pointer, so the stack must stay as it was.
"""

import os
import threading
import weakref
from collections.abc import Iterator
from contextlib import contextmanager

# In a child, libc gives the stacks of the parent's threads to new threads, unless they are too small. The default is at least 2 MiB.
_STACK_BYTES = 1 << 20

_starting = threading.Lock()


@contextmanager
def starting_poller() -> Iterator[None]:
    """For code that opens channels. grpcio starts the thread with its first one."""
    with _starting:
        usual_bytes = threading.stack_size(_STACK_BYTES)
        try:
            yield
        finally:
            threading.stack_size(usual_bytes)


class _AsyncPoller:
    """In a child, grpcio starts no other such thread while an inherited channel exists."""

    def __init__(self) -> None:
        self.is_lost = False
        self._ran_at_fork = False
        self.channel_owners: weakref.WeakSet[object] = weakref.WeakSet()
        self._inherited: list[object] = []

    def before_fork(self) -> None:
        self._ran_at_fork = any(thread.name.endswith("(_poll_wrapper)") for thread in threading.enumerate())

    def after_fork_in_child(self) -> None:
        self.is_lost |= self._ran_at_fork
        # When its last channel is freed, grpcio waits for the thread to end. In a child it would wait for ever.
        self._inherited = list(self.channel_owners)


async_poller = _AsyncPoller()

if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=async_poller.before_fork, after_in_child=async_poller.after_fork_in_child)
