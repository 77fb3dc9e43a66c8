"""`JobState`: where a job is in its life, and how it has ended. Results are JSON."""

import dataclasses
from datetime import UTC, datetime, timedelta
from typing import Any, Literal, cast

from ._entry import id_of
from ._errors import JobFailed, NoOutcome, ResultDropped
from ._json import json_of, value_in
from ._nodes import log
from .v1 import groups_pb2

StateName = Literal["scheduled", "waiting", "running", "retrying", "parked", "done", "dead", "cancelled", "unknown"]

_NAMES = {number: cast(StateName, name.removeprefix("JOB_STATE_").lower()) for name, number in groups_pb2.JobState.items() if number}


@dataclasses.dataclass(frozen=True, kw_only=True)
class JobState:
    """The state of one entry in one group. What doesn't apply to the state is empty, 0 or None."""

    id: str
    """Empty while the job is scheduled, and for a request id that is unknown."""
    name: StateName
    waits_for: str = ""
    """What holds a waiting job: `resume`, `job`, `consumer`, `rate`, `place` or `turn`."""
    blocking_id: str | None = None
    """The job of the same key that must end first."""
    consumer: str = ""
    deliveries: int = 0
    due_in: float = 0
    """The seconds until a retry, or until a scheduled job is due."""
    snoozed: bool = False
    """The job is retrying because its worker has put it off, and not because it has failed."""
    reason: str = ""
    """Why the job is retrying, parked, dead or cancelled."""
    ended_at: datetime | None = None
    raw_result: bytes | None = None
    result_dropped: bool = False
    """The job is done, but its result was too large or no JSON, or the cluster had no room for it."""
    raw_saved: bytes | None = None
    scheduled_name: str = ""
    """The name for `unschedule`."""

    @property
    def has_ended(self) -> bool:
        return self.name in ("done", "dead", "cancelled")

    @property
    def result(self) -> Any:  # noqa: ANN401
        """What the handler has returned. A Redis client's result that is no JSON comes as text.

        Raises `JobFailed` for a dead or cancelled job, and `NoOutcome` for any other that is not done. Raises `ResultDropped`
        if the result was not kept.
        """
        if self.name != "done":
            message = f"job {self.id} is {self.name}{self.reason and ': '}{self.reason}"
            raise JobFailed(message) if self.has_ended else NoOutcome(message)
        if self.result_dropped:
            raise ResultDropped(self.id)
        return value_in(self.raw_result)

    @property
    def saved(self) -> Any:  # noqa: ANN401
        """What a handler has last saved with `job.save`; None if none has, and once the job has ended."""
        return value_in(self.raw_saved)


def state_of(job: groups_pb2.Job) -> JobState:
    return JobState(
        id=id_of(job.id) if job.HasField("id") else "",
        name=_NAMES.get(job.state, "unknown"),
        waits_for=job.waits_for,
        blocking_id=id_of(job.blocking_id) if job.HasField("blocking_id") else None,
        consumer=job.consumer,
        deliveries=job.deliveries,
        due_in=job.due_in_ms / 1000,
        snoozed=job.snoozed,
        reason=job.reason,
        ended_at=datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=job.ended_ms) if job.HasField("ended_ms") else None,
        raw_result=job.result if job.HasField("result") else None,
        result_dropped=job.result_dropped,
        raw_saved=job.saved if job.HasField("saved") else None,
        scheduled_name=job.scheduled_name,
    )


def result_of(job_id: str, value: object, bytes_max: int) -> groups_pb2.Settlement:
    """The fields of a settlement for what a handler has returned."""
    try:
        result = json_of(value)
    except Exception as error:  # noqa: BLE001 - The work is done, whatever a model's serializer raises.
        return dropped_result(job_id, f"it cannot be stored as JSON: {error}")
    if len(result) > bytes_max:
        return dropped_result(job_id, f"it has {len(result)} bytes, and the limit is {bytes_max}")
    return groups_pb2.Settlement(result=result)


def dropped_result(job_id: str, cause: str) -> groups_pb2.Settlement:
    log.warning("job %s is done, but its result is dropped: %s", job_id, cause)
    return groups_pb2.Settlement(result_dropped=True)
