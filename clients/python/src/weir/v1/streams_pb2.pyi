from weir.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class AppendRequest(_message.Message):
    __slots__ = ("stream", "stream_text", "fields", "fields_text", "exact_id", "ms", "must_exist", "trim", "last_id", "producer", "request_id", "answered", "follows", "first_wins")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_TEXT_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FIELDS_TEXT_FIELD_NUMBER: _ClassVar[int]
    EXACT_ID_FIELD_NUMBER: _ClassVar[int]
    MS_FIELD_NUMBER: _ClassVar[int]
    MUST_EXIST_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_FIELD_NUMBER: _ClassVar[int]
    FOLLOWS_FIELD_NUMBER: _ClassVar[int]
    FIRST_WINS_FIELD_NUMBER: _ClassVar[int]
    stream: bytes
    stream_text: str
    fields: _containers.RepeatedCompositeFieldContainer[_types_pb2.Field]
    fields_text: _containers.RepeatedCompositeFieldContainer[TextField]
    exact_id: _types_pb2.EntryId
    ms: int
    must_exist: bool
    trim: Trim
    last_id: _types_pb2.EntryId
    producer: str
    request_id: str
    answered: int
    follows: int
    first_wins: bool
    def __init__(self, stream: _Optional[bytes] = ..., stream_text: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[_types_pb2.Field, _Mapping]]] = ..., fields_text: _Optional[_Iterable[_Union[TextField, _Mapping]]] = ..., exact_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., ms: _Optional[int] = ..., must_exist: bool = ..., trim: _Optional[_Union[Trim, _Mapping]] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., producer: _Optional[str] = ..., request_id: _Optional[str] = ..., answered: _Optional[int] = ..., follows: _Optional[int] = ..., first_wins: bool = ...) -> None: ...

class TextField(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class Trim(_message.Message):
    __slots__ = ("newest", "approximate", "limit")
    NEWEST_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    APPROXIMATE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    newest: int
    approximate: bool
    limit: int
    def __init__(self, newest: _Optional[int] = ..., approximate: bool = ..., limit: _Optional[int] = ..., **kwargs) -> None: ...

class AppendResponse(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: _types_pb2.EntryId
    def __init__(self, id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class AppendManyRequest(_message.Message):
    __slots__ = ("appends",)
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    appends: _containers.RepeatedCompositeFieldContainer[AppendRequest]
    def __init__(self, appends: _Optional[_Iterable[_Union[AppendRequest, _Mapping]]] = ...) -> None: ...

class AppendManyResponse(_message.Message):
    __slots__ = ("results", "leaders")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[AppendResult]
    leaders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Leader]
    def __init__(self, results: _Optional[_Iterable[_Union[AppendResult, _Mapping]]] = ..., leaders: _Optional[_Iterable[_Union[_types_pb2.Leader, _Mapping]]] = ...) -> None: ...

class AppendResult(_message.Message):
    __slots__ = ("appended", "failure")
    APPENDED_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    appended: AppendResponse
    failure: Failure
    def __init__(self, appended: _Optional[_Union[AppendResponse, _Mapping]] = ..., failure: _Optional[_Union[Failure, _Mapping]] = ...) -> None: ...

class Failure(_message.Message):
    __slots__ = ("code", "message", "reason", "metadata")
    class MetadataEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    METADATA_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    reason: str
    metadata: _containers.ScalarMap[str, str]
    def __init__(self, code: _Optional[int] = ..., message: _Optional[str] = ..., reason: _Optional[str] = ..., metadata: _Optional[_Mapping[str, str]] = ...) -> None: ...

class NewEntry(_message.Message):
    __slots__ = ("fields", "fields_text")
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FIELDS_TEXT_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedCompositeFieldContainer[_types_pb2.Field]
    fields_text: _containers.RepeatedCompositeFieldContainer[TextField]
    def __init__(self, fields: _Optional[_Iterable[_Union[_types_pb2.Field, _Mapping]]] = ..., fields_text: _Optional[_Iterable[_Union[TextField, _Mapping]]] = ...) -> None: ...

class AppendAllRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "entries", "last_id", "producer", "request_id", "answered", "first_wins")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    ANSWERED_FIELD_NUMBER: _ClassVar[int]
    FIRST_WINS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    entries: _containers.RepeatedCompositeFieldContainer[NewEntry]
    last_id: _types_pb2.EntryId
    producer: str
    request_id: str
    answered: int
    first_wins: bool
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., entries: _Optional[_Iterable[_Union[NewEntry, _Mapping]]] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., producer: _Optional[str] = ..., request_id: _Optional[str] = ..., answered: _Optional[int] = ..., first_wins: bool = ...) -> None: ...

class AppendAllResponse(_message.Message):
    __slots__ = ("ids",)
    IDS_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    def __init__(self, ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ...) -> None: ...

class ScheduleRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "fields", "fields_text", "delay_ms", "time_ms", "repeat", "name", "name_bytes", "replace", "wait_ms_max", "producer", "request_id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    FIELDS_TEXT_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    REPEAT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_BYTES_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_MAX_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    fields: _containers.RepeatedCompositeFieldContainer[_types_pb2.Field]
    fields_text: _containers.RepeatedCompositeFieldContainer[TextField]
    delay_ms: int
    time_ms: int
    repeat: Repeat
    name: str
    name_bytes: bytes
    replace: bool
    wait_ms_max: int
    producer: str
    request_id: str
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., fields: _Optional[_Iterable[_Union[_types_pb2.Field, _Mapping]]] = ..., fields_text: _Optional[_Iterable[_Union[TextField, _Mapping]]] = ..., delay_ms: _Optional[int] = ..., time_ms: _Optional[int] = ..., repeat: _Optional[_Union[Repeat, _Mapping]] = ..., name: _Optional[str] = ..., name_bytes: _Optional[bytes] = ..., replace: bool = ..., wait_ms_max: _Optional[int] = ..., producer: _Optional[str] = ..., request_id: _Optional[str] = ...) -> None: ...

class Repeat(_message.Message):
    __slots__ = ("every_ms", "cron", "zone", "no_overlap")
    EVERY_MS_FIELD_NUMBER: _ClassVar[int]
    CRON_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    NO_OVERLAP_FIELD_NUMBER: _ClassVar[int]
    every_ms: int
    cron: str
    zone: str
    no_overlap: bool
    def __init__(self, every_ms: _Optional[int] = ..., cron: _Optional[str] = ..., zone: _Optional[str] = ..., no_overlap: bool = ...) -> None: ...

class ScheduleResponse(_message.Message):
    __slots__ = ("name", "name_bytes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_BYTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    name_bytes: bytes
    def __init__(self, name: _Optional[str] = ..., name_bytes: _Optional[bytes] = ...) -> None: ...

class UnscheduleRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "name", "name_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    name: str
    name_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., name: _Optional[str] = ..., name_bytes: _Optional[bytes] = ...) -> None: ...

class UnscheduleResponse(_message.Message):
    __slots__ = ("existed",)
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    def __init__(self, existed: bool = ...) -> None: ...

class ListScheduledRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "page_size", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    page_size: int
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ListScheduledResponse(_message.Message):
    __slots__ = ("entries", "next_page_token", "scheduled_count")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_COUNT_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[ScheduledEntry]
    next_page_token: bytes
    scheduled_count: int
    def __init__(self, entries: _Optional[_Iterable[_Union[ScheduledEntry, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ..., scheduled_count: _Optional[int] = ...) -> None: ...

class ScheduledEntry(_message.Message):
    __slots__ = ("name", "name_bytes", "due_ms", "fields", "repeat", "skipped_count")
    NAME_FIELD_NUMBER: _ClassVar[int]
    NAME_BYTES_FIELD_NUMBER: _ClassVar[int]
    DUE_MS_FIELD_NUMBER: _ClassVar[int]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    REPEAT_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_COUNT_FIELD_NUMBER: _ClassVar[int]
    name: str
    name_bytes: bytes
    due_ms: int
    fields: _containers.RepeatedCompositeFieldContainer[_types_pb2.Field]
    repeat: Repeat
    skipped_count: int
    def __init__(self, name: _Optional[str] = ..., name_bytes: _Optional[bytes] = ..., due_ms: _Optional[int] = ..., fields: _Optional[_Iterable[_Union[_types_pb2.Field, _Mapping]]] = ..., repeat: _Optional[_Union[Repeat, _Mapping]] = ..., skipped_count: _Optional[int] = ...) -> None: ...

class RangeRequest(_message.Message):
    __slots__ = ("stream", "stream_text", "start", "end", "limit", "reverse", "message_bytes_max", "after", "filter", "allow_empty_pages", "having", "end_at_last", "report_position_lost")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_TEXT_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    ALLOW_EMPTY_PAGES_FIELD_NUMBER: _ClassVar[int]
    HAVING_FIELD_NUMBER: _ClassVar[int]
    END_AT_LAST_FIELD_NUMBER: _ClassVar[int]
    REPORT_POSITION_LOST_FIELD_NUMBER: _ClassVar[int]
    stream: bytes
    stream_text: str
    start: _types_pb2.EntryId
    end: _types_pb2.EntryId
    limit: int
    reverse: bool
    message_bytes_max: int
    after: _types_pb2.EntryId
    filter: str
    allow_empty_pages: bool
    having: str
    end_at_last: bool
    report_position_lost: bool
    def __init__(self, stream: _Optional[bytes] = ..., stream_text: _Optional[str] = ..., start: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., end: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., limit: _Optional[int] = ..., reverse: bool = ..., message_bytes_max: _Optional[int] = ..., after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., filter: _Optional[str] = ..., allow_empty_pages: bool = ..., having: _Optional[str] = ..., end_at_last: bool = ..., report_position_lost: bool = ...) -> None: ...

class RangeResponse(_message.Message):
    __slots__ = ("entries", "trimmed_id", "examined", "end", "knows_options", "position_lost")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_ID_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    KNOWS_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    POSITION_LOST_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[_types_pb2.Entry]
    trimmed_id: _types_pb2.EntryId
    examined: Examined
    end: _types_pb2.EntryId
    knows_options: bool
    position_lost: PositionLost
    def __init__(self, entries: _Optional[_Iterable[_Union[_types_pb2.Entry, _Mapping]]] = ..., trimmed_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., examined: _Optional[_Union[Examined, _Mapping]] = ..., end: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., knows_options: bool = ..., position_lost: _Optional[_Union[PositionLost, _Mapping]] = ...) -> None: ...

class Examined(_message.Message):
    __slots__ = ("count", "last_id")
    COUNT_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    count: int
    last_id: _types_pb2.EntryId
    def __init__(self, count: _Optional[int] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class TailRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "after", "message_bytes_max", "filter", "having", "until", "report_caught_up", "heartbeat_ms")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    HAVING_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    REPORT_CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    after: _types_pb2.EntryId
    message_bytes_max: int
    filter: str
    having: str
    until: str
    report_caught_up: bool
    heartbeat_ms: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., message_bytes_max: _Optional[int] = ..., filter: _Optional[str] = ..., having: _Optional[str] = ..., until: _Optional[str] = ..., report_caught_up: bool = ..., heartbeat_ms: _Optional[int] = ...) -> None: ...

class TailResponse(_message.Message):
    __slots__ = ("entries", "after", "trimmed_id", "examined", "position_lost", "caught_up", "ended", "knows_options", "heartbeat_ms")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    TRIMMED_ID_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    POSITION_LOST_FIELD_NUMBER: _ClassVar[int]
    CAUGHT_UP_FIELD_NUMBER: _ClassVar[int]
    ENDED_FIELD_NUMBER: _ClassVar[int]
    KNOWS_OPTIONS_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    entries: _containers.RepeatedCompositeFieldContainer[_types_pb2.Entry]
    after: _types_pb2.EntryId
    trimmed_id: _types_pb2.EntryId
    examined: Examined
    position_lost: PositionLost
    caught_up: bool
    ended: bool
    knows_options: bool
    heartbeat_ms: int
    def __init__(self, entries: _Optional[_Iterable[_Union[_types_pb2.Entry, _Mapping]]] = ..., after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., trimmed_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., examined: _Optional[_Union[Examined, _Mapping]] = ..., position_lost: _Optional[_Union[PositionLost, _Mapping]] = ..., caught_up: bool = ..., ended: bool = ..., knows_options: bool = ..., heartbeat_ms: _Optional[int] = ...) -> None: ...

class DescribeRequest(_message.Message):
    __slots__ = ("stream", "stream_text")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_TEXT_FIELD_NUMBER: _ClassVar[int]
    stream: bytes
    stream_text: str
    def __init__(self, stream: _Optional[bytes] = ..., stream_text: _Optional[str] = ...) -> None: ...

class DescribeResponse(_message.Message):
    __slots__ = ("length", "entries_added", "first_id", "last_id", "max_deleted_id", "groups", "shard", "producer_ids_dropped")
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_ADDED_FIELD_NUMBER: _ClassVar[int]
    FIRST_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_DELETED_ID_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_IDS_DROPPED_FIELD_NUMBER: _ClassVar[int]
    length: int
    entries_added: int
    first_id: _types_pb2.EntryId
    last_id: _types_pb2.EntryId
    max_deleted_id: _types_pb2.EntryId
    groups: _containers.RepeatedCompositeFieldContainer[GroupDescription]
    shard: int
    producer_ids_dropped: int
    def __init__(self, length: _Optional[int] = ..., entries_added: _Optional[int] = ..., first_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., max_deleted_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., groups: _Optional[_Iterable[_Union[GroupDescription, _Mapping]]] = ..., shard: _Optional[int] = ..., producer_ids_dropped: _Optional[int] = ...) -> None: ...

class Retention(_message.Message):
    __slots__ = ("age_ms", "bytes", "entries")
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    age_ms: int
    bytes: int
    entries: int
    def __init__(self, age_ms: _Optional[int] = ..., bytes: _Optional[int] = ..., entries: _Optional[int] = ...) -> None: ...

class ListStreamsRequest(_message.Message):
    __slots__ = ("prefix", "prefix_bytes", "page_size", "page_token")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    PREFIX_BYTES_FIELD_NUMBER: _ClassVar[int]
    PAGE_SIZE_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    prefix_bytes: bytes
    page_size: int
    page_token: bytes
    def __init__(self, prefix: _Optional[str] = ..., prefix_bytes: _Optional[bytes] = ..., page_size: _Optional[int] = ..., page_token: _Optional[bytes] = ...) -> None: ...

class ListStreamsResponse(_message.Message):
    __slots__ = ("streams", "next_page_token")
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    streams: _containers.RepeatedCompositeFieldContainer[StreamStatus]
    next_page_token: bytes
    def __init__(self, streams: _Optional[_Iterable[_Union[StreamStatus, _Mapping]]] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class StreamStatus(_message.Message):
    __slots__ = ("stream", "stream_bytes", "length", "bytes", "last_id", "groups_count", "retention", "shard")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    LENGTH_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    GROUPS_COUNT_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    length: int
    bytes: int
    last_id: _types_pb2.EntryId
    groups_count: int
    retention: Retention
    shard: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., length: _Optional[int] = ..., bytes: _Optional[int] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., groups_count: _Optional[int] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ..., shard: _Optional[int] = ...) -> None: ...

class SetRetentionRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "retention")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    retention: Retention
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ...) -> None: ...

class SetRetentionResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class TrimStreamRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "trim")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    trim: Trim
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., trim: _Optional[_Union[Trim, _Mapping]] = ...) -> None: ...

class TrimStreamResponse(_message.Message):
    __slots__ = ("removed",)
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    removed: int
    def __init__(self, removed: _Optional[int] = ...) -> None: ...

class DeleteEntriesRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "ids")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ...) -> None: ...

class DeleteEntriesResponse(_message.Message):
    __slots__ = ("removed",)
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    removed: int
    def __init__(self, removed: _Optional[int] = ...) -> None: ...

class EraseRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "ids", "after", "end", "filter", "having", "remove_unmatched_results", "dry_run", "page_token")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    HAVING_FIELD_NUMBER: _ClassVar[int]
    REMOVE_UNMATCHED_RESULTS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    after: _types_pb2.EntryId
    end: _types_pb2.EntryId
    filter: str
    having: str
    remove_unmatched_results: bool
    dry_run: bool
    page_token: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ..., after: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., end: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., filter: _Optional[str] = ..., having: _Optional[str] = ..., remove_unmatched_results: bool = ..., dry_run: bool = ..., page_token: _Optional[bytes] = ...) -> None: ...

class EraseResponse(_message.Message):
    __slots__ = ("entries", "dead_letters", "scheduled", "results", "unmatched_results", "next_page_token")
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    DEAD_LETTERS_FIELD_NUMBER: _ClassVar[int]
    SCHEDULED_FIELD_NUMBER: _ClassVar[int]
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    UNMATCHED_RESULTS_FIELD_NUMBER: _ClassVar[int]
    NEXT_PAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    entries: int
    dead_letters: int
    scheduled: int
    results: int
    unmatched_results: int
    next_page_token: bytes
    def __init__(self, entries: _Optional[int] = ..., dead_letters: _Optional[int] = ..., scheduled: _Optional[int] = ..., results: _Optional[int] = ..., unmatched_results: _Optional[int] = ..., next_page_token: _Optional[bytes] = ...) -> None: ...

class DeleteStreamRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ...) -> None: ...

class DeleteStreamResponse(_message.Message):
    __slots__ = ("existed",)
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    def __init__(self, existed: bool = ...) -> None: ...

class Defaults(_message.Message):
    __slots__ = ("prefix", "prefix_bytes", "retention", "idle_ms")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    PREFIX_BYTES_FIELD_NUMBER: _ClassVar[int]
    RETENTION_FIELD_NUMBER: _ClassVar[int]
    IDLE_MS_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    prefix_bytes: bytes
    retention: Retention
    idle_ms: int
    def __init__(self, prefix: _Optional[str] = ..., prefix_bytes: _Optional[bytes] = ..., retention: _Optional[_Union[Retention, _Mapping]] = ..., idle_ms: _Optional[int] = ...) -> None: ...

class SetDefaultsRequest(_message.Message):
    __slots__ = ("defaults",)
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    defaults: Defaults
    def __init__(self, defaults: _Optional[_Union[Defaults, _Mapping]] = ...) -> None: ...

class SetDefaultsResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DeleteDefaultsRequest(_message.Message):
    __slots__ = ("prefix", "prefix_bytes")
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    PREFIX_BYTES_FIELD_NUMBER: _ClassVar[int]
    prefix: str
    prefix_bytes: bytes
    def __init__(self, prefix: _Optional[str] = ..., prefix_bytes: _Optional[bytes] = ...) -> None: ...

class DeleteDefaultsResponse(_message.Message):
    __slots__ = ("existed",)
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    def __init__(self, existed: bool = ...) -> None: ...

class ListDefaultsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListDefaultsResponse(_message.Message):
    __slots__ = ("defaults",)
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    defaults: _containers.RepeatedCompositeFieldContainer[Defaults]
    def __init__(self, defaults: _Optional[_Iterable[_Union[Defaults, _Mapping]]] = ...) -> None: ...

class GroupDescription(_message.Message):
    __slots__ = ("name", "consumers_count", "pending_count", "last_delivered_id", "entries_read", "lag")
    NAME_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_COUNT_FIELD_NUMBER: _ClassVar[int]
    PENDING_COUNT_FIELD_NUMBER: _ClassVar[int]
    LAST_DELIVERED_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_READ_FIELD_NUMBER: _ClassVar[int]
    LAG_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    consumers_count: int
    pending_count: int
    last_delivered_id: _types_pb2.EntryId
    entries_read: int
    lag: int
    def __init__(self, name: _Optional[bytes] = ..., consumers_count: _Optional[int] = ..., pending_count: _Optional[int] = ..., last_delivered_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., entries_read: _Optional[int] = ..., lag: _Optional[int] = ...) -> None: ...

class CountEntriesRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "start", "end")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    start: _types_pb2.EntryId
    end: _types_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., start: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., end: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class CountEntriesResponse(_message.Message):
    __slots__ = ("count",)
    COUNT_FIELD_NUMBER: _ClassVar[int]
    count: int
    def __init__(self, count: _Optional[int] = ...) -> None: ...

class PositionLost(_message.Message):
    __slots__ = ("last_id",)
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    last_id: _types_pb2.EntryId
    def __init__(self, last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class StreamAppend(_message.Message):
    __slots__ = ("stream", "stream_bytes", "entries", "last_id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    entries: _containers.RepeatedCompositeFieldContainer[NewEntry]
    last_id: _types_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., entries: _Optional[_Iterable[_Union[NewEntry, _Mapping]]] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class AppendMultiRequest(_message.Message):
    __slots__ = ("appends", "producer", "request_id", "first_wins")
    APPENDS_FIELD_NUMBER: _ClassVar[int]
    PRODUCER_FIELD_NUMBER: _ClassVar[int]
    REQUEST_ID_FIELD_NUMBER: _ClassVar[int]
    FIRST_WINS_FIELD_NUMBER: _ClassVar[int]
    appends: _containers.RepeatedCompositeFieldContainer[StreamAppend]
    producer: str
    request_id: str
    first_wins: bool
    def __init__(self, appends: _Optional[_Iterable[_Union[StreamAppend, _Mapping]]] = ..., producer: _Optional[str] = ..., request_id: _Optional[str] = ..., first_wins: bool = ...) -> None: ...

class AppendMultiResponse(_message.Message):
    __slots__ = ("ids",)
    IDS_FIELD_NUMBER: _ClassVar[int]
    ids: _containers.RepeatedCompositeFieldContainer[_types_pb2.EntryId]
    def __init__(self, ids: _Optional[_Iterable[_Union[_types_pb2.EntryId, _Mapping]]] = ...) -> None: ...

class ExpireStreamRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "ttl_ms")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    ttl_ms: int
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class ExpireStreamResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class IssueTokenRequest(_message.Message):
    __slots__ = ("stream", "prefix", "read", "append", "subject", "ttl_ms")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    APPEND_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    stream: str
    prefix: str
    read: bool
    append: bool
    subject: str
    ttl_ms: int
    def __init__(self, stream: _Optional[str] = ..., prefix: _Optional[str] = ..., read: bool = ..., append: bool = ..., subject: _Optional[str] = ..., ttl_ms: _Optional[int] = ...) -> None: ...

class IssueTokenResponse(_message.Message):
    __slots__ = ("token", "expires_ms")
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_MS_FIELD_NUMBER: _ClassVar[int]
    token: str
    expires_ms: int
    def __init__(self, token: _Optional[str] = ..., expires_ms: _Optional[int] = ...) -> None: ...

class RevokeTokensRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class RevokeTokensResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...
