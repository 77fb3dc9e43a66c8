"""Typed streams."""

import asyncio
import enum
import json
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pydantic
import pytest

import weir
from weir._payload import codec_of
from weir.testing import make_job, work_until_empty


@dataclass
class Line:
    text: str
    big: int
    at: datetime | None


class Order(pydantic.BaseModel, extra="forbid"):
    text: str | None = None
    count: int | None = None
    big: int | None = None
    ratio: float | None = None
    paid: bool | None = None
    at: datetime | None = None
    blob: bytes | None = None
    lines: list[Line] | None = None


class Size(enum.Enum):
    SMALL = "1"


@pytest.mark.parametrize("vector", json.loads((Path(__file__).parents[2] / "payloads.json").read_bytes()))
def test_payloads_are_those_of_the_other_libraries(vector: dict[str, Any]) -> None:
    fields = {name.encode(): it.encode() if isinstance(it, str) else bytes(it) for name, it in vector["fields"].items()}
    entry = weir.Entry("1-0", tuple(fields.items()))
    if "invalid" in vector:
        with pytest.raises(weir.InvalidPayload, match=vector["invalid"]):
            codec_of(Order).entry(entry)
        return
    order = Order(**{name: bytes(it) if name == "blob" else it for name, it in vector["data"].items()})
    assert codec_of(Order).entry(entry).data == order
    assert "only_read" in vector or dict(make_job(order).fields) == fields


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (UUID, uuid4()),
        (Decimal, Decimal("1.10000000000000000001")),
        (date, date(2026, 12, 31)),
        (timedelta, timedelta(days=1, microseconds=1)),
        (Size, Size.SMALL),
        (tuple[int, str], (1, "1")),
        (set[int], {1, 2}),
        (dict[int, Line], {1: Line("", 2**70, datetime.now(UTC))}),
        (str | None, None),
        (Any, {"a": [None]}),
        (bytes, b"\x00\xff"),
    ],
)
def test_a_strict_model_with_an_alias_reads_back_equal(kind: type, value: object) -> None:
    model = pydantic.create_model("Model", __config__={"strict": True}, the_member=(kind, pydantic.Field(alias="theMember")))
    assert codec_of(model).job(make_job(model(theMember=value))).data.the_member == value


def test_a_time_in_the_repeated_hour_at_the_end_of_summer_is_stored() -> None:
    time = datetime(2026, 10, 25, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))
    assert make_job(Order(at=time, lines=[Line("", 1, time)]))["at"] == "2026-10-25T02:30:00+02:00"


def test_each_variant_of_a_union_has_its_own_members() -> None:
    opened = pydantic.create_model("Opened", kind=(Literal["opened"], "opened"), n=(str, ...))
    paid = pydantic.create_model("Paid", kind=(Literal["paid"], "paid"), n=(int, ...))
    for event in [opened(n="7"), paid(n=7)]:
        assert codec_of(opened | paid).job(make_job(event)).data == event


def test_data_that_would_not_read_back_equal_is_refused() -> None:
    @dataclass
    class Unclear:
        either: int | str = 0
        coupon: str | None = "WELCOME"

    for data in [Line("\ud83d", 1, None), Line(7, 1, None), Order(ratio=float("nan")), Unclear(either="7"), Unclear(coupon=None)]:
        with pytest.raises(weir.InvalidPayload):
            make_job(data)


def test_a_variant_that_would_read_back_as_another_is_refused_with_advice() -> None:
    paid = make_dataclass("Paid", [("euros", int)])
    withdrawn = make_dataclass("Withdrawn", [("euros", int)])
    refunded = make_dataclass("Refunded", [("euros", int), ("reason", str | None, None)])
    for other in [withdrawn, refunded]:
        with pytest.raises(weir.InvalidPayload, match=f"as Paid, not as {other.__name__}; give each class of the union a tag"):
            codec_of(paid | other).encode(other(30))


def test_a_follower_can_pass_an_entry_of_another_type_and_end_at_a_members_exact_value(weir_client: weir.Client) -> None:
    def note(error: weir.InvalidPayload) -> None:
        seen.append(error.entry["kind"])

    async def follow() -> None:
        async for order in orders.follow(after="0", until={"paid": True}, on_invalid=note):
            seen.append(order.data.paid)

    seen = []
    orders = weir_client.stream("orders", Order)
    weir_client.append_all("orders", [{"paid": False}, {"kind": "new"}, {"paid": True}, {"paid": False}])
    for order in orders.follow(after="0", until={"paid": True}, on_invalid=note):
        seen.append(order.data.paid)
    asyncio.run(follow())
    assert seen == [False, "new", True] * 2
    with pytest.raises(ValueError, match="no field 'payed'"):
        orders.follow(until={"payed": True})


def test_an_entry_of_another_type_fails_alone_with_its_reason(weir_client: weir.Client) -> None:
    def store(jobs: list[weir.TypedJob[Order]]) -> None:
        stored.extend(job.data for job in jobs)
        worker.stop()

    def reject(_: weir.TypedJob[Order]) -> None:
        raise weir.Reject

    stored = []
    orders = weir_client.stream("orders", Order)
    orders.append(Order(text="7"))
    bad_id = weir_client.append("orders", {"count": "seven"})
    orders.append_all([Order(count=7)])
    worker = orders.group("g").declare(max_deliver=1).batch_worker(store, size=2, max_wait=3600)
    worker.run()
    assert stored == [Order(text="7"), Order(count=7)]
    assert "count: Input should be a valid integer" in next(iter(weir_client.follow("{orders}:dead", after="0")))["weir-reason"]
    with pytest.raises(weir.InvalidPayload) as invalid:
        list(orders.read())
    assert invalid.value.entry_id == bad_id

    orders.append(Order())
    work_until_empty(orders.group("g"), reject)
    assert weir_client.stream("{orders}:dead", Order).last().data == Order()


def test_a_missing_member_gets_its_default_although_the_schema_calls_it_required(weir_client: weir.Client) -> None:
    class Mail(pydantic.BaseModel, json_schema_serialization_defaults_required=True):
        to: str
        copies: int | None = 3

    weir_client.append("mails", {"to": "ann"})
    assert weir_client.stream("mails", Mail).last().data == Mail(to="ann", copies=3)
