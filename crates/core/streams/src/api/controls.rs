//! What holds back the deliveries of a group: order by key, a limit of pending entries, and a pause.

use base::EntryId;
use bytes::Bytes;

use super::quotas::QuotaUsage;

/// For how long a group delivers nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Pause {
    /// The group is not paused. XGROUP RESUME requests this state.
    #[default]
    None,
    /// The group is paused for this many milliseconds from now.
    ForMs(u64),
    UntilResumed,
}

/// What holds a group back at the moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holds {
    /// The remainder of the group's pause.
    pub pause: Pause,
    /// The number of entries that the group has read but not delivered, because they wait behind an
    /// entry with the same key (the value of the ORDERBY or FAIRBY field), or for their key's turn.
    pub blocked_count: u64,
    /// The values of the ORDERBY or FAIRBY field for which most entries wait, the longest queue first.
    pub blocking: Vec<BlockingKey>,
    /// How much of its quotas the group uses; `None` if its policy has no quotas.
    pub quotas: Option<QuotaUsage>,
    /// The number of pending entries with a recorded reason why they were given back.
    pub reasons_count: u64,
    /// With FAIRBY, the keys with the most blocked entries, the largest first. `None` unless the query
    /// asks for them.
    pub largest: Option<Vec<KeyBacklog>>,
    /// Whether the group has reached MAXPENDING. `None` without MAXPENDING, and before rules V14.
    pub is_pending_full: Option<bool>,
    /// With PRIORITYBY, the number of blocked entries at each of [`Level::ALL`](super::priority::Level::ALL).
    /// Otherwise empty.
    pub blocked_by_level: Vec<u64>,
}

/// A value of the field of FAIRBY, and how many of its entries the group has read and not finished.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyBacklog {
    /// The value, or the beginning of a long one.
    pub value: Bytes,
    pub blocked_count: u64,
    pub pending_count: u64,
}

/// An entry that holds others back, and may do so until somebody deals with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub key: Bytes,
    pub group: Bytes,
    pub id: EntryId,
    pub kind: ObstacleKind,
    /// For [`ObstacleKind::SnoozesFillKey`], the entry's value in the field of FAIRBY, or the beginning of a long one.
    pub tenant: Option<Bytes>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObstacleKind {
    /// A worker has rejected the entry, and no dead-letter stream takes it. The entry still occupies its
    /// ORDERBY or PERKEY key, or its place under MAXPENDING.
    Rejected,
    /// This is the first job that the group has yet to finish, and the stream has grown to twice a limit of its
    /// retention. The job keeps retention from removing the entries after it.
    HoldsRetention,
    /// The job was cancelled while it ran. It keeps its key until its worker reports, and the group has no ACKWAIT that
    /// would end the wait.
    CancelledKeepsKey,
    /// This blocked entry waits, because snoozed jobs take all places that PERKEY gives its tenant.
    SnoozesFillKey,
    /// The group is at or near its limit of blocked entries, and this is the first blocked entry of its largest
    /// ORDERBY or FAIRBY key. At the limit, the group cannot reach later entries of other keys.
    FillsGroup,
    /// This entry lacks the field of the group's ORDERBY or FAIRBY, and so do all others that the replica has
    /// seen. The option then has no effect.
    LacksField,
    /// The group has lately found this entry with an invalid value in the field of PRIORITYBY.
    InvalidLevel,
    /// The group has lately removed an outcome early, or has not kept all of one, when this job ended: it had its
    /// maximum, or the leader's restriction allowed no growth.
    OutcomesDropped,
    /// The leader's restriction has lately kept a value of this job from being saved.
    ValueNotSaved,
    /// The leader's restriction has lately kept the group from reading the keys from this entry on. The group still
    /// delivers, but later jobs wait whatever their keys and priorities.
    LookAheadStopped,
}

/// A value of the ORDERBY or FAIRBY field that has a pending entry, behind which other entries with
/// this value wait.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockingKey {
    /// The value, or the beginning of a long one.
    pub value: Bytes,
    /// The entry that must be acknowledged or given up first.
    pub pending: EntryId,
    pub blocked_count: u64,
}
