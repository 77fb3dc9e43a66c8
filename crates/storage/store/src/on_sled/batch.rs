//! Writes to a shard's tree. Small records gather in a batch, which is split when it gets long;
//! each piece is atomic and includes the shard's sum. Chunks are written one by one: a sled batch
//! costs two syncs, and a chunk is invisible until its entry exists.
//!
//! [`Throttle`] flushes just often enough that sled's threads are never all busy, or sled can
//! deadlock: each of its writes ends by locking the segment table; whoever allocates a segment
//! holds that lock until another of the same seven threads has truncated the file. With seven
//! writes in progress nothing proceeds (spacejam/sled#1269, fixed after 0.34.7).

use std::sync::atomic::{AtomicUsize, Ordering};

use base::SystemClock;
use parking_lot::Mutex;

use super::error::write_error;
use super::yielder::Yielder;
use crate::api::Error;
use crate::layout::sum::{self, Sum};
use crate::layout::{FRAME_BYTES, chunk, frame};
use crate::limits::{
    BATCH_OPERATIONS_MAX, BATCH_WRITES, CHUNK_WRITES, REMOVAL_WRITES, RESERVATION_WRITES,
    UNFLUSHED_BYTES_MAX, VALUE_BYTES_MAX,
};

/// Limits writes that sled has not flushed yet, for all shards of a store.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    /// Bytes that sled may write for the changes since the last flush.
    unflushed_bytes: AtomicUsize,
    yielder: Mutex<Yielder>,
}

impl Throttle {
    /// Announces a change for which sled may write `bytes`, and flushes first if that would exceed
    /// the limit. Other threads get a turn here, where the writer holds none of sled's locks.
    pub(super) fn wait_for_room(&self, tree: &sled::Tree, bytes: usize) -> Result<(), Error> {
        self.yielder.lock().offer(&SystemClock, std::thread::yield_now);
        if self.unflushed_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes <= UNFLUSHED_BYTES_MAX {
            return Ok(());
        }
        tree.flush().map_err(write_error)?;
        self.unflushed_bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }
}

/// Running totals of a shard's tree: the `Sum` of its records, and the size of its chunks.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) sum: Sum,
    /// Bytes of the chunks, without orphans.
    pub(super) chunks_bytes: u64,
    /// Bytes of the chunks that have become orphans since the catalogue last counted them.
    pub(super) new_orphans_bytes: u64,
}

impl Tally {
    /// Stops at zero: chunks that a crash left without an entry were never added to the tally, yet their
    /// removal is subtracted.
    fn subtract_chunks(&mut self, bytes: u64) {
        self.chunks_bytes = self.chunks_bytes.saturating_sub(bytes);
    }
}

pub(super) struct Batch<'a> {
    tree: &'a sled::Tree,
    tally: &'a mut Tally,
    throttle: &'a Throttle,
    batch: sled::Batch,
    operations: usize,
    /// Whether the sum has to be written, too.
    sum_changed: bool,
}

impl<'a> Batch<'a> {
    pub(super) fn new(tree: &'a sled::Tree, tally: &'a mut Tally, throttle: &'a Throttle) -> Self {
        Self {
            tree,
            tally,
            throttle,
            batch: sled::Batch::default(),
            operations: 0,
            sum_changed: false,
        }
    }

    /// Adds a small record that doesn't exist yet.
    pub(super) fn insert(&mut self, key: Vec<u8>, payload: &[u8]) -> Result<(), Error> {
        assert!(Sum::counts(&key), "chunks are written one by one");
        self.make_room()?;
        self.tally.sum.add(&key);
        self.sum_changed = true;
        self.overwrite(key, payload);
        Ok(())
    }

    /// Replaces a small record that exists.
    pub(super) fn overwrite(&mut self, key: Vec<u8>, payload: &[u8]) {
        let value = framed(&key, payload);
        self.batch.insert(key, value);
        self.operations += 1;
    }

    /// Removes a small record that exists.
    pub(super) fn remove(&mut self, key: &[u8]) -> Result<(), Error> {
        assert!(Sum::counts(key), "chunks are written one by one");
        self.make_room()?;
        self.tally.sum.subtract(key);
        self.sum_changed = true;
        self.batch.remove(key);
        self.operations += 1;
        Ok(())
    }

    /// Writes the key of a chunk with an empty value, which [`Batch::insert_chunk`] replaces.
    ///
    /// A page of sled splits at its 17th key, and both halves are written again with their values:
    /// ascending chunks would be written five times. Ascending keys alone leave pages of nine, and
    /// a page takes nine changes before it is written again.
    pub(super) fn reserve_chunk(&mut self, key: &[u8]) -> Result<(), Error> {
        assert_eq!(key.first(), Some(&chunk::KIND));
        self.throttle.wait_for_room(self.tree, RESERVATION_WRITES)?;
        self.tree.insert(key, &[]).map(drop).map_err(write_error)
    }

    /// Writes a chunk whose key is reserved. Its entry must be written later.
    pub(super) fn insert_chunk(&mut self, key: &[u8], payload: &[u8]) -> Result<(), Error> {
        assert_eq!(key.first(), Some(&chunk::KIND));
        self.throttle.wait_for_room(self.tree, CHUNK_WRITES)?;
        self.tree.insert(key, framed(key, payload)).map_err(write_error)?;
        self.tally.chunks_bytes += payload.len() as u64;
        Ok(())
    }

    /// Removes a chunk, if it exists. Its entry must be removed later.
    pub(super) fn remove_chunk(&mut self, key: &[u8]) -> Result<(), Error> {
        assert_eq!(key.first(), Some(&chunk::KIND));
        self.throttle.wait_for_room(self.tree, REMOVAL_WRITES)?;
        if let Some(value) = self.tree.remove(key).map_err(write_error)? {
            self.tally.subtract_chunks(value.len().saturating_sub(FRAME_BYTES) as u64);
        }
        Ok(())
    }

    /// Counts chunks as orphans: they stay in the file, although their entry is removed.
    pub(super) fn leave_chunks(&mut self, bytes: u64) {
        self.tally.subtract_chunks(bytes);
        self.tally.new_orphans_bytes += bytes;
    }

    fn make_room(&mut self) -> Result<(), Error> {
        // One place is reserved for the sum.
        if self.operations + 1 < BATCH_OPERATIONS_MAX { Ok(()) } else { self.commit() }
    }

    /// Applies the gathered records. Must be called at the end.
    pub(super) fn commit(&mut self) -> Result<(), Error> {
        if self.operations == 0 {
            return Ok(());
        }
        if self.sum_changed {
            self.overwrite(sum::KEY.to_vec(), &self.tally.sum.encode());
            self.sum_changed = false;
        }
        self.operations = 0;
        self.throttle.wait_for_room(self.tree, BATCH_WRITES)?;
        self.tree.apply_batch(std::mem::take(&mut self.batch)).map_err(write_error)
    }
}

fn framed(key: &[u8], payload: &[u8]) -> Vec<u8> {
    let value = frame(key, payload);
    assert!(value.len() <= VALUE_BYTES_MAX, "a longer value would become a blob file");
    value
}
