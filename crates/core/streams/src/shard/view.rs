//! The state at a given time: keys that have expired by then are invisible, whether or not a
//! command has removed them. Every query reads the state through such a view.

use base::EntryId;
use bytes::Bytes;

use crate::api::budgets::Budgets;
use crate::api::collection::CollectionType;
use crate::api::command::Stamp;
use crate::api::error::Refusal;
use crate::api::policy::Retention;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::data::groups::group::{Consumer, Group};
use crate::data::key::Key;
use crate::data::stream::Stream;
use crate::data::values::collection::Collection;

use super::defaults::ShardDefaults;
use super::listed::Listed;
use super::state::State;

/// A shard's state at one time.
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    state: &'a State,
    now_ms: u64,
    /// See [`State::clock_ahead_ms`].
    ahead_ms: Option<u64>,
    is_of_step: bool,
    /// The node's own limit for a read of entries. A step never has one, because it differs between replicas.
    read_bytes_max: Option<u64>,
}

impl State {
    /// The state at `now_ms`.
    pub(crate) fn at(&self, now_ms: u64) -> View<'_> {
        View { state: self, now_ms, ahead_ms: None, is_of_step: false, read_bytes_max: None }
    }

    /// The state at the greater of the shard clock and `stamp`.
    pub(crate) fn as_of(&self, stamp: Stamp) -> View<'_> {
        View { ahead_ms: self.clock_ahead_ms(stamp), ..self.at(self.clock.max(stamp).now_ms) }
    }
}

impl<'a> View<'a> {
    /// Returns the view for a step of a transaction or script. That view omits what only the leader
    /// knows, so that the step gives the same result on every replica.
    pub(crate) fn of_step(self) -> Self {
        Self { is_of_step: true, ..self }
    }

    /// Lowers the limit of one read. Under the rules that cut a range silently, it stays as it is.
    pub(crate) fn reading_at_most(self, bytes_max: Option<u64>) -> Self {
        Self {
            read_bytes_max: bytes_max.filter(|_| self.rules().has(Behaviour::WholeReplies)),
            ..self
        }
    }

    pub(crate) fn read_bytes_max(&self) -> Option<u64> {
        self.read_bytes_max
    }

    /// When a consumer last sent a command.
    pub(crate) fn seen_ms(&self, consumer: &Consumer) -> u64 {
        if self.is_of_step {
            consumer.seen_ms
        } else {
            consumer.seen_ms.max(consumer.seen_by_leader_ms)
        }
    }

    pub(crate) fn is_of_step(&self) -> bool {
        self.is_of_step
    }

    pub(crate) fn budgets(&self) -> &'a Budgets {
        &self.state.budgets
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// How far the shard clock is ahead of the stamp of [`State::as_of`], if it is far ahead.
    pub(crate) fn ahead_ms(&self) -> Option<u64> {
        self.ahead_ms
    }

    /// The time that a wrongly advanced shard clock has reached: the clock itself while it is far
    /// ahead, or else its value before it was lowered, while that value is still in the future.
    /// Otherwise `None`.
    pub(crate) fn wrong_ms(&self) -> Option<u64> {
        let lowered_ms = self.state.lowering.map(|it| it.from_ms).filter(|ms| *ms > self.now_ms);
        self.ahead_ms.map(|_| self.now_ms).or(lowered_ms)
    }

    pub(crate) fn has_scheduled(&self, listed: Listed<'_>) -> bool {
        self.state.indexes.timers.get(listed.number()).is_some()
    }

    pub(crate) fn rules(&self) -> Rules {
        self.state.rules
    }

    pub(crate) fn settings(&self) -> &'a ShardSettings {
        &self.state.settings
    }

    pub(crate) fn defaults(&self) -> &'a ShardDefaults {
        &self.state.defaults
    }

    /// Whether a stream that is in memory has the entry `id`, or an older one.
    pub(crate) fn has_entry_up_to(&self, key: &[u8], id: EntryId) -> bool {
        let Some(Listed::Loaded(key)) = self.listed(key) else { return false };
        key.stream().and_then(Stream::head).is_some_and(|head| head.first() <= id)
    }

    /// The retention in effect for a stream: its own, or else that of its prefix.
    pub(crate) fn retention(&self, listed: Listed<'_>) -> Retention {
        match listed.retention() {
            own if own.is_set() => own,
            none => self.state.defaults.of(listed.key()).map_or(none, |it| it.retention),
        }
    }

    /// Looks up a key, whether its stream is in memory or evicted.
    pub(crate) fn listed(&self, key: &[u8]) -> Option<Listed<'a>> {
        self.state.listed(key).filter(|listed| !listed.is_expired(self.now_ms))
    }

    /// A key, which must not be evicted.
    pub(crate) fn key(&self, key: &[u8]) -> Option<&'a Key> {
        self.state.key(key).filter(|it| !it.is_expired(self.now_ms))
    }

    /// The stream of a key; `None` if the key doesn't exist. Fails if it has another type.
    pub(crate) fn stream(&self, key: &[u8]) -> Result<Option<&'a Stream>, Refusal> {
        self.key(key).map(|it| it.stream().ok_or(Refusal::WrongType)).transpose()
    }

    /// As [`View::stream`], but a key of another type counts as missing.
    pub(crate) fn find_stream(&self, key: &[u8]) -> Option<&'a Stream> {
        self.key(key)?.stream()
    }

    /// The value of a string; `None` if the key doesn't exist. Fails if it has another type.
    pub(crate) fn string(&self, key: &[u8]) -> Result<Option<&'a Bytes>, Refusal> {
        self.key(key).map(|record| record.string().ok_or(Refusal::WrongType)).transpose()
    }

    /// The collection under a key; `None` if the key doesn't exist. Fails if the key's type is not `of_type`.
    pub(crate) fn collection(
        &self,
        key: &[u8],
        of_type: CollectionType,
    ) -> Result<Option<&'a Collection>, Refusal> {
        let Some(record) = self.key(key) else { return Ok(None) };
        let collection = record.collection().filter(|it| it.of_type == of_type);
        collection.map(Some).ok_or(Refusal::WrongType)
    }

    /// Whether a key exists, and is no stream.
    pub(crate) fn has_other_type(&self, key: &[u8]) -> bool {
        // Saves each request a lookup in shards that have only streams.
        self.state.charges.total() > 0
            && self
                .state
                .loaded_key(key)
                .is_some_and(|it| it.stream().is_none() && !it.is_expired(self.now_ms))
    }

    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.listed(key).is_some()
    }

    pub(crate) fn keys_count(&self) -> u64 {
        self.state.keys_count() - self.state.due(self.now_ms).count() as u64
    }

    /// The keys that have a prefix, in byte order from the key `from` on.
    pub(crate) fn keys(self, prefix: &[u8], from: &[u8]) -> impl Iterator<Item = Listed<'a>> {
        let all = self.state.listed_by_key(from.max(prefix));
        let with_prefix = all.take_while(move |listed| listed.key().starts_with(prefix));
        with_prefix.filter(move |listed| !listed.is_expired(self.now_ms))
    }

    /// Whether a group can't move entries to its dead-letter stream, because that key has another type
    /// or is being restored.
    pub(crate) fn is_dead_letter_blocked(&self, group: &Group) -> bool {
        let is_awaited = |key: &Bytes| {
            self.state.restoring.contains_key(key) && self.state.listed(key).is_none()
        };
        group.dead_letter_key().is_some_and(|key| self.has_other_type(key) || is_awaited(key))
    }

    /// The keys from a SCAN position on, with their positions.
    pub(crate) fn keys_from(self, position: u64) -> impl Iterator<Item = (u64, Listed<'a>)> {
        let positions = self.state.indexes.scan.from(position);
        let all = positions.filter_map(|(at, number)| Some((at, self.state.listed_as(number)?)));
        all.filter(move |(_, listed)| !listed.is_expired(self.now_ms))
    }
}
