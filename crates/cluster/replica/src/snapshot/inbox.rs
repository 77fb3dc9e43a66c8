//! A shard's *inbox* keeps the sealed blocks that transfers have brought, until one is complete. To
//! the store it is a shard of its own, so it survives an interruption and a restart. No replica ever
//! reads it, and it can be deleted whenever no transfer runs.
//!
//! ```text
//! root    1, log index of the snapshot that was arriving u64
//! parts   sealed blocks
//! ```

use base::ShardId;
use bytes::Bytes;
use store::{CheckpointNumber, Error, PUT_PARTS_MAX, Part, Store, Switch};

use streams::Block;

use super::ranges::{BlockRange, BlockRanges, RANGES_MAX};
use super::walk::list_blocks;
use crate::runtime::types::FieldReader;

const VERSION: u8 = 1;

/// Shorter runs of blocks bypass the inbox. They are sent again after an interruption, like the other
/// parts of their streams, which are about as large.
const RUN_BYTES_MIN: u64 = 32 << 10;

/// An inbox, locked for one transfer or for its deletion.
pub type InboxGuard = tokio::sync::OwnedMutexGuard<Inbox>;

/// What this process knows of a shard's inbox.
pub struct Inbox {
    id: ShardId,
    /// The last checkpoint; `None` if the store has none, or if it was not read yet.
    number: Option<CheckpointNumber>,
    /// All blocks, saved or not.
    blocks: BlockRanges,
    has_unsaved: bool,
    /// Bytes of the blocks that this process has added.
    added_bytes: u64,
    /// The log index of the snapshot that is arriving.
    position: u64,
    /// Whether a transfer has staged a long run of blocks outside the inbox since a snapshot was last
    /// installed.
    was_bypassed: bool,
    /// Whether an interrupted transfer lost received blocks because they had bypassed the inbox.
    has_lost_blocks: bool,
}

impl Inbox {
    pub fn of(shard: ShardId) -> Self {
        Self::empty(shard.inbox())
    }

    fn empty(id: ShardId) -> Self {
        Self {
            id,
            number: None,
            blocks: BlockRanges::default(),
            has_unsaved: false,
            added_bytes: 0,
            position: 0,
            was_bypassed: false,
            has_lost_blocks: false,
        }
    }

    /// The shard under which the store has the inbox.
    pub fn id(&self) -> ShardId {
        self.id
    }

    pub fn blocks(&self) -> &BlockRanges {
        &self.blocks
    }

    /// Bytes of blocks that earlier transfers of this process have left here.
    pub fn added_bytes(&self) -> u64 {
        self.added_bytes
    }

    /// Prepares for the transfer of a snapshot at a log index; 0 if that is unknown. A damaged inbox
    /// is deleted.
    pub fn open(&mut self, store: &dyn Store, position: u64) -> Result<(), Error> {
        match self.read(store) {
            Ok(()) => {}
            Err(Error::Damaged { .. }) => self.delete(store)?,
            Err(error) => return Err(error),
        }
        self.position = position;
        self.has_lost_blocks = self.was_bypassed;
        self.save(store)
    }

    fn read(&mut self, store: &dyn Store) -> Result<(), Error> {
        if self.number.is_none()
            && let Some(pin) = store.pin(self.id)?
        {
            self.blocks = list_blocks(&*pin)?;
            self.number = Some(pin.root().number);
        }
        Ok(())
    }

    /// Decides whether the consecutive blocks in `run` go into the inbox. If so, returns their range,
    /// and the next [`Inbox::put`] must write exactly these blocks.
    pub(super) fn admit(&mut self, store: &dyn Store, run: &[Part]) -> Option<BlockRange> {
        let range = BlockRange::between(&run.first()?.key, &run.last()?.key)?;
        // A later transfer may bring an older checkpoint, in which a blanked entry is still live.
        if run.iter().any(|block| Block::is_blanked(&block.value)) {
            return None;
        }
        let bytes = bytes_of(run);
        let is_worth_it = match store.long_stripe_bytes() {
            // Shorter runs would stay in sled, where nothing archives an inbox.
            Some(long) => bytes >= long || (run.len() == PUT_PARTS_MAX && bytes >= RUN_BYTES_MIN),
            // They will be written twice, which pays only where transfers are interrupted.
            None => (self.number.is_some() || self.has_lost_blocks) && bytes >= RUN_BYTES_MIN,
        };
        // A block is written only once, so every one must stay listed.
        if !is_worth_it || self.blocks.ranges_count() >= RANGES_MAX || self.blocks.overlaps(range) {
            self.was_bypassed |= bytes >= RUN_BYTES_MIN;
            return None;
        }
        self.blocks.insert(range);
        Some(range)
    }

    pub(super) fn note_installed(&mut self) {
        self.was_bypassed = false;
    }

    /// Adds admitted blocks. They can be read, and survive a restart, once they are saved.
    pub(super) fn put(&mut self, store: &dyn Store, blocks: &[Part]) -> Result<(), Error> {
        // Without a checkpoint, nothing would tell that there is an inbox to delete.
        if self.number.is_none() {
            self.switch(store)?;
        }
        store.put(self.id, self.next_number(), blocks)?;
        self.has_unsaved = true;
        self.added_bytes += bytes_of(blocks);
        Ok(())
    }

    pub(super) fn save(&mut self, store: &dyn Store) -> Result<(), Error> {
        if self.has_unsaved { self.switch(store) } else { Ok(()) }
    }

    fn next_number(&self) -> CheckpointNumber {
        CheckpointNumber(self.number.map_or(1, |number| number.0 + 1))
    }

    fn switch(&mut self, store: &dyn Store) -> Result<(), Error> {
        let number = self.next_number();
        let meta = Bytes::from([&[VERSION][..], &self.position.to_le_bytes()].concat());
        store.switch(self.id, Switch { number, meta, ..Switch::default() })?;
        self.number = Some(number);
        self.has_unsaved = false;
        Ok(())
    }

    /// The log index from which on a replica no longer needs the inbox; `None` if the store has no
    /// inbox for the shard. Does not read the disk.
    pub fn needed_until(&self, store: &dyn Store) -> Option<u64> {
        let decode = |meta: &[u8]| {
            let mut reader = FieldReader::new("inbox", meta);
            reader.version().and_then(|()| reader.u64())
        };
        match store.root(self.id) {
            Ok(root) => Some(decode(&root?.meta).unwrap_or(0)),
            Err(_) => Some(0),
        }
    }

    pub fn delete(&mut self, store: &dyn Store) -> Result<(), Error> {
        *self = Self::empty(self.id);
        store.forget(self.id)
    }
}

fn bytes_of(blocks: &[Part]) -> u64 {
    blocks.iter().map(|block| block.value.len() as u64).sum()
}
