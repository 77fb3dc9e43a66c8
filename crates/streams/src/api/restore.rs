//! Keys on their way into a backup and back. A key is cut into pieces, which don't depend on its
//! shard.

use bytes::Bytes;

/// Upper bounds of the encoded numbers and lengths: of a piece, and of each of its parts.
const HEAD_BYTES: usize = 64;
const PART_HEAD_BYTES: usize = 16;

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
    /// An upper bound of its encoded size.
    pub fn bytes(&self) -> usize {
        let parts =
            self.parts.iter().map(|(name, value)| PART_HEAD_BYTES + name.len() + value.len());
        HEAD_BYTES + self.key.len() + parts.sum::<usize>()
    }
}
