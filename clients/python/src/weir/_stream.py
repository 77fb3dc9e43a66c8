"""`Stream`: a stream whose entries have a type."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, TypeVar, Unpack

from typing_extensions import TypeForm

from ._cursor import FollowOptions, ReadOptions, follow_cursor, read_cursor
from ._entry import TypedEntry
from ._erasure import Erased, EraseOptions, erase
from ._group import Group
from ._iteration import OnInvalid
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
        """Appends an entry once, and returns its id. Its options are those of `Client.append`."""
        return self._client.append(self.name, self._codec.encode(data), **options)

    def append_all(self, entries: Iterable[_T], **options: Unpack[AppendOptions]) -> list[str]:
        """Appends up to 1,000 entries, all or none, and returns their ids."""
        return self._client.append_all(self.name, map(self._codec.encode, entries), **options)

    def schedule(self, data: _T, **when: Unpack[When]) -> str:
        """Appends an entry after a `delay`, `at` a time, `every` so often, or by `cron` in a `zone`. Returns its name."""
        return self._client.schedule(self.name, self._codec.encode(data), **when)

    def unschedule(self, name: str) -> bool:
        """Cancels a scheduled entry. Returns False if none has this name: it may have been appended."""
        return self._client.unschedule(self.name, name)

    def read(self, *, on_invalid: OnInvalid | None = None, **options: Unpack[ReadOptions]) -> Entries[TypedEntry[_T]]:
        """The stored entries, with the options of `Client.read`.

        `on_invalid` gets the error of each entry that doesn't fit the type, and the loop then goes on without that entry.
        """
        return Entries(self._client._transport, read_cursor(self.name, self._codec.field, **options), self._codec.entry, on_invalid)

    def erase(self, **options: Unpack[EraseOptions]) -> Erased:
        """Removes entries for good, with the options of `Client.erase`."""
        return self._client._transport.run(erase(self.name, self._codec.field, **options))

    def last(self) -> TypedEntry[_T] | None:
        """The newest entry; None if the stream has none."""
        entry = self._client.last(self.name)
        return self._codec.entry(entry) if entry else None

    def get(self, entry_id: str) -> TypedEntry[_T] | None:
        """The entry with this id; None if the stream has none."""
        entry = self._client.get(self.name, entry_id)
        return self._codec.entry(entry) if entry else None

    def follow(self, *, on_invalid: OnInvalid | None = None, **options: Unpack[FollowOptions]) -> Entries[TypedEntry[_T]]:
        """As `read`, but it waits for further entries, with the options of `Client.follow`.

        `until={"done": True}` ends it after the first entry whose member has that value.
        """
        return Entries(self._client._transport, follow_cursor(self.name, self._codec.field, **options), self._codec.entry, on_invalid)

    def group(self, name: str) -> Group[TypedJob[_T]]:
        """A consumer group whose jobs have `data`. It need not exist yet."""
        return Group(self._client._transport, self.name, name, self._codec.job, self._client._tracing, self._codec.field)
