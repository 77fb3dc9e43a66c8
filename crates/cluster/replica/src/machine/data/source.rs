//! Fetches what a shard's state needs from the store, on whichever thread calls it.

use std::sync::Arc;

use base::ShardId;
use bytes::Bytes;
use parking_lot::RwLock;
use store::{Pin, Store};
use streams::id::{BlockKey, PageKey, StreamNumber};
use streams::schedule::TimetableKey;
use streams::{Block, IndexPage, Need};

use crate::cache::Cache;
use crate::machine::Broken;
use crate::parts::{Pinned, stored_parts};

/// Approximate memory that a cached value uses beside its bytes.
const OVERHEAD_BYTES: usize = 192;

/// The cache for the blocks, index pages and scheduled entries of all shards of a node. The key of
/// each always names the same value, apart from the deleted entries of a block. The key of an evicted stream doesn't, so evicted streams are
/// never cached.
pub type BlockCache = Cache<Need, Fetched>;

/// The value that a [`Need`] names.
#[derive(Clone, Debug)]
pub enum Fetched {
    Block(Arc<Block>),
    Page(Arc<IndexPage>),
    Timetable(Bytes),
    Stream(Arc<[(Bytes, Bytes)]>),
}

impl Fetched {
    /// The approximate memory in bytes that the fetched value occupies.
    pub(super) fn bytes(&self) -> usize {
        let own = match self {
            Self::Block(block) => block.bytes().len(),
            Self::Page(page) => page.memory_bytes(),
            Self::Timetable(value) => value.len(),
            Self::Stream(parts) => parts.iter().map(|(key, value)| key.len() + value.len()).sum(),
        };
        own + OVERHEAD_BYTES
    }
}

/// Reads values from the checkpoint on which one shard's state in memory is based.
#[derive(Clone)]
pub struct Source {
    pub(super) shard: ShardId,
    store: Arc<dyn Store>,
    /// The state's old checkpoint, pinned while a snapshot replaces it. If `None`, reads use the store's
    /// current checkpoint.
    pinned: Arc<RwLock<Option<Box<dyn Pin>>>>,
}

impl Source {
    pub(super) fn new(shard: ShardId, store: Arc<dyn Store>) -> Self {
        Self { shard, store, pinned: Arc::default() }
    }

    /// Makes all fetches read the current checkpoint until another state is loaded, even if the store
    /// switches to another checkpoint. Waits for running fetches to end.
    pub fn pin(&self) -> Result<(), Broken> {
        *self.pinned.write() = self.store.pin(self.shard)?;
        Ok(())
    }

    pub(super) fn unpin(&self) {
        *self.pinned.write() = None;
    }

    /// Reads and decodes one value from the store, blocking on the disk. An error means damage only if
    /// the state has needed the value during the whole fetch.
    pub fn fetch(&self, need: Need) -> Result<Fetched, Broken> {
        match need {
            Need::Block(key) => self.block(key),
            Need::Page(key) => self.page(key),
            Need::Timetable(key) => self.timetable_part(key),
            Need::Stream(number) => self.stream(number),
        }
    }

    /// Whether a peer's copy of a part has all entries that are live in the store's checkpoint. The state in memory can't tell: it
    /// may have deleted more, and a restart replays the log from the checkpoint.
    pub(super) fn has_live_entries(&self, key: &[u8], value: &Bytes) -> Result<bool, Broken> {
        let Some(pin) = self.store.pin(self.shard)? else { return Ok(false) };
        match streams::has_live_entries(&Pinned(&*pin), key, value) {
            // The page of the index is lost, too, and has to be repaired first.
            Err(Broken::Store(store::Error::ArchiveDamaged { .. })) => Ok(false),
            checked => checked,
        }
    }

    fn block(&self, key: BlockKey) -> Result<Fetched, Broken> {
        let bytes = self.part(&streams::block_part_key(key), &key)?;
        let block = Block::decode(&bytes).map_err(|fault| self.damaged(&key, &fault))?;
        Ok(Fetched::Block(Arc::new(block)))
    }

    fn page(&self, key: PageKey) -> Result<Fetched, Broken> {
        let bytes = self.part(&streams::page_part_key(key.stream, key.page), &key)?;
        let page = IndexPage::decode(&bytes).map_err(|fault| self.damaged(&key, &fault))?;
        if page.hash() != key.hash {
            return Err(self.damaged(&key, &"it differs from its summary"));
        }
        Ok(Fetched::Page(Arc::new(page)))
    }

    fn timetable_part(&self, key: TimetableKey) -> Result<Fetched, Broken> {
        let value = self.part(&streams::timetable_part_key(key), &key)?;
        if !key.names(&value) {
            return Err(self.damaged(&key, &"it fails its checksum"));
        }
        Ok(Fetched::Timetable(value))
    }

    fn stream(&self, number: StreamNumber) -> Result<Fetched, Broken> {
        let prefix = streams::stream_prefix(number);
        let parts = match &*self.pinned.read() {
            Some(pin) => self.pinned_parts(&**pin, &prefix)?,
            None => stored_parts(&*self.store, self.shard, &prefix, &streams::last_fetched_key)
                .collect::<Result<_, _>>()?,
        };
        Ok(Fetched::Stream(parts.into()))
    }

    /// The parts with a stream's prefix, without its blocks and pages.
    fn pinned_parts(&self, pin: &dyn Pin, prefix: &Bytes) -> Result<Vec<(Bytes, Bytes)>, Broken> {
        let mut parts = Vec::new();
        let mut after = prefix.clone();
        while let Some(key) = pin.keys(Some(&after), 1)?.pop().filter(|it| it.starts_with(prefix)) {
            if let Some(last) = streams::last_fetched_key(&key) {
                after = last;
                continue;
            }
            let value = pin.get(&key)?.ok_or_else(|| self.damaged(&key, &"it is missing"))?;
            after = key.clone();
            parts.push((key, value));
        }
        Ok(parts)
    }

    fn part(&self, part_key: &[u8], name: &dyn std::fmt::Debug) -> Result<Bytes, Broken> {
        let value = match &*self.pinned.read() {
            Some(pin) => pin.get(part_key)?,
            None => self.store.get(self.shard, part_key)?,
        };
        value.ok_or_else(|| self.damaged(name, &"it is missing"))
    }

    fn damaged(&self, name: &dyn std::fmt::Debug, detail: &dyn std::fmt::Display) -> Broken {
        let key = format!("{name:?}");
        store::Error::Damaged { shard: self.shard, key, detail: detail.to_string() }.into()
    }
}
