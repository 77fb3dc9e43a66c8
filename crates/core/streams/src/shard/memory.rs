//! The memory of a whole shard: that of its keys, and of the lists around them. `apply` keeps the account
//! up to date, and never reads it.

use super::state::State;
use crate::api::memory::{Footprint, KeySizes, LargeKey, MemoryKind};
use crate::data::footprint::part_keys_bytes;
use crate::data::heap::HeapBytes;

impl State {
    /// Everything that the state keeps in memory.
    pub fn footprint(&self) -> Footprint {
        let buffers = self.sessions.heap_bytes()
            + self.local.changed.heap_bytes()
            + self.local.frozen.heap_bytes()
            + self.local.awaiting_release.heap_bytes()
            + part_keys_bytes(self.local.dropped_prefixes.len())
            // The new shard of a split counts these keys, and the end of the split frees this copy of them.
            + self.departed.as_ref().map_or(0, |it| it.state.footprint_of_keys().total());
        self.footprint_of_keys().with(MemoryKind::Buffers, buffers)
    }

    /// The memory that counts against the node's limit for state: all but buffers, and the streams that
    /// could be evicted now. Those have limits of their own.
    pub fn held_bytes(&self) -> usize {
        self.footprint_of_keys().lasting().saturating_sub(self.keys.evictable.bytes())
    }

    /// The memory of the streams that could be evicted until they were changed. Only a checkpoint lets them
    /// leave again.
    pub fn pinned_bytes(&self) -> usize {
        self.keys.evictable.pinned_bytes()
    }

    pub fn key_sizes(&self) -> &KeySizes {
        &self.keys.account.sizes
    }

    /// The large keys, beginning with the largest.
    pub fn largest_keys(&self) -> impl Iterator<Item = LargeKey> {
        let keys =
            self.keys.account.by_rank.iter().rev().filter_map(|(_, it)| self.keys.loaded.get(it));
        keys.map(|key| {
            let footprint = key.footprint();
            LargeKey {
                key: key.name().clone(),
                bytes: footprint.lasting(),
                kind: footprint.main_kind(),
            }
        })
    }

    /// Measures the memory usage of the keys that have changed since the last call.
    pub fn recount(&mut self) {
        while let Some(number) = self.keys.account.uncounted.pop() {
            if let Some(key) = self.keys.loaded.get_mut(&number) {
                self.keys.account.recount(key);
            }
        }
    }

    fn footprint_of_keys(&self) -> Footprint {
        let lists = self.keys.heap_bytes()
            + self.indexes.scan.heap_bytes()
            + self.indexes.expiring.heap_bytes()
            + self.local.agenda.heap_bytes();
        let own = self
            .keys
            .account
            .total
            .with(MemoryKind::Keys, lists)
            .with(MemoryKind::RequestIds, self.indexes.id_timers.heap_bytes())
            .with(MemoryKind::Schedules, self.indexes.timers.heap_bytes());
        let restores = self.restoring.values().map(|it| {
            let pieces_bytes = it.pieces.iter().map(|piece| piece.len()).sum();
            it.blocks.own_footprint().with(MemoryKind::Restores, pieces_bytes)
        });
        restores.fold(own, |sum, it| sum + it)
    }
}
