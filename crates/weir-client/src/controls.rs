//! What holds back a consumer group's deliveries: order by key, a limit on pending entries, jitter, and
//! a pause.

use std::time::Duration;

use bytes::Bytes;
use weir_proto::v1;

use crate::{EntryId, IntoBytes, pages};

/// The options of a [`Policy`](crate::Policy) that hold deliveries back. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Controls {
    /// The field whose value is an entry's key. Entries with the same key are delivered one at a time,
    /// in the order of the stream. Entries without the field are unordered.
    pub order_by: Option<Bytes>,
    /// The limit on pending entries. At the limit, the group only redelivers entries that are due again.
    pub pending_max: Option<u64>,
    /// Each delay of the backoff is lengthened by up to this share of itself. At most 100.
    pub jitter_percent: u8,
}

/// The reasons why a consumer group currently delays or withholds deliveries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Holds {
    /// The remainder of the group's pause; `None` if the group is not paused.
    pub pause: Option<Pause>,
    /// The number of entries that wait behind a pending entry with the same key, or for their key's
    /// turn.
    pub blocked_count: u64,
    /// The keys with the most blocked entries, the worst first. Only
    /// [`ConsumerGroup::holds`](crate::ConsumerGroup::holds) returns them.
    pub blocking_keys: Vec<BlockingKey>,
    /// The number of keys that wait for their turn.
    pub keys_in_line: u64,
    /// The time until the group's rate limit allows the next delivery; zero if it allows one now.
    pub rate_wait: Duration,
    /// The number of unread and pending entries, if the group has a bound on them.
    pub backlog: Option<u64>,
    /// Whether the group's backlog has reached its limit, so that appends to the stream are refused.
    pub backlog_full: bool,
    /// The keys with the most blocked entries in a group whose keys take turns, the largest first. Only
    /// [`ConsumerGroup::holds`](crate::ConsumerGroup::holds) returns them.
    pub largest_keys: Vec<KeyBacklog>,
    /// The first entry that is pending or blocked. Only [`ConsumerGroup::holds`](crate::ConsumerGroup::holds) sets it,
    /// and only while entries are blocked.
    pub oldest_unacknowledged_id: Option<EntryId>,
    /// Whether [`Controls::pending_max`] allows no further entry. `None` without it.
    pub pending_full: Option<bool>,
    /// Whether the group has no consumer, or has entries that none has asked for in 5 s. Only
    /// [`ConsumerGroup::holds`](crate::ConsumerGroup::holds) tells.
    pub no_worker: bool,
    /// With [`JobOptions::priority_by`](crate::JobOptions::priority_by), how many of the blocked entries have each level,
    /// from 5 down to 1.
    pub blocked_by_level: Vec<u64>,
}

/// The backlog of one key in a group whose keys take turns: the entries that the group has read and not
/// finished.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KeyBacklog {
    /// The key, which is the value of an entry's field. A long one is cut short.
    pub value: Bytes,
    /// The number of this key's entries that wait for their first delivery.
    pub blocked_count: u64,
    /// The number of this key's entries that are pending.
    pub pending_count: u64,
}

/// For how long a group delivers nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The group is paused for this long from now.
    For(Duration),
    /// Until [`ConsumerGroup::resume`](crate::ConsumerGroup::resume).
    UntilResumed,
}

/// A value of the field [`Controls::order_by`], behind whose pending entry others are blocked.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlockingKey {
    /// The key, which is the value of an entry's field. A long one is cut short.
    pub value: Bytes,
    /// The entry that must be acknowledged or given up first.
    pub pending_id: EntryId,
    /// The number of entries that wait behind the key's pending one.
    pub blocked_count: u64,
}

impl Controls {
    /// Delivers the entries that have the same value in this field one at a time, in their order.
    #[must_use]
    pub fn order_by(self, field: impl IntoBytes) -> Self {
        Self { order_by: Some(field.into_bytes()), ..self }
    }

    /// Delivers no new entries while this many are pending. 0 is no limit.
    #[must_use]
    pub fn pending_max(self, entries: u64) -> Self {
        Self { pending_max: Some(entries), ..self }
    }

    /// Lengthens each delay of the backoff by up to this share, so that retries spread out.
    #[must_use]
    pub fn jitter_percent(self, percent: u8) -> Self {
        Self { jitter_percent: percent, ..self }
    }
}

impl From<Controls> for v1::Controls {
    fn from(controls: Controls) -> Self {
        Self {
            order_by: String::new(),
            order_by_bytes: controls.order_by.unwrap_or_default(),
            pending_max: controls.pending_max.unwrap_or(0),
            jitter_percent: controls.jitter_percent.into(),
        }
    }
}

impl From<v1::Controls> for Controls {
    fn from(controls: v1::Controls) -> Self {
        let field = pages::name(controls.order_by, controls.order_by_bytes);
        Self {
            order_by: (!field.is_empty()).then_some(field),
            pending_max: (controls.pending_max > 0).then_some(controls.pending_max),
            jitter_percent: u8::try_from(controls.jitter_percent).unwrap_or(u8::MAX),
        }
    }
}

impl From<v1::Holds> for Holds {
    fn from(holds: v1::Holds) -> Self {
        let left = holds.pause_left_ms.map(Duration::from_millis);
        Self {
            pause: holds.paused.then(|| left.map_or(Pause::UntilResumed, Pause::For)),
            blocked_count: holds.blocked_count,
            blocking_keys: holds.blocking_keys.into_iter().map(BlockingKey::from).collect(),
            oldest_unacknowledged_id: holds.oldest_unacknowledged_id.map(Into::into),
            keys_in_line: holds.keys_in_line,
            rate_wait: Duration::from_millis(holds.rate_wait_ms),
            backlog: holds.backlog,
            backlog_full: holds.backlog_full,
            largest_keys: holds.largest_keys.into_iter().map(KeyBacklog::from).collect(),
            pending_full: holds.pending_full,
            no_worker: holds.no_worker,
            blocked_by_level: holds.blocked_by_level,
        }
    }
}

impl From<v1::KeyBacklog> for KeyBacklog {
    fn from(key: v1::KeyBacklog) -> Self {
        Self {
            value: pages::name(key.value, key.value_bytes),
            blocked_count: key.blocked_count,
            pending_count: key.pending_count,
        }
    }
}

impl From<v1::BlockingKey> for BlockingKey {
    fn from(key: v1::BlockingKey) -> Self {
        Self {
            value: pages::name(key.value, key.value_bytes),
            pending_id: key.pending_id.unwrap_or_default().into(),
            blocked_count: key.blocked_count,
        }
    }
}
