"""`Group`: declaring and inspecting a consumer group, and its workers."""

from typing import Self, Unpack

from ._entry import Seconds, job_id_message, ms
from ._group_calls import Depth, GroupCalls, JobType, Redriven
from ._job_state import JobState
from ._policy import Options
from ._steps import drive
from ._transport import Transport
from ._waits import Wait, long_polls
from ._worker import Worker
from ._worker_plan import WorkerPlan


class Group(GroupCalls[Transport, Worker, JobType]):
    """A consumer group, from `Client.group`."""

    def declare(self, *, keep_finished: Seconds | None = None, from_end: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, or sets these options and keeps all others. Every worker may call it at its start.

        It writes nothing if they match. A new group gets the dead-letter stream `{STREAM}:dead`, and with `from_end` skips
        the entries that exist. `keep_finished` removes finished entries that long after their append, but never lowers the
        age that the stream has. Each option that the call changes is logged.
        """
        self._transport.run(self._declare(keep_finished, from_end, options))
        return self

    def create(self, *, from_end: bool = False, exist_ok: bool = False, **options: Unpack[Options]) -> Self:
        """Creates the group and its stream, unless it exists with this policy.

        With `max_deliver`, `dead_letter` is `{STREAM}:dead` by default. A group with another policy is an error, or stays as
        it is with `exist_ok`.
        """
        self._transport.run(self._create(from_end, exist_ok, options))
        return self

    def depth(self) -> Depth:
        """Counts the jobs that wait, the pending ones and the dead letters."""
        return self._transport.run(self._depth())

    def state(self, job_id: str) -> JobState:
        """The state of a job. Without `keep_outcomes`, one that has ended is `unknown`."""
        return self._transport.run(self._state(job_id))

    def wait(self, job_id: str, *, timeout: Seconds | None = None) -> JobState:
        """Waits until a job is done, dead or cancelled, through any outage of the cluster.

        Raises `TimeoutError` after `timeout`, and `NoOutcome` if the job is unknown or the group lacks `keep_outcomes`.
        """
        wait = Wait((self.stream, self.name), job_id_message(job_id), None if timeout is None else ms(timeout) / 1000)
        return drive(long_polls(self._transport.nodes, wait), self._transport.perform)

    def cancel(self, job_id: str, *, reason: str = "") -> JobState:
        """Ends a job that is not done, and returns the state in which it was. After `running`, the work may still happen.

        A dead job's dead letter is deleted. If a node fails meanwhile, the call is repeated. It may then find that it has already
        cancelled the job, or raise `UnknownOutcome` if the group keeps no outcomes.
        """
        return self._transport.run(self._cancel(job_id, reason))

    def redrive(self, *, add_missing: bool = False) -> Redriven:
        """Gives all its dead letters back to the group.

        Raises `LettersKept` if some stay, because their entries no longer exist. `add_missing` appends those anew, and the
        stream's other groups skip them.
        """
        return self._transport.run(self._redrive(add_missing))

    def _worker_for(self, plan: WorkerPlan) -> Worker:
        return Worker(self._transport, plan)
