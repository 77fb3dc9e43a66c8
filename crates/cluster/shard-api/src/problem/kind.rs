//! The kinds of problems, with their names in the gRPC API, in JSON and in metrics.

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident = $name:literal,)*) => {
        /// The kinds of problems. Causes come before their effects.
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum ProblemKind {
            $($(#[$doc])* $kind,)*
            /// A kind that only a node of a later version knows.
            Unknown(String),
        }

        impl ProblemKind {
            pub const ALL: &[Self] = &[$(Self::$kind,)*];

            pub fn name(&self) -> &str {
                match self {
                    $(Self::$kind => $name,)*
                    Self::Unknown(name) => name,
                }
            }

            pub fn named(name: &str) -> Self {
                match name {
                    $($name => Self::$kind,)*
                    _ => Self::Unknown(name.to_owned()),
                }
            }
        }
    };
}

kinds! {
    /// The operator has declared this cluster replaced, so it accepts no writes.
    Fenced = "fenced",
    /// A present or former member answers as a node of another cluster.
    OtherCluster = "other_cluster",
    /// A node does not serve, because the cluster's format is older than its program can act under.
    OldFormat = "old_format",
    /// A node is down, or other nodes cannot connect to it.
    Unreachable = "unreachable",
    /// Two nodes cannot connect because one refuses the other's certificate.
    PeerCertificate = "peer_certificate",
    /// Two nodes are connected, but one of their two connections delivers nothing.
    LinkStalled = "link_stalled",
    /// The journal or the store of a node has work, and makes no progress.
    DiskHung = "disk_hung",
    /// A node gets too little processor time.
    NodeSlow = "node_slow",
    /// A node has not taken or not kept a leadership that it was given.
    TransferFailed = "transfer_failed",
    /// A node that is configured by name waits to be enrolled, or the record that the cluster has
    /// formed cannot be kept.
    Enrolment = "enrolment",
    /// An address of a node does not lead to it.
    Address = "address",
    /// A certificate file was refused, or a certificate expires.
    Certificate = "certificate",
    /// A password file was refused, or has changed to no effect.
    PasswordFile = "password_file",
    DiskFull = "disk_full",
    DiskShort = "disk_short",
    /// The memory usage of a node's shard states has reached `MemoryLevel::Short`, the first level at which
    /// writes can be refused.
    MemoryFull = "memory_full",
    /// The memory usage of a node's shard states is approaching `MemoryLevel::Short`.
    MemoryLow = "memory_low",
    /// Large replies wait for memory that unsent replies hold.
    RepliesWaiting = "replies_waiting",
    Clock = "clock",
    /// The clocks of a majority of the nodes have jumped far ahead, and the shards' timestamps don't follow
    /// them yet.
    ClockJump = "clock_jump",
    /// The clock of a shard is far ahead of the nodes' clocks.
    ShardClock = "shard_clock",
    /// A replica is damaged, and is restored from another node.
    Damage = "damage",
    /// Files of the archive are damaged. Their entries are fetched from other nodes.
    ArchiveDamage = "archive_damage",
    /// Replicas have different states at the same log entry.
    StatesDiffer = "states_differ",
    NoLeader = "no_leader",
    AppendsRefused = "appends_refused",
    /// The strings or the collections of a shard are at their limit.
    ShardFull = "shard_full",
    NotReady = "not_ready",
    JoinStuck = "join_stuck",
    MoveStuck = "move_stuck",
    SplitStuck = "split_stuck",
    /// A standby is far behind, silent, or has yet to catch up.
    StandbyBehind = "standby_behind",
    /// One node has the only copy of the data, as after a promotion.
    OnlyCopy = "only_copy",
    FewReplicas = "few_replicas",
    /// A shard would stop if one zone failed, a node has no zone while others have one, or no node votes in
    /// the zone that leaders prefer.
    Zone = "zone",
    /// A node has lately refused connections of clients.
    ConnectionsRefused = "connections_refused",
    /// A node keeps refusing requests for lack of room.
    RequestsRefused = "requests_refused",
    /// Entries were lately removed before their group had handled them.
    EntriesLost = "entries_lost",
    /// Debezium's sink has lately taken an error for a success.
    EventsDropped = "events_dropped",
    /// A group has reached its MAXBACKLOG.
    BacklogFull = "backlog_full",
    /// A rejected entry holds back others of its group.
    RejectedEntry = "rejected_entry",
    /// A cancelled job keeps its key, and nothing will free it but its worker.
    CancelledKeepsKey = "cancelled_keeps_key",
    /// Snoozed jobs take all places of a tenant, whose other jobs wait.
    TenantSnoozed = "tenant_snoozed",
    /// An unfinished job keeps retention from removing entries.
    RetentionHeld = "retention_held",
    /// A consumer group has reached its limit of blocked entries, so newer entries with other ordering keys are
    /// not delivered.
    BlockedLimit = "blocked_limit",
    /// No entry has the field by which a consumer group orders entries or takes turns.
    FieldMissing = "field_missing",
    /// A consumer group has lately found an entry whose priority is no level.
    InvalidPriority = "invalid_priority",
    /// A consumer group has lately dropped outcomes or results of jobs for lack of room.
    OutcomesDropped = "outcomes_dropped",
    /// A worker could lately not save a value for its job, for lack of room.
    ValueNotSaved = "value_not_saved",
    /// A consumer group has lately not read the keys or priorities of its later jobs, because a node is short of memory.
    LookAheadStopped = "look_ahead_stopped",
    /// A stream forgets request ids so soon that a retry may be stored twice.
    RequestIdsDropped = "request_ids_dropped",
    /// A client has lately sent a command or a script, or selected a database, that only Redis has.
    Unsupported = "unsupported",
}
