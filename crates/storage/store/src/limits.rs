//! Every limit of the store with its reason, and the checks of callers' arguments.

use crate::api::{Error, Part, Switch};

/// The most parts in one [`crate::Store::put`], during which no other write runs. Each put ends with a
/// sled batch, which costs two syncs: this many blocks, in bundles, share that cost.
pub const PUT_PARTS_MAX: usize = 256;

/// Sweeping keeps up with writes if [`crate::Store::sweep`] is called once per this many parts written.
pub const PARTS_PER_SWEEP: usize = 64;

/// The most parts in one page of [`crate::Store::parts`]. The size of their values is limited too, so a caller
/// that reads a whole checkpoint holds little of it at a time.
pub(crate) const PAGE_PARTS_MAX: usize = 1024;
pub(crate) const PAGE_BYTES_MAX: usize = 1 << 20;

/// Bytes of a part's key. A page of sled's index briefly holds up to 320 keys and, like pages of
/// values, must stay below a quarter of a segment.
pub const PART_KEY_BYTES_MAX: usize = 128;

/// Bytes of a part's value: above the largest that the state machine produces. That is the replies
/// of a node's last transactions, kept until they are confirmed: 64 MiB each, plus the step that
/// exceeded it. Next is an entry of 64 MiB with its envelope. All replicas hold the same state, so
/// a value refused here would end every node.
pub const PART_VALUE_BYTES_MAX: usize = 192 << 20;

/// Bytes of sled's segments, fixed when a store is created. Larger ones cost disk and latency.
pub(crate) const SEGMENT_BYTES: usize = 512 << 10;

/// How often, and with which pause, opening retries the lock of sled's file: a store that was just
/// closed in this process releases it a moment later.
pub(crate) const LOCK_TRIES: usize = 200;
pub(crate) const LOCK_WAIT: std::time::Duration = std::time::Duration::from_millis(10);

/// Bytes of one value inside sled. A page above a quarter of a segment becomes a blob file, which
/// is never synced and never deleted. A page of values splits when it is visited with more than 16
/// of them, and a neighbour with up to 3 may be merged into it before that: 20 values must fit.
pub(crate) const VALUE_BYTES_MAX: usize = 6_000;

/// What a sled page stores beside a value: its key and lengths.
const VALUE_OVERHEAD_BYTES: usize = 300;
const _: () = assert!(20 * (VALUE_BYTES_MAX + VALUE_OVERHEAD_BYTES) < SEGMENT_BYTES / 4);

/// The most bytes that a key takes in sled: the escaped part key, its kind, terminator and version, and the
/// index's overhead.
const SLED_KEY_BYTES_MAX: usize = 2 * (PART_KEY_BYTES_MAX + 1) + 32;
const _: () = assert!(320 * SLED_KEY_BYTES_MAX < SEGMENT_BYTES / 4);

/// Bytes of a part in one chunk: a sled value without its frame.
pub(crate) const CHUNK_BYTES: usize = VALUE_BYTES_MAX - crate::layout::FRAME_BYTES;

/// Values up to this length are stored in the index entry: a second key would cost more.
pub(crate) const INLINE_BYTES_MAX: usize = 512;

/// Small records in one sled batch: 64 entries, the records that list them, and the sum. A batch
/// blocks all readers and writers, so it stays short.
pub(crate) const BATCH_OPERATIONS_MAX: usize = 68;

/// Upper bound of file bytes per stored byte: 2.6 were measured with every value replaced. The rest
/// of the file is free for later writes.
pub(crate) const FILE_BYTES_PER_STORED_MAX: u64 = 3;

/// Bytes that one small record takes, its key included.
pub(crate) const RECORD_BYTES: u64 = 256;

/// Bytes that sled may write between two flushes. At most four writes of segments are then in
/// progress, plus one that the flush starts and one that a reader may start: fewer than sled's
/// seven threads.
pub(crate) const UNFLUSHED_BYTES_MAX: usize = 4 * SEGMENT_BYTES;

/// Bytes that sled may write when a chunk's key is reserved. Every ninth key splits a page, and each split may
/// move a full page out of a segment that is being cleaned.
pub(crate) const RESERVATION_WRITES: usize = 14 << 10;

/// The bytes that sled may write for the value of a chunk, whose page is seldom written again.
pub(crate) const CHUNK_WRITES: usize = 8 << 10;

/// The bytes that sled may write to remove a chunk: pages are written again as they shrink and merge.
pub(crate) const REMOVAL_WRITES: usize = 32 << 10;

/// The bytes that a sled batch is charged against `UNFLUSHED_BYTES_MAX`. A batch causes two writes, however
/// small it is.
pub(crate) const BATCH_WRITES: usize = 2 * SEGMENT_BYTES;

/// The most keys that one call to `sweep` removes or inspects. This exceeds the number of keys that
/// [`PARTS_PER_SWEEP`] parts make obsolete. A call takes some 40 ms, during which no other write runs.
pub(crate) const SWEEP_KEYS_MAX: usize = 256;
const _: () = assert!(SWEEP_KEYS_MAX >= 4 * PARTS_PER_SWEEP);

/// Abandoned versions that a root lists. Beyond this they are swept before the next switch; each
/// one comes from a crash or a failed transfer.
pub(crate) const ABANDONED_MAX: usize = 64;
const _: () = assert!(ABANDONED_MAX * 12 + INLINE_BYTES_MAX + 64 < CHUNK_BYTES);

/// Records that one step of a survey or a copy inspects: some milliseconds.
pub(crate) const WALK_RECORDS_MAX: usize = if cfg!(test) { 20 } else { 4_096 };

/// One step of a copy ends after this many bytes, like a put of a checkpoint.
pub(crate) const COPY_STEP_BYTES: u64 = 1 << 20;

/// Parts that one step removes from a copy. With their chunks they take about as long as a sweep.
pub(crate) const ERASE_STEP_PARTS: usize = if cfg!(test) { 4 } else { 64 };

/// A copy that shrinks the store is abandoned when it is this many changed keys behind the checkpoints:
/// those keys take some 25 MB.
pub(crate) const COPY_CHANGES_MAX: usize = 250_000;

/// A complete copy of the store is abandoned after waiting this many steps, a minute or more, because
/// parts are staged. Receiving a snapshot may take hours, and the copy doubles sled's cache and writes.
pub(crate) const COPY_WAITS_MAX: u32 = 600;

/// Disk space that a copy needs for each live byte: 1.3 for long values, and a margin for the
/// checkpoints that it follows.
pub const ROOM_PER_LIVE: u64 = 2;

/// The disk space per stored byte that counts as ample. It is enough to move parts to other files and still
/// copy the rest of the store.
pub(crate) const AMPLE_ROOM_PER_STORED: u64 = 3;

/// Bytes of an old store that one step frees. A file system may take seconds for many gigabytes.
pub(crate) const DELETE_STEP_BYTES: u64 = if cfg!(test) { 4 << 20 } else { 256 << 20 };

pub(crate) fn check_switch(switch: &Switch) -> Result<(), Error> {
    let keys = switch.removed.iter().chain(&switch.dropped_prefixes);
    if keys.into_iter().any(|key| key.len() > PART_KEY_BYTES_MAX) {
        return Err(Error::Misuse("a part's key is too long"));
    }
    if switch.meta.len() > PART_VALUE_BYTES_MAX {
        return Err(Error::Misuse("a checkpoint's meta is too long"));
    }
    Ok(())
}

pub(crate) fn check_parts(parts: &[Part]) -> Result<(), Error> {
    if parts.len() > PUT_PARTS_MAX {
        return Err(Error::Misuse("too many parts in one put"));
    }
    if parts.iter().any(|part| part.key.len() > PART_KEY_BYTES_MAX) {
        return Err(Error::Misuse("a part's key is too long"));
    }
    if parts.iter().any(|part| part.value.len() > PART_VALUE_BYTES_MAX) {
        return Err(Error::Misuse("a part's value is too long"));
    }
    Ok(())
}
