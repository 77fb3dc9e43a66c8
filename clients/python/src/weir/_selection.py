"""The conditions that select entries for an erasure, or jobs to list, cancel or redrive."""

from collections.abc import Mapping
from typing import Any, TypedDict

from ._cursor import FieldFilter, StoredAs, field_text, option_text
from ._entry import Since, id_before, id_message, start_of
from ._job_state import StateName


class EntrySelection(TypedDict, total=False):
    after: str
    since: Since
    before: str
    where: str
    having: FieldFilter


class Selection(EntrySelection, total=False):
    """For dead jobs, `after`, `since` and `before` concern the time of their death."""

    state: StateName


def refuse_unset(selection: Mapping[str, object]) -> None:
    """For a call that changes what it selects. A condition that is None by a slip would leave a wider selection than was meant."""
    if unset := [name for name, value in selection.items() if value is None]:
        raise TypeError(f"`{unset[0]}` is None; leave it out to select without it")


def selection_fields(
    stored_as: StoredAs,
    *,
    after: str | None = None,
    since: Since | None = None,
    before: str | None = None,
    where: str | None = None,
    having: FieldFilter | None = None,
) -> dict[str, Any]:
    """The fields that `Selection` and `EraseRequest` share."""
    if "" in (where, having):
        raise ValueError("an empty `where` or `having` would match every entry")
    return {
        "after": start_of(after, since),
        "end": None if before is None else id_before(id_message(before)),
        "filter": "" if where is None else option_text("where", where),
        "having": "" if having is None else field_text("having", having, stored_as),
    }
