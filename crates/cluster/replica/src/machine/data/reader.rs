//! Gives the state the blocks, pages and streams that it doesn't hold: from the cache, from what was
//! fetched for the current operation, and last from the store, if the operation may wait for that.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use bytes::Bytes;
use streams::error::Fault;
use streams::id::{BlockKey, PageKey, StreamNumber};
use streams::schedule::TimetableKey;
use streams::{Block, Blocks, IndexPage, Need, Released};

use super::held::{Epoch, Held};
use super::source::{BlockCache, Fetched, Source};
use crate::machine::Broken;

/// Supplies one shard's state machine with stored values: from the cache, from earlier fetches, or from
/// the store.
pub(super) struct BlockReader {
    pub(super) source: Source,
    pub(super) cache: Arc<BlockCache>,
    pub(super) epoch: Epoch,
    /// The values that were fetched from the store in advance for the current operation.
    pub(super) held: Held,
    /// Whether the current operation may read the store, which blocks its thread.
    pub(super) may_block: bool,
    /// The first value that the current operation needed but did not get, because the value was not in
    /// memory and the operation may not block on the store.
    pub(super) lacked: Cell<Option<Need>>,
    /// How many values operations have read from the store themselves, blocking their thread.
    pub(super) blocking_reads: Cell<u64>,
}

impl BlockReader {
    pub(super) fn new(source: Source, cache: Arc<BlockCache>) -> Self {
        Self {
            source,
            cache,
            epoch: Epoch::default(),
            held: Held::default(),
            may_block: true,
            lacked: Cell::default(),
            blocking_reads: Cell::default(),
        }
    }

    /// Runs an operation that may read the store. If a read fails, returns that error, whatever
    /// `run` returns.
    pub(super) fn open<T>(
        &self,
        run: impl FnOnce(&dyn Blocks) -> Result<T, Fault>,
    ) -> Result<T, Broken> {
        let reads = OperationReads {
            reader: self,
            last_block: RefCell::default(),
            last_page: RefCell::default(),
            failure: RefCell::default(),
        };
        let done = run(&reads);
        match reads.failure.into_inner() {
            Some(broken) => Err(broken),
            None => Ok(done?),
        }
    }

    /// Returns a value if it is in memory, without counting the lookup as a use in the cache.
    pub(super) fn peek(&self, need: Need) -> Option<Fetched> {
        self.held.get(need).cloned().or_else(|| self.cache.peek(self.source.shard, need))
    }

    /// Whether a value must be fetched from the store: it is not in memory, and no fetch of it has
    /// failed.
    pub(super) fn must_fetch(&self, need: Need) -> bool {
        !self.held.has_result(need) && self.cache.peek(self.source.shard, need).is_none()
    }

    /// After a checkpoint, moves the blocks, pages and timetable parts that the state has released into
    /// the cache.
    pub(super) fn cache_released(&self, released: Released) {
        let blocks = released.blocks.into_iter();
        let blocks = blocks.map(|(key, block)| (Need::Block(key), Fetched::Block(block)));
        let pages = released.pages.into_iter();
        let pages = pages.map(|(key, page)| (Need::Page(key), Fetched::Page(page)));
        let parts = released.timetable_parts.into_iter();
        let parts = parts.map(|(key, value)| (Need::Timetable(key), Fetched::Timetable(value)));
        for (need, value) in blocks.chain(pages).chain(parts) {
            let bytes = value.bytes();
            self.cache.insert_unread(self.source.shard, need, value, bytes);
        }
    }

    /// Drops what was fetched for a state that is being replaced.
    pub(super) fn forget(&mut self) {
        self.source.unpin();
        self.epoch.loads += 1;
        self.cache.forget(self.source.shard);
    }

    /// A block that the state may no longer have, so a failure to read it is no proof of damage.
    pub(super) fn block_if_readable(&self, key: BlockKey) -> Option<Arc<Block>> {
        let Ok(Some(Fetched::Block(block))) = self.get(Need::Block(key)) else { return None };
        Some(block)
    }

    /// Returns a value from the cache, from an earlier fetch or from the store. `None` if only the store
    /// has the value and the current operation may not block.
    pub(super) fn get(&self, need: Need) -> Result<Option<Fetched>, Broken> {
        if let Some(cached) = self.cache.get(self.source.shard, need) {
            return Ok(Some(cached));
        }
        let value = match self.held.get(need) {
            Some(held) => held.clone(),
            None if self.may_block => {
                self.blocking_reads.set(self.blocking_reads.get() + 1);
                self.source.fetch(need)?
            }
            None => {
                self.lacked.set(self.lacked.get().or(Some(need)));
                return Ok(None);
            }
        };
        if !matches!(need, Need::Stream(_)) {
            self.cache.insert(self.source.shard, need, value.clone(), value.bytes());
        }
        Ok(Some(value))
    }
}

/// The reads of one operation.
struct OperationReads<'a> {
    reader: &'a BlockReader,
    /// Caches the block that was read last. Most operations read the same block and page many times, once for
    /// each stream entry.
    last_block: RefCell<Option<(Need, Fetched)>>,
    last_page: RefCell<Option<(Need, Fetched)>>,
    failure: RefCell<Option<Broken>>,
}

impl OperationReads<'_> {
    fn get(&self, need: Need) -> Option<Fetched> {
        self.reader.get(need).unwrap_or_else(|broken| {
            *self.failure.borrow_mut() = Some(broken);
            None
        })
    }

    fn get_again(&self, need: Need, last: &RefCell<Option<(Need, Fetched)>>) -> Option<Fetched> {
        if let Some((_, value)) = last.borrow().as_ref().filter(|(at, _)| *at == need) {
            return Some(value.clone());
        }
        let value = self.get(need)?;
        *last.borrow_mut() = Some((need, value.clone()));
        Some(value)
    }
}

impl Blocks for OperationReads<'_> {
    fn block(&self, key: BlockKey) -> Option<Arc<Block>> {
        let Fetched::Block(block) = self.get_again(Need::Block(key), &self.last_block)? else {
            return None;
        };
        Some(block)
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        let Fetched::Page(page) = self.get_again(Need::Page(key), &self.last_page)? else {
            return None;
        };
        Some(page)
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        let Fetched::Timetable(value) = self.get(Need::Timetable(key))? else { return None };
        Some(value)
    }

    fn stream_parts(&self, stream: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        let Fetched::Stream(parts) = self.get(Need::Stream(stream))? else { return None };
        Some(parts.to_vec())
    }
}

/// The pages that are in memory, for a forecast.
pub(super) struct PagesInMemory<'a>(pub(super) &'a BlockReader);

impl Blocks for PagesInMemory<'_> {
    fn block(&self, _: BlockKey) -> Option<Arc<Block>> {
        None
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        let Fetched::Page(page) = self.0.peek(Need::Page(key))? else { return None };
        Some(page)
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        let Fetched::Timetable(value) = self.0.peek(Need::Timetable(key))? else { return None };
        Some(value)
    }

    fn stream_parts(&self, _: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        None
    }
}
