//! What every key has: a type, and perhaps an expiry.

use super::collection::CollectionType;

/// The type of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyType {
    Stream,
    String,
    Collection(CollectionType),
}

/// The time at which a key expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpireTime {
    /// This many milliseconds from now; a negative number is in the past.
    InMs(i64),
    /// At this Unix time in milliseconds.
    AtMs(i64),
}

impl ExpireTime {
    /// The Unix time in milliseconds; a negative time counts as 0.
    pub(crate) fn unix_ms(self, now_ms: u64) -> u64 {
        match self {
            Self::InMs(ms) => now_ms.saturating_add_signed(ms),
            Self::AtMs(ms) => u64::try_from(ms).unwrap_or(0),
        }
    }
}

/// The condition for setting a key's expiry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExpireCondition {
    #[default]
    Always,
    /// NX: the key has no expiry.
    WithoutExpiry,
    /// XX: the key has an expiry.
    WithExpiry,
    /// GT: the key has an earlier expiry.
    Later,
    /// LT: the key has a later expiry, or none.
    Earlier,
    /// XX LT: the key has a later expiry.
    WithExpiryEarlier,
}
