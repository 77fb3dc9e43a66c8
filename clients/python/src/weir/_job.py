"""What a handler gets, and how its outcome settles the delivery."""

import threading
from dataclasses import dataclass, field

from ._entry import Entry, Seconds, ms
from .v1 import groups_pb2

# The limits of a node, which would refuse a whole batch of settlements for one above them.
_DELAY_MS_MAX = 30 * 86_400_000
_REASON_MAX = 1024


@dataclass(frozen=True)
class Job(Entry):
    """An entry that was delivered to this worker."""

    deliveries: int = 1
    """The delivery count: 1 the first time."""
    lost: threading.Event = field(default_factory=threading.Event, repr=False, compare=False)
    """Set when the entry is no longer this worker's. Stop then: the handler's outcome has no effect."""


class Retry(Exception):
    """Raise it to get the entry again after `delay`, instead of the policy's backoff."""

    def __init__(self, reason: str = "", *, delay: Seconds | None = None) -> None:
        super().__init__(reason)
        self.delay_ms = None if delay is None else min(ms(delay), _DELAY_MS_MAX)


class Reject(Exception):
    """Raise it to make the entry a dead letter at once."""


def settlement_of(token: str, error: BaseException | None) -> groups_pb2.Settlement:
    if error is None:
        return groups_pb2.Settlement(token=token, action=groups_pb2.ACK)
    try:
        reason = str(error) if isinstance(error, Retry | Reject) else f"{type(error).__name__}: {error}"
    except Exception:  # noqa: BLE001 - An exception that can't be printed must not keep its entry for ever.
        reason = type(error).__name__
    return groups_pb2.Settlement(
        token=token,
        action=groups_pb2.DEAD_LETTER if isinstance(error, Reject) else groups_pb2.RETRY,
        delay_ms=error.delay_ms if isinstance(error, Retry) else None,
        reason=reason[:_REASON_MAX].encode(errors="replace").decode(),
    )
