from weir.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class VacuumStage(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    VACUUM_STAGE_UNSPECIFIED: _ClassVar[VacuumStage]
    VACUUM_STAGE_AWAY: _ClassVar[VacuumStage]
    VACUUM_STAGE_FAILED: _ClassVar[VacuumStage]
    VACUUM_STAGE_PREPARING: _ClassVar[VacuumStage]
    VACUUM_STAGE_WAITING: _ClassVar[VacuumStage]
    VACUUM_STAGE_BLOCKS: _ClassVar[VacuumStage]
    VACUUM_STAGE_ARCHIVE: _ClassVar[VacuumStage]
    VACUUM_STAGE_STORE: _ClassVar[VacuumStage]
    VACUUM_STAGE_JOURNAL: _ClassVar[VacuumStage]
    VACUUM_STAGE_DONE: _ClassVar[VacuumStage]
VACUUM_STAGE_UNSPECIFIED: VacuumStage
VACUUM_STAGE_AWAY: VacuumStage
VACUUM_STAGE_FAILED: VacuumStage
VACUUM_STAGE_PREPARING: VacuumStage
VACUUM_STAGE_WAITING: VacuumStage
VACUUM_STAGE_BLOCKS: VacuumStage
VACUUM_STAGE_ARCHIVE: VacuumStage
VACUUM_STAGE_STORE: VacuumStage
VACUUM_STAGE_JOURNAL: VacuumStage
VACUUM_STAGE_DONE: VacuumStage

class StatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ("cluster_id", "node_id", "ready", "nodes", "shards", "node_id_next", "version", "format", "format_known", "waits_for", "placements", "node_states", "replicas", "slots", "split", "standbys", "leader_zone", "successor_cluster_id", "fenced_cluster_ids")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_NEXT_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    FORMAT_KNOWN_FIELD_NUMBER: _ClassVar[int]
    WAITS_FOR_FIELD_NUMBER: _ClassVar[int]
    PLACEMENTS_FIELD_NUMBER: _ClassVar[int]
    NODE_STATES_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SLOTS_FIELD_NUMBER: _ClassVar[int]
    SPLIT_FIELD_NUMBER: _ClassVar[int]
    STANDBYS_FIELD_NUMBER: _ClassVar[int]
    LEADER_ZONE_FIELD_NUMBER: _ClassVar[int]
    SUCCESSOR_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    FENCED_CLUSTER_IDS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node_id: int
    ready: bool
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    shards: _containers.RepeatedCompositeFieldContainer[Shard]
    node_id_next: int
    version: str
    format: int
    format_known: int
    waits_for: str
    placements: _containers.RepeatedCompositeFieldContainer[Placement]
    node_states: _containers.RepeatedCompositeFieldContainer[NodeState]
    replicas: int
    slots: _containers.RepeatedCompositeFieldContainer[ShardSlots]
    split: Split
    standbys: _containers.RepeatedCompositeFieldContainer[Standby]
    leader_zone: str
    successor_cluster_id: str
    fenced_cluster_ids: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, cluster_id: _Optional[str] = ..., node_id: _Optional[int] = ..., ready: bool = ..., nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., shards: _Optional[_Iterable[_Union[Shard, _Mapping]]] = ..., node_id_next: _Optional[int] = ..., version: _Optional[str] = ..., format: _Optional[int] = ..., format_known: _Optional[int] = ..., waits_for: _Optional[str] = ..., placements: _Optional[_Iterable[_Union[Placement, _Mapping]]] = ..., node_states: _Optional[_Iterable[_Union[NodeState, _Mapping]]] = ..., replicas: _Optional[int] = ..., slots: _Optional[_Iterable[_Union[ShardSlots, _Mapping]]] = ..., split: _Optional[_Union[Split, _Mapping]] = ..., standbys: _Optional[_Iterable[_Union[Standby, _Mapping]]] = ..., leader_zone: _Optional[str] = ..., successor_cluster_id: _Optional[str] = ..., fenced_cluster_ids: _Optional[_Iterable[str]] = ...) -> None: ...

class LiftFenceRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class LiftFenceResponse(_message.Message):
    __slots__ = ("successor_cluster_id",)
    SUCCESSOR_CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    successor_cluster_id: str
    def __init__(self, successor_cluster_id: _Optional[str] = ...) -> None: ...

class DiagnosePeersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class DiagnosePeersResponse(_message.Message):
    __slots__ = ("peers",)
    PEERS_FIELD_NUMBER: _ClassVar[int]
    peers: _containers.RepeatedCompositeFieldContainer[PeerDiagnosis]
    def __init__(self, peers: _Optional[_Iterable[_Union[PeerDiagnosis, _Mapping]]] = ...) -> None: ...

class PeerDiagnosis(_message.Message):
    __slots__ = ("node_id", "ready", "version", "problems", "resources")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    ready: bool
    version: str
    problems: _containers.RepeatedCompositeFieldContainer[Problem]
    resources: NodeResources
    def __init__(self, node_id: _Optional[int] = ..., ready: bool = ..., version: _Optional[str] = ..., problems: _Optional[_Iterable[_Union[Problem, _Mapping]]] = ..., resources: _Optional[_Union[NodeResources, _Mapping]] = ...) -> None: ...

class Standby(_message.Message):
    __slots__ = ("node_id", "lag_ms")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    lag_ms: int
    def __init__(self, node_id: _Optional[int] = ..., lag_ms: _Optional[int] = ...) -> None: ...

class DiagnoseRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Diagnosis(_message.Message):
    __slots__ = ("node_id", "problems", "copies", "archive", "zones", "resources")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    COPIES_FIELD_NUMBER: _ClassVar[int]
    ARCHIVE_FIELD_NUMBER: _ClassVar[int]
    ZONES_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    problems: _containers.RepeatedCompositeFieldContainer[Problem]
    copies: _containers.RepeatedCompositeFieldContainer[ShardCopy]
    archive: ArchiveStatus
    zones: _containers.RepeatedCompositeFieldContainer[NodeZone]
    resources: NodeResources
    def __init__(self, node_id: _Optional[int] = ..., problems: _Optional[_Iterable[_Union[Problem, _Mapping]]] = ..., copies: _Optional[_Iterable[_Union[ShardCopy, _Mapping]]] = ..., archive: _Optional[_Union[ArchiveStatus, _Mapping]] = ..., zones: _Optional[_Iterable[_Union[NodeZone, _Mapping]]] = ..., resources: _Optional[_Union[NodeResources, _Mapping]] = ...) -> None: ...

class NodeResources(_message.Message):
    __slots__ = ("disk_free_bytes", "disk_size_bytes", "state_memory_bytes", "state_memory_limit_bytes")
    DISK_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_SIZE_BYTES_FIELD_NUMBER: _ClassVar[int]
    STATE_MEMORY_BYTES_FIELD_NUMBER: _ClassVar[int]
    STATE_MEMORY_LIMIT_BYTES_FIELD_NUMBER: _ClassVar[int]
    disk_free_bytes: int
    disk_size_bytes: int
    state_memory_bytes: int
    state_memory_limit_bytes: int
    def __init__(self, disk_free_bytes: _Optional[int] = ..., disk_size_bytes: _Optional[int] = ..., state_memory_bytes: _Optional[int] = ..., state_memory_limit_bytes: _Optional[int] = ...) -> None: ...

class NodeZone(_message.Message):
    __slots__ = ("node_id", "zone")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    zone: str
    def __init__(self, node_id: _Optional[int] = ..., zone: _Optional[str] = ...) -> None: ...

class ArchiveStatus(_message.Message):
    __slots__ = ("files", "bytes_on_disk", "entries_bytes", "to_move_bytes")
    FILES_FIELD_NUMBER: _ClassVar[int]
    BYTES_ON_DISK_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_BYTES_FIELD_NUMBER: _ClassVar[int]
    TO_MOVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    files: int
    bytes_on_disk: int
    entries_bytes: int
    to_move_bytes: int
    def __init__(self, files: _Optional[int] = ..., bytes_on_disk: _Optional[int] = ..., entries_bytes: _Optional[int] = ..., to_move_bytes: _Optional[int] = ...) -> None: ...

class Problem(_message.Message):
    __slots__ = ("kind", "node_id", "cause", "next_step")
    KIND_FIELD_NUMBER: _ClassVar[int]
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    NEXT_STEP_FIELD_NUMBER: _ClassVar[int]
    kind: str
    node_id: int
    cause: str
    next_step: str
    def __init__(self, kind: _Optional[str] = ..., node_id: _Optional[int] = ..., cause: _Optional[str] = ..., next_step: _Optional[str] = ...) -> None: ...

class ShardCopy(_message.Message):
    __slots__ = ("shard", "meta", "from_node_id", "bytes", "bytes_per_second")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    FROM_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    BYTES_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    shard: int
    meta: bool
    from_node_id: int
    bytes: int
    bytes_per_second: int
    def __init__(self, shard: _Optional[int] = ..., meta: bool = ..., from_node_id: _Optional[int] = ..., bytes: _Optional[int] = ..., bytes_per_second: _Optional[int] = ...) -> None: ...

class ShardSlots(_message.Message):
    __slots__ = ("shard", "first_slot", "last_slot")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    FIRST_SLOT_FIELD_NUMBER: _ClassVar[int]
    LAST_SLOT_FIELD_NUMBER: _ClassVar[int]
    shard: int
    first_slot: int
    last_slot: int
    def __init__(self, shard: _Optional[int] = ..., first_slot: _Optional[int] = ..., last_slot: _Optional[int] = ...) -> None: ...

class Split(_message.Message):
    __slots__ = ("shard", "new_shard", "slot", "stage", "copied_bytes")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    NEW_SHARD_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    STAGE_FIELD_NUMBER: _ClassVar[int]
    COPIED_BYTES_FIELD_NUMBER: _ClassVar[int]
    shard: int
    new_shard: int
    slot: int
    stage: str
    copied_bytes: int
    def __init__(self, shard: _Optional[int] = ..., new_shard: _Optional[int] = ..., slot: _Optional[int] = ..., stage: _Optional[str] = ..., copied_bytes: _Optional[int] = ...) -> None: ...

class Placement(_message.Message):
    __slots__ = ("shard", "meta", "leader", "voters", "moving_to")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    MOVING_TO_FIELD_NUMBER: _ClassVar[int]
    shard: int
    meta: bool
    leader: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    moving_to: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, shard: _Optional[int] = ..., meta: bool = ..., leader: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., moving_to: _Optional[_Iterable[int]] = ...) -> None: ...

class NodeState(_message.Message):
    __slots__ = ("node_id", "state")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    state: str
    def __init__(self, node_id: _Optional[int] = ..., state: _Optional[str] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("id", "resp", "resp_cluster", "grpc", "peer", "connected", "clock_offset_ms")
    ID_FIELD_NUMBER: _ClassVar[int]
    RESP_FIELD_NUMBER: _ClassVar[int]
    RESP_CLUSTER_FIELD_NUMBER: _ClassVar[int]
    GRPC_FIELD_NUMBER: _ClassVar[int]
    PEER_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_FIELD_NUMBER: _ClassVar[int]
    CLOCK_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    id: int
    resp: str
    resp_cluster: str
    grpc: str
    peer: str
    connected: bool
    clock_offset_ms: int
    def __init__(self, id: _Optional[int] = ..., resp: _Optional[str] = ..., resp_cluster: _Optional[str] = ..., grpc: _Optional[str] = ..., peer: _Optional[str] = ..., connected: bool = ..., clock_offset_ms: _Optional[int] = ...) -> None: ...

class Shard(_message.Message):
    __slots__ = ("id", "meta", "leader", "term", "last_index", "committed_index", "applied_index", "synced_index", "checkpoint_index", "voters", "lags", "state_hash", "leaderless_ms", "keys", "cross_slot_uses")
    ID_FIELD_NUMBER: _ClassVar[int]
    META_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_INDEX_FIELD_NUMBER: _ClassVar[int]
    APPLIED_INDEX_FIELD_NUMBER: _ClassVar[int]
    SYNCED_INDEX_FIELD_NUMBER: _ClassVar[int]
    CHECKPOINT_INDEX_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    LAGS_FIELD_NUMBER: _ClassVar[int]
    STATE_HASH_FIELD_NUMBER: _ClassVar[int]
    LEADERLESS_MS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    CROSS_SLOT_USES_FIELD_NUMBER: _ClassVar[int]
    id: int
    meta: bool
    leader: int
    term: int
    last_index: int
    committed_index: int
    applied_index: int
    synced_index: int
    checkpoint_index: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    lags: _containers.RepeatedCompositeFieldContainer[Lag]
    state_hash: int
    leaderless_ms: int
    keys: int
    cross_slot_uses: int
    def __init__(self, id: _Optional[int] = ..., meta: bool = ..., leader: _Optional[int] = ..., term: _Optional[int] = ..., last_index: _Optional[int] = ..., committed_index: _Optional[int] = ..., applied_index: _Optional[int] = ..., synced_index: _Optional[int] = ..., checkpoint_index: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., lags: _Optional[_Iterable[_Union[Lag, _Mapping]]] = ..., state_hash: _Optional[int] = ..., leaderless_ms: _Optional[int] = ..., keys: _Optional[int] = ..., cross_slot_uses: _Optional[int] = ...) -> None: ...

class Lag(_message.Message):
    __slots__ = ("node_id", "entries")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    entries: int
    def __init__(self, node_id: _Optional[int] = ..., entries: _Optional[int] = ...) -> None: ...

class ReplaceNodeRequest(_message.Message):
    __slots__ = ("old_node_id", "new_node")
    OLD_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_NODE_FIELD_NUMBER: _ClassVar[int]
    old_node_id: int
    new_node: Node
    def __init__(self, old_node_id: _Optional[int] = ..., new_node: _Optional[_Union[Node, _Mapping]] = ...) -> None: ...

class CheckNodeRequest(_message.Message):
    __slots__ = ("node",)
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: Node
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ...) -> None: ...

class CheckNodeResponse(_message.Message):
    __slots__ = ("obstacle", "is_silent")
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    IS_SILENT_FIELD_NUMBER: _ClassVar[int]
    obstacle: str
    is_silent: bool
    def __init__(self, obstacle: _Optional[str] = ..., is_silent: bool = ...) -> None: ...

class AddNodeRequest(_message.Message):
    __slots__ = ("node", "replaces_node_id")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REPLACES_NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node: Node
    replaces_node_id: int
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ..., replaces_node_id: _Optional[int] = ...) -> None: ...

class RemoveNodeRequest(_message.Message):
    __slots__ = ("node_id",)
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    def __init__(self, node_id: _Optional[int] = ...) -> None: ...

class DrainNodeRequest(_message.Message):
    __slots__ = ("node_id", "undo")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    UNDO_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    undo: bool
    def __init__(self, node_id: _Optional[int] = ..., undo: bool = ...) -> None: ...

class AddStandbyRequest(_message.Message):
    __slots__ = ("node",)
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: Node
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ...) -> None: ...

class SwitchVotersRequest(_message.Message):
    __slots__ = ("node_ids",)
    NODE_IDS_FIELD_NUMBER: _ClassVar[int]
    node_ids: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, node_ids: _Optional[_Iterable[int]] = ...) -> None: ...

class SetLeaderZoneRequest(_message.Message):
    __slots__ = ("zone",)
    ZONE_FIELD_NUMBER: _ClassVar[int]
    zone: str
    def __init__(self, zone: _Optional[str] = ...) -> None: ...

class SetReplicasRequest(_message.Message):
    __slots__ = ("replicas",)
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    replicas: int
    def __init__(self, replicas: _Optional[int] = ...) -> None: ...

class NodeChange(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class SplitShardRequest(_message.Message):
    __slots__ = ("shard", "slot")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SLOT_FIELD_NUMBER: _ClassVar[int]
    shard: int
    slot: int
    def __init__(self, shard: _Optional[int] = ..., slot: _Optional[int] = ...) -> None: ...

class SplitShardResponse(_message.Message):
    __slots__ = ("new_shard",)
    NEW_SHARD_FIELD_NUMBER: _ClassVar[int]
    new_shard: int
    def __init__(self, new_shard: _Optional[int] = ...) -> None: ...

class CancelSplitRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class CancelSplitResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ScrubRequest(_message.Message):
    __slots__ = ()
    FROM_FIELD_NUMBER: _ClassVar[int]
    def __init__(self, **kwargs) -> None: ...

class ScrubCursor(_message.Message):
    __slots__ = ("shard", "after")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    shard: int
    after: bytes
    def __init__(self, shard: _Optional[int] = ..., after: _Optional[bytes] = ...) -> None: ...

class ScrubResponse(_message.Message):
    __slots__ = ("next", "bytes", "all_bytes", "damaged_files")
    NEXT_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    ALL_BYTES_FIELD_NUMBER: _ClassVar[int]
    DAMAGED_FILES_FIELD_NUMBER: _ClassVar[int]
    next: ScrubCursor
    bytes: int
    all_bytes: int
    damaged_files: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, next: _Optional[_Union[ScrubCursor, _Mapping]] = ..., bytes: _Optional[int] = ..., all_bytes: _Optional[int] = ..., damaged_files: _Optional[_Iterable[str]] = ...) -> None: ...

class WriteOffRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: bool = ...) -> None: ...

class WriteOffResponse(_message.Message):
    __slots__ = ("lost",)
    LOST_FIELD_NUMBER: _ClassVar[int]
    lost: _containers.RepeatedCompositeFieldContainer[LostEntries]
    def __init__(self, lost: _Optional[_Iterable[_Union[LostEntries, _Mapping]]] = ...) -> None: ...

class LostEntries(_message.Message):
    __slots__ = ("stream", "first_id", "last_id", "count")
    STREAM_FIELD_NUMBER: _ClassVar[int]
    FIRST_ID_FIELD_NUMBER: _ClassVar[int]
    LAST_ID_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    stream: bytes
    first_id: _types_pb2.EntryId
    last_id: _types_pb2.EntryId
    count: int
    def __init__(self, stream: _Optional[bytes] = ..., first_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., last_id: _Optional[_Union[_types_pb2.EntryId, _Mapping]] = ..., count: _Optional[int] = ...) -> None: ...

class LowerClockRequest(_message.Message):
    __slots__ = ("shard",)
    SHARD_FIELD_NUMBER: _ClassVar[int]
    shard: int
    def __init__(self, shard: _Optional[int] = ...) -> None: ...

class LowerClockResponse(_message.Message):
    __slots__ = ("lowered_ms",)
    LOWERED_MS_FIELD_NUMBER: _ClassVar[int]
    lowered_ms: int
    def __init__(self, lowered_ms: _Optional[int] = ...) -> None: ...

class ListKeysAheadRequest(_message.Message):
    __slots__ = ("shard", "position")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    shard: int
    position: int
    def __init__(self, shard: _Optional[int] = ..., position: _Optional[int] = ...) -> None: ...

class ListKeysAheadResponse(_message.Message):
    __slots__ = ("ahead_ms", "wrong_ms", "keys", "next")
    AHEAD_MS_FIELD_NUMBER: _ClassVar[int]
    WRONG_MS_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    ahead_ms: int
    wrong_ms: int
    keys: _containers.RepeatedCompositeFieldContainer[KeyAhead]
    next: int
    def __init__(self, ahead_ms: _Optional[int] = ..., wrong_ms: _Optional[int] = ..., keys: _Optional[_Iterable[_Union[KeyAhead, _Mapping]]] = ..., next: _Optional[int] = ...) -> None: ...

class KeyAhead(_message.Message):
    __slots__ = ("key", "time")
    KEY_FIELD_NUMBER: _ClassVar[int]
    TIME_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    time: str
    def __init__(self, key: _Optional[bytes] = ..., time: _Optional[str] = ...) -> None: ...

class FinishUpgradeRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class FinishUpgradeResponse(_message.Message):
    __slots__ = ("format",)
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    format: int
    def __init__(self, format: _Optional[int] = ...) -> None: ...

class ReplaceNodeProgress(_message.Message):
    __slots__ = ("shards_done", "shards_total", "message")
    SHARDS_DONE_FIELD_NUMBER: _ClassVar[int]
    SHARDS_TOTAL_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    shards_done: int
    shards_total: int
    message: str
    def __init__(self, shards_done: _Optional[int] = ..., shards_total: _Optional[int] = ..., message: _Optional[str] = ...) -> None: ...

class SetUserRequest(_message.Message):
    __slots__ = ("name", "rules")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    name: str
    rules: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., rules: _Optional[_Iterable[str]] = ...) -> None: ...

class SetUserResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListUsersRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListUsersResponse(_message.Message):
    __slots__ = ("users",)
    USERS_FIELD_NUMBER: _ClassVar[int]
    users: _containers.RepeatedCompositeFieldContainer[User]
    def __init__(self, users: _Optional[_Iterable[_Union[User, _Mapping]]] = ...) -> None: ...

class User(_message.Message):
    __slots__ = ("name", "rules")
    NAME_FIELD_NUMBER: _ClassVar[int]
    RULES_FIELD_NUMBER: _ClassVar[int]
    name: str
    rules: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., rules: _Optional[_Iterable[str]] = ...) -> None: ...

class DeleteUserRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DeleteUserResponse(_message.Message):
    __slots__ = ("deleted",)
    DELETED_FIELD_NUMBER: _ClassVar[int]
    deleted: bool
    def __init__(self, deleted: bool = ...) -> None: ...

class ReportBackupRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ReportBackupResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class BackupClusterRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ClusterData(_message.Message):
    __slots__ = ("settings", "users", "defaults")
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    USERS_FIELD_NUMBER: _ClassVar[int]
    DEFAULTS_FIELD_NUMBER: _ClassVar[int]
    settings: _containers.RepeatedCompositeFieldContainer[Setting]
    users: _containers.RepeatedCompositeFieldContainer[Part]
    defaults: _containers.RepeatedCompositeFieldContainer[Part]
    def __init__(self, settings: _Optional[_Iterable[_Union[Setting, _Mapping]]] = ..., users: _Optional[_Iterable[_Union[Part, _Mapping]]] = ..., defaults: _Optional[_Iterable[_Union[Part, _Mapping]]] = ...) -> None: ...

class Setting(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: int
    def __init__(self, name: _Optional[str] = ..., value: _Optional[int] = ...) -> None: ...

class Part(_message.Message):
    __slots__ = ("name", "value")
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: bytes
    value: bytes
    def __init__(self, name: _Optional[bytes] = ..., value: _Optional[bytes] = ...) -> None: ...

class Piece(_message.Message):
    __slots__ = ("key", "number", "last", "parts")
    KEY_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    number: int
    last: bool
    parts: _containers.RepeatedCompositeFieldContainer[Part]
    def __init__(self, key: _Optional[bytes] = ..., number: _Optional[int] = ..., last: bool = ..., parts: _Optional[_Iterable[_Union[Part, _Mapping]]] = ...) -> None: ...

class BackupRequest(_message.Message):
    __slots__ = ("shard", "streams", "streams_text", "shards_count")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_TEXT_FIELD_NUMBER: _ClassVar[int]
    SHARDS_COUNT_FIELD_NUMBER: _ClassVar[int]
    shard: int
    streams: _containers.RepeatedScalarFieldContainer[bytes]
    streams_text: _containers.RepeatedScalarFieldContainer[str]
    shards_count: int
    def __init__(self, shard: _Optional[int] = ..., streams: _Optional[_Iterable[bytes]] = ..., streams_text: _Optional[_Iterable[str]] = ..., shards_count: _Optional[int] = ...) -> None: ...

class BackupResponse(_message.Message):
    __slots__ = ("pieces", "complete")
    PIECES_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    pieces: _containers.RepeatedCompositeFieldContainer[Piece]
    complete: bool
    def __init__(self, pieces: _Optional[_Iterable[_Union[Piece, _Mapping]]] = ..., complete: bool = ...) -> None: ...

class BackupIncrementRequest(_message.Message):
    __slots__ = ("shard", "streams", "streams_text", "shards_count", "known")
    SHARD_FIELD_NUMBER: _ClassVar[int]
    STREAMS_FIELD_NUMBER: _ClassVar[int]
    STREAMS_TEXT_FIELD_NUMBER: _ClassVar[int]
    SHARDS_COUNT_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    shard: int
    streams: _containers.RepeatedScalarFieldContainer[bytes]
    streams_text: _containers.RepeatedScalarFieldContainer[str]
    shards_count: int
    known: bytes
    def __init__(self, shard: _Optional[int] = ..., streams: _Optional[_Iterable[bytes]] = ..., streams_text: _Optional[_Iterable[str]] = ..., shards_count: _Optional[int] = ..., known: _Optional[bytes] = ...) -> None: ...

class BackupIncrementResponse(_message.Message):
    __slots__ = ("items", "complete")
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[BackupItem]
    complete: bool
    def __init__(self, items: _Optional[_Iterable[_Union[BackupItem, _Mapping]]] = ..., complete: bool = ...) -> None: ...

class BackupItem(_message.Message):
    __slots__ = ("key", "part", "span")
    KEY_FIELD_NUMBER: _ClassVar[int]
    PART_FIELD_NUMBER: _ClassVar[int]
    SPAN_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    part: Part
    span: BackupSpan
    def __init__(self, key: _Optional[bytes] = ..., part: _Optional[_Union[Part, _Mapping]] = ..., span: _Optional[_Union[BackupSpan, _Mapping]] = ...) -> None: ...

class BackupSpan(_message.Message):
    __slots__ = ("fingerprint", "parts")
    FINGERPRINT_FIELD_NUMBER: _ClassVar[int]
    PARTS_FIELD_NUMBER: _ClassVar[int]
    fingerprint: bytes
    parts: _containers.RepeatedCompositeFieldContainer[Part]
    def __init__(self, fingerprint: _Optional[bytes] = ..., parts: _Optional[_Iterable[_Union[Part, _Mapping]]] = ...) -> None: ...

class RestoreRequest(_message.Message):
    __slots__ = ("attempt", "pieces", "cluster", "only_if_empty")
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    PIECES_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ONLY_IF_EMPTY_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    pieces: _containers.RepeatedCompositeFieldContainer[Piece]
    cluster: ClusterData
    only_if_empty: bool
    def __init__(self, attempt: _Optional[int] = ..., pieces: _Optional[_Iterable[_Union[Piece, _Mapping]]] = ..., cluster: _Optional[_Union[ClusterData, _Mapping]] = ..., only_if_empty: bool = ...) -> None: ...

class RestoreResponse(_message.Message):
    __slots__ = ("existing",)
    EXISTING_FIELD_NUMBER: _ClassVar[int]
    existing: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, existing: _Optional[_Iterable[bytes]] = ...) -> None: ...

class RecordRestoreRequest(_message.Message):
    __slots__ = ("record",)
    RECORD_FIELD_NUMBER: _ClassVar[int]
    record: RestoreRecord
    def __init__(self, record: _Optional[_Union[RestoreRecord, _Mapping]] = ...) -> None: ...

class RecordRestoreResponse(_message.Message):
    __slots__ = ("record",)
    RECORD_FIELD_NUMBER: _ClassVar[int]
    record: RestoreRecord
    def __init__(self, record: _Optional[_Union[RestoreRecord, _Mapping]] = ...) -> None: ...

class RestoreRecord(_message.Message):
    __slots__ = ("backup_id", "cluster", "adds_users", "finished")
    BACKUP_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    ADDS_USERS_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    backup_id: int
    cluster: int
    adds_users: bool
    finished: bool
    def __init__(self, backup_id: _Optional[int] = ..., cluster: _Optional[int] = ..., adds_users: bool = ..., finished: bool = ...) -> None: ...

class VacuumRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: int
    def __init__(self, id: _Optional[int] = ...) -> None: ...

class VacuumResponse(_message.Message):
    __slots__ = ("done", "nodes")
    DONE_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    done: bool
    nodes: _containers.RepeatedCompositeFieldContainer[NodeVacuum]
    def __init__(self, done: bool = ..., nodes: _Optional[_Iterable[_Union[NodeVacuum, _Mapping]]] = ...) -> None: ...

class NodeVacuum(_message.Message):
    __slots__ = ("node", "stage", "bytes", "cause")
    NODE_FIELD_NUMBER: _ClassVar[int]
    STAGE_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    node: int
    stage: VacuumStage
    bytes: int
    cause: str
    def __init__(self, node: _Optional[int] = ..., stage: _Optional[_Union[VacuumStage, str]] = ..., bytes: _Optional[int] = ..., cause: _Optional[str] = ...) -> None: ...
