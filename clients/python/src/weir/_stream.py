"""`Stream`: a stream whose entries have a type."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, TypeVar, Unpack

from typing_extensions import TypeForm

from ._cursor import FollowOptions, ReadOptions, follow_cursor, read_cursor
from ._entry import TypedEntry
from ._group import Group
from ._job import TypedJob
from ._reading import Entries
from ._requests import AppendOptions
from ._schedule import When
from ._typed_stream import TypedStream

if TYPE_CHECKING:
    from ._client import Client

_T = TypeVar("_T")


class Stream(TypedStream[_T]):
    """From `Client.stream`. Its methods are those of the client, with data in place of fields.

    They raise `InvalidPayload` for data that would not read back equal, and for an entry that doesn't fit the type.
    """

    def __init__(self, client: "Client", name: str, model: TypeForm[_T]) -> None:
        super().__init__(name, model)
        self._client = client

    def append(self, data: _T, **options: Unpack[AppendOptions]) -> str:
        return self._client.append(self.name, self._codec.encode(data), **options)

    def append_all(self, entries: Iterable[_T], **options: Unpack[AppendOptions]) -> list[str]:
        return self._client.append_all(self.name, map(self._codec.encode, entries), **options)

    def schedule(self, data: _T, **when: Unpack[When]) -> str:
        return self._client.schedule(self.name, self._codec.encode(data), **when)

    def unschedule(self, name: str) -> bool:
        return self._client.unschedule(self.name, name)

    def read(self, **options: Unpack[ReadOptions]) -> Entries[TypedEntry[_T]]:
        return Entries(self._client._transport, read_cursor(self.name, **options), self._codec.entry)

    def last(self) -> TypedEntry[_T] | None:
        entry = self._client.last(self.name)
        return self._codec.entry(entry) if entry else None

    def follow(self, **options: Unpack[FollowOptions]) -> Entries[TypedEntry[_T]]:
        return Entries(self._client._transport, follow_cursor(self.name, **options), self._codec.entry)

    def group(self, name: str) -> Group[TypedJob[_T]]:
        return Group(self._client._transport, self.name, name, self._codec.job, self._client._tracing)
