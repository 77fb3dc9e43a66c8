from weir.v1 import groups_pb2 as _groups_pb2
from weir.v1 import streams_pb2 as _streams_pb2
from weir.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ReadManyRequest(_message.Message):
    __slots__ = ("reads",)
    READS_FIELD_NUMBER: _ClassVar[int]
    reads: _containers.RepeatedCompositeFieldContainer[Read]
    def __init__(self, reads: _Optional[_Iterable[_Union[Read, _Mapping]]] = ...) -> None: ...

class Read(_message.Message):
    __slots__ = ("last_entry", "describe", "count_entries", "get_group", "get_jobs", "get_entry")
    LAST_ENTRY_FIELD_NUMBER: _ClassVar[int]
    DESCRIBE_FIELD_NUMBER: _ClassVar[int]
    COUNT_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    GET_GROUP_FIELD_NUMBER: _ClassVar[int]
    GET_JOBS_FIELD_NUMBER: _ClassVar[int]
    GET_ENTRY_FIELD_NUMBER: _ClassVar[int]
    last_entry: LastEntryRequest
    describe: _streams_pb2.DescribeRequest
    count_entries: _streams_pb2.CountEntriesRequest
    get_group: _groups_pb2.GetGroupRequest
    get_jobs: _groups_pb2.GetJobsRequest
    get_entry: GetEntryRequest
    def __init__(self, last_entry: _Optional[_Union[LastEntryRequest, _Mapping]] = ..., describe: _Optional[_Union[_streams_pb2.DescribeRequest, _Mapping]] = ..., count_entries: _Optional[_Union[_streams_pb2.CountEntriesRequest, _Mapping]] = ..., get_group: _Optional[_Union[_groups_pb2.GetGroupRequest, _Mapping]] = ..., get_jobs: _Optional[_Union[_groups_pb2.GetJobsRequest, _Mapping]] = ..., get_entry: _Optional[_Union[GetEntryRequest, _Mapping]] = ...) -> None: ...

class GetEntryRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes", "id")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    id: _types_pb2.EntryId
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ...) -> None: ...

class GetEntryResponse(_message.Message):
    __slots__ = ("entry",)
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    entry: _types_pb2.Entry
    def __init__(self, entry: _Optional[_Union[_types_pb2.Entry, _Mapping]] = ...) -> None: ...

class LastEntryRequest(_message.Message):
    __slots__ = ("stream", "stream_bytes")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    stream: str
    stream_bytes: bytes
    def __init__(self, stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ...) -> None: ...

class LastEntryResponse(_message.Message):
    __slots__ = ("entry",)
    ENTRY_FIELD_NUMBER: _ClassVar[int]
    entry: _types_pb2.Entry
    def __init__(self, entry: _Optional[_Union[_types_pb2.Entry, _Mapping]] = ...) -> None: ...

class ReadManyResponse(_message.Message):
    __slots__ = ("results", "leaders")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[ReadResult]
    leaders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Leader]
    def __init__(self, results: _Optional[_Iterable[_Union[ReadResult, _Mapping]]] = ..., leaders: _Optional[_Iterable[_Union[_types_pb2.Leader, _Mapping]]] = ...) -> None: ...

class ReadResult(_message.Message):
    __slots__ = ("last_entry", "describe", "count_entries", "get_group", "get_jobs", "get_entry", "failure")
    LAST_ENTRY_FIELD_NUMBER: _ClassVar[int]
    DESCRIBE_FIELD_NUMBER: _ClassVar[int]
    COUNT_ENTRIES_FIELD_NUMBER: _ClassVar[int]
    GET_GROUP_FIELD_NUMBER: _ClassVar[int]
    GET_JOBS_FIELD_NUMBER: _ClassVar[int]
    GET_ENTRY_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    last_entry: LastEntryResponse
    describe: _streams_pb2.DescribeResponse
    count_entries: _streams_pb2.CountEntriesResponse
    get_group: _groups_pb2.Group
    get_jobs: _groups_pb2.GetJobsResponse
    get_entry: GetEntryResponse
    failure: _streams_pb2.Failure
    def __init__(self, last_entry: _Optional[_Union[LastEntryResponse, _Mapping]] = ..., describe: _Optional[_Union[_streams_pb2.DescribeResponse, _Mapping]] = ..., count_entries: _Optional[_Union[_streams_pb2.CountEntriesResponse, _Mapping]] = ..., get_group: _Optional[_Union[_groups_pb2.Group, _Mapping]] = ..., get_jobs: _Optional[_Union[_groups_pb2.GetJobsResponse, _Mapping]] = ..., get_entry: _Optional[_Union[GetEntryResponse, _Mapping]] = ..., failure: _Optional[_Union[_streams_pb2.Failure, _Mapping]] = ...) -> None: ...
