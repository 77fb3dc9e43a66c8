"""Typed payloads, to and from the fields of an entry. `docs/reference/payloads.md` has the mapping, which all libraries share."""

import dataclasses
import functools
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from datetime import datetime
from typing import Any, Generic, TypeVar

from ._entry import Entry, TypedEntry, bytes_of
from ._errors import InvalidPayload
from ._job import Job, TypedJob

_T = TypeVar("_T")
_Schema = dict[str, Any]

# The only field of a payload whose members are all null, since an entry needs one.
_EMPTY = "weir-empty"
_STORY = ("weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason")
_HIDDEN = {name.encode() for name in (_EMPTY, "traceparent", "tracestate", *_STORY)}

# What JSON gives for each type of JSON Schema.
_TYPES: dict[str, set[type]] = {
    "string": {str},
    "integer": {int},
    "number": {int, float},
    "boolean": {bool},
    "array": {list},
    "object": {dict},
    "null": {type(None)},
}
_ANY_TYPE: set[type] = set().union(*_TYPES.values())


class Codec(Generic[_T]):
    def __init__(self, model: type[_T]) -> None:
        try:
            import pydantic
        except ImportError as error:
            raise ImportError("typed streams need pydantic 2.11 or later: pip install pydantic") from error
        self._adapter = pydantic.TypeAdapter(model)
        self._name = getattr(model, "__name__", str(model))
        self._shapes = self._shapes_of(by_alias=True)
        self._binary_attributes = {
            name for shape in self._shapes_of(by_alias=False) for name, types in shape.types.items() if bytes in types
        }

    def _shapes_of(self, *, by_alias: bool) -> list["_Shape"]:
        root = self._adapter.json_schema(mode="serialization", by_alias=by_alias)
        variants = list(_variants(root, root))
        if any(it.get("type") != "object" for it in variants):
            raise TypeError(f"{self._name} has no members: use a dataclass or a pydantic model")
        return [_Shape(it, root) for it in variants]

    def encode(self, data: _T) -> dict[str, bytes]:
        """Refuses data that would not read back equal."""
        try:
            dump = functools.partial(self._adapter.dump_python, data, by_alias=True, round_trip=True, warnings="error")
            members = dump(mode="json", exclude=self._binary_attributes)
            if self._binary_attributes:
                members |= dump(include=self._binary_attributes)
            fields = {name: bytes_of(name, value) for name, value in members.items() if value is not None}
            read_back = _members_of(self._decode(tuple((name.encode(), value) for name, value in fields.items())))
        except (TypeError, ValueError) as error:
            raise InvalidPayload(f"the data would not read back as {self._name}: {_reason_of(error)}") from error
        for name, value in _members_of(data).items():
            if not _is_same(value, read_back.get(name)):
                raise InvalidPayload(f"the member {name!r} would read back as {read_back.get(name)!r:.80}, not as {value!r:.80}")
        return fields or {_EMPTY: b""}

    def entry(self, entry: Entry) -> TypedEntry[_T]:
        return TypedEntry(entry.id, entry.fields, data=self._data_of(entry))

    def job(self, job: Job) -> TypedJob[_T]:
        return TypedJob(job.id, job.fields, job.deliveries, data=self._data_of(job))

    def _data_of(self, entry: Entry) -> _T:
        try:
            return self._decode(entry.fields)
        except ValueError as error:
            raise InvalidPayload(f"entry {entry.id} is no {self._name}: {_reason_of(error)}", entry.id) from error

    def _decode(self, fields: tuple[tuple[bytes, bytes], ...]) -> _T:
        visible: dict[str, bytes] = {}
        for name, value in fields:
            if name not in _HIDDEN:
                visible.setdefault(name.decode(), value)
        shape = max(self._shapes, key=lambda it: it.likeness(visible))
        # Strict validation would refuse the text of a date.
        return self._adapter.validate_python(shape.members_of(visible), strict=False, by_name=True)


@functools.lru_cache(maxsize=1024)
def codec_of(model: Any) -> Codec[Any]:  # noqa: ANN401
    """A program may make a typed stream for each request, and a schema takes a millisecond."""
    return Codec(model)


class _Shape:
    """The members of a model, or of one variant of a union. It tells whether `7` is a text or a number."""

    def __init__(self, schema: _Schema, root: _Schema) -> None:
        members = {name: it for name, it in schema.get("properties", {}).items() if not it.get("readOnly")}
        others = schema.get("additionalProperties")
        self.types = {name: _types_of(it, root) for name, it in members.items()}
        self._other_types = _types_of(others, root) if isinstance(others, dict) else _ANY_TYPE
        self._tags = {name: bytes_of(name, it["const"]) for name, it in members.items() if "const" in it}
        self._nulls = {name: None for name in schema.get("required", ()) if type(None) in self.types.get(name, ())}

    def likeness(self, fields: dict[str, bytes]) -> tuple[bool, int]:
        return self._tags.items() <= fields.items(), len(fields.keys() & self.types.keys())

    def members_of(self, fields: dict[str, bytes]) -> dict[str, object]:
        return {**self._nulls, **{name: _value_of(value, self.types.get(name, self._other_types)) for name, value in fields.items()}}


def _variants(schema: _Schema, root: _Schema) -> Iterator[_Schema]:
    if "$ref" in schema:
        yield from _variants(root["$defs"][schema["$ref"].rpartition("/")[2]], root)
    elif parts := schema.get("anyOf") or schema.get("oneOf"):
        for part in parts:
            yield from _variants(part, root)
    else:
        yield schema


def _types_of(schema: _Schema, root: _Schema) -> set[type]:
    types: set[type] = set()
    for variant in _variants(schema, root):
        types.update({bytes} if variant.get("format") in ("binary", "base64url") else _TYPES.get(str(variant.get("type")), _ANY_TYPE))
    return types


def _value_of(field: bytes, types: set[type]) -> object:
    if json_types := types - {str, bytes, type(None)}:
        with suppress(ValueError, RecursionError):
            if type(value := json.loads(field.decode())) in json_types:
                return value
    if bytes not in types:
        with suppress(UnicodeDecodeError):
            return field.decode()
    return field


def _members_of(data: Any) -> Mapping[str, object]:  # noqa: ANN401
    if dataclasses.is_dataclass(data):
        return {it.name: getattr(data, it.name) for it in dataclasses.fields(data)}
    return dict(data)


def _is_same(one: Any, other: Any) -> bool:  # noqa: ANN401
    """As `==`, for which a time in the hour that its zone repeats equals no time of another zone."""
    if one == other:
        return True
    if type(one) is not type(other):
        return False
    if isinstance(one, datetime):
        return one.isoformat() == str(other.isoformat())
    if isinstance(one, list | tuple):
        return len(one) == len(other) and all(map(_is_same, one, other))
    has_members = isinstance(one, dict) or dataclasses.is_dataclass(one) or hasattr(one, "model_dump")
    return has_members and _is_same(list(_members_of(one).items()), list(_members_of(other).items()))


def _reason_of(error: Exception) -> str:
    """Pydantic's own text has links, and the values, which may be private."""
    if not hasattr(error, "errors"):
        return str(error)
    return "; ".join(f"{'.'.join(map(str, it['loc']))}: {it['msg']}" for it in error.errors())
