//! The store's interface: checkpoints of each shard's state. Nothing about how they are kept.
//!
//! ```text
//! put, put, ...   stages parts of checkpoint n: invisible, and lost in a crash
//! switch          makes checkpoint n the shard's current one, atomically and durably
//! sweep           deletes, a little at a time, records that no checkpoint and no pin refers to
//! shrink          moves, a little at a time, what lives into a smaller file
//! ```

use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Format, ShardId};
use bytes::Bytes;

use crate::limits::{PAGE_BYTES_MAX, PAGE_PARTS_MAX};
use crate::shrinking::{ShrinkStep, ShrinkTerms};

/// Numbers a shard's checkpoints. Every part is stored under the number that wrote it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CheckpointNumber(pub u64);

impl CheckpointNumber {
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// One named piece of a shard's state. Keys are arbitrary bytes; keys with a common prefix can be
/// dropped together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    pub key: Bytes,
    pub value: Bytes,
}

/// A filter that says which parts [`Store::parts`] leaves out. Given a part's key, it returns `None` if
/// the part is wanted. Otherwise it returns the last key of a range that starts at the given key and
/// contains no wanted part.
pub type Unwanted<'a> = &'a (dyn Fn(&[u8]) -> Option<Bytes> + Sync);

/// Consecutive parts of a checkpoint, in the order of their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartsPage {
    /// May be empty although more parts follow.
    pub parts: Vec<Part>,
    /// The key after which the next page begins; `None` if this page is the last.
    pub next: Option<Bytes>,
    /// The size of the parts' values.
    bytes: usize,
}

impl PartsPage {
    /// Adds a part to the page. Returns whether the page is now full.
    pub(crate) fn push(&mut self, key: Bytes, value: Bytes) -> bool {
        self.bytes += value.len();
        let is_full = self.parts.len() + 1 >= PAGE_PARTS_MAX || self.bytes >= PAGE_BYTES_MAX;
        if is_full {
            self.next = Some(key.clone());
        }
        self.parts.push(Part { key, value });
        is_full
    }
}

/// The changes of a switch, the atomic step that makes a new checkpoint a shard's current one. Every
/// part staged under `number` becomes part of the checkpoint and isn't listed here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Switch {
    /// The new checkpoint's number. Must be above the shard's current number.
    pub number: CheckpointNumber,
    /// State that belongs to the checkpoint as a whole: applied log id, membership, shard clock.
    pub meta: Bytes,
    /// Keys of parts to remove. None may have been staged under `number`.
    pub removed: Vec<Bytes>,
    /// Removes every part whose key has one of these prefixes, except those staged under `number`.
    pub dropped_prefixes: Vec<Bytes>,
}

/// A shard's current checkpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Root {
    pub number: CheckpointNumber,
    pub meta: Bytes,
}

/// Keeps one checkpoint readable until it is dropped, while newer ones are written. A pin blocks
/// sweeping, so its holder needs a deadline.
pub trait Pin: Send + Sync + 'static {
    /// The pinned checkpoint.
    fn root(&self) -> Root;
    /// At most `limit` keys of its parts that sort after `after`, in order.
    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error>;
    /// The value of one of its parts.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;
    /// If the part is archived, returns the last key of a run of consecutive archived parts that starts with
    /// it. More archived parts may follow the run. This is far quicker than listing the keys.
    fn archived_until(&self, _key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(None)
    }
    /// The keys of the archived parts that reads have found damaged. Some may be repaired by now.
    fn damaged_keys(&self) -> Vec<RangeInclusive<Bytes>> {
        Vec::new()
    }
}

/// A node's store. Any thread may call it; changes to one shard must not overlap.
pub trait Store: Send + Sync + 'static {
    /// The shards of which the store has anything, damaged ones included.
    fn shards(&self) -> Vec<ShardId>;

    /// The shard's current checkpoint; `None` before its first. A shard whose state is incomplete
    /// answers [`Error::Damaged`], while other shards of the same store keep working.
    fn root(&self, shard: ShardId) -> Result<Option<Root>, Error>;

    /// The value of a part of the current checkpoint.
    fn get(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// At most `limit` keys of the current checkpoint that start with `prefix` and sort after
    /// `after`, in order.
    fn keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error>;

    /// The first wanted parts of the current checkpoint whose keys start with `prefix` and sort after
    /// `after`. Reads no value of an unwanted part. No switch may change these parts meanwhile.
    fn parts(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        unwanted: Unwanted<'_>,
    ) -> Result<PartsPage, Error> {
        let keys = self.keys(shard, prefix, after, PAGE_PARTS_MAX)?;
        let mut page = PartsPage::default();
        let is_last = keys.len() < PAGE_PARTS_MAX;
        let mut passed: Option<Bytes> = None;
        for key in keys {
            if passed.as_ref().is_some_and(|passed| key <= *passed) {
                continue;
            }
            if let Some(last) = unwanted(&key) {
                passed = Some(last);
                continue;
            }
            let value = self.get(shard, &key)?.ok_or_else(|| Error::Damaged {
                shard,
                key: format!("{key:?}"),
                detail: "its key is listed, but its value is missing".to_owned(),
            })?;
            passed = Some(key.clone());
            if page.push(key, value) {
                return Ok(page);
            }
        }
        page.next = passed.filter(|_| !is_last);
        Ok(page)
    }

    /// Stages parts of a checkpoint: at most [`crate::PUT_PARTS_MAX`] a call, each key once under a
    /// number. Staged parts are invisible, and durable only with the switch. A crash discards them,
    /// so a number may be reused after a restart.
    ///
    /// Several numbers may be staged at a time: a snapshot is staged under a number far above the
    /// current one while ordinary checkpoints go on below it. A switch discards what is staged
    /// under lower numbers.
    fn put(&self, shard: ShardId, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error>;

    /// Stages new values for any number of parts of the current checkpoint, where those parts are kept now. A part that the
    /// checkpoint lacks is left out. Nothing else may be staged under `number`, and its switch removes nothing.
    fn rewrite(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        parts: &[Part],
    ) -> Result<(), Error> {
        for part in parts {
            if self.get(shard, &part.key)?.is_some() {
                self.put(shard, number, std::slice::from_ref(part))?;
            }
        }
        Ok(())
    }

    /// Stages parts from the current checkpoint of `from` for the shard `to`, as [`Store::put`] does, but
    /// without copying them. Stages the part with the first of `keys`, and some in the range that follow it
    /// without a gap. Returns the last staged key. `None` if nothing was staged: only archived parts can be
    /// shared.
    fn share(
        &self,
        _from: ShardId,
        _to: ShardId,
        _number: CheckpointNumber,
        _keys: RangeInclusive<&[u8]>,
    ) -> Result<Option<Bytes>, Error> {
        Ok(None)
    }

    /// The minimum size at which a run of consecutive blocks in a [`Store::put`] goes directly to the archive;
    /// `None` unless the stored and archived parts together exceed the budget of the store.
    fn long_stripe_bytes(&self) -> Option<u64> {
        None
    }

    /// Discards the parts staged under a number, for example after a failed snapshot transfer. The
    /// number may be reused.
    fn abandon(&self, shard: ShardId, number: CheckpointNumber) -> Result<(), Error>;

    /// Makes a checkpoint the current one, atomically and durably. Refuses a number that isn't
    /// above the current one.
    fn switch(&self, shard: ShardId, switch: Switch) -> Result<(), Error>;

    /// Replaces the shard's whole state with the parts staged under `number`: installs a snapshot.
    /// Atomic and durable, with the same check of the number as [`Store::switch`].
    fn replace(&self, shard: ShardId, number: CheckpointNumber, meta: Bytes) -> Result<(), Error>;

    /// Discards a shard's state, damaged or not. Afterwards the shard has no checkpoint and accepts
    /// puts and a [`Store::replace`]: a repair calls this before it stages a peer's checkpoint.
    fn forget(&self, shard: ShardId) -> Result<(), Error>;

    /// Pins the current checkpoint; `None` before the first.
    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error>;

    /// Deletes some of the records that nothing refers to. True while more can be deleted at once;
    /// records that a pin needs don't count.
    fn sweep(&self, shard: ShardId) -> Result<bool, Error>;

    /// Does one bounded piece of making the store's file small again, if it is mostly waste. Changes
    /// nothing that readers and pins see.
    fn shrink(&self, terms: ShrinkTerms) -> Result<ShrinkStep, Error> {
        Ok(ShrinkStep { met: terms.demand, ..ShrinkStep::default() })
    }

    /// Records durably that the store may hold data of this cluster format. A program that can't read the
    /// format then refuses the store, instead of treating it as damaged.
    fn raise_format(&self, _: Format) -> Result<(), Error> {
        Ok(())
    }

    /// The approximate size of all parts, without archived ones. Staged and unswept parts may count.
    fn stored_bytes(&self) -> u64;

    /// Bytes on disk.
    fn bytes_on_disk(&self) -> Result<u64, Error>;

    /// Bytes of [`Store::bytes_on_disk`] that later writes can reuse. Files don't shrink as soon as
    /// their contents do.
    fn reusable_bytes(&self) -> Result<u64, Error> {
        Ok(0)
    }
}

/// Opens the stores of nodes, and sets damaged ones aside.
pub trait Stores: Send + Sync + 'static {
    /// Opens the store in `dir`, or creates one there. A store that is damaged as a whole answers
    /// [`Error::Unreadable`].
    fn open(&self, dir: &Path) -> Result<Arc<dyn Store>, Error>;

    /// Copies the store in `dir`, which no process may have open, to the missing directory `copy`, and
    /// opens it there. The copy of a missing store is empty.
    fn open_copy(&self, dir: &Path, copy: &Path) -> Result<Arc<dyn Store>, Error>;

    /// Renames an unreadable store, so that a new one can be created in its place, and returns its
    /// new name; `None` if it was set aside before. No process may have the store open. It is kept
    /// until every shard has been restored from a peer.
    fn set_aside(&self, dir: &Path) -> io::Result<Option<PathBuf>>;

    /// Removes the stores that were set aside from `dir`.
    fn remove_set_aside(&self, dir: &Path) -> io::Result<()>;
}

/// Why a call to the store failed. Only [`Error::ArchiveDamaged`] is worth a retry.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A value is missing or fails its checksum. Found while running, it is recorded and ends the
    /// process; found at open, it makes every call for that shard fail while other shards go on.
    #[error("damaged value in the store of shard {shard}, key {key}: {detail}")]
    Damaged { shard: ShardId, key: String, detail: String },
    /// An archived part exists, but can't be read. Everything else stays usable, and the part is
    /// readable again once a peer's copy has replaced it.
    #[error("damaged file in the archive of shard {shard}, {}: {detail}", file.display())]
    ArchiveDamaged { shard: ShardId, key: Bytes, file: PathBuf, detail: String },
    /// The whole store is unreadable.
    #[error("damaged store: {0}")]
    Unreadable(String),
    /// A newer program wrote the store. It is neither read nor set aside.
    #[error("{} has format version {version}, newer than this program: use the newer one", file.display())]
    Newer { file: PathBuf, version: u8 },
    /// The operating system reported an error.
    #[error("store: {0}")]
    Io(#[from] io::Error),
    /// The caller broke a rule of this interface.
    #[error("store misused: {0}")]
    Misuse(&'static str),
}
