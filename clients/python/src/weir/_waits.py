"""What both clients know of a wait for the end or a change of a job, and how the blocking one waits."""

import math
import time
from collections.abc import Generator
from dataclasses import dataclass, field
from typing import Any

from ._errors import Error, Failure, NoOutcome
from ._job_names import JobName, shown
from ._job_state import JobState, state_of
from ._nodes import FIRST_ATTEMPT, Call, Calls, Nodes, Steps, pauses
from .v1 import groups_pb2, types_pb2

# The least seconds that a wait allows for reading its job, so that even a wait with a timeout of 0 finds a job that has ended.
FIRST_READ_TIME = 1.0

# The seconds after which a job is read although a node will report its end.
READ_AGAIN_AFTER = 5.0

# The least seconds between two reads of a job that no node can report yet.
_READ_PAUSE_MIN = 0.05

_CLOSED = (groups_pb2.JOB_STATE_DONE, groups_pb2.JOB_STATE_DEAD, groups_pb2.JOB_STATE_CANCELLED, groups_pb2.JOB_STATE_UNKNOWN)

Names = tuple[str, str]
"""Those of a stream and its group."""


@dataclass(slots=True)
class Wait:
    names: Names
    job: JobName
    """A request is replaced by the job's id once that is known, since the stream may forget the request."""
    timeout: float | None
    seen_version: int | None = None
    """The version that a watch has last returned; at first 0, which no job has. None for a plain wait."""
    began: float = field(default_factory=time.monotonic)

    @property
    def time_limit(self) -> float | None:
        """The seconds after which its caller gives up, if no read has ended it."""
        return None if self.timeout is None else max(self.timeout, FIRST_READ_TIME)

    @property
    def id(self) -> types_pb2.EntryId:
        """Only after `first_reads`."""
        assert isinstance(self.job, types_pb2.EntryId)
        return self.job

    @property
    def needs_read(self) -> bool:
        """Whether the job must be read before a node can be asked to report it."""
        return self.seen_version == 0 or isinstance(self.job, groups_pb2.JobRequest)

    def left_of(self, seconds: float | None) -> float:
        """What remains of so many seconds since the wait began."""
        return math.inf if seconds is None else self.began + seconds - time.monotonic()

    def timeout_error(self) -> TimeoutError:
        return TimeoutError(f"job {shown(self.job)} has not ended within {self.timeout} s")

    def state_in(self, job: groups_pb2.Job) -> JobState | None:
        """None if the wait goes on. Raises if its time is over, or no outcome can come."""
        if isinstance(self.job, groups_pb2.JobRequest) and job.HasField("id"):
            self.job = job.id
        if job.keeps_outcomes and job.state not in _CLOSED:
            if self.seen_version not in (None, job.version):
                self.seen_version = job.version
                return state_of(job)
            if self.left_of(self.timeout) <= 0:
                raise self.timeout_error()
            return None
        state = state_of(job)
        if state.has_ended:
            return state
        if job.keeps_outcomes:
            raise NoOutcome(f"the group doesn't have job {shown(self.job)}, and has no outcome of it")
        raise NoOutcome("the group keeps no outcomes; declare it with `keep_outcomes`")


def read_job(names: Names, name: JobName) -> Calls[groups_pb2.Job]:
    request = groups_pb2.GetJobsRequest(stream=names[0], group=names[1])
    if isinstance(name, groups_pb2.JobRequest):
        request.request.CopyFrom(name)
    else:
        request.ids.append(name)
    job: groups_pb2.Job = (yield Call(lambda node: node.groups.GetJobs, request, repeatable=True, may_share=True)).jobs[0]
    return job


def first_reads(wait: Wait) -> Generator[Call | float, Any, JobState | None]:
    """Reads the job for as long as the wait needs that. Returns the state that ends the wait, if it finds one. A number is a pause."""
    while wait.needs_read:
        pause = _READ_PAUSE_MIN
        try:
            job = yield from read_job(wait.names, wait.job)
        except Error as error:
            if not error.is_temporary:
                raise
            if wait.left_of(wait.time_limit) <= 0:
                raise wait.timeout_error() from error
        else:
            if (state := wait.state_in(job)) is not None or not wait.needs_read:
                return state
            pause = max(pause, job.due_in_ms / 1000)
        yield max(min(pause, READ_AGAIN_AFTER, wait.left_of(wait.timeout)), 0)
    return None


def read_jobs(names: Names, ids: list[types_pb2.EntryId]) -> Calls[list[groups_pb2.Job]]:
    """Reads the states of jobs. The reply may omit the last ids, but never the first."""
    request = groups_pb2.GetJobsRequest(stream=names[0], group=names[1], ids=ids)
    return list((yield Call(lambda node: node.groups.GetJobs, request, repeatable=True)).jobs)


def long_polls(nodes: Nodes, wait: Wait) -> Steps[JobState]:
    """Waits by one `WaitForJob` after the other. Unlike a shared call, that needs no further thread."""
    stream, group = wait.names
    next_pauses = pauses()
    while (limit := wait.left_of(wait.time_limit)) > 0:
        seconds = min(max(wait.left_of(wait.timeout), 0), READ_AGAIN_AFTER)
        request = groups_pb2.WaitForJobRequest(
            stream=stream, group=group, wait_ms=math.ceil(seconds * 1000), seen_version=wait.seen_version, id=wait.id
        )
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
