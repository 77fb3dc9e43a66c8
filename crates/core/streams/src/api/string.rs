//! Commands and queries on keys of the type string: the sessions, counters and locks that frameworks
//! keep beside their streams.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;

use super::key::ExpireTime;

/// A change of strings. No string command replaces or deletes a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StringCommand {
    /// SET and its relatives: sets all keys if each meets the condition, otherwise none.
    Set { pairs: Vec<(Bytes, Bytes)>, condition: Condition, expiry: Expiry, reply: SetReply },
    /// GETEX.
    GetExpire { key: Bytes, expiry: Expiry },
    /// GETDEL.
    GetDelete { key: Bytes },
    /// APPEND.
    Append { key: Bytes, suffix: Bytes },
    /// INCR, DECR, INCRBY and DECRBY.
    Increment { key: Bytes, by: i64 },
    /// DELEX with a condition.
    DeleteIf { key: Bytes, condition: Condition },
    /// Deletes the keys whose value is `owner`, and returns their number.
    Unlock { keys: Vec<Bytes>, owner: Bytes },
    /// Changes the expiry of a key whose value is `owner`. Returns 1 if it did, otherwise 0.
    ExtendLock { key: Bytes, owner: Bytes, ms: i64, extension: Extension },
    /// Returns the milliseconds until a key whose value is `owner` expires, otherwise 0.
    LockLifetime { key: Bytes, owner: Bytes },
}

impl StringCommand {
    /// Every key that the command names, in its order.
    pub fn keys(&self) -> Vec<&Bytes> {
        match self {
            Self::Set { pairs, .. } => pairs.iter().map(|(key, _)| key).collect(),
            Self::Unlock { keys, .. } => keys.iter().collect(),
            Self::GetExpire { key, .. }
            | Self::GetDelete { key }
            | Self::Append { key, .. }
            | Self::Increment { key, .. }
            | Self::DeleteIf { key, .. }
            | Self::ExtendLock { key, .. }
            | Self::LockLifetime { key, .. } => vec![key],
        }
    }

    /// Every value that the command writes or compares with.
    pub fn values(&self) -> Vec<&Bytes> {
        match self {
            Self::Set { pairs, condition, .. } => {
                pairs.iter().map(|(_, value)| value).chain(condition.operand()).collect()
            }
            Self::DeleteIf { condition, .. } => condition.operand().into_iter().collect(),
            Self::Append { suffix, .. } => vec![suffix],
            Self::Unlock { owner, .. }
            | Self::ExtendLock { owner, .. }
            | Self::LockLifetime { owner, .. } => vec![owner],
            Self::GetExpire { .. } | Self::GetDelete { .. } | Self::Increment { .. } => Vec::new(),
        }
    }

    /// Whether the command is refused while disk space is low.
    pub(crate) fn needs_disk_space(&self) -> bool {
        match self {
            Self::Set { .. } | Self::Append { .. } | Self::Increment { .. } => true,
            Self::GetExpire { .. }
            | Self::GetDelete { .. }
            | Self::DeleteIf { .. }
            | Self::Unlock { .. }
            | Self::ExtendLock { .. }
            | Self::LockLifetime { .. } => false,
        }
    }

    /// Whether the reply may contain a whole string.
    pub fn returns_value(&self) -> bool {
        match self {
            Self::Set { reply, .. } => *reply == SetReply::Previous,
            Self::GetExpire { .. } | Self::GetDelete { .. } => true,
            Self::Append { .. }
            | Self::Increment { .. }
            | Self::DeleteIf { .. }
            | Self::Unlock { .. }
            | Self::ExtendLock { .. }
            | Self::LockLifetime { .. } => false,
        }
    }
}

/// What a command requires of a key. A missing key differs from every value and every digest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    #[default]
    Always,
    /// NX.
    Missing,
    /// XX.
    Exists,
    /// IFEQ.
    Equal(Bytes),
    /// IFNE.
    NotEqual(Bytes),
    /// IFDEQ, with the digest as hexadecimal text.
    DigestEqual(Bytes),
    /// IFDNE, with the digest as hexadecimal text.
    DigestNotEqual(Bytes),
}

impl Condition {
    /// The value or digest to compare with.
    pub(crate) fn operand(&self) -> Option<&Bytes> {
        match self {
            Self::Always | Self::Missing | Self::Exists => None,
            Self::Equal(operand)
            | Self::NotEqual(operand)
            | Self::DigestEqual(operand)
            | Self::DigestNotEqual(operand) => Some(operand),
        }
    }
}

/// What happens to the expiry of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    Keep,
    Remove,
    Set(ExpireTime),
}

/// What [`StringCommand::Set`] returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetReply {
    /// OK, or nil if nothing was set.
    Ok,
    /// The value that the first key had before.
    Previous,
    /// 1, or 0 if nothing was set.
    Flag,
    /// The number of keys set.
    Count,
}

/// How the time to live of a lock changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extension {
    /// The time to live becomes the given time.
    Set,
    /// The time to live becomes the given time, unless the lock never expires.
    Replace,
    /// The time to live grows by the given time, unless the lock never expires.
    Add,
    /// Adds the given negative time to the time to live, unless the lock never expires. The time to live stays
    /// unchanged if the result would not be positive.
    Shorten,
}

/// What to read of a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StringAttribute {
    /// GET.
    Value,
    /// STRLEN.
    Length,
    /// DIGEST.
    Digest,
}
