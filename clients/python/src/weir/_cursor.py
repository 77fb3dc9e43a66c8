"""`Cursor`: the entries that a read has yet to return. It does no I/O."""

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import grpc
from typing_extensions import TypeVar

from ._entry import (
    Entry,
    Since,
    bytes_of,
    entry_of,
    id_before,
    id_message,
    id_of,
)
from ._errors import Error, PositionLost, Trimmed
from ._node import MESSAGE_BYTES_MAX, Connection
from ._nodes import log
from ._selection import (
    FieldFilter,
    OpenSelection,
    StoredAs,
    field_text,
    selection_fields,
)
from ._settings import Metadata
from ._silence import HEARTBEAT_MS, Silence
from .v1.reads_pb2 import GetEntryRequest
from .v1.streams_pb2 import RangeRequest, RangeResponse, TailRequest, TailResponse
from .v1.types_pb2 import EntryId

EntryType = TypeVar("EntryType", bound=Entry, default=Entry)
Response = RangeResponse | TailResponse
Callback = Callable[[], object]


class _Reading(OpenSelection, total=False):
    raise_if_trimmed: bool
    raise_if_lost: bool


class FollowOptions(_Reading, total=False):
    until: FieldFilter
    on_caught_up: Callable[[], object] | None
    on_progress: Callable[[str], object] | None


class ReadOptions(_Reading, total=False):
    before: str | None
    reverse: bool
    limit: int | None
    end_at_last: bool


class EndedEarly(Error):
    """The call of a follower has ended without an error, and before the end that the follower has asked for."""


@dataclass(frozen=True)
class Page:
    entries: list[Entry]
    callbacks: list[Callback]
    """They are due once the reader's loop has handled the entries."""


@dataclass
class Cursor(ABC):
    stream: str
    raise_if_trimmed: bool
    is_done: bool = False
    silence: Silence = field(default_factory=Silence)
    """Only a follower begins to watch its calls."""

    is_endless = False

    @property
    def request_type(self) -> type:
        return TailRequest if self.is_endless else RangeRequest

    @abstractmethod
    def start(self, connection: Connection, metadata: Metadata) -> Any:  # noqa: ANN401
        """Returns the call for the rest of the entries, without waiting for it."""

    @abstractmethod
    def take(self, response: Any) -> Page:  # noqa: ANN401
        """Moves past a response of that call."""

    def check_end_of_call(self) -> None:
        """A proxy may end a call without an error. A follower must then go on with another."""
        if self.is_endless and not self.is_done:
            raise EndedEarly("the node has ended the call")

    def _entries_of(self, response: Response) -> list[Entry]:
        if response.HasField("trimmed_id"):
            trimmed_id = id_of(response.trimmed_id)
            message = f"entries of {self.stream} up to {trimmed_id} were trimmed before they were read"
            if self.raise_if_trimmed:
                raise Trimmed(f"{message}; `raise_if_trimmed=False` reads on", grpc.StatusCode.OUT_OF_RANGE, "TRIMMED", {"trimmed_id": trimmed_id})
            log.warning("%s", message)
        return [entry_of(entry) for entry in response.entries]

    def _loss(self, response: Response, after: EntryId) -> PositionLost:
        last_id = id_of(response.position_lost.last_id)
        cause = "was deleted or has expired" if last_id == "0-0" else f"now ends at {last_id}, as after a restore"
        message = f"{self.stream} {cause}, but its follower is at {id_of(after)}"
        return PositionLost(message, grpc.StatusCode.OUT_OF_RANGE, "POSITION_LOST", {"last_id": last_id})


@dataclass(kw_only=True)
class _RangeCursor(Cursor):
    request: RangeRequest
    limit: int | None

    def start(self, connection: Connection, metadata: Metadata) -> Any:  # noqa: ANN401
        self.request.limit = self.limit or 0
        return connection.streams.Range(self.request, metadata=metadata)

    def take(self, response: RangeResponse) -> Page:
        request = self.request
        entries = self._entries_of(response)
        if response.HasField("position_lost"):
            raise self._loss(response, request.after)
        if self.limit is not None:
            self.limit -= len(entries)
            self.is_done = self.limit == 0
        if response.HasField("end") and not request.reverse:
            request.end.CopyFrom(response.end)
        has_examined = response.examined.HasField("last_id")
        if has_examined or entries:
            last = response.examined.last_id if has_examined else response.entries[-1].id
            if request.reverse:
                request.end.CopyFrom(id_before(last))
            else:
                request.after.CopyFrom(last)
        return Page(entries, [])


@dataclass(kw_only=True)
class _TailCursor(Cursor):
    request: TailRequest
    raise_if_lost: bool
    on_caught_up: Callable[[], object] | None
    on_progress: Callable[[str], object] | None

    is_endless = True

    def start(self, connection: Connection, metadata: Metadata) -> Any:  # noqa: ANN401
        self.silence.begin_call()
        return connection.streams.Tail(self.request, metadata=metadata)

    def take(self, response: TailResponse) -> Page:
        self.silence.note_response(response.heartbeat_ms)
        request = self.request
        entries = self._entries_of(response)
        if response.HasField("position_lost"):
            loss = self._loss(response, request.after)
            # A reader that waits for an end would wait for ever.
            if self.raise_if_lost or request.until:
                raise loss
            log.warning("%s", loss)
        callbacks: list[Callback] = []
        if self.on_progress and response.after != request.after:
            callbacks.append(partial(self.on_progress, id_of(response.after)))
        if self.on_caught_up and response.caught_up:
            callbacks.append(self.on_caught_up)
            request.report_caught_up = False
        request.after.CopyFrom(response.after)
        self.is_done = response.ended
        return Page(entries, callbacks)


def read_cursor(
    stream: str,
    stored_as: StoredAs = bytes_of,
    *,
    after: str | None = "0",
    since: Since | None = None,
    before: str | None = None,
    reverse: bool = False,
    limit: int | None = None,
    end_at_last: bool = False,
    where: str | None = None,
    having: FieldFilter | None = None,
    raise_if_trimmed: bool | None = None,
    raise_if_lost: bool | None = None,
) -> Cursor:
    request = RangeRequest(
        stream=stream.encode(),
        reverse=reverse,
        end_at_last=end_at_last,
        **selection_fields(stored_as, after=after, since=since, before=before, where=where, having=having),
        allow_empty_pages=True,
        report_position_lost=_raises(raise_if_lost, after),
        message_bytes_max=MESSAGE_BYTES_MAX,
    )
    return _RangeCursor(stream, _raises(raise_if_trimmed, after), is_done=limit == 0, request=request, limit=limit)


def follow_cursor(
    stream: str,
    stored_as: StoredAs = bytes_of,
    *,
    after: str | None = None,
    since: Since | None = None,
    where: str | None = None,
    having: FieldFilter | None = None,
    until: FieldFilter | None = None,
    raise_if_trimmed: bool | None = None,
    raise_if_lost: bool | None = None,
    on_caught_up: Callable[[], object] | None = None,
    on_progress: Callable[[str], object] | None = None,
) -> Cursor:
    request = TailRequest(
        stream=stream,
        **selection_fields(stored_as, after=after, since=since, where=where, having=having),
        until="" if until is None else field_text("until", until, stored_as),
        report_caught_up=on_caught_up is not None,
        heartbeat_ms=HEARTBEAT_MS,
        message_bytes_max=MESSAGE_BYTES_MAX,
    )
    return _TailCursor(
        stream,
        _raises(raise_if_trimmed, after),
        request=request,
        raise_if_lost=_raises(raise_if_lost, after),
        on_caught_up=on_caught_up,
        on_progress=on_progress,
    )


def _raises(option: bool | None, after: str | None) -> bool:
    """Whether a gap is an error. By default it is for a reader that resumes after an id: that one must miss nothing."""
    resumes = after is not None and id_of(id_message(after)) != "0-0"
    return resumes if option is None else option


def entry_cursor(request: GetEntryRequest) -> Cursor:
    """Reads one entry by a call of its own."""
    following = EntryId(ms=request.id.ms, seq=request.id.seq + 1)
    return read_cursor(request.stream, after=id_of(id_before(request.id)), before=id_of(following), raise_if_trimmed=False, raise_if_lost=False)
