//! Evicting streams that the store has, and loading them again. Neither changes a reply, an event,
//! the hash or the next checkpoint.
//!
//! ```text
//! changed ── checkpoint ──> frozen ── release ──> evictable ── evict ──> stub
//!    ^                                             │   ^                  │
//!    └──────────────── a command ──────────────────┘   └────── load ──────┘
//! ```
//! The store lacks the parts of a frozen stream, so only [`State::release`] makes it evictable.

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::data::blocks::block::Blocks;
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::stub::Stub;

use super::load::Loader;

/// The most streams that one call of [`State::evict`] examines: about a millisecond of work. The limit grows by
/// two for each stream loaded since the previous call.
const STEPS: usize = 1000;

impl State {
    /// Evicts streams that were not used lately, until the evictable ones take at most `bytes_max`
    /// of memory. Does a bounded amount of work, and returns whether there is more.
    ///
    /// Call it only after the last reply was resolved.
    pub fn evict(&mut self, bytes_max: usize) -> bool {
        // Two steps evict a stream, so eviction keeps up with any number of loads.
        let loads = std::mem::take(&mut self.loads);
        for _ in 0..STEPS + 2 * loads {
            if self.evictable.bytes() <= bytes_max {
                return false;
            }
            if let Some(number) = self.evictable.advance() {
                self.evict_stream(number);
            }
        }
        self.evictable.bytes() > bytes_max
    }

    fn evict_stream(&mut self, number: StreamNumber) {
        let Some(stream) = self.streams.get(&number).filter(|it| !it.changed.listed) else {
            return;
        };
        self.evicted.insert(Stub(&Stub::bytes_of(stream, self.rules)));
        if stream.needs_upkeep() {
            self.upkeep.remove(&number);
        }
        self.account.remove(stream);
        self.names.remove(&stream.key);
        self.streams.remove(&number);
    }

    /// The number of streams that are only in the store.
    pub fn evicted_count(&self) -> u64 {
        self.evicted.len() as u64
    }

    /// Loads the evicted streams that [`State::answer`] needs for a query.
    pub fn load_for_query(&mut self, blocks: &dyn Blocks, query: &Query) -> Result<(), Fault> {
        if self.answers_from_stubs(query) {
            return Ok(());
        }
        query.keys().try_for_each(|key| {
            if let Some(number) = self.names.get(key) {
                self.evictable.note_used(*number);
                return Ok(());
            }
            self.load_key(blocks, key)
        })
    }

    /// Whether a query can be answered from the stubs of evicted streams, without loading the streams.
    pub(crate) fn answers_from_stubs(&self, query: &Query) -> bool {
        match query {
            // Metrics ask every stream for its groups in turn.
            Query::GroupPage { key, .. } => {
                self.evicted.get(key).is_some_and(|it| it.outline().groups_count == 0)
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
                keys.extend(self.evicted.numbered(entry.stream).map(|stub| stub.key().to_vec()));
            }
        });
        keys.iter().try_for_each(|key| self.load_key(blocks, key))
    }

    /// Loads the stream of a key if it is evicted. Fails unless the store has exactly the stream
    /// that was evicted.
    pub fn load_key(&mut self, blocks: &dyn Blocks, key: &[u8]) -> Result<(), Fault> {
        if self.evicted.len() == 0 || self.names.contains_key(key) {
            return Ok(());
        }
        let Some(stub) = self.evicted.get(key) else { return Ok(()) };
        let number = stub.number();
        let mut stream = stub.fetch(blocks)?;
        stub.restore_sightings(&mut stream);
        self.evicted.remove(key);
        if self.folding.note(&stream, self.rules) {
            self.folding.is_behind = true;
        } else {
            self.evictable.add(&stream, self.rules);
        }
        if stream.needs_upkeep() {
            self.upkeep.insert(number);
        }
        self.account.add(&stream);
        self.names.insert(stream.key.clone(), number);
        self.streams.insert(number, Box::new(stream));
        self.loads += 1;
        Ok(())
    }
}

impl Stub<'_> {
    /// Reads the stream from the store. Fails unless the store has exactly the stream that was evicted.
    pub(super) fn fetch(self, blocks: &dyn Blocks) -> Result<Stream, Fault> {
        let missing = Fault::StreamMissing(self.number());
        let Some(parts) = blocks.stream_parts(self.number()) else { return Err(missing) };
        let mut loader = Loader::of_stream();
        for (key, value) in parts {
            loader.part(&key, &value)?;
        }
        loader.finish_stream()?.filter(|stream| self.stands_for(stream)).ok_or(missing)
    }
}
