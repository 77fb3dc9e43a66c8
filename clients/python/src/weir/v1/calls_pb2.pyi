from weir.v1 import groups_pb2 as _groups_pb2
from weir.v1 import reads_pb2 as _reads_pb2
from weir.v1 import streams_pb2 as _streams_pb2
from weir.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class CallManyRequest(_message.Message):
    __slots__ = ("number", "timeout_ms", "reads", "writes")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    number: int
    timeout_ms: int
    reads: _containers.RepeatedCompositeFieldContainer[_reads_pb2.Read]
    writes: _containers.RepeatedCompositeFieldContainer[Write]
    def __init__(self, number: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., reads: _Optional[_Iterable[_Union[_reads_pb2.Read, _Mapping]]] = ..., writes: _Optional[_Iterable[_Union[Write, _Mapping]]] = ...) -> None: ...

class Write(_message.Message):
    __slots__ = ("schedule", "unschedule", "cancel_job")
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    UNSCHEDULE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_JOB_FIELD_NUMBER: _ClassVar[int]
    schedule: _streams_pb2.ScheduleRequest
    unschedule: _streams_pb2.UnscheduleRequest
    cancel_job: _groups_pb2.CancelJobRequest
    def __init__(self, schedule: _Optional[_Union[_streams_pb2.ScheduleRequest, _Mapping]] = ..., unschedule: _Optional[_Union[_streams_pb2.UnscheduleRequest, _Mapping]] = ..., cancel_job: _Optional[_Union[_groups_pb2.CancelJobRequest, _Mapping]] = ...) -> None: ...

class CallManyResponse(_message.Message):
    __slots__ = ("number", "reads", "writes", "leaders")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    number: int
    reads: _containers.RepeatedCompositeFieldContainer[_reads_pb2.ReadResult]
    writes: _containers.RepeatedCompositeFieldContainer[WriteResult]
    leaders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Leader]
    def __init__(self, number: _Optional[int] = ..., reads: _Optional[_Iterable[_Union[_reads_pb2.ReadResult, _Mapping]]] = ..., writes: _Optional[_Iterable[_Union[WriteResult, _Mapping]]] = ..., leaders: _Optional[_Iterable[_Union[_types_pb2.Leader, _Mapping]]] = ...) -> None: ...

class WriteResult(_message.Message):
    __slots__ = ("schedule", "unschedule", "cancel_job", "failure")
    SCHEDULE_FIELD_NUMBER: _ClassVar[int]
    UNSCHEDULE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_JOB_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    schedule: _streams_pb2.ScheduleResponse
    unschedule: _streams_pb2.UnscheduleResponse
    cancel_job: _groups_pb2.Job
    failure: _streams_pb2.Failure
    def __init__(self, schedule: _Optional[_Union[_streams_pb2.ScheduleResponse, _Mapping]] = ..., unschedule: _Optional[_Union[_streams_pb2.UnscheduleResponse, _Mapping]] = ..., cancel_job: _Optional[_Union[_groups_pb2.Job, _Mapping]] = ..., failure: _Optional[_Union[_streams_pb2.Failure, _Mapping]] = ...) -> None: ...

class WaitForJobsRequest(_message.Message):
    __slots__ = ("waits", "withdrawn")
    WAITS_FIELD_NUMBER: _ClassVar[int]
    WITHDRAWN_FIELD_NUMBER: _ClassVar[int]
    waits: _containers.RepeatedCompositeFieldContainer[JobWait]
    withdrawn: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, waits: _Optional[_Iterable[_Union[JobWait, _Mapping]]] = ..., withdrawn: _Optional[_Iterable[int]] = ...) -> None: ...

class JobWait(_message.Message):
    __slots__ = ("number", "stream", "stream_bytes", "group", "group_bytes", "id", "seen_version")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    STREAM_FIELD_NUMBER: _ClassVar[int]
    STREAM_BYTES_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    GROUP_BYTES_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SEEN_VERSION_FIELD_NUMBER: _ClassVar[int]
    number: int
    stream: str
    stream_bytes: bytes
    group: str
    group_bytes: bytes
    id: _types_pb2.EntryId
    seen_version: int
    def __init__(self, number: _Optional[int] = ..., stream: _Optional[str] = ..., stream_bytes: _Optional[bytes] = ..., group: _Optional[str] = ..., group_bytes: _Optional[bytes] = ..., id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., seen_version: _Optional[int] = ...) -> None: ...

class WaitForJobsResponse(_message.Message):
    __slots__ = ("results", "leaders")
    RESULTS_FIELD_NUMBER: _ClassVar[int]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    results: _containers.RepeatedCompositeFieldContainer[JobWaitResult]
    leaders: _containers.RepeatedCompositeFieldContainer[_types_pb2.Leader]
    def __init__(self, results: _Optional[_Iterable[_Union[JobWaitResult, _Mapping]]] = ..., leaders: _Optional[_Iterable[_Union[_types_pb2.Leader, _Mapping]]] = ...) -> None: ...

class JobWaitResult(_message.Message):
    __slots__ = ("number", "job", "failure")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    number: int
    job: _groups_pb2.Job
    failure: _streams_pb2.Failure
    def __init__(self, number: _Optional[int] = ..., job: _Optional[_Union[_groups_pb2.Job, _Mapping]] = ..., failure: _Optional[_Union[_streams_pb2.Failure, _Mapping]] = ...) -> None: ...
