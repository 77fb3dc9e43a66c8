//! Evicting streams that the store has, and loading them again. Neither changes a reply, an event,
//! the hash or the next checkpoint.
//!
//! ```text
//! changed ── checkpoint ──> frozen ── release ──> evictable ── evict ──> stub
//!    ^                                             │   ^                  │
//!    └──────────────── a command ──────────────────┘   └────── load ──────┘
//! ```
//! The store lacks the parts of a frozen stream, so only [`State::release`] makes it evictable.

use crate::api::command::Stamp;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::data::blocks::block::Blocks;
use crate::data::key::Key;
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::stub::Stub;

use super::load::Loader;

/// The most streams that one call of [`State::evict`] examines: about a millisecond of work. The limit grows by
/// two for each stream loaded since the previous call.
const STEPS: usize = 1000;

/// The most evicted streams that are loaded before one search, which takes some milliseconds.
const WOKEN_MAX: usize = 100;

impl State {
    /// Evicts streams that were not used lately, until the evictable ones take at most `bytes_max`
    /// of memory. Does a bounded amount of work, and returns whether there is more.
    ///
    /// Call it only after the last reply was resolved.
    pub fn evict(&mut self, bytes_max: usize) -> bool {
        // Two steps evict a stream, so eviction keeps up with any number of loads.
        let loads = std::mem::take(&mut self.local.loads);
        for _ in 0..STEPS + 2 * loads {
            if self.keys.evictable.bytes() <= bytes_max {
                return false;
            }
            if let Some(number) = self.keys.evictable.advance() {
                self.evict_stream(number);
            }
        }
        self.keys.evictable.bytes() > bytes_max
    }

    fn evict_stream(&mut self, number: StreamNumber) {
        let Some(key) = self.keys.loaded.get(&number).filter(|it| !it.is_listed) else {
            return;
        };
        self.keys.evicted.insert(Stub(&Stub::bytes_of(key, self.rules)));
        if key.stream().is_some_and(Stream::needs_upkeep) {
            self.keys.upkeep.remove(&number);
        }
        self.keys.remove(number);
    }

    /// Loads some of the evicted streams whose retention has become due, so that [`State::search_upkeep`] visits
    /// them. They stay in memory until they have changed.
    pub fn wake_due(&mut self, blocks: &dyn Blocks, stamp: Stamp) -> Result<(), Fault> {
        if self.clock_ahead_ms(stamp).is_some() {
            return Ok(());
        }
        let due = self.keys.evicted.due(self.clock.max(stamp).now_ms).take(WOKEN_MAX);
        for (number, key) in Vec::from_iter(due.map(|stub| (stub.number(), stub.key().to_vec()))) {
            self.load_key(blocks, &key)?;
            self.keys.evictable.pin(number);
        }
        Ok(())
    }

    /// The number of streams that are only in the store.
    pub fn evicted_count(&self) -> u64 {
        self.keys.evicted.len() as u64
    }

    /// Loads the evicted streams that [`State::answer`] needs for a query.
    pub fn load_for_query(&mut self, blocks: &dyn Blocks, query: &Query) -> Result<(), Fault> {
        if self.answers_from_stubs(query) {
            return Ok(());
        }
        query.keys().try_for_each(|key| {
            if let Some(number) = self.keys.names.get(key) {
                self.keys.evictable.note_used(*number);
                return Ok(());
            }
            self.load_key(blocks, key)
        })?;
        self.load_for_jobs(blocks, query)
    }

    /// Whether a query can be answered from the stubs of evicted streams, without loading the streams.
    pub(crate) fn answers_from_stubs(&self, query: &Query) -> bool {
        match query {
            // Metrics ask every stream for its groups in turn.
            Query::GroupPage { key, .. } => {
                self.keys.evicted.get(key).is_some_and(|it| it.outline().groups_count == 0)
            }
            _ => query.is_in_stub(),
        }
    }

    /// Loads the evicted streams that a kept reply refers to, for [`State::resolve`] and
    /// [`State::reply_bytes`].
    pub fn load_for_reply(
        &mut self,
        blocks: &dyn Blocks,
        reply: &Reply<EntryRef>,
    ) -> Result<(), Fault> {
        let mut keys = Vec::new();
        let mut last = None;
        reply.each_entry(&mut |entry| {
            if last != Some(entry.stream) {
                last = Some(entry.stream);
                keys.extend(
                    self.keys.evicted.numbered(entry.stream).map(|stub| stub.key().to_vec()),
                );
            }
        });
        keys.iter().try_for_each(|key| self.load_key(blocks, key))
    }

    /// Loads the stream of a key if it is evicted. Fails unless the store has exactly the stream
    /// that was evicted.
    pub fn load_key(&mut self, blocks: &dyn Blocks, key: &[u8]) -> Result<(), Fault> {
        if self.keys.evicted.len() == 0 || self.keys.names.contains_key(key) {
            return Ok(());
        }
        let Some(stub) = self.keys.evicted.get(key) else { return Ok(()) };
        let mut fetched = stub.fetch(blocks)?;
        if let Some(stream) = fetched.stream_mut() {
            stub.restore_sightings(stream);
        }
        self.keys.evicted.remove(key);
        if self.keys.folding.note(&fetched, self.rules) {
            self.keys.folding.is_behind = true;
        } else {
            self.keys.evictable.add(&fetched, self.rules);
        }
        self.keys.insert(Box::new(fetched));
        self.local.loads += 1;
        Ok(())
    }
}

impl Stub<'_> {
    /// Reads the stream from the store. Fails unless the store has exactly the stream that was evicted.
    pub(super) fn fetch(self, blocks: &dyn Blocks) -> Result<Key, Fault> {
        let missing = Fault::StreamMissing(self.number());
        let Some(parts) = blocks.stream_parts(self.number()) else { return Err(missing) };
        let mut loader = Loader::of_key();
        for (key, value) in parts {
            loader.part(&key, &value)?;
        }
        loader.finish_key(None)?.filter(|key| self.stands_for(key)).ok_or(missing)
    }
}
