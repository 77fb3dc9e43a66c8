//! Keys on their way into a backup and back. A key is cut into pieces, which don't depend on its
//! shard.

use base::Feature;
use bytes::Bytes;

/// Upper bounds of the encoded numbers and lengths: of a piece, and of each of its parts.
const HEAD_BYTES: usize = 64;
const PART_HEAD_BYTES: usize = 16;

/// The name of a part with scheduled entries begins with this byte.
pub(crate) const TIMETABLE_FETCHED: u8 = 12;

/// Consecutive parts of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    pub key: Bytes,
    /// Its place among the key's pieces, from 0.
    pub number: u64,
    pub is_last: bool,
    /// Parts of a checkpoint: the part's key without the stream's prefix, and its value.
    pub parts: Vec<(Bytes, Bytes)>,
}

impl Piece {
    /// What the cluster's format must have before the piece may enter a log. An older program would
    /// refuse a part that a newer one accepts.
    pub(crate) fn feature(&self) -> Feature {
        match self.parts.iter().any(|(name, _)| name.starts_with(&[TIMETABLE_FETCHED])) {
            true => Feature::Schedules,
            false => Feature::Restore,
        }
    }

    /// An upper bound of its encoded size.
    pub fn bytes(&self) -> usize {
        let parts =
            self.parts.iter().map(|(name, value)| PART_HEAD_BYTES + name.len() + value.len());
        HEAD_BYTES + self.key.len() + parts.sum::<usize>()
    }
}
