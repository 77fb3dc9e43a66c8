"""`Group`: declaring and inspecting a consumer group, and its workers."""

from collections.abc import Iterator
from typing import Self, Unpack, overload

from ._entry import Seconds
from ._group_calls import CancelOptions, CancelSelection, Depth, GroupCalls, JobType
from ._job_names import ByRequest, job_name
from ._job_state import JobState
from ._nodes import Call
from ._policy import Options
from ._selected_jobs import ListedJob, Redriven
from ._selection import Selection
from ._steps import drive
from ._transport import Transport
from ._waits import FIRST_READ_TIME, Wait, first_reads, long_polls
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

    def state(self, job_id: str | None = None, **request: Unpack[ByRequest]) -> JobState:
        """The state of a job. Without `keep_outcomes`, one that has ended is `unknown`.

        Here and in `wait`, `watch` and `cancel`, a `request_id` with its `producer` can stand for the id, for as long as the stream
        remembers it. Until such a job is due, it is `scheduled`.
        """
        return self._transport.run(self._state(job_name(job_id, **request)))

    def wait(self, job_id: str | None = None, *, timeout: Seconds | None = None, **request: Unpack[ByRequest]) -> JobState:
        """Waits until a job is done, dead or cancelled, through any outage of the cluster.

        Raises `TimeoutError` after `timeout`, and `NoOutcome` if the job is unknown or the group lacks `keep_outcomes`.
        """
        return self._next_state(self._wait_for(job_name(job_id, **request), timeout))

    def watch(self, job_id: str | None = None, *, timeout: Seconds | None = None, **request: Unpack[ByRequest]) -> Iterator[JobState]:
        """As `wait`, but it yields the state now, and after each delivery, retry and save. It may skip states, but never the end."""
        wait = self._wait_for(job_name(job_id, **request), timeout, seen_version=0)
        while not (state := self._next_state(wait)).has_ended:
            yield state
        yield state

    def _next_state(self, wait: Wait) -> JobState:
        transport = self._transport

        def perform(step: Call | float) -> object:
            time_limit = max(wait.left_of(wait.time_limit), FIRST_READ_TIME)
            return transport.call(step, time_limit) if isinstance(step, Call) else transport.perform(step)

        state = drive(first_reads(wait), perform)
        return state or drive(long_polls(transport.nodes, wait), transport.perform)

    def jobs(self, **selection: Unpack[Selection]) -> Iterator[ListedJob]:
        """The jobs in a `state`, or all but the unknown ones, with the options by which `read` selects entries. The oldest comes first."""
        listing = self._listing(selection)
        while not listing.is_done:
            yield from self._transport.run(listing.next_page())

    @overload
    def cancel(self, job_id: str, *, reason: str = "") -> JobState: ...
    @overload
    def cancel(self, *, request_id: str, producer: str = "app", reason: str = "") -> JobState: ...
    @overload
    def cancel(self, *, reason: str = "", **selection: Unpack[CancelSelection]) -> int: ...
    def cancel(self, job_id: str | None = None, *, reason: str = "", **options: Unpack[CancelOptions]) -> JobState | int:
        """Ends a job that is not done, and returns the state in which it was. After `running`, the work may still happen.

        A dead job's dead letter is deleted. If a node fails meanwhile, the call is repeated. It may then find that it has already
        cancelled the job, or raise `UnknownOutcome` if the group keeps no outcomes.

        With a selection as for `jobs`, it cancels all matches that exist now, and returns their number. Without a `state`, those are the
        jobs that have yet to end. `dry_run` only counts.
        """
        return self._transport.run(self._cancel(job_id, reason, options))

    def redrive(self, *, add_missing: bool = False, afresh: bool = False, **selection: Unpack[Selection]) -> Redriven:
        """Gives its dead letters back to the group: all, or those of a selection as for `jobs`. With `afresh`, they lose their saved values.

        Raises `LettersKept` if some stay, because their entries no longer exist. `add_missing` appends those anew, and the
        stream's other groups skip them.
        """
        return self._transport.run(self._redrive(add_missing, afresh, selection))

    def _worker_for(self, plan: WorkerPlan) -> Worker:
        return Worker(self._transport, plan)
