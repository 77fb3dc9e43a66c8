"""What a handler gets, and how its outcome settles the delivery."""

import threading
from collections.abc import Awaitable, Iterator
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Literal, TypeVar, cast

from ._entry import Entry, Seconds, TypedEntry, fields_of, id_of, ms
from ._json import value_in
from ._saving import SendSave, checked_json, save_by
from .v1 import groups_pb2

# The limits of a node, which would refuse a whole batch of settlements for one above them.
_DELAY_MS_MAX = 30 * 86_400_000
_REASON_MAX = 1024

# The most causes of an exception that go into a reason.
_CAUSES_MAX = 16

_T_co = TypeVar("_T_co", covariant=True)

LostBecause = Literal["cancelled", "taken", "timed_out", "stopped"]


class _LazyEvent:
    """The default of `Job.lost`. An event takes as long to make as the rest of a job, so that waits until it is first read."""

    def __get__(self, job: object, _owner: type) -> object:
        return self if job is None else vars(job).setdefault("lost", threading.Event())


_LAZY = cast(threading.Event, _LazyEvent())


@dataclass(frozen=True)
class Job(Entry):
    """An entry that was delivered to this worker."""

    deliveries: int = 1
    """The delivery count: 1 the first time."""
    lost: threading.Event = field(default=_LAZY, repr=False, compare=False)
    """Set when the entry is no longer this worker's, as after a cancellation. Stop then: the handler's outcome has no effect."""

    def __post_init__(self) -> None:
        # Without a value of its own, the attribute is read through the class, and so through `_LazyEvent`.
        if self.lost is _LAZY:
            del vars(self)["lost"]

    @property
    def lost_because(self) -> LostBecause | None:
        """Why `lost` is set: the job was `cancelled`, was `taken` by another worker, has `timed_out`, or the worker has `stopped`."""
        because: LostBecause | None = vars(self).get("_lost_because")
        return because

    @property
    def saved(self) -> Any:  # noqa: ANN401
        """What this delivery or an earlier one has last saved; None at first."""
        return value_in(raw_saved_of(self))

    def save(self, value: object) -> Awaitable[None]:
        """Stores the job's progress, as JSON of up to 8 KiB, and extends the job's time. In an `async` handler, await it.

        It returns once the value is on disk, and waits out an outage. The value survives retries and a killed worker, and `state` and
        `watch` show it. Raises `JobLost` if the job is no longer this worker's.
        """
        encoded = checked_json(value)
        vars(self)["_saved"] = encoded
        return save_by(vars(self).get("_send_save", _refuse_save), encoded)

    def __getstate__(self) -> dict[str, Any]:
        # A copy in another process has no worker.
        return vars(self) | {"_send_save": _refuse_save}


@dataclass(frozen=True)
class TypedJob(Job, TypedEntry[_T_co]):
    """A job of a typed stream. Its payload is `data`."""


def _delay_ms(delay: Seconds) -> int:
    if (delay_ms := ms("delay", delay)) > _DELAY_MS_MAX:
        raise ValueError("`delay` must be at most 30 days; schedule a new job for a later time")
    return delay_ms


class Retry(Exception):
    """Raise it to get the entry again after `delay`, instead of the policy's backoff."""

    def __init__(self, reason: str = "", *, delay: Seconds | None = None) -> None:
        super().__init__(reason)
        if isinstance(reason, int | float | timedelta):
            raise TypeError(f"the first argument is the reason; write Retry(delay={reason!r})")
        self.delay_ms = None if delay is None else _delay_ms(delay)


class Reject(Exception):
    """Raise it to make the entry a dead letter at once."""


class Snooze(Exception):
    """Raise it to get the entry again after `delay`, without using up a delivery."""

    def __init__(self, delay: Seconds) -> None:
        super().__init__(delay)
        self.delay_ms = _delay_ms(delay)


def _refuse_save(_: object) -> None:
    raise RuntimeError("only the job that a handler has got can save, or one from `weir.testing.make_job`; a copy can't")


def raw_saved_of(job: Job) -> bytes | None:
    return vars(job).get("_saved")


def prepare_saving(job: Job, delivery: groups_pb2.Delivery, send: SendSave | None) -> None:
    attributes = vars(job)
    attributes["_send_save"] = send
    if delivery.HasField("saved"):
        attributes["_saved"] = delivery.saved


def tell_lost(job: Job, because: LostBecause) -> None:
    """The first cause stays."""
    vars(job).setdefault("_lost_because", because)
    job.lost.set()


def unwrapped(error: BaseException) -> BaseException:
    """The request for a settlement inside a group of exceptions, as `asyncio.TaskGroup` raises them; else `error` itself.

    A `Reject` counts most, then any failure, then a `Retry`, and last a `Snooze`. The reason has what all of them say.
    """
    if not isinstance(error, BaseExceptionGroup):
        return error
    leaves = list(_leaves_of(error))
    if any(isinstance(it, Reject) for it in leaves):
        return Reject(_text_of(error))
    if any(map(is_failure, leaves)):
        return error
    if retries := [it for it in leaves if isinstance(it, Retry)]:
        retry = Retry(_text_of(error))
        retry.delay_ms = max((it.delay_ms for it in retries if it.delay_ms is not None), default=None)
        return retry
    return max((it for it in leaves if isinstance(it, Snooze)), key=lambda it: it.delay_ms)


def _leaves_of(error: BaseException) -> Iterator[BaseException]:
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from _leaves_of(inner)
    else:
        yield error


def is_failure(error: BaseException | None) -> bool:
    """Whether a handler has raised something else than a request for a settlement."""
    return error is not None and not isinstance(error, Retry | Reject | Snooze)


def job_of(message: groups_pb2.Delivery) -> Job:
    entry = message.entry
    return Job(id_of(entry.id), fields_of(entry), message.deliveries)


def retry_rules_of(response: groups_pb2.ConsumeResponse | groups_pb2.FetchResponse) -> groups_pb2.RetryRules | None:
    """None for a group without a policy."""
    return response.retry_rules if response.HasField("retry_rules") else None


def settlement_of(token: str, error: BaseException | None) -> groups_pb2.Settlement:
    if error is None:
        return groups_pb2.Settlement(token=token, action=groups_pb2.ACK)
    if isinstance(error, Snooze):
        return groups_pb2.Settlement(token=token, action=groups_pb2.RELEASE, delay_ms=error.delay_ms or None)
    if isinstance(error, Reject):
        return groups_pb2.Settlement(token=token, action=groups_pb2.DEAD_LETTER, reason=_reason_of(error))
    delay_ms = error.delay_ms if isinstance(error, Retry) else None
    return groups_pb2.Settlement(token=token, action=groups_pb2.RETRY, delay_ms=delay_ms, reason=_reason_of(error))


def _reason_of(error: BaseException) -> str:
    return _text_of(error)[:_REASON_MAX].encode(errors="replace").decode()


def _text_of(error: BaseException, causes_max: int = _CAUSES_MAX) -> str:
    """What an exception says, with all those that it groups or was raised from."""
    if isinstance(error, BaseExceptionGroup):
        return "; ".join(_text_of(it, causes_max) for it in error.exceptions if not isinstance(it, Snooze))
    try:
        text = f"{type(error).__name__}: {error}" if is_failure(error) else str(error)
    except Exception:  # noqa: BLE001 - An exception that can't be printed must not keep its entry for ever.
        text = type(error).__name__
    cause = _text_of(error.__cause__, causes_max - 1) if error.__cause__ and causes_max else ""
    return text if cause in text else f"{text}: {cause}".removeprefix(": ")
