"""The calls of an erasure."""

from collections.abc import Iterable
from dataclasses import dataclass, fields
from typing import Unpack

from ._entry import bytes_of, job_id_message
from ._nodes import Call, Calls
from ._selection import EntrySelection, StoredAs, refuse_unset, selection_fields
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


class EraseOptions(EntrySelection, total=False):
    ids: Iterable[str]
    remove_unmatched_results: bool
    dry_run: bool


def erase(
    stream: str,
    stored_as: StoredAs = bytes_of,
    *,
    ids: Iterable[str] | None = None,
    remove_unmatched_results: bool = False,
    dry_run: bool = False,
    **selection: Unpack[EntrySelection],
) -> Calls[Erased]:
    if isinstance(ids, str):
        raise TypeError("`ids` takes a list of ids")
    id_messages = None if ids is None else [job_id_message(it) for it in ids]
    if id_messages == []:
        raise ValueError("an empty `ids` would match every entry")
    refuse_unset({**selection, "dry_run": dry_run})
    selected = selection_fields(stored_as, **selection)
    request = EraseRequest(stream=stream, ids=id_messages, remove_unmatched_results=remove_unmatched_results, dry_run=dry_run, **selected)
    counts = {field.name: 0 for field in fields(Erased)}
    while True:
        step = yield Call(lambda node: node.streams.Erase, request, repeatable=True)
        counts = {name: count + getattr(step, name) for name, count in counts.items()}
        if not step.next_page_token:
            return Erased(**counts)
        request.page_token = step.next_page_token
