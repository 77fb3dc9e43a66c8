//! What was fetched for one reader, off the shard's thread. It is held outside the cache, so the
//! reader gets its answer however small the cache is.
//!
//! The state advances during a fetch, and the store follows it with each checkpoint. A result counts
//! only if the state still asks for it, and only while the store can't have had another one:
//!
//! | result | counts until | because |
//! |---|---|---|
//! | a block, a page or a part of a timetable; the failure to fetch any but a page | a snapshot is loaded | once removed, such a part never returns |
//! | a stream, or another failure | the next checkpoint | only then does something that was changed leave memory again |

use std::collections::BTreeMap;

use streams::Need;

use super::source::Fetched;
use crate::machine::Broken;

/// Counts the state loads and checkpoint switches that a state machine has seen. Either can make values
/// that were fetched from the store earlier invalid.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) loads: u64,
    pub(super) switches: u64,
}

/// The values, or errors, that one reader has fetched from the store and holds outside the cache.
#[derive(Default)]
pub(crate) struct Held {
    results: BTreeMap<Need, Result<Fetched, Broken>>,
    bytes: usize,
    /// The epoch in which the last fetch was decided.
    epoch: Epoch,
}

impl Held {
    /// The approximate memory in bytes that the held values occupy.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Records the result of fetching `need` from the store. `need` must not have a result yet.
    pub(crate) fn add(&mut self, need: Need, result: Result<Fetched, Broken>) {
        self.bytes += result.as_ref().map_or(0, Fetched::bytes);
        self.results.insert(need, result);
    }

    pub(crate) fn clear(&mut self) {
        self.results.clear();
        self.bytes = 0;
    }

    /// Removes and returns the error with which a fetch has failed, if it has.
    pub(crate) fn take_failure(&mut self, need: Need) -> Option<Broken> {
        self.results.get(&need)?.as_ref().err()?;
        self.results.remove(&need)?.err()
    }

    pub(super) fn get(&self, need: Need) -> Option<&Fetched> {
        self.results.get(&need)?.as_ref().ok()
    }

    /// Whether `need` has been fetched already, successfully or not.
    pub(super) fn has_result(&self, need: Need) -> bool {
        self.results.contains_key(&need)
    }

    /// Advances to `epoch`, and drops the fetched results that a state load or a checkpoint switch has
    /// made invalid since the previous epoch.
    pub(super) fn enter(&mut self, epoch: Epoch) {
        let before = std::mem::replace(&mut self.epoch, epoch);
        if before.loads != epoch.loads {
            self.clear();
        } else if before.switches != epoch.switches {
            self.results.retain(|need, result| match need {
                Need::Block(_) | Need::Timetable(_) => true,
                Need::Page(_) => result.is_ok(),
                Need::Stream(_) => false,
            });
            self.bytes = self.results.values().flatten().map(Fetched::bytes).sum();
        }
    }
}
