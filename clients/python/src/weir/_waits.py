"""What both clients know of a wait for the end of a job, and how the blocking one waits."""

import math
import time
from dataclasses import dataclass, field

from ._entry import id_of
from ._errors import Failure, NoOutcome
from ._job_state import JobState, state_of
from ._nodes import FIRST_ATTEMPT, Call, Calls, Nodes, Steps, pauses
from .v1 import groups_pb2, types_pb2

# The least seconds that a wait allows for reading its job, so that even a wait with a timeout of 0 finds a job that has ended.
FIRST_READ_TIME = 1.0

# The seconds after which a job is read although a node will report its end.
READ_AGAIN_AFTER = 5.0

_OPEN = (groups_pb2.JOB_STATE_WAITING, groups_pb2.JOB_STATE_RUNNING, groups_pb2.JOB_STATE_RETRYING, groups_pb2.JOB_STATE_PARKED)

Names = tuple[str, str]
"""Those of a stream and its group."""


@dataclass(slots=True)
class Wait:
    names: Names
    id: types_pb2.EntryId
    timeout: float | None
    began: float = field(default_factory=time.monotonic)

    @property
    def time_limit(self) -> float | None:
        """The seconds after which its caller gives up, if no read has ended it."""
        return None if self.timeout is None else max(self.timeout, FIRST_READ_TIME)

    def left_of(self, seconds: float | None) -> float:
        """What remains of so many seconds since the wait began."""
        return math.inf if seconds is None else self.began + seconds - time.monotonic()

    def timeout_error(self) -> TimeoutError:
        return TimeoutError(f"job {id_of(self.id)} has not ended within {self.timeout} s")

    def state_in(self, job: groups_pb2.Job) -> JobState | None:
        """None if the wait goes on. Raises if its time is over, or no outcome can come."""
        if job.keeps_outcomes and job.state in _OPEN:
            if self.left_of(self.timeout) <= 0:
                raise self.timeout_error()
            return None
        state = state_of(job)
        if state.has_ended:
            return state
        if job.keeps_outcomes:
            raise NoOutcome(f"the group doesn't have job {state.id}, and has no outcome of it")
        raise NoOutcome("the group keeps no outcomes; declare it with `keep_outcomes`")


def read_jobs(names: Names, ids: list[types_pb2.EntryId], *, may_share: bool = False) -> Calls[list[groups_pb2.Job]]:
    """Reads the states of jobs. The reply may omit the last ids, but never the first."""
    request = groups_pb2.GetJobsRequest(stream=names[0], group=names[1], ids=ids)
    return list((yield Call(lambda node: node.groups.GetJobs, request, repeatable=True, may_share=may_share)).jobs)


def long_polls(nodes: Nodes, wait: Wait) -> Steps[JobState]:
    """Waits by one `WaitForJob` after the other. Unlike a shared call, that needs no further thread."""
    stream, group = wait.names
    next_pauses = pauses()
    while (limit := wait.left_of(wait.time_limit)) > 0:
        seconds = min(max(wait.left_of(wait.timeout), 0), READ_AGAIN_AFTER)
        request = groups_pb2.WaitForJobRequest(stream=stream, group=group, id=wait.id, wait_ms=math.ceil(seconds * 1000))
        node = nodes.node_for(stream)
        with node.streaming() as connection:
            # A node that waits until the time limit needs a moment for its reply. Without that, it would count as failed.
            job = yield from nodes.once(node, connection.groups.WaitForJob, request, seconds + min(FIRST_ATTEMPT, max(limit - seconds, 0.5)))
        if not isinstance(job, Failure):
            if (state := wait.state_in(job)) is not None:
                return state
            next_pauses = pauses()
        elif job.error.is_temporary:
            yield min(next(next_pauses), max(wait.left_of(wait.time_limit), 0))
        else:
            raise job.error
    raise wait.timeout_error()
