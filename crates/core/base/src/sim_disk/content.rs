//! The contents of a simulated file, both as readers see them and as far as they are durable.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, Weak};

use super::SECTOR_BYTES;
use crate::entropy::Entropy;

#[derive(Default)]
pub(super) struct Inode(Mutex<Content>);

#[derive(Clone, Default)]
pub(super) struct Content {
    /// The contents that readers see.
    pub(super) now: Vec<u8>,
    /// The durable contents.
    pub(super) durable: Vec<u8>,
    /// Sectors of `now` that the next sync makes durable.
    pub(super) dirty: BTreeSet<usize>,
    /// Unreadable sectors.
    pub(super) worn: BTreeSet<usize>,
    /// The open file handle that holds the file's exclusive lock, if any.
    pub(super) lock: Option<Weak<()>>,
}

impl Content {
    pub(super) fn touch(&mut self, from: usize, to: usize) {
        if from < to {
            self.dirty.extend(from / SECTOR_BYTES..to.div_ceil(SECTOR_BYTES));
        }
    }

    pub(super) fn set_len(&mut self, length: usize) {
        let before = self.now.len();
        self.now.resize(length, 0);
        self.touch(before.min(length), before.max(length));
    }

    /// Makes one sector durable, up to the durable length.
    pub(super) fn persist(&mut self, sector: usize) {
        let from = sector * SECTOR_BYTES;
        let to = (from + SECTOR_BYTES).min(self.now.len()).min(self.durable.len());
        if from < to {
            self.durable[from..to].copy_from_slice(&self.now[from..to]);
        }
    }

    pub(super) fn sync(&mut self) {
        self.durable.resize(self.now.len(), 0);
        for sector in std::mem::take(&mut self.dirty) {
            self.persist(sector);
        }
    }

    /// A failed sync: some sectors become durable, and the rest counts as clean nevertheless. The
    /// next sync then succeeds without making them durable, as on Linux.
    pub(super) fn fail_sync(&mut self, entropy: &dyn Entropy) {
        for sector in std::mem::take(&mut self.dirty) {
            if entropy.below(2) == 0 {
                self.persist(sector);
            }
        }
    }

    /// Simulates a power failure: each unsynced sector survives or is lost at random, the file gets a
    /// length from its durable to its current one, and its lock is released.
    pub(super) fn crash(&mut self, entropy: &dyn Entropy) {
        let was = self.durable.len();
        let wanted = self.now.len();
        let length = match entropy.below(4) {
            0 => was,
            1 if wanted > was => was + below(entropy, wanted - was),
            _ => wanted,
        };
        self.durable.resize(length, 0);
        for sector in std::mem::take(&mut self.dirty) {
            if entropy.below(2) == 0 {
                self.persist(sector);
            }
        }
        self.now.clone_from(&self.durable);
        self.lock = None;
    }
}

fn below(entropy: &dyn Entropy, bound: usize) -> usize {
    usize::try_from(entropy.below(bound as u64)).expect("it is below a usize")
}

impl Inode {
    pub(super) fn copy(&self) -> Self {
        Self(Mutex::new(self.content().clone()))
    }

    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        self.0.lock().expect("no holder of a file's lock panics")
    }
}
