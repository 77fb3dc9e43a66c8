//! A state together with a store, which is a map: what a node does, as simply as possible.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use streams::command::{Command, Stamp};
use streams::event::Event;
use streams::id::{BlockKey, PageKey, StreamNumber};
use streams::query::Query;
use streams::reply::{Entry, EntryRef, Reply};
use streams::restore::Piece;
use streams::schedule::TimetableKey;
use streams::{Block, Blocks, CheckpointParts, Exporter, IndexPage, Rules, State};

/// The invariants of groups up to this size are checked after each command. Those of random tests are smaller.
const CHECKED_BYTES_MAX: usize = 128 << 10;

/// A state and the store of its checkpoints.
#[derive(Clone)]
pub(crate) struct Stored {
    pub(crate) state: State,
    /// What the last command has cost.
    pub(crate) cost_bytes: u64,
    pub(crate) parts: BTreeMap<Bytes, Bytes>,
}

/// An empty state under the newest rules. `State::new` has the first ones, with which every log begins.
pub(crate) fn new_state() -> State {
    Stored::default().state
}

/// The rules for a run of a seeded test: the newest for every other seed, and in between each of the
/// older ones from `oldest` on.
pub(crate) fn rules_for(seed: u64, oldest: Rules) -> Rules {
    let older =
        Vec::from_iter(Rules::ALL.into_iter().filter(|it| (oldest..Rules::NEWEST).contains(it)));
    if seed.is_multiple_of(2) || older.is_empty() {
        Rules::NEWEST
    } else {
        older[seed as usize / 2 % older.len()]
    }
}

impl Default for Stored {
    fn default() -> Self {
        Self::under(Rules::NEWEST)
    }
}

impl Stored {
    /// An empty shard.
    pub(crate) fn under(rules: Rules) -> Self {
        let mut state = State::new();
        state.adopt_rules(rules);
        Self { state, parts: BTreeMap::new(), cost_bytes: 0 }
    }

    /// A copy under the newest rules.
    pub(crate) fn upgraded(&self) -> Self {
        let mut copy = self.clone();
        copy.state.adopt_rules(Rules::NEWEST);
        copy
    }

    /// The pieces of a backup of all keys.
    pub(crate) fn export(&mut self) -> Vec<Piece> {
        self.evict();
        let mut exporter = Exporter::default();
        let mut pieces = Vec::new();
        for (key, value) in &self.parts {
            if exporter.wants(key) {
                pieces.extend(exporter.add(key, value.clone()).unwrap());
            }
        }
        pieces.extend(exporter.finish());
        pieces
    }

    pub(crate) fn parts_count(&self) -> usize {
        self.parts.len()
    }

    /// Makes a checkpoint, after which no sealed block and no folded page is in memory.
    pub(crate) fn evict(&mut self) {
        let parts = self.state.checkpoint();
        self.store(parts);
        let released = self.state.release();
        for (key, block) in released.blocks {
            assert_eq!(self.parts.get(&streams::block_part_key(key)), Some(block.bytes()));
        }
        for (key, page) in released.pages {
            assert_eq!(self.index_page(key), Some(page));
        }
        for (key, value) in released.timetable_parts {
            assert_eq!(self.timetable_part(key), Some(value));
        }
        assert_eq!(self.state.dirty(), streams::Dirty::default());
    }

    /// Makes a checkpoint, after which no stream is in memory that can be evicted.
    pub(crate) fn evict_streams(&mut self) {
        self.evict();
        while self.state.evict(0) {}
    }

    /// Makes a checkpoint and loads the state from the store.
    pub(crate) fn reload(&mut self) {
        let parts = self.state.checkpoint();
        let header = parts.header.clone();
        self.store(parts);
        let parts = self.parts.iter().map(|(key, value)| (key.clone(), value.clone()));
        self.state = State::load(&header, parts).unwrap();
    }

    /// Writes a checkpoint to the store.
    pub(crate) fn store(&mut self, parts: CheckpointParts) {
        for key in &parts.removed {
            assert!(self.parts.remove(key).is_some(), "removed, but never stored: {key:?}");
        }
        for prefix in &parts.dropped_prefixes {
            self.parts.retain(|key, _| !key.starts_with(prefix));
        }
        for (key, value) in parts.put {
            assert!(!parts.removed.contains(&key), "put and removed: {key:?}");
            self.parts.insert(key, value);
        }
    }

    pub(crate) fn apply(&mut self, stamp: Stamp, command: &Command) -> Reply<Entry> {
        self.apply_with_events(stamp, command).0
    }

    pub(crate) fn apply_with_events(
        &mut self,
        stamp: Stamp,
        command: &Command,
    ) -> (Reply<Entry>, Vec<Event>) {
        let mut state = std::mem::take(&mut self.state);
        let applied = state.apply(self, stamp, command).unwrap();
        command.keys().for_each(|key| state.assert_invariants(key, CHECKED_BYTES_MAX));
        self.state = state;
        self.cost_bytes = applied.cost_bytes;
        (self.resolve(applied.reply), applied.events)
    }

    /// The leader's search for upkeep, from the first stream on.
    pub(crate) fn search_upkeep(&mut self, stamp: Stamp) -> Vec<Command> {
        self.wake_due(stamp);
        self.state.search_upkeep(self, stamp, &mut streams::UpkeepPosition::default()).unwrap()
    }

    pub(crate) fn wake_due(&mut self, stamp: Stamp) {
        let mut state = std::mem::take(&mut self.state);
        state.wake_due(self, stamp).unwrap();
        self.state = state;
    }

    /// One step of the leader's search for what the defaults remove.
    pub(crate) fn search_defaults(&mut self, stamp: Stamp) -> streams::DefaultsDue {
        let mut state = std::mem::take(&mut self.state);
        let due = state.search_defaults(self, stamp);
        self.state = state;
        due
    }

    /// Applies what the leader proposes for request ids, until none has expired. Returns how many commands
    /// that took.
    pub(crate) fn expire_ids(&mut self, stamp: Stamp) -> usize {
        let mut count = 0;
        while let commands @ [_, ..] = &self.state.search_expired_ids(stamp)[..] {
            count += commands.len();
            for command in commands {
                assert_ne!(self.apply(stamp, command), Reply::Count(0), "the leader would spin");
            }
        }
        count
    }

    /// Answers a query whose streams may be evicted.
    pub(crate) fn load_and_answer(&mut self, stamp: Stamp, query: &Query) -> Reply<Entry> {
        let mut state = std::mem::take(&mut self.state);
        state.load_for_query(self, query).unwrap();
        self.state = state;
        self.answer(stamp, query)
    }

    pub(crate) fn answer(&self, stamp: Stamp, query: &Query) -> Reply<Entry> {
        self.resolve(self.state.answer(self, stamp, query).unwrap())
    }

    fn resolve(&self, reply: Reply<EntryRef>) -> Reply<Entry> {
        self.state.resolve(self, reply).unwrap()
    }

    /// The number of stored blocks that a command would read. Changes nothing.
    pub(crate) fn blocks_read(&self, stamp: Stamp, command: &Command) -> usize {
        self.keys_read(stamp, command).len()
    }

    /// The stored blocks that a command would read. Changes nothing.
    pub(crate) fn keys_read(&self, stamp: Stamp, command: &Command) -> BTreeSet<BlockKey> {
        let recorded = RecordedBlocks::of(self);
        self.state.clone().apply(&recorded, stamp, command).unwrap();
        recorded.keys.into_inner()
    }

    /// The number of stored blocks that a query reads, without resolving its reply.
    pub(crate) fn blocks_read_by_query(&self, stamp: Stamp, query: &Query) -> usize {
        let recorded = RecordedBlocks::of(self);
        self.state.answer(&recorded, stamp, query).unwrap();
        recorded.keys.into_inner().len()
    }

    pub(crate) fn blocks_count(&self) -> usize {
        self.parts.keys().filter(|key| streams::is_block_part(key)).count()
    }

    pub(crate) fn pages_count(&self) -> usize {
        self.parts.keys().filter_map(|key| streams::page_of_part(key)).count()
    }

    /// The numbers of stored pages and blocks that a query reads, with resolving its reply.
    pub(crate) fn fetched_by_query(&self, stamp: Stamp, query: &Query) -> (usize, usize) {
        let recorded = RecordedBlocks::of(self);
        let reply = self.state.answer(&recorded, stamp, query).unwrap();
        self.state.resolve(&recorded, reply).unwrap();
        (recorded.pages.into_inner().len(), recorded.keys.into_inner().len())
    }
}

impl Blocks for Stored {
    fn block(&self, key: BlockKey) -> Option<Arc<Block>> {
        let bytes = self.parts.get(&streams::block_part_key(key))?;
        Some(Arc::new(Block::decode(bytes).unwrap()))
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        let bytes = self.parts.get(&streams::page_part_key(key.stream, key.page))?;
        Some(Arc::new(IndexPage::decode(bytes).unwrap()))
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        self.parts.get(&streams::timetable_part_key(key)).cloned()
    }

    fn stream_parts(&self, stream: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        let prefix = streams::stream_prefix(stream);
        let parts = self.parts.range(prefix.clone()..).take_while(|it| it.0.starts_with(&prefix));
        Some(parts.map(|(key, value)| (key.clone(), value.clone())).collect())
    }
}

/// The store's blocks, with a record of those that were fetched.
struct RecordedBlocks<'a> {
    stored: &'a Stored,
    keys: RefCell<BTreeSet<BlockKey>>,
    pages: RefCell<BTreeSet<PageKey>>,
}

impl<'a> RecordedBlocks<'a> {
    fn of(stored: &'a Stored) -> Self {
        Self { stored, keys: RefCell::default(), pages: RefCell::default() }
    }
}

impl Blocks for RecordedBlocks<'_> {
    fn block(&self, key: BlockKey) -> Option<Arc<Block>> {
        self.keys.borrow_mut().insert(key);
        self.stored.block(key)
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        self.pages.borrow_mut().insert(key);
        self.stored.index_page(key)
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        self.stored.timetable_part(key)
    }

    fn stream_parts(&self, stream: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        self.stored.stream_parts(stream)
    }
}
