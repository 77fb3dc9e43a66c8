"""Entries, ids and times, to and from their messages."""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from .v1 import types_pb2

Fields = Mapping[str, str | bytes | int | float]
Seconds = float | timedelta


@dataclass(frozen=True)
class Entry:
    """An entry of a stream. `entry["name"]` is the value of a field, as text."""

    id: str
    fields: tuple[tuple[bytes, bytes], ...]
    """Names and values in their order. Names may repeat."""

    def raw(self, name: str) -> bytes:
        """The value of the first field with this name. Raises `KeyError` if there is none."""
        for own, value in self.fields:
            if own == name.encode():
                return value
        raise KeyError(name)

    def get(self, name: str, default: str = "") -> str:
        try:
            return self[name]
        except KeyError:
            return default

    def __getitem__(self, name: str) -> str:
        return self.raw(name).decode()

    def __contains__(self, name: str) -> bool:
        return any(own == name.encode() for own, _ in self.fields)


def entry_of(message: types_pb2.Entry) -> Entry:
    return Entry(id_of(message.id), tuple((field.name, field.value) for field in message.fields))


def id_of(message: types_pb2.EntryId) -> str:
    return f"{message.ms}-{message.seq}"


def id_message(text: str) -> types_pb2.EntryId:
    time, _, sequence = text.partition("-")
    try:
        return types_pb2.EntryId(ms=int(time), seq=int(sequence or 0))
    except ValueError:
        raise ValueError(f"{text!r} is no entry id, such as '0' or '1700000000000-0'") from None


def field_messages(fields: Fields) -> list[types_pb2.Field]:
    return [types_pb2.Field(name=name.encode(), value=_bytes_of(name, value)) for name, value in fields.items()]


def _bytes_of(name: str, value: object) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, int | float) and not isinstance(value, bool):
        return str(value).encode()
    raise TypeError(f"the field {name!r} is a {type(value).__name__}; convert it to text, as json.dumps does")


def ms(time: Seconds) -> int:
    """Whole milliseconds. A tiny time gives 1, since 0 often means no limit."""
    seconds = time.total_seconds() if isinstance(time, timedelta) else time
    if not 0 <= seconds < math.inf:
        raise ValueError(f"{time!r} is no span of time")
    return max(round(seconds * 1000), int(seconds > 0))
