"""The calls for scheduled entries."""

import secrets
from datetime import datetime
from typing import TypedDict

from ._entry import Fields, Seconds, field_messages, ms
from ._errors import UnknownOutcome
from ._job_names import job_request
from ._nodes import Call, Calls
from ._tracing import Tracing
from .v1 import streams_pb2

# How many seconds after the client's timeout an attempt may still take effect.
_LATE_WRITE = 60


class When(TypedDict, total=False):
    delay: Seconds
    at: datetime
    every: Seconds
    cron: str
    zone: str
    no_overlap: bool
    name: str
    replace: bool
    max_wait: Seconds
    request_id: str | None
    producer: str


def schedule(stream: str, fields: Fields, when: When, timeout: float, tracing: Tracing) -> Calls[str]:
    request = _request(stream, fields, when)
    call = Call(lambda node: node.streams.Schedule, request, _is_repeatable(request, timeout), may_share=True)
    try:
        with tracing.sending(stream, request):
            scheduled = yield call
    except UnknownOutcome as error:
        error.metadata |= {"producer": request.producer, "request_id": request.request_id} if request.request_id else {"name": request.name}
        raise
    return str(scheduled.name)


def unschedule(stream: str, name: str) -> Calls[bool]:
    request = streams_pb2.UnscheduleRequest(stream=stream, name=name)
    return bool((yield Call(lambda node: node.streams.Unschedule, request, repeatable=False, may_share=True)).existed)


def _request(stream: str, fields: Fields, when: When) -> streams_pb2.ScheduleRequest:
    if unknown := when.keys() - When.__optional_keys__:
        raise TypeError(f"unknown options: {', '.join(sorted(unknown))}")
    if len(when.keys() & {"delay", "at", "every", "cron"}) != 1 or ("zone" in when and "cron" not in when):
        raise TypeError("give one of delay, at, every and cron; zone goes with cron")
    if when.get("name") == "":
        raise ValueError("`name` can't be empty; leave it out to get one")
    if when.get("no_overlap") and not when.keys() & {"every", "cron"}:
        raise TypeError("no_overlap goes with every or cron")
    request = streams_pb2.ScheduleRequest(
        stream=stream, fields=field_messages(fields), name=when.get("name"), replace=when.get("replace", False)
    )
    if "max_wait" in when:
        # 0 would be no limit.
        request.wait_ms_max = max(ms("max_wait", when["max_wait"]), 1)
    if (request_id := when.get("request_id")) is not None:
        named = job_request(request_id, when.get("producer", "app"))
        request.producer, request.request_id = named.producer, named.request_id
    if "delay" in when:
        request.delay_ms = ms("delay", when["delay"])
    elif "at" in when:
        # `now()` and `utcnow()` both lack one, and mean different times.
        if not isinstance(when["at"], datetime) or when["at"].utcoffset() is None:
            raise ValueError("`at` needs a datetime with a time zone, as in datetime.now(UTC)")
        request.time_ms = ms("at", when["at"].timestamp())
    else:
        repeat = streams_pb2.Repeat(every_ms=ms("every", when.get("every", 0)), cron=when.get("cron"), zone=when.get("zone"))
        repeat.no_overlap = when.get("no_overlap", False)
        request.repeat.CopyFrom(repeat)
    # The others need the caller's name, and the node says so.
    if not (request.name or request.request_id or request.replace or request.HasField("repeat")):
        request.name = secrets.token_hex(16)
    return request


def _is_repeatable(request: streams_pb2.ScheduleRequest, timeout: float) -> bool:
    """A name is free again once its entry is due, and a late replacement would undo a newer one."""
    is_far = request.delay_ms >= (timeout + _LATE_WRITE) * 1000
    return bool(request.request_id) or (not request.replace and (request.HasField("repeat") or is_far))
