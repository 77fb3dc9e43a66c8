"""The calls of an erasure."""

from collections.abc import Iterable
from dataclasses import dataclass, fields
from typing import TypedDict

from ._cursor import FieldFilter, StoredAs, field_text, option_text
from ._entry import Since, bytes_of, id_before, id_message, start_of
from ._nodes import Call, Calls
from .v1.streams_pb2 import EraseRequest


@dataclass(frozen=True)
class Erased:
    """What an erasure has removed, or a dry run has found."""

    entries: int = 0
    dead_letters: int = 0
    scheduled: int = 0
    results: int = 0
    """Results and reasons, in all groups."""
    unmatched_results: int = 0
    """Results that stay, because their entries are gone and so can't be matched."""


class EraseOptions(TypedDict, total=False):
    ids: Iterable[str]
    after: str
    since: Since
    before: str
    where: str
    having: FieldFilter
    remove_unmatched_results: bool
    dry_run: bool


def erase(
    stream: str,
    stored_as: StoredAs = bytes_of,
    *,
    ids: Iterable[str] | None = None,
    after: str | None = None,
    since: Since | None = None,
    before: str | None = None,
    where: str | None = None,
    having: FieldFilter | None = None,
    remove_unmatched_results: bool = False,
    dry_run: bool = False,
) -> Calls[Erased]:
    if isinstance(ids, str):
        raise TypeError("`ids` takes a list of ids")
    id_messages = None if ids is None else [id_message(it) for it in ids]
    if id_messages == [] or "" in (where, having):
        raise ValueError("an empty `ids`, `where` or `having` would match every entry")
    request = EraseRequest(
        stream=stream,
        ids=id_messages,
        after=start_of(after, since),
        end=None if before is None else id_before(id_message(before)),
        filter="" if where is None else option_text("where", where),
        having="" if having is None else field_text("having", having, stored_as),
        remove_unmatched_results=remove_unmatched_results,
        dry_run=dry_run,
    )
    counts = {field.name: 0 for field in fields(Erased)}
    while True:
        step = yield Call(lambda node: node.streams.Erase, request, repeatable=True)
        counts = {name: count + getattr(step, name) for name, count in counts.items()}
        if not step.next_page_token:
            return Erased(**counts)
        request.page_token = step.next_page_token
