"""Compares the data of an append with what its entry reads back as, and says what to change if they differ."""

import dataclasses
import re
from collections.abc import Mapping
from datetime import datetime
from enum import Enum
from typing import Any

_TAG_ADVICE = 'give each class of the union a tag, such as `kind: Literal["paid"] = "paid"`'


class _Missing:
    def __repr__(self) -> str:
        return "missing"


_MISSING = _Missing()


def difference_of(written: Any, read: Any, path: tuple[object, ...] = (), declared: object = None) -> str | None:  # noqa: ANN401
    """Unlike `==`, it ignores cached and private attributes, and tells the variants of a union apart.

    `declared` is the annotation of the innermost member on the path.
    """
    written_parts = _parts_of(written)
    read_parts = _parts_of(read)
    if written_parts is None or read_parts is None:
        if _are_equal(written, read) and not _is_other_variant(written, read, declared):
            return None
        return _describe(path, f"{read!r:.80}", f"{written!r:.80}", _advice_for(written, read))
    is_record = _is_record(written)
    if _kind_of(written) is not _kind_of(read):
        is_variant = is_record and _is_record(read) and not isinstance(written, type(read))
        advice = _TAG_ADVICE if is_variant else "declare the type that the value has"
        return _describe(path, type(read).__name__, type(written).__name__, advice)
    for key in {**written_parts, **read_parts}:
        annotation = _annotation_of(written, key) if is_record else declared
        if difference := difference_of(written_parts.get(key, _MISSING), read_parts.get(key, _MISSING), (*path, key), annotation):
            return difference
    return None


def _is_record(value: object) -> bool:
    return not isinstance(value, type) and (dataclasses.is_dataclass(value) or hasattr(value, "model_extra"))


def _parts_of(value: Any) -> Mapping[Any, object] | None:  # noqa: ANN401
    """None for a value that has no members or items."""
    if isinstance(value, Mapping):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if not _is_record(value):
        return None
    if dataclasses.is_dataclass(value):
        return {it.name: getattr(value, it.name) for it in dataclasses.fields(value)}
    return {name: getattr(value, name) for name in type(value).model_fields} | (value.model_extra or {})


def _annotation_of(record: Any, name: str) -> object:  # noqa: ANN401
    """None for a model that turns the members of enums into their values."""
    if dataclasses.is_dataclass(record):
        return record.__dataclass_fields__[name].type
    member = type(record).model_fields.get(name)
    return member.annotation if member and not record.model_config.get("use_enum_values") else None


def _is_other_variant(written: object, read: object, declared: object) -> bool:
    """`Color.RED` equals `"red"`. That is enough for a member of the type `str`, but not for one of `Color | str`."""
    if type(written) in (type(read), bool, int, float, str):
        return False
    # An annotation may be text, so only its text can be searched.
    return type(written).__name__ in re.findall(r"\w+", str(declared))


def _kind_of(value: object) -> type:
    """A generic model is the same with and without its parameters, as it is for `==`."""
    generic: type | None = getattr(value, "__pydantic_generic_metadata__", {}).get("origin")
    return generic or next((it for it in (Mapping, list, tuple) if isinstance(value, it)), type(value))


def _are_equal(written: object, read: object) -> bool:
    if isinstance(written, Enum) and isinstance(read, Enum):
        return written is read
    # For `==`, a time in the hour that its zone repeats equals no time of another zone.
    if isinstance(written, datetime) and isinstance(read, datetime) and written.isoformat() == read.isoformat():
        return True
    return written == read


def _advice_for(written: object, read: object) -> str:
    if written is None:
        return "None is not stored, so make it the member's default"
    if type(written) is not type(read):
        return "give the member one type, and a value of that type"
    return "the model must write the member in the form in which it reads it"


def _describe(path: tuple[object, ...], read: str, written: str, advice: str) -> str:
    subject = f"the member {'.'.join(map(str, path))!r}" if path else "the data"
    return f"{subject} would read back as {read}, not as {written}; {advice}"
