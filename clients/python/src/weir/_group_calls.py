"""What the groups of the blocking client and of `weir.aio` share: their calls, and the options of their workers."""

import socket
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Any, Generic, NamedTuple, cast

from typing_extensions import TypeVar

from ._entry import Seconds, bytes_of, ms
from ._errors import Error
from ._job import Job
from ._job_names import ByRequest, JobName, job_name, name_fields
from ._job_state import JobState, state_of
from ._nodes import Call, Calls, log
from ._policy import Options, patch_of, policy_of
from ._selected_jobs import (
    JobListing,
    Redriven,
    cancel_selected,
    redrive,
    selection_message,
)
from ._selection import Selection, StoredAs, refuse_unset
from ._tracing import Tracing
from ._waits import Wait, read_job
from ._worker_plan import WorkerPlan
from .v1 import groups_pb2

_Transport = TypeVar("_Transport")
_Worker = TypeVar("_Worker")
JobType = TypeVar("JobType", bound=Job, default=Job)


class Depth(NamedTuple):
    """The numbers of a group's entries that are not finished."""

    waiting: int
    """Not delivered yet."""
    pending: int
    """With a worker, or waiting for a retry."""
    dead: int
    """Given up by this group. While the node is still counting them, the length of the dead-letter stream, which groups may share."""


class CancelSelection(Selection, total=False):
    dry_run: bool


class CancelOptions(CancelSelection, ByRequest):
    pass


class GroupCalls(ABC, Generic[_Transport, _Worker, JobType]):
    def __init__(
        self, transport: _Transport, stream: str, name: str, convert: Callable[[Job], JobType], tracing: Tracing, stored_as: StoredAs = bytes_of
    ) -> None:
        self._transport = transport
        self.stream = stream
        self.name = name
        self._convert = convert
        self._tracing = tracing
        self._stored_as = stored_as

    def worker(
        self, handler: Callable[[JobType], Any], *, concurrency: int = 1, name: str = "", timeout: Seconds = 0, drain_timeout: Seconds = 25
    ) -> _Worker:
        """A worker that runs `handler` for up to `concurrency` entries at a time.

        `name` is that of its consumer, by default the host's. A handler that takes longer than `timeout` has failed; 0 is no
        limit. A stopping worker gives its handlers `drain_timeout`.
        """
        if concurrency < 1:
            raise ValueError("concurrency must be at least 1")
        return self._worker_for(self._plan(handler, concurrency, None, name, timeout, drain_timeout))

    def batch_worker(
        self,
        handler: Callable[[list[JobType]], Any],
        *,
        size: int = 100,
        max_wait: Seconds = 1,
        name: str = "",
        timeout: Seconds = 0,
        drain_timeout: Seconds = 25,
    ) -> _Worker:
        """A worker that calls `handler` with a list of jobs, once it has `size` of them or the first has waited `max_wait`.

        The handler's outcome counts for all of them. After a failure each comes again alone, so a bad one fails only itself.
        While the handler keeps failing, it gets single jobs, with pauses of up to 5 s. To give the jobs results, return a list
        with one for each.
        """
        if size < 1:
            raise ValueError("size must be at least 1")
        return self._worker_for(self._plan(handler, size, ms("max_wait", max_wait) / 1000, name, timeout, drain_timeout))

    @abstractmethod
    def _worker_for(self, plan: WorkerPlan) -> _Worker: ...

    def _plan(
        self, handler: Callable[[Any], Any], concurrency: int, max_wait: float | None, name: str, timeout: Seconds, drain_timeout: Seconds
    ) -> WorkerPlan:
        return WorkerPlan(
            stream=self.stream,
            group=self.name,
            name=name or socket.gethostname(),
            handler=handler,
            convert=self._convert,
            tracing=self._tracing,
            concurrency=concurrency,
            max_wait=max_wait,
            timeout=ms("timeout", timeout) / 1000 or None,
            drain_timeout=ms("drain_timeout", drain_timeout) / 1000,
        )

    def _declare(self, keep_finished: Seconds | None, from_end: bool, options: Options) -> Calls[None]:
        request = groups_pb2.DeclareGroupRequest(
            stream=self.stream,
            group=self.name,
            patch=patch_of(options),
            position=_position(from_end),
            keep_finished_ms=None if keep_finished is None else ms("keep_finished", keep_finished),
        )
        declared = yield Call(lambda node: node.groups.DeclareGroup, request, repeatable=True)
        for warning in declared.warnings:
            log.warning("group %s of %s: %s", self.name, self.stream, warning)

    def _create(self, from_end: bool, exist_ok: bool, options: Options) -> Calls[None]:
        policy = policy_of(options)
        if policy.deliveries_max and not policy.dead_letter_stream:
            policy.dead_letter_stream = f"{self.stream}:dead" if "}" in self.stream else f"{{{self.stream}}}:dead"
        position = _position(from_end)
        request = groups_pb2.CreateGroupRequest(stream=self.stream, group=self.name, policy=policy, position=position)
        try:
            yield Call(lambda node: node.groups.CreateGroup, request, repeatable=True)
        except Error as error:
            if not (exist_ok and error.reason == "GROUP_EXISTS"):
                raise

    def _depth(self) -> Calls[Depth]:
        request = groups_pb2.GetGroupRequest(stream=self.stream, group=self.name)
        group = yield Call(lambda node: node.groups.GetGroup, request, repeatable=True, may_share=True)
        dead = group.own_dead_letters_count if group.HasField("own_dead_letters_count") else group.dead_letters_count
        return Depth(group.lag, group.pending_count, dead)

    def _state(self, name: JobName) -> Calls[JobState]:
        return state_of((yield from read_job((self.stream, self.name), name)))

    def _wait_for(self, name: JobName, timeout: Seconds | None, seen_version: int | None = None) -> Wait:
        return Wait((self.stream, self.name), name, None if timeout is None else ms("timeout", timeout) / 1000, seen_version)

    def _cancel(self, job_id: str | None, reason: str, options: CancelOptions) -> Calls[JobState | int]:
        others: dict[str, Any] = dict(options)
        request = {name: others.pop(name) for name in ByRequest.__optional_keys__ & others.keys()}
        if job_id is None and not request and others:
            refuse_unset(others)
            dry_run = others.pop("dry_run", False)
            return (yield from cancel_selected((self.stream, self.name), self._selection(cast(Selection, others)), str(reason), dry_run))
        if others:
            raise TypeError(f"a single job takes no {', '.join(sorted(others))}")
        return (yield from self._cancel_one(job_name(job_id, **request), str(reason)))

    def _cancel_one(self, name: JobName, reason: str) -> Calls[JobState]:
        request = groups_pb2.CancelJobRequest(stream=self.stream, group=self.name, reason=reason, **name_fields(name))
        # A group without outcomes forgets a job that an earlier attempt has cancelled, and that job may be running.
        call = Call(lambda node: node.groups.CancelJob, request, repeatable=True, may_share=True, is_conclusive=_is_known)
        return state_of((yield call))

    def _listing(self, selection: Selection) -> JobListing:
        return JobListing((self.stream, self.name), self._selection(selection), self._convert)

    def _redrive(self, add_missing: bool, afresh: bool, selection: Selection) -> Calls[Redriven]:
        refuse_unset(selection)
        return redrive((self.stream, self.name), self._selection(selection), add_missing, afresh)

    def _selection(self, selection: Selection) -> groups_pb2.Selection:
        return selection_message(self._stored_as, selection)


def _is_known(job: groups_pb2.Job) -> bool:
    return job.state != groups_pb2.JOB_STATE_UNKNOWN


def _position(from_end: bool) -> groups_pb2.Position | None:
    """Where a new group begins. Text such as "false" would count as true, and the group would skip all jobs."""
    if not isinstance(from_end, bool):
        raise TypeError(f"`from_end` must be True or False, not {from_end!r}")
    return groups_pb2.Position(end=True) if from_end else None
