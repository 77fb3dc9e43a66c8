"""`Save`: a value on its way from a handler to the cluster."""

import asyncio
from collections.abc import Awaitable, Callable, Generator
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from ._json import json_of

# A node would refuse a whole batch of settlements for one value above this.
_SAVED_BYTES_MAX = 8 << 10


@dataclass(slots=True, eq=False)
class Save:
    value: bytes
    outcome: Future[None] = field(default_factory=Future)
    is_sent: bool = False


SendSave = Callable[[Save], None]
"""Any thread may call it."""


class _Finished:
    def __await__(self) -> Generator[Any, None, None]:
        yield from ()


def checked_json(value: object) -> bytes:
    encoded = json_of(value)
    if len(encoded) > _SAVED_BYTES_MAX:
        raise ValueError(f"the value has {len(encoded)} bytes as JSON, and a job can save at most {_SAVED_BYTES_MAX}")
    return encoded


def save_by(send: SendSave | None, value: bytes) -> Awaitable[None]:
    """Blocks, unless this thread runs an event loop. Without `send`, as in a unit test, there is nothing to wait for."""
    if send:
        save = Save(value)
        # A coroutine that is cancelled can't take back what may have been sent.
        save.outcome.set_running_or_notify_cancel()
        send(save)
        if asyncio._get_running_loop():
            return asyncio.wrap_future(save.outcome)
        save.outcome.result()
    return _Finished()
