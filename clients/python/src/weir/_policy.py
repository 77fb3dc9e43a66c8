"""The options of a group, to their messages."""

from collections.abc import Sequence
from typing import Literal, TypedDict

from ._entry import Seconds, ms
from ._selection import refuse_unset
from .v1 import groups_pb2


class Options(TypedDict, total=False):
    """Those of `XGROUP SETPOLICY`. 0 turns an option off. But a declaration never lowers `keep_outcomes`, and never turns it off."""

    ack_wait: Seconds
    backoff: Sequence[Seconds]
    max_deliver: int
    dead_letter: str
    protect: bool
    order_by: str
    max_pending: int
    jitter_percent: int
    fair_by: str
    per_key: int
    rate: tuple[int, Seconds] | Literal[0]
    max_backlog: int
    priority_by: str
    keep_outcomes: Seconds
    start_within: Seconds
    newest_wins: bool


# The options whose fields in the messages have other names.
_FIELDS = {
    "ack_wait": ["ack_wait_ms"],
    "backoff": ["backoff_ms"],
    "max_deliver": ["deliveries_max"],
    "dead_letter": ["dead_letter_stream"],
    "max_pending": ["pending_max"],
    "rate": ["rate_deliveries", "rate_window_ms"],
    "max_backlog": ["backlog_max"],
    "keep_outcomes": ["keep_outcomes_ms"],
    "start_within": ["start_within_ms"],
}


def policy_of(options: Options) -> groups_pb2.Policy:
    if unknown := options.keys() - Options.__optional_keys__:
        raise TypeError(f"unknown options: {', '.join(sorted(unknown))}")
    if options.get("keep_outcomes") is True:
        raise TypeError("`keep_outcomes` is the time for which they are kept, such as 3600 seconds")
    refuse_unset(options)
    rate = options.get("rate") or (0, 0)
    if isinstance(rate, int | float):
        raise TypeError("`rate` is a pair of jobs and seconds, such as (2, 1)")
    controls = groups_pb2.Controls(
        order_by=options.get("order_by"), pending_max=options.get("max_pending"), jitter_percent=options.get("jitter_percent")
    )
    deliveries, window = rate
    quotas = groups_pb2.Quotas(
        fair_by=options.get("fair_by"),
        per_key=options.get("per_key"),
        rate_deliveries=deliveries,
        rate_window_ms=ms("rate", window),
        backlog_max=options.get("max_backlog"),
    )
    job_options = groups_pb2.JobOptions(priority_by=options.get("priority_by"), keep_outcomes_ms=ms("keep_outcomes", options.get("keep_outcomes", 0)))
    policy = groups_pb2.Policy(
        ack_wait_ms=ms("ack_wait", options.get("ack_wait", 30)),
        backoff_ms=[ms("backoff", it) for it in options.get("backoff", ())],
        deliveries_max=options.get("max_deliver"),
        dead_letter_stream=options.get("dead_letter"),
        protect=options.get("protect", False),
        start_within_ms=ms("start_within", options["start_within"]) if "start_within" in options else None,
        # Unset, they accept what an operator has added.
        controls=controls if controls.ByteSize() else None,
        quotas=quotas if quotas.ByteSize() else None,
        job_options=job_options if job_options.ByteSize() else None,
    )
    if "newest_wins" in options:
        policy.newest_wins = options["newest_wins"]
    if not options.get("protect", True):
        policy.no_protect = True
    return policy


def patch_of(options: Options) -> groups_pb2.PolicyPatch:
    policy = policy_of(options)
    fields = [field for name in options for field in _FIELDS.get(name, [name])]
    return groups_pb2.PolicyPatch(options=[*fields, "no_protect"] if policy.no_protect else fields, policy=policy)
