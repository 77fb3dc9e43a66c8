"""Typed payloads, to and from the fields of an entry. `docs/reference/payloads.md` has the mapping, which all libraries share."""

import functools
import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Generic, TypeVar

from ._difference import difference_of
from ._entry import Entry, TypedEntry, bytes_of
from ._errors import InvalidPayload
from ._job import Job, TypedJob

_T = TypeVar("_T")
_Schema = dict[str, Any]

# The only field of a payload whose members are all null, since an entry needs one.
_EMPTY = "weir-empty"
_METADATA = ("weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason")
_HIDDEN = {name.encode() for name in (_EMPTY, "traceparent", "tracestate", *_METADATA)}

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
        self._any_adapter: pydantic.TypeAdapter[object] = pydantic.TypeAdapter(object)
        self._name = getattr(model, "__name__", str(model))
        self._shapes = self._shapes_of(by_alias=True)
        self._binary_attributes = {
            name for shape in self._shapes_of(by_alias=False) for name, types in shape.types.items() if bytes in types
        }

    def _shapes_of(self, *, by_alias: bool) -> list["_Shape"]:
        root = self._adapter.json_schema(mode="serialization", by_alias=by_alias, schema_generator=_schema_generator())
        variants = list(_variants(root, root))
        if any(it.get("type") != "object" for it in variants):
            raise TypeError(f"{self._name} has no members: use a dataclass or a pydantic model")
        return [_Shape(it, root) for it in variants]

    def encode(self, data: _T) -> dict[str, bytes]:
        """Refuses data that would not read back equal."""
        try:
            # A default need not have its member's type, as in `price: Decimal = 0`. What counts is how it reads back.
            dump = functools.partial(self._adapter.dump_python, data, by_alias=True, round_trip=True, warnings=False)
            members = dump(mode="json", exclude=self._binary_attributes)
            if self._binary_attributes:
                members |= dump(include=self._binary_attributes)
            fields = {name: bytes_of(name, value) for name, value in members.items() if value is not None}
            read_back = self._decode(tuple((name.encode(), value) for name, value in fields.items()))
        except (AttributeError, TypeError, ValueError) as error:
            raise InvalidPayload(f"the data would not read back as {self._name}: {_reason_of(error)}") from error
        if difference := difference_of(data, read_back):
            raise InvalidPayload(difference)
        return fields or {_EMPTY: b""}

    def field(self, name: str, value: object) -> bytes:
        """The field in which a member with this value is stored."""
        if not any(shape.may_have(name) for shape in self._shapes):
            names = sorted({it for shape in self._shapes for it in shape.types})
            raise ValueError(f"{self._name} has no field {name!r}; it has {', '.join(names)}")
        return bytes_of(name, value if isinstance(value, bytes) else self._any_adapter.dump_python(value, mode="json"))

    def entry(self, entry: Entry) -> TypedEntry[_T]:
        return TypedEntry(entry.id, entry.fields, data=self._data_of(entry))

    def job(self, job: Job) -> TypedJob[_T]:
        return TypedJob(job.id, job.fields, job.deliveries, data=self._data_of(job))

    def _data_of(self, entry: Entry) -> _T:
        try:
            return self._decode(entry.fields)
        except ValueError as error:
            raise InvalidPayload(f"entry {entry.id} is no {self._name}: {_reason_of(error)}", entry.id, entry) from error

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


@functools.cache
def _schema_generator() -> Any:  # noqa: ANN401
    """Pydantic is optional, so this class can't be defined when the module is imported."""
    from pydantic.json_schema import GenerateJsonSchema

    class Generator(GenerateJsonSchema):
        def field_is_required(self, field: Any, total: bool) -> bool:  # noqa: ANN401
            """A member with a default is optional when an entry is read, even if the model's schema for writing requires it."""
            return bool(field["schema"]["type"] != "default" and field.get("required", total))

    return Generator


class _Shape:
    """The members of a model, or of one variant of a union. It tells whether `7` is a text or a number."""

    def __init__(self, schema: _Schema, root: _Schema) -> None:
        members = {name: it for name, it in schema.get("properties", {}).items() if not it.get("readOnly")}
        others = schema.get("additionalProperties")
        self.types = {name: _types_of(it, root) for name, it in members.items()}
        self._other_types = _types_of(others, root) if isinstance(others, dict) else _ANY_TYPE
        self._is_open = bool(others)
        self._tags = {name: values for name, it in members.items() if (values := _literals_of(name, it, root))}
        self._nulls = {name: None for name in schema.get("required", ()) if type(None) in self.types.get(name, ())}
        self._needed = (members.keys() - self._nulls.keys()) & set(schema.get("required", ()))

    def may_have(self, name: str) -> bool:
        return self._is_open or name in self.types

    def likeness(self, fields: dict[str, bytes]) -> tuple[bool, bool, int]:
        has_tags = all(fields[name] in values for name, values in self._tags.items() if name in fields)
        return has_tags, self._needed <= fields.keys(), len(fields.keys() & self.types.keys())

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


def _literals_of(name: str, schema: _Schema, root: _Schema) -> set[bytes]:
    """The stored form of each value of a literal or an enum. Empty for a member of any other type."""
    literals = [[it["const"]] if "const" in it else it.get("enum") for it in _variants(schema, root)]
    return {bytes_of(name, value) for values in literals for value in values or ()} if all(literals) else set()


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


def _reason_of(error: Exception) -> str:
    """Pydantic's own text has links, and the values, which may be private."""
    if not hasattr(error, "errors"):
        return str(error)
    return "; ".join(f"{'.'.join(map(str, it['loc']))}: {it['msg']}" for it in error.errors())
