"""The calls that list, cancel and redrive the jobs of a selection."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ._entry import Entry, fields_of, id_of
from ._errors import LettersKept
from ._job import Job
from ._job_state import JobState, state_of
from ._nodes import Call, Calls
from ._selection import Selection, StoredAs, selection_fields
from ._shared_reads import BATCH_COUNT_MAX
from ._waits import Names
from .v1 import groups_pb2


class Redriven(NamedTuple):
    redriven: int
    kept: int
    """Always 0: a redrive that leaves dead letters raises `LettersKept`."""


@dataclass(frozen=True)
class ListedJob(Entry):
    """A job's entry, with the state that it had when it was listed. A scheduled job has an empty id; its state has its name."""

    state: JobState
    _convert: Callable[[Job], Any] = field(repr=False, compare=False)

    @property
    def data(self) -> Any:  # noqa: ANN401
        """In a typed stream, the payload. Only reading it raises `InvalidPayload`, so a list can show the jobs that died of that."""
        return self._convert(Job(self.id, self.fields)).data


def selection_message(stored_as: StoredAs, selection: Selection) -> groups_pb2.Selection:
    conditions: dict[str, Any] = dict(selection)
    if (state := conditions.pop("state", None)) == "":
        raise ValueError("an empty `state` would match every job")
    return groups_pb2.Selection(state=state, **selection_fields(stored_as, **conditions))


class JobListing:
    """The pages of a list of jobs."""

    def __init__(self, names: Names, selection: groups_pb2.Selection, convert: Callable[[Job], Any]) -> None:
        self._request = groups_pb2.ListJobsRequest(stream=names[0], group=names[1], selection=selection, page_size=BATCH_COUNT_MAX)
        self._convert = convert
        self.is_done = False

    def next_page(self) -> Calls[list[ListedJob]]:
        page = yield Call(lambda node: node.groups.ListJobs, self._request, repeatable=True)
        self._request.page_token = page.next_page_token
        self.is_done = not page.next_page_token
        return [ListedJob(id_of(it.entry.id) if it.entry.HasField("id") else "", fields_of(it.entry), state_of(it.job), self._convert) for it in page.jobs]


def cancel_selected(names: Names, selection: groups_pb2.Selection, reason: str, dry_run: bool) -> Calls[int]:
    request = groups_pb2.CancelJobsRequest(stream=names[0], group=names[1], selection=selection, reason=reason, dry_run=dry_run)
    steps = yield from _all_steps(Call(lambda node: node.groups.CancelJobs, request, repeatable=True))
    return sum(step.cancelled for step in steps)


def redrive(names: Names, selection: groups_pb2.Selection, add_missing: bool, afresh: bool) -> Calls[Redriven]:
    is_all = not selection.ListFields()
    request = groups_pb2.RedriveRequest(
        stream=names[0], group=names[1], all=is_all, selection=None if is_all else selection, add_missing=add_missing, afresh=afresh
    )
    steps = yield from _all_steps(Call(lambda node: node.groups.Redrive, request, repeatable=False))
    total = Redriven(sum(step.redriven for step in steps), sum(step.kept for step in steps))
    if total.kept:
        raise LettersKept(total.redriven, total.kept, add_missing)
    return total


def _all_steps(call: Call) -> Calls[list[Any]]:
    request: Any = call.request
    steps = [(yield call)]
    while token := steps[-1].next_page_token:
        request.page_token = token
        steps.append((yield call))
    return steps
