//! The form in which keys are written to a backup and restored from it. A key is cut into pieces, which
//! don't depend on the key's shard.

use bytes::Bytes;

/// An upper bound on the bytes of a piece's encoded numbers and lengths. `PART_HEAD_BYTES` is the corresponding
/// bound for each of its parts.
const HEAD_BYTES: usize = 64;
const PART_HEAD_BYTES: usize = 16;

/// A piece of a key in a backup: consecutive checkpoint parts of that key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Piece {
    pub key: Bytes,
    /// The index of this piece among the key's pieces, from 0.
    pub number: u64,
    pub is_last: bool,
    /// Parts of a checkpoint: the part's key without the stream's prefix, and its value.
    pub parts: Vec<(Bytes, Bytes)>,
}

impl Piece {
    /// An upper bound of the piece's encoded size.
    pub fn bytes(&self) -> usize {
        let parts =
            self.parts.iter().map(|(name, value)| PART_HEAD_BYTES + name.len() + value.len());
        HEAD_BYTES + self.key.len() + parts.sum::<usize>()
    }
}

/// Identifies the content of a span (see `Item::Span`), whatever its key, shard or cluster. A
/// fingerprint is derived from the stream's index, without reading the span. Backup repositories store
/// fingerprints, so their definition must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub [u8; 16]);

/// An element of an incremental backup. Each key is followed by its parts, in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Item {
    Key(Bytes),
    /// A part that may change: its name, as in a [`Piece`], and its value.
    Part(Bytes, Bytes),
    /// Consecutive parts that never change: sealed blocks, or a page of the index. The list is empty if
    /// the receiver has the span already.
    Span(Fingerprint, Vec<(Bytes, Bytes)>),
}

impl Item {
    /// The size of the item's key, fingerprint, names and values.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Key(key) => key.len(),
            Self::Part(name, value) => name.len() + value.len(),
            Self::Span(fingerprint, parts) => {
                let sizes = parts.iter().map(|(name, value)| name.len() + value.len());
                fingerprint.0.len() + sizes.sum::<usize>()
            }
        }
    }
}

impl Piece {
    /// The piece as items without spans, for a source that cannot tell what is unchanged.
    pub fn into_items(self) -> impl Iterator<Item = Item> {
        let key = (self.number == 0).then_some(Item::Key(self.key));
        key.into_iter().chain(self.parts.into_iter().map(|(name, value)| Item::Part(name, value)))
    }
}
