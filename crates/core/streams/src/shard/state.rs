//! The state of one shard.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::agenda::Agenda;
use super::counters::Counters;
use super::defaults::ShardDefaults;
use super::indexes::Indexes;
use super::key_table::KeyTable;
use super::listed::Listed;
use super::local::Local;
use super::restoring::Restoring;
use super::running::RunningCommand;
use crate::api::activity::Activity;
use crate::api::budgets::Budgets;
use crate::api::command::Stamp;
use crate::api::id::StreamNumber;
use crate::api::limits::EXPIRE_KEYS_MAX;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::data::clamp::Lowering;
use crate::data::values::charges::Charges;

use super::session::Sessions;
use super::slots::{Departed, ShardSlots};

/// The streams, groups and sessions of one shard.
///
/// * The same calls of [`State::apply`], [`State::admit`] and [`State::keep`] give the same
///   replies, events and [`State::hash`] on every replica, whatever was saved, loaded or evicted in
///   between.
/// * The clock goes back only by [`ShardCommand::LowerClock`](crate::command::ShardCommand::LowerClock), and the
///   last id of a stream only by XSETID.
/// * The fields that commands and queries can see are equal on all replicas. The others are private to this folder.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The shard clock: the greatest stamp applied since the clock was last lowered.
    pub(crate) clock: Stamp,
    pub(crate) lowering: Option<Lowering>,
    /// The next number for a stream, a watched key, a token or a scheduled entry. None is used twice.
    pub(crate) stream_next: u64,
    /// The memory that all strings and collections count against their limits, derived from `keys`.
    pub(crate) charges: Charges,
    pub(crate) settings: ShardSettings,
    pub(crate) defaults: Arc<ShardDefaults>,
    pub(crate) rules: Rules,
    pub(crate) budgets: Budgets,
    pub(crate) sessions: Sessions,
    pub(crate) slots: ShardSlots,
    /// The keys that a split has moved to the new shard. Present from the split's cut to its end.
    pub(crate) departed: Option<Box<Departed>>,
    pub(crate) restoring: BTreeMap<Bytes, Restoring>,
    pub(crate) indexes: Indexes,
    /// All replicas have the same keys, but not the same ones in memory.
    pub(super) keys: KeyTable,
    pub(super) local: Local,
    pub(crate) running: RunningCommand,
}

impl State {
    /// The state of an empty shard.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the state with its limits replaced by `budgets`. Checkpoints do not save these limits.
    pub fn with_budgets(self, budgets: Budgets) -> Self {
        Self { budgets, ..self }
    }

    pub fn counters(&self) -> &Counters {
        &self.local.counters
    }

    pub(crate) fn count(&mut self, add: impl FnOnce(&mut Counters)) {
        add(&mut self.local.counters);
    }

    /// Adds to the estimate of what the next checkpoint writes.
    pub(crate) fn note_dirty_bytes(&mut self, bytes: usize) {
        self.local.dirty.bytes += bytes;
    }

    pub(crate) fn note_dirty_parts(&mut self, count: usize) {
        self.local.dirty.parts += count;
    }

    /// Adds to the estimate of the disk space that the next checkpoint frees.
    pub(crate) fn note_freed_bytes(&mut self, bytes: u64) {
        self.local.dirty.freed_bytes += bytes;
    }

    /// Replaces the index of [`State::search_defaults`], and returns the one before.
    pub(crate) fn replace_agenda(&mut self, agenda: Option<Box<Agenda>>) -> Option<Box<Agenda>> {
        std::mem::replace(&mut self.local.agenda, agenda)
    }

    /// Frees the index of [`State::search_defaults`]. A replica that doesn't search must not keep it:
    /// it would note changes for ever.
    pub fn end_defaults_search(&mut self) {
        self.local.agenda = None;
    }

    /// The shard clock.
    pub fn clock(&self) -> Stamp {
        self.clock
    }

    /// The activity counters of one consumer group since it was loaded; `None` if the group is not in
    /// memory.
    pub fn activity_of(&self, key: &[u8], group: &[u8]) -> Option<Activity> {
        Some(self.loaded(key)?.groups.get(group)?.activity)
    }

    /// The settings in effect.
    pub fn settings(&self) -> ShardSettings {
        self.settings
    }

    /// The version of the rules by which the shard applies commands.
    pub fn rules(&self) -> Rules {
        self.rules
    }

    /// Takes over the rules of a [`Batch`](crate::Batch), unless the shard has newer ones.
    pub fn adopt_rules(&mut self, rules: Rules) {
        if rules <= self.rules {
            return;
        }
        let begins_paging =
            rules.has(Behaviour::PagedIndex) && !self.rules.has(Behaviour::PagedIndex);
        self.set_rules(rules);
        self.local.dirty.parts += 1;
        if begins_paging {
            // The visit also makes those streams evictable that only the new rules allow to be.
            let indexed = self
                .keys
                .loaded
                .values()
                .filter_map(|key| key.stream())
                .filter(|it| it.index.totals().blocks > 0);
            self.keys.folding.streams.extend(indexed.map(|stream| stream.number));
            self.keys.folding.is_behind = true;
        }
    }

    /// Sets the rules, and recomputes the memory charges of all strings and collections under them.
    pub(crate) fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
        self.charges =
            self.keys.loaded.values().fold(Charges::default(), |sum, it| sum + it.charges(rules));
    }

    /// Whether any key has an expiry, or is being restored and may be abandoned.
    pub fn has_expiring(&self) -> bool {
        !self.indexes.expiring.is_empty() || !self.restoring.is_empty()
    }

    /// Whether any key has expired at the greater of the shard clock and `stamp`, so that
    /// [`ShardCommand::ExpireDue`](crate::command::ShardCommand::ExpireDue) would remove it. None has while the
    /// shard clock is far ahead.
    pub fn is_due(&self, stamp: Stamp) -> bool {
        if self.clock_ahead_ms(stamp).is_some() {
            return false;
        }
        let now_ms = self.clock.max(stamp).now_ms;
        self.due(now_ms).next().is_some()
            || self.restoring.values().any(|it| it.is_abandoned(now_ms))
    }

    /// The number of keys.
    pub fn keys_count(&self) -> u64 {
        (self.keys.names.len() + self.keys.evicted.len()) as u64
    }

    /// The number of keys that have an expiry.
    pub fn expiring_count(&self) -> u64 {
        self.indexes.expiring.len() as u64
    }

    /// The streams that have expired at this time, in the order in which they expired.
    pub(crate) fn due(&self, now_ms: u64) -> impl Iterator<Item = Listed<'_>> {
        let passed = self.indexes.expiring.range(..(now_ms, StreamNumber(0)));
        passed.filter_map(|(_, number)| self.listed_as(*number))
    }

    /// The expired keys that the next `ShardCommand::ExpireDue` removes.
    pub(crate) fn next_expired(&self, now_ms: u64) -> impl Iterator<Item = Bytes> {
        self.due(now_ms).take(EXPIRE_KEYS_MAX).map(Listed::to_key)
    }
}
