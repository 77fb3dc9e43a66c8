//! The state at a given time: keys that have expired by then are invisible, whether or not a
//! command has removed them. Every query reads the state through such a view.

use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::id::StreamNumber;
use crate::api::settings::ShardSettings;
use crate::data::group::{Consumer, Group};
use crate::data::stream::Stream;

use super::state::State;

/// A shard's state at one time.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    state: &'a State,
    now_ms: u64,
    /// Whether to leave out what only the leader knows, so that every replica sees the same.
    replicated_only: bool,
}

impl State {
    /// The state at `now_ms`.
    pub(crate) fn at(&self, now_ms: u64) -> View<'_> {
        View { state: self, now_ms, replicated_only: false }
    }
}

impl<'a> View<'a> {
    /// The view without what only the leader knows.
    pub(crate) fn replicated_only(self) -> Self {
        Self { replicated_only: true, ..self }
    }

    /// When a consumer last sent a command.
    pub(crate) fn seen_ms(&self, consumer: &Consumer) -> u64 {
        match self.replicated_only {
            true => consumer.seen_ms,
            false => consumer.seen_ms.max(consumer.seen_by_leader_ms),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms
    }

    pub(crate) fn settings(&self) -> &'a ShardSettings {
        &self.state.settings
    }

    pub(crate) fn stream(&self, key: &[u8]) -> Option<&'a Stream> {
        self.state.stream(key).filter(|stream| !stream.is_expired(self.now_ms))
    }

    /// The value of a string; `None` if the key doesn't exist. Fails if it is a stream.
    pub(crate) fn string(&self, key: &[u8]) -> Result<Option<&'a Bytes>, Refusal> {
        self.stream(key).map(|record| record.string.as_ref().ok_or(Refusal::WrongType)).transpose()
    }

    pub(crate) fn is_string(&self, key: &[u8]) -> bool {
        // Saves each request a lookup in shards without strings.
        self.state.strings_bytes > 0 && self.stream(key).is_some_and(|it| it.string.is_some())
    }

    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.stream(key).is_some()
    }

    pub(crate) fn keys_count(&self) -> u64 {
        self.state.keys_count() - self.state.due(self.now_ms).count() as u64
    }

    /// The keys in byte order.
    pub(crate) fn keys(&self) -> impl Iterator<Item = &'a Bytes> {
        self.state
            .names
            .iter()
            .filter(|(_, number)| self.number(**number).is_some())
            .map(|(k, _)| k)
    }

    /// The streams whose keys have a prefix, in byte order from the key `from` on. Leaves out strings.
    pub(crate) fn streams_by_key(
        &self,
        prefix: &[u8],
        from: &[u8],
    ) -> impl Iterator<Item = &'a Stream> {
        let names = self.state.names.range::<[u8], _>((Included(from.max(prefix)), Unbounded));
        let names = names.take_while(move |(key, _)| key.starts_with(prefix));
        names.filter_map(|(_, number)| self.number(*number)).filter(|it| it.string.is_none())
    }

    /// Whether a group can't give entries up: its dead-letter key is a string, or is being
    /// restored.
    pub(crate) fn is_dead_letter_blocked(&self, group: &Group) -> bool {
        let is_awaited =
            |key| self.state.restoring.contains_key(key) && !self.state.names.contains_key(key);
        group.dead_letter_key().is_some_and(|key| self.is_string(key) || is_awaited(key))
    }

    /// The streams from a SCAN position on, with their positions.
    pub(crate) fn streams_from(&self, position: u64) -> impl Iterator<Item = (u64, &'a Stream)> {
        let positions = self.state.scan_index.from(position);
        positions.filter_map(|(position, number)| Some((position, self.number(number)?)))
    }

    fn number(&self, number: StreamNumber) -> Option<&'a Stream> {
        let stream = self.state.streams.get(&number).map(Box::as_ref);
        stream.filter(|stream| !stream.is_expired(self.now_ms))
    }
}
