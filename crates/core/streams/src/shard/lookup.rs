//! Finds keys by their names and numbers.
//!
//! | function | for an evicted stream | for a key of another type |
//! |---|---|---|
//! | `stream` | a fault: it must be loaded first | `WRONGTYPE` |
//! | `find_stream`, `numbered` | the same | nothing |
//! | `loaded…` | nothing, so the result may differ between replicas | nothing |

use std::collections::BTreeSet;

use super::state::State;
use super::stub::Stub;
use crate::api::error::{Fault, Refusal};
use crate::api::id::StreamNumber;
use crate::data::key::Key;
use crate::data::stream::Stream;
use crate::data::values::collection::Collection;

impl State {
    pub(crate) fn key(&self, name: &[u8]) -> Option<&Key> {
        self.loaded_key(name).or_else(|| self.miss(self.stub(name)))
    }

    pub(crate) fn stream(&self, key: &[u8]) -> Result<Option<&Stream>, Refusal> {
        self.key(key).map(|it| it.stream().ok_or(Refusal::WrongType)).transpose()
    }

    pub(crate) fn find_stream(&self, key: &[u8]) -> Option<&Stream> {
        self.key(key)?.stream()
    }

    pub(crate) fn numbered(&self, number: StreamNumber) -> Option<&Stream> {
        self.loaded_as(number).or_else(|| self.miss(self.keys.evicted.numbered(number)))
    }

    pub fn loaded_number(&self, key: &[u8]) -> Option<StreamNumber> {
        self.keys.names.get(key).copied()
    }

    pub(crate) fn loaded_key(&self, name: &[u8]) -> Option<&Key> {
        self.keys.loaded.get(self.keys.names.get(name)?).map(Box::as_ref)
    }

    pub(crate) fn loaded(&self, key: &[u8]) -> Option<&Stream> {
        self.loaded_key(key)?.stream()
    }

    pub(crate) fn loaded_as(&self, number: StreamNumber) -> Option<&Stream> {
        self.keys.loaded.get(&number)?.stream()
    }

    pub(crate) fn loaded_collection(&self, key: &[u8]) -> Option<&Collection> {
        self.loaded_key(key)?.collection()
    }

    pub(crate) fn loaded_streams(&self) -> impl Iterator<Item = &Stream> {
        self.keys.loaded.values().filter_map(|key| key.stream())
    }

    /// The streams in memory that may have a retention or a group with a policy.
    pub(crate) fn loaded_with_upkeep(&self) -> &BTreeSet<StreamNumber> {
        &self.keys.upkeep
    }

    /// What is left in memory of a stream, if it is evicted.
    pub(crate) fn stub(&self, key: &[u8]) -> Option<Stub<'_>> {
        self.keys.evicted.get(key)
    }

    /// Whether an evicted stream has a retention or a group with a policy.
    pub(crate) fn has_resting(&self) -> bool {
        self.keys.evicted.has_resting()
    }

    /// Whether an evicted stream needs upkeep whatever the time is.
    pub(crate) fn has_overdue_stubs(&self) -> bool {
        self.keys.evicted.due(0).next().is_some()
    }

    /// Handles a lookup that found no stream in memory: if the stream has a stub, records it in `missed`.
    /// Always returns `None`.
    pub(super) fn miss<T>(&self, stub: Option<Stub<'_>>) -> Option<T> {
        self.local.missed.set(Some(stub?.number()));
        None
    }

    /// Fails if an evicted stream was ever looked up without being loaded, and so appeared not to
    /// exist. Every entry point that returns a reply checks this last, so that a forgotten load can't
    /// make replicas differ.
    pub(crate) fn check_loaded(&self) -> Result<(), Fault> {
        self.local.missed.get().map_or(Ok(()), |number| Err(Fault::StreamNotLoaded(number)))
    }
}
