//! Commands on lists, the collections whose elements are in the order that clients give them. An element
//! of a list is an *item*. The left end of a list is its [`End::Lowest`].
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;

use super::collection::End;

/// A change of one list. An index counts from the left, and a negative one from the right.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListChange {
    /// LPUSH and RPUSH. LPUSHX and RPUSHX don't create a missing list.
    Push { end: End, items: Vec<Bytes>, creates_list: bool },
    /// LPOP and RPOP.
    Pop { end: End, count: Option<u64> },
    /// LSET.
    Set { index: i64, item: Bytes },
    /// LREM: removes at most `count` equal items from the left, or from the right if it is negative.
    /// With 0 it removes all of them.
    Remove { item: Bytes, count: i64 },
    /// LTRIM: keeps the items between two indexes, both included.
    Trim { first: i64, last: i64 },
}

impl ListChange {
    /// Whether the change may make the list larger.
    pub(crate) fn adds(&self) -> bool {
        match self {
            Self::Push { .. } | Self::Set { .. } => true,
            Self::Pop { .. } | Self::Remove { .. } | Self::Trim { .. } => false,
        }
    }

    /// Whether the change returns items, or searches through them.
    pub(crate) fn reads_items(&self) -> bool {
        match self {
            Self::Pop { .. } | Self::Remove { .. } => true,
            Self::Push { .. } | Self::Set { .. } | Self::Trim { .. } => false,
        }
    }

    /// The items among the arguments of the change.
    pub(crate) fn texts(&self) -> Vec<&Bytes> {
        match self {
            Self::Push { items, .. } => items.iter().collect(),
            Self::Set { item, .. } | Self::Remove { item, .. } => vec![item],
            Self::Pop { .. } | Self::Trim { .. } => Vec::new(),
        }
    }
}

/// LMOVE and RPOPLPUSH: pops an item from one list, and pushes it onto another list or onto the same
/// one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveItem {
    pub source: Bytes,
    pub source_end: End,
    pub target: Bytes,
    pub target_end: End,
}
