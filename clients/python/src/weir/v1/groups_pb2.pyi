from weir.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Action(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACTION_UNSPECIFIED: _ClassVar[Action]
    ACK: _ClassVar[Action]
    RETRY: _ClassVar[Action]
    EXTEND: _ClassVar[Action]
    DEAD_LETTER: _ClassVar[Action]
    RELEASE: _ClassVar[Action]
    SAVE: _ClassVar[Action]

class SettleResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTLE_RESULT_UNSPECIFIED: _ClassVar[SettleResult]
    SETTLED: _ClassVar[SettleResult]
    NOT_YOURS: _ClassVar[SettleResult]
    PARKED: _ClassVar[SettleResult]
    NOT_SAVED: _ClassVar[SettleResult]

class JobState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    JOB_STATE_UNSPECIFIED: _ClassVar[JobState]
    JOB_STATE_WAITING: _ClassVar[JobState]
    JOB_STATE_RUNNING: _ClassVar[JobState]
    JOB_STATE_RETRYING: _ClassVar[JobState]
    JOB_STATE_PARKED: _ClassVar[JobState]
    JOB_STATE_DONE: _ClassVar[JobState]
    JOB_STATE_DEAD: _ClassVar[JobState]
    JOB_STATE_CANCELLED: _ClassVar[JobState]
    JOB_STATE_UNKNOWN: _ClassVar[JobState]
    JOB_STATE_SCHEDULED: _ClassVar[JobState]
ACTION_UNSPECIFIED: Action
ACK: Action
RETRY: Action
EXTEND: Action
DEAD_LETTER: Action
RELEASE: Action
SAVE: Action
SETTLE_RESULT_UNSPECIFIED: SettleResult
SETTLED: SettleResult
NOT_YOURS: SettleResult
PARKED: SettleResult
NOT_SAVED: SettleResult
JOB_STATE_UNSPECIFIED: JobState
JOB_STATE_WAITING: JobState
JOB_STATE_RUNNING: JobState
JOB_STATE_RETRYING: JobState
JOB_STATE_PARKED: JobState
JOB_STATE_DONE: JobState
JOB_STATE_DEAD: JobState
JOB_STATE_CANCELLED: JobState
JOB_STATE_UNKNOWN: JobState
JOB_STATE_SCHEDULED: JobState

class Policy(_message.Message):
    __slots__ = ("ack_wait_ms", "backoff_ms", "deliveries_max", "dead_letter_stream", "dead_letter_stream_bytes", "protect", "controls", "quotas", "job_options", "no_protect", "start_within_ms", "newest_wins")
    ACK_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    BACKOFF_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_MAX_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_STREAM_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    PROTECT_FIELD_NUMBER: _ClassVar[int]
    CONTROLS_FIELD_NUMBER: _ClassVar[int]
    QUOTAS_FIELD_NUMBER: _ClassVar[int]
    JOB_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    NO_PROTECT_FIELD_NUMBER: _ClassVar[int]
    START_WITHIN_MS_FIELD_NUMBER: _ClassVar[int]
    NEWEST_WINS_FIELD_NUMBER: _ClassVar[int]
    ack_wait_ms: int
    backoff_ms: _containers.RepeatedScalarFieldContainer[int]
    deliveries_max: int
    dead_letter_stream: str
    dead_letter_stream_bytes: bytes
    protect: bool
    controls: Controls
    quotas: Quotas
    job_options: JobOptions
    no_protect: bool
    start_within_ms: int
    newest_wins: bool
    def __init__(self, ack_wait_ms: _Optional[int] = ..., backoff_ms: _Optional[_Iterable[int]] = ..., deliveries_max: _Optional[int] = ..., dead_letter_stream: _Optional[str] = ..., dead_letter_stream_bytes: _Optional[bytes] = ..., protect: bool = ..., controls: _Optional[_Union[Controls, _Mapping]] = ..., quotas: _Optional[_Union[Quotas, _Mapping]] = ..., job_options: _Optional[_Union[JobOptions, _Mapping]] = ..., no_protect: bool = ..., start_within_ms: _Optional[int] = ..., newest_wins: bool = ...) -> None: ...

class JobOptions(_message.Message):
    __slots__ = ("priority_by", "priority_by_bytes", "keep_outcomes_ms")
    PRIORITY_BY_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_BY_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEEP_OUTCOMES_MS_FIELD_NUMBER: _ClassVar[int]
    priority_by: str
    priority_by_bytes: bytes
    keep_outcomes_ms: int
    def __init__(self, priority_by: _Optional[str] = ..., priority_by_bytes: _Optional[bytes] = ..., keep_outcomes_ms: _Optional[int] = ...) -> None: ...

class Quotas(_message.Message):
    __slots__ = ("fair_by", "fair_by_bytes", "per_key", "rate_deliveries", "rate_window_ms", "backlog_max")
    FAIR_BY_FIELD_NUMBER: _ClassVar[int]
    FAIR_BY_BYTES_FIELD_NUMBER: _ClassVar[int]
    PER_KEY_FIELD_NUMBER: _ClassVar[int]
    RATE_DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    RATE_WINDOW_MS_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_MAX_FIELD_NUMBER: _ClassVar[int]
    fair_by: str
    fair_by_bytes: bytes
    per_key: int
    rate_deliveries: int
    rate_window_ms: int
    backlog_max: int
    def __init__(self, fair_by: _Optional[str] = ..., fair_by_bytes: _Optional[bytes] = ..., per_key: _Optional[int] = ..., rate_deliveries: _Optional[int] = ..., rate_window_ms: _Optional[int] = ..., backlog_max: _Optional[int] = ...) -> None: ...

class Controls(_message.Message):
    __slots__ = ("order_by", "order_by_bytes", "pending_max", "jitter_percent")
    ORDER_BY_FIELD_NUMBER: _ClassVar[int]
    ORDER_BY_BYTES_FIELD_NUMBER: _ClassVar[int]
    PENDING_MAX_FIELD_NUMBER: _ClassVar[int]
    JITTER_PERCENT_FIELD_NUMBER: _ClassVar[int]
    order_by: str
    order_by_bytes: bytes
    pending_max: int
    jitter_percent: int
    def __init__(self, order_by: _Optional[str] = ..., order_by_bytes: _Optional[bytes] = ..., pending_max: _Optional[int] = ..., jitter_percent: _Optional[int] = ...) -> None: ...

class Holds(_message.Message):
    __slots__ = ("paused", "pause_left_ms", "blocked_count", "blocking_keys", "keys_in_line", "rate_wait_ms", "backlog", "backlog_full", "largest_keys", "pending_full", "no_worker", "oldest_unacknowledged_id", "blocked_by_level")
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    PAUSE_LEFT_MS_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_COUNT_FIELD_NUMBER: _ClassVar[int]
    BLOCKING_KEYS_FIELD_NUMBER: _ClassVar[int]
    KEYS_IN_LINE_FIELD_NUMBER: _ClassVar[int]
    RATE_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FIELD_NUMBER: _ClassVar[int]
    BACKLOG_FULL_FIELD_NUMBER: _ClassVar[int]
    LARGEST_KEYS_FIELD_NUMBER: _ClassVar[int]
    PENDING_FULL_FIELD_NUMBER: _ClassVar[int]
    NO_WORKER_FIELD_NUMBER: _ClassVar[int]
    OLDEST_UNACKNOWLEDGED_ID_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_BY_LEVEL_FIELD_NUMBER: _ClassVar[int]
    paused: bool
    pause_left_ms: int
    blocked_count: int
    blocking_keys: _containers.RepeatedCompositeFieldContainer[BlockingKey]
    keys_in_line: int
    rate_wait_ms: int
    backlog: int
    backlog_full: bool
    largest_keys: _containers.RepeatedCompositeFieldContainer[KeyBacklog]
    pending_full: bool
    no_worker: bool
    oldest_unacknowledged_id: _types_pb2.EntryId
    blocked_by_level: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, paused: bool = ..., pause_left_ms: _Optional[int] = ..., blocked_count: _Optional[int] = ..., blocking_keys: _Optional[_Iterable[_Union[BlockingKey, _Mapping]]] = ..., keys_in_line: _Optional[int] = ..., rate_wait_ms: _Optional[int] = ..., backlog: _Optional[int] = ..., backlog_full: bool = ..., largest_keys: _Optional[_Iterable[_Union[KeyBacklog, _Mapping]]] = ..., pending_full: bool = ..., no_worker: bool = ..., oldest_unacknowledged_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., blocked_by_level: _Optional[_Iterable[int]] = ...) -> None: ...

class KeyBacklog(_message.Message):
    __slots__ = ("value", "value_bytes", "blocked_count", "pending_count")
    VALUE_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_COUNT_FIELD_NUMBER: _ClassVar[int]
    PENDING_COUNT_FIELD_NUMBER: _ClassVar[int]
    value: str
    value_bytes: bytes
    blocked_count: int
    pending_count: int
    def __init__(self, value: _Optional[str] = ..., value_bytes: _Optional[bytes] = ..., blocked_count: _Optional[int] = ..., pending_count: _Optional[int] = ...) -> None: ...

class BlockingKey(_message.Message):
    __slots__ = ("value", "value_bytes", "pending_id", "blocked_count")
    VALUE_FIELD_NUMBER: _ClassVar[int]
    VALUE_BYTES_FIELD_NUMBER: _ClassVar[int]
    PENDING_ID_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_COUNT_FIELD_NUMBER: _ClassVar[int]
    value: str
    value_bytes: bytes
    pending_id: _types_pb2.EntryId
    blocked_count: int
    def __init__(self, value: _Optional[str] = ..., value_bytes: _Optional[bytes] = ..., pending_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., blocked_count: _Optional[int] = ...) -> None: ...

class Position(_message.Message):
    __slots__ = ("start", "end", "after", "time_ms")
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    start: bool
    end: bool
    after: _types_pb2.EntryId
    time_ms: int
    def __init__(self, start: bool = ..., end: bool = ..., after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., time_ms: _Optional[int] = ...) -> None: ...

class Group(_message.Message):
    __slots__ = ("name", "name_bytes", "policy", "consumers_count", "pending_count", "lag", "last_delivered_id", "dead_letters_count", "dead_letter_blocked", "lost_count", "stream", "stream_bytes", "holds", "own_dead_letters_count")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_BYTES_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_COUNT_FIELD_NUMBER: _ClassVar[int]
    PENDING_COUNT_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    LAST_DELIVERED_ID_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_COUNT_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTER_BLOCKED_FIELD_NUMBER: _ClassVar[int]
    LOST_COUNT_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    HOLDS_FIELD_NUMBER: _ClassVar[int]
    OWN_DEAD_LETTERS_COUNT_FIELD_NUMBER: _ClassVar[int]
    name: str
    name_bytes: bytes
    policy: Policy
    consumers_count: int
    pending_count: int
    lag: int
    last_delivered_id: _types_pb2.EntryId
    dead_letters_count: int
    dead_letter_blocked: bool
    lost_count: int
    stream: str
    stream_bytes: bytes
    holds: Holds
    own_dead_letters_count: int
    def __init__(self, name: _Optional[str] = ..., name_bytes: _Optional[bytes] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., consumers_count: _Optional[int] = ..., pending_count: _Optional[int] = ..., lag: _Optional[int] = ..., last_delivered_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., dead_letters_count: _Optional[int] = ..., dead_letter_blocked: bool = ..., lost_count: _Optional[int] = ..., stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., holds: _Optional[_Union[Holds, _Mapping]] = ..., own_dead_letters_count: _Optional[int] = ...) -> None: ...

class CreateGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "policy", "position")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    policy: Policy
    position: Position
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., position: _Optional[_Union[Position, _Mapping]] = ...) -> None: ...

class CreateGroupResponse(_message.Message):
    __slots__ = ("created",)
    CREATED_FIELD_NUMBER: _ClassVar[int]
    created: bool
    def __init__(self, created: bool = ...) -> None: ...

class DeclareGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "patch", "position", "keep_finished_ms")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    PATCH_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    KEEP_FINISHED_MS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    patch: PolicyPatch
    position: Position
    keep_finished_ms: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., patch: _Optional[_Union[PolicyPatch, _Mapping]] = ..., position: _Optional[_Union[Position, _Mapping]] = ..., keep_finished_ms: _Optional[int] = ...) -> None: ...

class DeclareGroupResponse(_message.Message):
    __slots__ = ("created", "warnings")
    CREATED_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    created: bool
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, created: bool = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class UpdateGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "policy", "remove_policy", "patch")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    REMOVE_POLICY_FIELD_NUMBER: _ClassVar[int]
    PATCH_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    policy: Policy
    remove_policy: bool
    patch: PolicyPatch
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., remove_policy: bool = ..., patch: _Optional[_Union[PolicyPatch, _Mapping]] = ...) -> None: ...

class PolicyPatch(_message.Message):
    __slots__ = ("options", "policy")
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    options: _containers.RepeatedScalarFieldContainer[str]
    policy: Policy
    def __init__(self, options: _Optional[_Iterable[str]] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ...) -> None: ...

class UpdateGroupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ...) -> None: ...

class ListGroupsRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "page_size", "page_token", "all_streams")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    ALL_STREAMS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    page_size: int
    page_token: bytes
    all_streams: bool
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ..., all_streams: bool = ...) -> None: ...

class ListGroupsResponse(_message.Message):
    __slots__ = ("groups", "next_page_token")
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedCompositeFieldContainer[Group]
    next_page_token: bytes
    def __init__(self, groups: _Optional[_Iterable[_Union[Group, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class DeleteGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ...) -> None: ...

class DeleteGroupResponse(_message.Message):
    __slots__ = ("existed",)
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    def __init__(self, existed: bool = ...) -> None: ...

class SeekGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "position")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    position: Position
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., position: _Optional[_Union[Position, _Mapping]] = ...) -> None: ...

class SeekGroupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PauseGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "duration_ms")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    duration_ms: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., duration_ms: _Optional[int] = ...) -> None: ...

class PauseGroupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ResumeGroupRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ...) -> None: ...

class ResumeGroupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetHoldsRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "keys_max")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    KEYS_MAX_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    keys_max: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., keys_max: _Optional[int] = ...) -> None: ...

class Delivery(_message.Message):
    __slots__ = ("entry", "token", "deliveries", "saved")
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    SAVED_FIELD_NUMBER: _ClassVar[int]
    entry: _types_pb2.Entry
    token: str
    deliveries: int
    saved: bytes
    def __init__(self, entry: _Optional[_Union[_types_pb2.Entry, _Mapping]] = ..., token: _Optional[str] = ..., deliveries: _Optional[int] = ..., saved: _Optional[bytes] = ...) -> None: ...

class FetchRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "consumer", "entries_max", "bytes_max", "wait_ms", "message_bytes_max")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_MAX_FIELD_NUMBER: _ClassVar[int]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    consumer: str
    entries_max: int
    bytes_max: int
    wait_ms: int
    message_bytes_max: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., consumer: _Optional[str] = ..., entries_max: _Optional[int] = ..., bytes_max: _Optional[int] = ..., wait_ms: _Optional[int] = ..., message_bytes_max: _Optional[int] = ...) -> None: ...

class FetchResponse(_message.Message):
    __slots__ = ("deliveries", "ack_wait_ms", "retry_rules")
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    ACK_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    RETRY_RULES_FIELD_NUMBER: _ClassVar[int]
    deliveries: _containers.RepeatedCompositeFieldContainer[Delivery]
    ack_wait_ms: int
    retry_rules: RetryRules
    def __init__(self, deliveries: _Optional[_Iterable[_Union[Delivery, _Mapping]]] = ..., ack_wait_ms: _Optional[int] = ..., retry_rules: _Optional[_Union[RetryRules, _Mapping]] = ...) -> None: ...

class RetryRules(_message.Message):
    __slots__ = ("has_backoff", "deliveries_max", "jitter_percent", "is_ordered", "result_bytes_max")
    HAS_BACKOFF_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_MAX_FIELD_NUMBER: _ClassVar[int]
    JITTER_PERCENT_FIELD_NUMBER: _ClassVar[int]
    IS_ORDERED_FIELD_NUMBER: _ClassVar[int]
    RESULT_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    has_backoff: bool
    deliveries_max: int
    jitter_percent: int
    is_ordered: bool
    result_bytes_max: int
    def __init__(self, has_backoff: bool = ..., deliveries_max: _Optional[int] = ..., jitter_percent: _Optional[int] = ..., is_ordered: bool = ..., result_bytes_max: _Optional[int] = ...) -> None: ...

class Settlement(_message.Message):
    __slots__ = ("token", "action", "delay_ms", "reason", "result", "result_dropped", "saved", "save_number")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_DROPPED_FIELD_NUMBER: _ClassVar[int]
    SAVED_FIELD_NUMBER: _ClassVar[int]
    SAVE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    token: str
    action: Action
    delay_ms: int
    reason: str
    result: bytes
    result_dropped: bool
    saved: bytes
    save_number: int
    def __init__(self, token: _Optional[str] = ..., action: _Optional[_Union[Action, str]] = ..., delay_ms: _Optional[int] = ..., reason: _Optional[str] = ..., result: _Optional[bytes] = ..., result_dropped: bool = ..., saved: _Optional[bytes] = ..., save_number: _Optional[int] = ...) -> None: ...

class SettleRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "settlements")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    SETTLEMENTS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    settlements: _containers.RepeatedCompositeFieldContainer[Settlement]
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., settlements: _Optional[_Iterable[_Union[Settlement, _Mapping]]] = ...) -> None: ...

class SettleResponse(_message.Message):
    __slots__ = ("results",)
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedScalarFieldContainer[SettleResult]
    def __init__(self, results: _Optional[_Iterable[_Union[SettleResult, str]]] = ...) -> None: ...

class ConsumeRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "consumer", "credit_entries", "credit_bytes", "settlements", "message_bytes_max", "stop", "heartbeat_ms", "watch_tokens", "held_tokens")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    CREDIT_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    CREDIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    SETTLEMENTS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    STOP_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    WATCH_TOKENS_FIELD_NUMBER: _ClassVar[int]
    HELD_TOKENS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    consumer: str
    credit_entries: int
    credit_bytes: int
    settlements: _containers.RepeatedCompositeFieldContainer[Settlement]
    message_bytes_max: int
    stop: bool
    heartbeat_ms: int
    watch_tokens: bool
    held_tokens: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., consumer: _Optional[str] = ..., credit_entries: _Optional[int] = ..., credit_bytes: _Optional[int] = ..., settlements: _Optional[_Iterable[_Union[Settlement, _Mapping]]] = ..., message_bytes_max: _Optional[int] = ..., stop: bool = ..., heartbeat_ms: _Optional[int] = ..., watch_tokens: bool = ..., held_tokens: _Optional[_Iterable[str]] = ...) -> None: ...

class ConsumeResponse(_message.Message):
    __slots__ = ("deliveries", "ack_wait_ms", "results", "can_stop", "stopped", "retry_rules", "heartbeat_ms", "revoked_tokens", "leader", "saved_bytes_max")
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    ACK_WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    CAN_STOP_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    RETRY_RULES_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    REVOKED_TOKENS_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    SAVED_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    deliveries: _containers.RepeatedCompositeFieldContainer[Delivery]
    ack_wait_ms: int
    results: _containers.RepeatedScalarFieldContainer[SettleResult]
    can_stop: bool
    stopped: bool
    retry_rules: RetryRules
    heartbeat_ms: int
    revoked_tokens: _containers.RepeatedScalarFieldContainer[str]
    leader: _types_pb2.Leader
    saved_bytes_max: int
    def __init__(self, deliveries: _Optional[_Iterable[_Union[Delivery, _Mapping]]] = ..., ack_wait_ms: _Optional[int] = ..., results: _Optional[_Iterable[_Union[SettleResult, str]]] = ..., can_stop: bool = ..., stopped: bool = ..., retry_rules: _Optional[_Union[RetryRules, _Mapping]] = ..., heartbeat_ms: _Optional[int] = ..., revoked_tokens: _Optional[_Iterable[str]] = ..., leader: _Optional[_Union[_types_pb2.Leader, _Mapping]] = ..., saved_bytes_max: _Optional[int] = ...) -> None: ...

class ListPendingRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "consumer", "idle_ms_min", "page_size", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_MIN_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    consumer: str
    idle_ms_min: int
    page_size: int
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., consumer: _Optional[str] = ..., idle_ms_min: _Optional[int] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ListPendingResponse(_message.Message):
    __slots__ = ("entries", "next_page_token")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[PendingEntry]
    next_page_token: bytes
    def __init__(self, entries: _Optional[_Iterable[_Union[PendingEntry, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class PendingEntry(_message.Message):
    __slots__ = ("id", "consumer", "consumer_bytes", "idle_ms", "deliveries", "reason")
    ID_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    id: _types_pb2.EntryId
    consumer: str
    consumer_bytes: bytes
    idle_ms: int
    deliveries: int
    reason: str
    def __init__(self, id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., consumer: _Optional[str] = ..., consumer_bytes: _Optional[bytes] = ..., idle_ms: _Optional[int] = ..., deliveries: _Optional[int] = ..., reason: _Optional[str] = ...) -> None: ...

class RequeueRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "ids", "cancelled")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    cancelled: CancelledRuns
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ..., cancelled: _Optional[_Union[CancelledRuns, _Mapping]] = ...) -> None: ...

class CancelledRuns(_message.Message):
    __slots__ = ("consumer", "idle_ms")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    consumer: bytes
    idle_ms: int
    def __init__(self, consumer: _Optional[bytes] = ..., idle_ms: _Optional[int] = ...) -> None: ...

class RequeueResponse(_message.Message):
    __slots__ = ("requeued", "freed")
    REQUEUED_FIELD_NUMBER: _ClassVar[int]
    FREED_FIELD_NUMBER: _ClassVar[int]
    requeued: int
    freed: int
    def __init__(self, requeued: _Optional[int] = ..., freed: _Optional[int] = ...) -> None: ...

class RedriveRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "ids", "all", "add_missing", "page_token", "selection", "afresh")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    ALL_FIELD_NUMBER: _ClassVar[int]
    ADD_MISSING_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    SELECTION_FIELD_NUMBER: _ClassVar[int]
    AFRESH_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    all: bool
    add_missing: bool
    page_token: bytes
    selection: Selection
    afresh: bool
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ..., all: bool = ..., add_missing: bool = ..., page_token: _Optional[bytes] = ..., selection: _Optional[_Union[Selection, _Mapping]] = ..., afresh: bool = ...) -> None: ...

class RedriveResponse(_message.Message):
    __slots__ = ("redriven", "kept", "next_page_token")
    REDRIVEN_FIELD_NUMBER: _ClassVar[int]
    KEPT_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    redriven: int
    kept: int
    next_page_token: bytes
    def __init__(self, redriven: _Optional[int] = ..., kept: _Optional[int] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class Job(_message.Message):
    __slots__ = ("id", "state", "keeps_outcomes", "waits_for", "blocking_id", "consumer", "deliveries", "due_in_ms", "reason", "result", "result_dropped", "ended_ms", "snoozed", "saved", "version", "scheduled_name")
    ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    KEEPS_OUTCOMES_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    BLOCKING_ID_FIELD_NUMBER: _ClassVar[int]
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    DUE_IN_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    RESULT_DROPPED_FIELD_NUMBER: _ClassVar[int]
    ENDED_MS_FIELD_NUMBER: _ClassVar[int]
    SNOOZED_FIELD_NUMBER: _ClassVar[int]
    SAVED_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_NAME_FIELD_NUMBER: _ClassVar[int]
    id: _types_pb2.EntryId
    state: JobState
    keeps_outcomes: bool
    waits_for: str
    blocking_id: _types_pb2.EntryId
    consumer: str
    deliveries: int
    due_in_ms: int
    reason: str
    result: bytes
    result_dropped: bool
    ended_ms: int
    snoozed: bool
    saved: bytes
    version: int
    scheduled_name: str
    def __init__(self, id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., state: _Optional[_Union[JobState, str]] = ..., keeps_outcomes: bool = ..., waits_for: _Optional[str] = ..., blocking_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., consumer: _Optional[str] = ..., deliveries: _Optional[int] = ..., due_in_ms: _Optional[int] = ..., reason: _Optional[str] = ..., result: _Optional[bytes] = ..., result_dropped: bool = ..., ended_ms: _Optional[int] = ..., snoozed: bool = ..., saved: _Optional[bytes] = ..., version: _Optional[int] = ..., scheduled_name: _Optional[str] = ...) -> None: ...

class JobRequest(_message.Message):
    __slots__ = ("producer", "request_id")
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    producer: str
    request_id: str
    def __init__(self, producer: _Optional[str] = ..., request_id: _Optional[str] = ...) -> None: ...

class GetJobsRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "ids", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    request: JobRequest
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ..., request: _Optional[_Union[JobRequest, _Mapping]] = ...) -> None: ...

class GetJobsResponse(_message.Message):
    __slots__ = ("jobs",)
    JOBS_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[Job]
    def __init__(self, jobs: _Optional[_Iterable[_Union[Job, _Mapping]]] = ...) -> None: ...

class WaitForJobRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "id", "wait_ms", "request", "seen_version")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    SEEN_VERSION_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    id: _types_pb2.EntryId
    wait_ms: int
    request: JobRequest
    seen_version: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., wait_ms: _Optional[int] = ..., request: _Optional[_Union[JobRequest, _Mapping]] = ..., seen_version: _Optional[int] = ...) -> None: ...

class CancelJobRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "id", "reason", "request")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    id: _types_pb2.EntryId
    reason: str
    request: JobRequest
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., reason: _Optional[str] = ..., request: _Optional[_Union[JobRequest, _Mapping]] = ...) -> None: ...

class Selection(_message.Message):
    __slots__ = ("after", "end", "filter", "having", "state")
    AFTER_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    HAVING_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    after: _types_pb2.EntryId
    end: _types_pb2.EntryId
    filter: str
    having: str
    state: str
    def __init__(self, after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., end: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., filter: _Optional[str] = ..., having: _Optional[str] = ..., state: _Optional[str] = ...) -> None: ...

class ListJobsRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "selection", "page_size", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    SELECTION_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    selection: Selection
    page_size: int
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., selection: _Optional[_Union[Selection, _Mapping]] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ListJobsResponse(_message.Message):
    __slots__ = ("jobs", "next_page_token")
    JOBS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[ListedJob]
    next_page_token: bytes
    def __init__(self, jobs: _Optional[_Iterable[_Union[ListedJob, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class ListedJob(_message.Message):
    __slots__ = ("job", "entry")
    JOB_FIELD_NUMBER: _ClassVar[int]
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    job: Job
    entry: _types_pb2.Entry
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ..., entry: _Optional[_Union[_types_pb2.Entry, _Mapping]] = ...) -> None: ...

class CancelJobsRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "group", "group_bytes", "selection", "reason", "dry_run", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    SELECTION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    selection: Selection
    reason: str
    dry_run: bool
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., selection: _Optional[_Union[Selection, _Mapping]] = ..., reason: _Optional[str] = ..., dry_run: bool = ..., page_token: _Optional[bytes] = ...) -> None: ...

class CancelJobsResponse(_message.Message):
    __slots__ = ("cancelled", "next_page_token", "first_page_token")
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    FIRST_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    cancelled: int
    next_page_token: bytes
    first_page_token: bytes
    def __init__(self, cancelled: _Optional[int] = ..., next_page_token: _Optional[bytes] = ..., first_page_token: _Optional[bytes] = ...) -> None: ...
