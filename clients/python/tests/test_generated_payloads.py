"""Generated types and values: an append is refused or reads back equal, and no member is made up."""

import dataclasses
import enum
import functools
import operator
import os
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any, Literal, NamedTuple
from uuid import UUID

import pydantic
from hypothesis import HealthCheck, given, seed, settings
from hypothesis import strategies as st

import weir
from weir._payload import Codec

SEED = int(os.environ.get("WEIR_TEST_SEED", "1"))
EXAMPLES = settings(
    max_examples=1000 if os.environ.get("WEIR_TEST_LONG") else 100, deadline=None, database=None, suppress_health_check=list(HealthCheck)
)


class Type(NamedTuple):
    annotation: Any
    values: st.SearchStrategy[Any]
    default: object = dataclasses.MISSING


class Size(enum.StrEnum):
    SMALL = "1"


class Grade(enum.StrEnum):
    BEST = "1"


TEXTS = st.sampled_from(["", "7", "-0", "1.10", "1e400", "007", "NaN", "true", "null", "[1]", "{}", "2026-12-31"]) | st.text(max_size=3)
DECIMALS = st.decimals(-1000, 1000, places=2)
LEAVES = st.sampled_from(
    [
        Type(str, TEXTS),
        Type(int, st.integers()),
        Type(float, st.floats(allow_nan=False, allow_infinity=False)),
        Type(bool, st.booleans()),
        Type(Decimal, DECIMALS),
        Type(UUID, st.uuids()),
        Type(date, st.dates()),
        Type(datetime, st.datetimes(timezones=st.just(UTC))),
        Type(Size, st.just(Size.SMALL)),
        Type(Grade, st.just(Grade.BEST)),
    ]
)


def union_of(types: list[Type]) -> Type:
    return Type(functools.reduce(operator.or_, [it.annotation for it in types]), st.one_of([it.values for it in types]))


def nullable(of: Type, default: object = dataclasses.MISSING) -> Type:
    return Type(of.annotation | None, of.values | st.none(), default)


def members_of(values: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    with_default = LEAVES.flatmap(lambda it: it.values.map(lambda default: it._replace(default=default)))
    # People often write a default of another type.
    loose_default = st.just(Type(Decimal, DECIMALS | st.just(0), 0))
    return values | values.map(nullable) | values.map(lambda it: nullable(it, None)) | with_default | loose_default


@st.composite
def records_of(draw: st.DrawFn, members: st.SearchStrategy[Type], **marks: Type) -> Type:
    """A dataclass, or a pydantic model that may have aliases and a cached property."""
    types = marks | draw(st.dictionaries(st.sampled_from("abc"), members, min_size=1))
    if draw(st.booleans()):
        fields = [(name, it.annotation, dataclasses.field(default=it.default)) for name, it in types.items()]
        record = dataclasses.make_dataclass("Record", fields, kw_only=True)
        return Type(record, st.builds(record, **{name: it.values for name, it in types.items()}))

    class Base(pydantic.BaseModel, alias_generator=draw(st.sampled_from([None, str.upper])) if not marks else None):
        @functools.cached_property
        def cached(self) -> int:
            return 1

    def build(**values: object) -> Base:
        model = record.model_construct(**values)
        assert model.cached
        return model

    defaults = {name: ... if it.default is dataclasses.MISSING else it.default for name, it in types.items()}
    record = pydantic.create_model("Model", __base__=Base, **{name: (it.annotation, defaults[name]) for name, it in types.items()})
    return Type(record, st.builds(build, **{name: it.values for name, it in types.items()}))


def payloads_of(values: st.SearchStrategy[Type]) -> st.SearchStrategy[Type]:
    members = members_of(values)
    tagged = [records_of(members, kind=Type(Literal[tag, tag * 2], st.sampled_from([tag, tag * 2]))) for tag in "12"]
    distinct = [records_of(members, **{marker: Type(bool, st.booleans())}) for marker in "xy"]
    return records_of(members) | (st.tuples(*tagged) | st.tuples(*distinct)).map(union_of)


LISTS = LEAVES.map(lambda it: Type(list[it.annotation], st.lists(it.values, max_size=2)))
ORDINARY = payloads_of(LEAVES | LISTS | payloads_of(LEAVES))
"""Types that no append may be refused for."""

UNCLEAR_MEMBERS = LEAVES | st.lists(LEAVES, min_size=2, max_size=2).map(union_of) | st.just(nullable(Type(int, st.integers()), 5))
UNCLEAR_RECORDS = st.lists(records_of(members_of(UNCLEAR_MEMBERS)), min_size=1, max_size=3).map(union_of)
UNCLEAR = UNCLEAR_RECORDS | records_of(UNCLEAR_RECORDS)


def read(codec: Codec[Any], fields: dict[str, bytes]) -> Any:  # noqa: ANN401
    return codec.entry(weir.Entry("1-0", tuple((name.encode(), value) for name, value in fields.items()))).data


def members(record: Any) -> dict[str, Any]:  # noqa: ANN401
    return {name: value for name, value in vars(record).items() if name != "cached"}


def assert_same(found: object, expected: object) -> None:
    assert found == expected
    # Only a default of another type may be read as the declared one.
    assert type(found) is type(expected) or (type(expected), type(found)) == (int, Decimal)
    if dataclasses.is_dataclass(expected) or isinstance(expected, pydantic.BaseModel):
        for name, value in members(expected).items():
            assert_same(getattr(found, name), value)


def default_of(record: type, name: str) -> object:
    if dataclasses.is_dataclass(record):
        return next(it.default for it in dataclasses.fields(record) if it.name == name)
    return record.model_fields[name].default


@seed(SEED)
@EXAMPLES
@given(ORDINARY, st.data())
def test_ordinary_types_read_back_equal_and_a_missing_member_is_never_made_up(model: Type, draws: st.DataObject) -> None:
    codec = Codec(model.annotation)
    data = draws.draw(model.values)
    fields = codec.encode(data)
    assert_same(read(codec, fields), data)
    assert_same(read(codec, fields | {"further": b"7"}), data)
    for name in fields:
        try:
            rest = read(codec, {other: value for other, value in fields.items() if other != name})
        except weir.InvalidPayload:
            continue
        if (value := members(rest).get(name.lower())) is not None:
            assert value == default_of(type(rest), name.lower())


@seed(SEED)
@EXAMPLES
@given(UNCLEAR, st.data())
def test_other_types_are_refused_or_read_back_as_the_same_class(model: Type, draws: st.DataObject) -> None:
    codec = Codec(model.annotation)
    data = draws.draw(model.values)
    try:
        fields = codec.encode(data)
    except weir.InvalidPayload:
        return
    assert_same(read(codec, fields), data)
