"""The requests of appends."""

from collections.abc import Iterable
from typing import Any, TypedDict

from ._append_queue import Request
from ._entry import Fields, field_messages, id_message
from .v1 import streams_pb2, types_pb2

# The `last_id` of an append without a condition. None is refused, since a caller may mean a new stream by it.
ANY_ID = "*"


class AppendOptions(TypedDict, total=False):
    request_id: str | None
    producer: str
    first_wins: bool
    last_id: str


def append_request(
    stream: str, fields: Fields, request_id: str | None = None, producer: str = "app", last_id: str = ANY_ID, first_wins: bool = False
) -> Request:
    # A single entry with a condition is the same request by either method.
    if last_id != ANY_ID:
        return append_all_request(stream, [fields], request_id, producer, last_id, first_wins)
    return streams_pb2.AppendRequest(stream=stream.encode(), fields=field_messages(fields), **own_id(request_id, producer, first_wins))


def append_all_request(
    stream: str,
    entries: Iterable[Fields],
    request_id: str | None = None,
    producer: str = "app",
    last_id: str = ANY_ID,
    first_wins: bool = False,
) -> streams_pb2.AppendAllRequest:
    if not (messages := new_entries(entries)) and last_id != ANY_ID:
        raise ValueError("`last_id` needs at least one entry")
    return streams_pb2.AppendAllRequest(
        stream=stream, entries=messages, last_id=condition_of(last_id), **own_id(request_id, producer, first_wins)
    )


def new_entries(entries: Iterable[Fields]) -> list[streams_pb2.NewEntry]:
    return [streams_pb2.NewEntry(fields=field_messages(fields)) for fields in entries]


def condition_of(last_id: str) -> types_pb2.EntryId | None:
    return None if last_id == ANY_ID else id_message(last_id)


def own_id(request_id: str | None, producer: str, first_wins: bool) -> dict[str, Any]:
    """The producer and the request id by which a node knows a repeated append, if the caller has chosen them."""
    if request_id is None:
        return {}
    if not isinstance(request_id, str | bytes):
        raise TypeError(f"request_id must be text, not {type(request_id).__name__}: write str({request_id!r})")
    if not (request_id and producer):
        raise ValueError("`request_id` and `producer` can't be empty")
    return {"producer": producer, "request_id": request_id, "first_wins": first_wins}
