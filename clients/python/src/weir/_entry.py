"""Entries, ids and times, to and from their messages."""

import json
import math
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from enum import Enum
from typing import Any, Generic, TypeVar

from .v1 import reads_pb2, types_pb2

Fields = Mapping[str, object]
"""Text and bytes are stored as they are, other values as JSON."""
Seconds = float | timedelta
Since = datetime | timedelta
"""A time with its zone, or an age."""

_SEQUENCE_MAX = 2**64 - 1

_T_co = TypeVar("_T_co", covariant=True)


@dataclass(frozen=True)
class Entry:
    """An entry of a stream. `entry["name"]` is the value of a field, as text."""

    id: str
    fields: tuple[tuple[bytes, bytes], ...]
    """Names and values in their order. Names may repeat."""

    def raw(self, name: str) -> bytes:
        """The value of the first field with this name. Raises `KeyError` if there is none."""
        wanted = name.encode()
        for own, value in self.fields:
            if own == wanted:
                return value
        raise KeyError(name)

    def get(self, name: str, default: str = "") -> str:
        try:
            return self[name]
        except KeyError:
            return default

    def json(self, name: str) -> Any:  # noqa: ANN401
        """The value of a field that was stored as JSON."""
        try:
            return json.loads(self.raw(name))
        except ValueError as error:
            raise ValueError(f"the field {name!r} is no JSON: {error}") from None

    def keys(self) -> list[str]:
        """The names of the fields, each once."""
        return list(dict.fromkeys(name.decode() for name, _ in self.fields))

    def __iter__(self) -> Iterator[str]:
        return iter(self.keys())

    def __getitem__(self, name: str) -> str:
        return self.raw(name).decode()

    def __contains__(self, name: str) -> bool:
        return any(own == name.encode() for own, _ in self.fields)


@dataclass(frozen=True, kw_only=True)
class TypedEntry(Entry, Generic[_T_co]):
    """An entry of a typed stream."""

    data: _T_co


def entry_of(message: types_pb2.Entry) -> Entry:
    return Entry(id_of(message.id), fields_of(message))


def fields_of(message: types_pb2.Entry) -> tuple[tuple[bytes, bytes], ...]:
    # Protobuf ends a loop over its own list with an exception, which costs more than this copy.
    return tuple([(field.name, field.value) for field in message.fields[:]])


def id_of(message: types_pb2.EntryId) -> str:
    return f"{message.ms}-{message.seq}"


def id_message(text: str) -> types_pb2.EntryId:
    if not isinstance(text, str):
        raise TypeError(f"an entry id is text such as '1700000000000-0', not {text!r}; write '0' for the beginning of a stream")
    time, _, sequence = text.partition("-")
    try:
        return types_pb2.EntryId(ms=int(time), seq=int(sequence or 0))
    except ValueError:
        raise ValueError(f"{text!r} is no entry id, such as '0' or '1700000000000-0'") from None


def job_id_message(text: str) -> types_pb2.EntryId:
    """Refuses half an id, which would name the first job of its millisecond."""
    if not (isinstance(text, str) and "-" in text):
        raise ValueError(f"{text!r} is no id of a job; pass the whole text that `append` has returned, such as '1700000000000-0'")
    return id_message(text)


def id_before(message: types_pb2.EntryId) -> types_pb2.EntryId:
    """The greatest smaller id. 0-0 stays, since no entry has it."""
    if message.seq:
        return types_pb2.EntryId(ms=message.ms, seq=message.seq - 1)
    return types_pb2.EntryId(ms=message.ms - 1, seq=_SEQUENCE_MAX) if message.ms else message


def start_of(after: str | None, since: Since | None) -> types_pb2.EntryId | None:
    """The id behind which a read begins."""
    if since is None:
        return None if after is None else id_message(after)
    if after not in (None, "0"):
        raise TypeError("give `after` or `since`, not both")
    if isinstance(since, timedelta) and since < timedelta():
        raise ValueError(f"`since` is how long ago, and can't be negative: {since!r}")
    time = datetime.now(UTC) - since if isinstance(since, timedelta) else since
    if not isinstance(time, datetime) or time.tzinfo is None:
        raise TypeError(f"`since` must be a timedelta, or a datetime with a time zone, not {since!r}")
    time_ms = (time - datetime.fromtimestamp(0, UTC)) // timedelta(milliseconds=1)
    return id_before(types_pb2.EntryId(ms=max(time_ms, 0)))


def field_messages(fields: Fields) -> list[types_pb2.Field]:
    if not hasattr(fields, "items"):
        raise TypeError(f"the fields of an entry must be a dict, not a {type(fields).__name__}; `append_all` takes a list of dicts")
    return [types_pb2.Field(name=name.encode(), value=bytes_of(name, value)) for name, value in fields.items()]


def bytes_of(name: str, value: object) -> bytes:
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value)
    if isinstance(value, int | float) and not isinstance(value, bool):
        return str(value).encode()
    try:
        return json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except (TypeError, ValueError) as error:
        raise TypeError(f"the field {name!r} cannot be stored as JSON: {error}") from None


def ms(name: str, time: Seconds) -> int:
    """Whole milliseconds. `name` is that of the argument. A tiny time gives 1, since 0 often means no limit."""
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    if isinstance(seconds, str | bool):
        raise TypeError(f"`{name}`: {time!r} is no span of time; give a number of seconds, or a timedelta")
    if not 0 <= seconds < math.inf:
        raise ValueError(f"`{name}`: {time!r} is no span of time")
    return max(round(seconds * 1000), int(seconds > 0))


def entry_in(response: reads_pb2.LastEntryResponse | reads_pb2.GetEntryResponse) -> Entry | None:
    return entry_of(response.entry) if response.HasField("entry") else None
