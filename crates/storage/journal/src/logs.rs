//! The logs of all shards. Lookup takes no lock; logs are added once and never removed.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};

use base::ShardId;

use crate::index::ShardLog;

/// A hash bucket: one shard's log, and a link to the next log with the same hash.
#[derive(Default)]
struct Bucket {
    shard: ShardId,
    log: Mutex<ShardLog>,
    next: OnceLock<Box<Bucket>>,
}

/// Number of buckets. Shards are numbered from 0 without gaps and the meta group has the highest
/// number, so up to 255 shards don't collide.
const BUCKETS: usize = 256;

/// A hash table of logs by shard.
pub(crate) struct Logs {
    buckets: [OnceLock<Box<Bucket>>; BUCKETS],
}

impl Logs {
    pub(crate) fn new(logs: BTreeMap<ShardId, ShardLog>) -> Self {
        let new = Self { buckets: [const { OnceLock::new() }; BUCKETS] };
        for (shard, log) in logs {
            *new.get_or_add(shard, |_| ()).lock().expect("the lock is new") = log;
        }
        new
    }

    /// A shard's log, created if it is new. `added` then receives the number of logs.
    pub(crate) fn get_or_add(&self, shard: ShardId, added: impl FnOnce(usize)) -> &Mutex<ShardLog> {
        let mut bucket = &self.buckets[usize::from(shard.0) % BUCKETS];
        let mut new = false;
        loop {
            let found = bucket.get_or_init(|| {
                new = true;
                Box::new(Bucket { shard, ..Bucket::default() })
            });
            if found.shard == shard {
                if new {
                    added(self.all().len());
                }
                return &found.log;
            }
            bucket = &found.next;
        }
    }

    /// All logs by shard.
    pub(crate) fn all(&self) -> BTreeMap<ShardId, &Mutex<ShardLog>> {
        let mut all = BTreeMap::new();
        for first in &self.buckets {
            let mut bucket = first.get();
            while let Some(found) = bucket {
                all.insert(found.shard, &found.log);
                bucket = found.next.get();
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_in_the_same_bucket_have_their_own_logs() {
        let logs = Logs::new(BTreeMap::new());
        let mut counts = Vec::new();
        for number in [1, 257, 513, 1, u16::MAX, 255] {
            let log = logs.get_or_add(ShardId(number), |count| counts.push(count));
            log.lock().unwrap().state.vote.get_or_insert(number.to_string().into());
        }
        assert_eq!(counts, [1, 2, 3, 4, 5]);
        let all = logs.all();
        assert!(all.keys().map(|shard| shard.0).eq([1, 255, 257, 513, u16::MAX]));
        for (shard, log) in all {
            let vote = log.lock().unwrap().state.vote.clone().unwrap();
            assert_eq!(vote, shard.0.to_string());
        }
    }
}
