//! The estimate of what the next checkpoint would write, and what each kind of change is charged in
//! it. The charges are rough sizes on disk. They only decide when a checkpoint is made, never what a
//! command does.

/// The charge for an entry that is added, in addition to its fields.
pub(crate) const ADDED_ENTRY_BYTES: usize = 16;

/// The charge for an id that a command deletes from a stream.
pub(crate) const DELETED_ENTRY_BYTES: usize = 64;

/// The charge for an entry of the block index whose page is unfolded.
pub(crate) const INDEX_ENTRY_BYTES: usize = 56;

/// The charge for a remembered id of a producer, in addition to its text and the producer's name.
pub(crate) const PRODUCER_ID_BYTES: usize = 32;

/// The charge for a pending entry that is added or changed.
pub(crate) const PENDING_ENTRY_BYTES: usize = 48;

/// The charge for the key of a pending or blocked entry, in a group with ORDERBY.
pub(crate) const ORDERED_ENTRY_BYTES: usize = 12;

/// The charge for a pending entry that is acknowledged, settled or dropped with its consumer.
pub(crate) const SETTLED_ENTRY_BYTES: usize = 16;

/// The charge for the record of a stream, a group, a consumer or the shard's settings, in addition to
/// its name.
pub(crate) const RECORD_BYTES: usize = 64;

/// The charge for a key that is removed or renamed, or whose expiry or number for WATCH changes.
pub(crate) const KEY_BYTES: usize = 16;

/// The charge for a reply that a gateway's session keeps.
pub(crate) const KEPT_REPLY_BYTES: usize = 16;

/// The parts charged for a stream's first change since the last checkpoint: its record and its tail.
pub(crate) const CHANGED_STREAM_PARTS: usize = 2;

/// The charge for a key that no checkpoint has yet. The store takes as long to add the key's few small
/// parts as to write this many bytes. Without the charge, back-pressure would admit a million new
/// streams, and then stop all writes for the minute that their checkpoint takes.
pub(crate) const NEW_STREAM_BYTES: usize = 2048;

/// The charge for a part of a collection that changes for the first time since the last checkpoint, in
/// addition to the elements that are put into it.
pub(crate) const ELEMENTS_PART_BYTES: usize = 2048;

/// The parts charged for a block that is sealed: the block and its chunk of the index.
pub(crate) const SEALED_BLOCK_PARTS: usize = 2;

/// An estimate of what a checkpoint would write now, to decide when to make one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Dirty {
    pub bytes: usize,
    pub parts: usize,
    /// The blocks of deleted and trimmed streams, whose space on disk the checkpoint would free.
    pub freed_bytes: u64,
}
