"""The conditions that select entries to read or erase, or jobs to list, cancel or redrive."""

from collections.abc import Callable, Mapping
from typing import Any, TypedDict

from ._entry import Since, id_before, id_message, start_of
from ._job_state import StateName

FieldFilter = str | Mapping[str, object]
"""`NAME` for a field with any value, and `NAME=VALUE` or `{NAME: value}` for exactly that field."""
StoredAs = Callable[[str, object], bytes]


class OpenSelection(TypedDict, total=False):
    """The conditions that leave the end open, as following a stream needs."""

    after: str | None
    since: Since | None
    where: str
    having: FieldFilter


class EntrySelection(OpenSelection, total=False):
    before: str | None


class Selection(EntrySelection, total=False):
    """For dead jobs, `after`, `since` and `before` concern the time of their death, and for scheduled ones their due time."""

    state: StateName


def refuse_unset(selection: Mapping[str, object]) -> None:
    """For a call that changes something. An argument that is None by a slip would make it change more than was meant."""
    if unset := [name for name, value in selection.items() if value is None]:
        raise TypeError(f"`{unset[0]}` is None; give it a value, or leave it out")


def selection_fields(
    stored_as: StoredAs,
    *,
    after: str | None = None,
    since: Since | None = None,
    before: str | None = None,
    where: str | None = None,
    having: FieldFilter | None = None,
) -> dict[str, Any]:
    """The fields that all requests with a selection share."""
    return ({} if before is None else {"end": id_before(id_message(before))}) | {
        "after": start_of(after, since),
        "filter": "" if where is None else option_text("where", where),
        "having": "" if having is None else field_text("having", having, stored_as),
    }


def field_text(option: str, wanted: FieldFilter, stored_as: StoredAs) -> str:
    if not isinstance(wanted, Mapping):
        return option_text(option, wanted)
    if len(wanted) != 1 or "=" in "".join(wanted) or None in wanted.values():
        raise ValueError(f"`{option}` takes one field, such as {{'done': True}}; its name can't have `=`, and its value can't be None")
    [(name, value)] = wanted.items()
    return f"{name}={stored_as(name, value).decode()}"


def option_text(option: str, value: str) -> str:
    if not isinstance(value, str):
        raise TypeError(f"`{option}` must be text, such as 'order=4711', not {value!r}")
    if not value:
        raise ValueError(f"an empty `{option}` would match every entry")
    return value
