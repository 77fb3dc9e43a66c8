"""`Cursor`: the entries that a read has yet to return. It does no I/O."""

from typing import Any, TypedDict

import grpc
from typing_extensions import TypeVar

from ._entry import Entry, Since, entry_of, id_before, id_message, id_of, start_of
from ._errors import Error, Trimmed
from ._node import MESSAGE_BYTES_MAX, Connection
from ._nodes import log
from ._settings import Metadata
from .v1.streams_pb2 import RangeRequest, RangeResponse, TailRequest, TailResponse

EntryType = TypeVar("EntryType", bound=Entry, default=Entry)
Response = RangeResponse | TailResponse


class FollowOptions(TypedDict, total=False):
    after: str | None
    since: Since | None
    where: str
    raise_if_trimmed: bool


class ReadOptions(FollowOptions, total=False):
    before: str | None
    reverse: bool
    limit: int | None


class Cursor:
    def __init__(self, stream: str, request: RangeRequest | TailRequest, limit: int | None, raise_if_trimmed: bool) -> None:
        self._stream = stream
        self._request = request
        self._limit = limit
        self._raise_if_trimmed = raise_if_trimmed
        self.is_endless = isinstance(request, TailRequest)

    @property
    def is_done(self) -> bool:
        return self._limit == 0

    def start(self, connection: Connection, metadata: Metadata) -> Any:  # noqa: ANN401
        """Returns the call for the rest of the entries, without waiting for it."""
        if isinstance(self._request, TailRequest):
            return connection.streams.Tail(self._request, metadata=metadata)
        self._request.limit = self._limit or 0
        return connection.streams.Range(self._request, metadata=metadata)

    def take(self, response: Response) -> list[Entry]:
        self._check(response)
        self._advance_past(response)
        return [entry_of(entry) for entry in response.entries]

    def _check(self, response: Response) -> None:
        if self._request.filter and not response.HasField("examined"):
            raise Error("the node is too old for `where`", grpc.StatusCode.UNIMPLEMENTED, "NO_FILTERS")
        if response.HasField("trimmed_id"):
            trimmed_id = id_of(response.trimmed_id)
            message = f"entries of {self._stream} up to {trimmed_id} were trimmed before they were read"
            if self._raise_if_trimmed:
                raise Trimmed(message, grpc.StatusCode.OUT_OF_RANGE, "TRIMMED", {"trimmed_id": trimmed_id})
            log.warning("%s", message)

    def _advance_past(self, response: Response) -> None:
        if self._limit is not None:
            self._limit -= len(response.entries)
        if isinstance(response, TailResponse):
            last = response.after
        elif response.examined.HasField("last_id"):
            last = response.examined.last_id
        elif response.entries:
            last = response.entries[-1].id
        else:
            return
        if isinstance(self._request, RangeRequest) and self._request.reverse:
            self._request.end.CopyFrom(id_before(last))
        else:
            self._request.after.CopyFrom(last)


def read_cursor(
    stream: str,
    after: str | None = "0",
    since: Since | None = None,
    before: str | None = None,
    reverse: bool = False,
    limit: int | None = None,
    where: str = "",
    raise_if_trimmed: bool = False,
) -> Cursor:
    request = RangeRequest(
        stream=stream.encode(),
        after=start_of(after, since),
        end=None if before is None else id_before(id_message(before)),
        reverse=reverse,
        filter=_filter_of(where),
        allow_empty_pages=True,
        message_bytes_max=MESSAGE_BYTES_MAX,
    )
    return Cursor(stream, request, limit, raise_if_trimmed)


def follow_cursor(
    stream: str, after: str | None = None, since: Since | None = None, where: str = "", raise_if_trimmed: bool = False
) -> Cursor:
    request = TailRequest(stream=stream, after=start_of(after, since), filter=_filter_of(where), message_bytes_max=MESSAGE_BYTES_MAX)
    return Cursor(stream, request, None, raise_if_trimmed)


def _filter_of(where: str) -> str:
    if not isinstance(where, str):
        raise TypeError(f"`where` must be text, such as 'order=4711', not {where!r}")
    return where
