"""Tells the cancellation of a program's own task from that of the library's work."""

import asyncio
from collections.abc import Awaitable, Coroutine
from typing import Any, TypeVar

from .._errors import Error

_T = TypeVar("_T")

# A loop keeps only weak references to its tasks.
_unfinished: set[asyncio.Task[None]] = set()


class _Uncancellable(asyncio.Task[None]):
    def cancel(self, msg: object = None) -> bool:
        return False


def finish_in_background(work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """For work that ends by itself. A loop that ends cancels all its tasks, and so would lose the last settlements."""
    task = _Uncancellable(work)
    _unfinished.add(task)
    task.add_done_callback(_unfinished.discard)
    return task


async def result_of(operation: Awaitable[_T]) -> _T:
    """For a call that was cancelled, grpcio raises `CancelledError` in a task that nobody has cancelled."""
    task = asyncio.current_task()
    assert task
    try:
        return await operation
    except asyncio.CancelledError:
        # The cancellation may be older than this wait: Ctrl-C cancels the main task while that works.
        if task.cancelling():
            raise
        raise Error("the call has ended without an answer") from None
