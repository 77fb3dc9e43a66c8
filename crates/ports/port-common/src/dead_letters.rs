//! Counts the dead letters of each group. Groups may share a dead-letter stream, and only the letters themselves say
//! whose they are.
//!
//! A node reads each letter once, and keeps the counts in a `Tally`. One request reads a bounded amount, so a long
//! stream is counted over several requests.

mod tally;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use streams::letters::Renamings;
use streams::reply::GroupStatus;

use crate::backend::Backend;
use tally::{Budget, Tally};

/// The reads of one request, beyond the three that find an unchanged stream. Each takes up to 768 KiB.
const READS_MAX: u64 = 64;

/// The memory of all tallies. Above it, those that were used least recently are dropped.
const MEMORY_BYTES_MAX: usize = 16 << 20;

/// The tallies of a port, by the keys of their streams.
#[derive(Debug, Default)]
pub struct DeadLetterCounts {
    cache: Mutex<Cache>,
    /// Orders the beginnings of requests and of updates.
    ticks: AtomicU64,
}

#[derive(Debug, Default)]
struct Cache {
    by_key: HashMap<Bytes, Cached>,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Cached {
    counted: Arc<tokio::sync::Mutex<Counted>>,
    used_at: u64,
    bytes: usize,
}

#[derive(Debug, Default)]
struct Counted {
    tally: Tally,
    /// When the last update that has ended began.
    updated_at: u64,
    is_complete: bool,
}

/// The counting for one request, which updates each tally at most once.
pub struct Counting<'a> {
    counts: &'a DeadLetterCounts,
    backend: Backend,
    began_at: u64,
    budget: Budget,
}

impl DeadLetterCounts {
    /// Whoever may see a group may see this count, also without the permission to read its dead letters.
    pub fn begin(&self, backend: &Backend) -> Counting<'_> {
        let backend = backend.unrestricted();
        Counting { counts: self, backend, began_at: self.tick(), budget: Budget::of(READS_MAX) }
    }

    fn tick(&self) -> u64 {
        self.ticks.fetch_add(1, Ordering::Relaxed) + 1
    }
}

impl Counting<'_> {
    /// The dead letters of a group of the stream `key`, whose status was just read. `None` if they are not all counted yet,
    /// or can't be read.
    pub async fn of_group(&self, key: &Bytes, group: &GroupStatus) -> Option<u64> {
        if group.dead_letters_count == 0 {
            return Some(0);
        }
        let name = &group.info.name;
        let streams: Vec<_> =
            match self.backend.whereabouts(key, Some(name), Vec::new()).await.ok()? {
                Some(found) => {
                    found.letter_streams.into_iter().map(|it| (it.key, it.renamings)).collect()
                }
                None => {
                    let named = group.policy.iter().flat_map(|it| it.dead_letter_stream.clone());
                    named.map(|key| (key, Renamings::default())).collect()
                }
            };
        let mut sum = 0;
        for (dead_letter_key, renamings) in streams {
            sum += self.count_in(&dead_letter_key, renamings, key, name).await?;
        }
        Some(sum)
    }

    async fn count_in(
        &self,
        dead_letter_key: &Bytes,
        renamings: Renamings,
        key: &[u8],
        group: &[u8],
    ) -> Option<u64> {
        let counted = self.counts.cache.lock().get(dead_letter_key, self.counts.tick());
        let mut counted = counted.lock().await;
        if counted.updated_at < self.began_at {
            let began_at = self.counts.tick();
            counted.tally.follow(renamings);
            let updated = counted.tally.update(&self.backend, dead_letter_key, &self.budget).await;
            counted.is_complete = updated.unwrap_or(false);
            counted.updated_at = began_at;
            self.counts.cache.lock().resize(dead_letter_key, counted.tally.memory_bytes());
        }
        counted.is_complete.then(|| counted.tally.count_of(key, group))
    }
}

impl Cache {
    fn get(&mut self, key: &[u8], now: u64) -> Arc<tokio::sync::Mutex<Counted>> {
        // A copy, since a slice would keep a whole reply in memory.
        let cached = self.by_key.entry(Bytes::copy_from_slice(key)).or_default();
        cached.used_at = now;
        cached.counted.clone()
    }

    fn resize(&mut self, key: &[u8], tally_bytes: usize) {
        let Some(cached) = self.by_key.get_mut(key) else { return };
        let bytes = key.len() + size_of::<(Bytes, Cached, Counted)>() + tally_bytes;
        self.bytes = self.bytes - std::mem::replace(&mut cached.bytes, bytes) + bytes;
        if self.bytes > MEMORY_BYTES_MAX {
            self.drop_older_half();
        }
    }

    fn drop_older_half(&mut self) {
        let mut times = Vec::from_iter(self.by_key.values().map(|it| it.used_at));
        let middle = times.len() / 2;
        let median = *times.select_nth_unstable(middle).1;
        self.by_key.retain(|_, it| it.used_at >= median);
        self.bytes = self.by_key.values().map(|it| it.bytes).sum();
    }
}

#[cfg(test)]
mod tests;
