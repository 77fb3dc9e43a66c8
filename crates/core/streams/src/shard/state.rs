//! The state of one shard, and the changes from which every command is built.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use super::account::Account;
use super::agenda::Agenda;
use super::defaults::ShardDefaults;
use super::dirty::{self, Dirty};
use super::early_drops::EarlyDrops;
use super::evictable::Evictable;
use super::evicted::Evicted;
use super::folding::Folding;
use super::id_timers::IdTimers;
use super::listed::Listed;
use super::restoring::Restoring;
use crate::api::activity::Activity;
use crate::api::budgets::Budgets;
use crate::api::command::Stamp;
use crate::api::error::Fault;
use crate::api::id::{BlockKey, StreamNumber};
use crate::api::limits::EXPIRE_KEYS_MAX;
use crate::api::restriction::Restriction;
use crate::api::rules::{Behaviour, Rules};
use crate::api::schedule::ExpiredScheduled;
use crate::api::settings::ShardSettings;
use crate::data::clamp::Lowering;
use crate::data::part_key;
use crate::data::stream::Stream;
use crate::data::values::key_value::Charges;

use super::savepoint::Savepoint;
use super::scan_index::ScanIndex;
use super::session::Sessions;
use super::slots::{Departed, Ownership};
use super::stub::{Outline, Stub};
use super::timers::Timers;

/// The streams, groups and sessions of one shard.
///
/// * The same calls of [`State::apply`], [`State::admit`] and [`State::keep`] give the same
///   replies, events and [`State::hash`] on every replica, whatever was saved, loaded or evicted in
///   between.
/// * The clock goes back only by [`Command::LowerClock`](crate::command::Command::LowerClock), and the
///   last id of a stream only by XSETID.
#[derive(Clone, Debug, Default)]
pub struct State {
    /// The shard clock: the greatest stamp applied since the clock was last lowered.
    pub(crate) clock: Stamp,
    pub(crate) lowering: Option<Lowering>,
    /// Maps the key of each stream in `streams` to its number. Evicted streams are not included.
    pub(crate) names: BTreeMap<Bytes, StreamNumber>,
    /// All keys in the order in which SCAN visits them, those of evicted streams included.
    pub(crate) scan_index: ScanIndex,
    /// The streams in memory. Boxed, so that the map's nodes stay small and a new stream moves no
    /// other one.
    pub(crate) streams: BTreeMap<StreamNumber, Box<Stream>>,
    pub(crate) evicted: Evicted,
    pub(crate) evictable: Evictable,
    pub(crate) folding: Folding,
    /// The number of streams loaded from the store since the last eviction.
    pub(crate) loads: usize,
    /// An evicted stream that was looked up without being loaded first, and so appeared not to exist.
    /// See [`State::check_loaded`].
    pub(crate) missed: Cell<Option<StreamNumber>>,
    /// The streams that have an expiry, by their last millisecond.
    pub(crate) expiring: BTreeSet<(u64, StreamNumber)>,
    /// The streams in memory in which the leader searches for work that falls due without a client's command,
    /// such as trimming for retention. May also contain streams that no longer need the search.
    pub(crate) upkeep: BTreeSet<StreamNumber>,
    pub(crate) timers: Timers,
    pub(crate) id_timers: IdTimers,
    pub(crate) early_drops: EarlyDrops,
    pub(crate) account: Account,
    /// The next number for a stream, a watched key, a token or a scheduled entry. None is used twice.
    pub(crate) stream_next: u64,
    /// The memory that all strings and collections count against their limits, derived from `streams`.
    pub(crate) charges: Charges,
    pub(crate) settings: ShardSettings,
    pub(crate) defaults: Arc<ShardDefaults>,
    /// The index of when to examine each stream that prefix defaults cover. Present only while this
    /// replica searches for what the defaults remove.
    pub(crate) agenda: Option<Box<Agenda>>,
    /// The number of streams deleted for IDLE-MS since the state was loaded.
    pub(crate) idle_deleted_count: u64,
    /// The scheduled entries that the expiry of their keys has dropped since the state was loaded.
    pub(crate) expired_scheduled: ExpiredScheduled,
    pub(crate) rules: Rules,
    pub(crate) budgets: Budgets,
    /// The number of transactions and scripts that a limit has ended after a change that could not be
    /// undone, since the state was loaded.
    pub(crate) interrupted_count: u64,
    /// See [`State::cross_slot_uses`].
    pub(crate) cross_slot_uses: u64,
    /// The number of entries that EVERY and CRON have appended since the state was loaded.
    pub(crate) repeated_count: u64,
    pub(crate) sessions: Sessions,
    pub(crate) slots: Ownership,
    /// The keys that a split has moved to the new shard. Present from the split's cut to its end.
    pub(crate) departed: Option<Box<Departed>>,
    pub(crate) restoring: BTreeMap<Bytes, Restoring>,
    /// The streams that changed since the last checkpoint. May name one that no longer exists.
    pub(crate) changed: Vec<StreamNumber>,
    /// The prefixes of keys whose parts in earlier checkpoints are obsolete.
    pub(crate) dropped_prefixes: Vec<Bytes>,
    pub(crate) dirty: Dirty,
    /// The WATCH numbers that the current command has cleared on streams that it may change. They are restored
    /// if it changes nothing.
    pub(crate) unwatched: Vec<(StreamNumber, u64)>,
    /// The bytes that the current command copied; a transaction counts as one command.
    pub(crate) copied_bytes: u64,
    /// The cost of the current command's scripts so far, in bytes.
    pub(crate) script_bytes: u64,
    /// The level to which the current command may raise `charges`. It matters only where it exceeds
    /// the ordinary limits.
    pub(crate) charges_granted: Charges,
    /// The data needed to undo the current command's changes. Present only during a large transaction
    /// or script.
    pub(crate) savepoint: Option<Box<Savepoint>>,
    /// The leader's restriction of the current command, less the intake that its reads have used.
    pub(crate) restriction: Option<Restriction>,
    /// The number of items that the savepoint of the current command has copied.
    pub(crate) saved_items: u64,
    /// The work of the current command: see `machine/work.rs`.
    pub(crate) handled_items: u64,
    /// The blocks in the last checkpoint, which stay in memory until the store has them.
    pub(crate) awaiting_release: Vec<BlockKey>,
    /// The streams in the last checkpoint, which become evictable once the store has them.
    pub(crate) frozen: Vec<StreamNumber>,
    /// The activity counters of all consumer groups together, since the state was loaded.
    pub(crate) activity: Activity,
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

    /// The number of transactions and scripts that a limit has ended after a change that could not be
    /// undone, since the state was loaded.
    pub fn interrupted_count(&self) -> u64 {
        self.interrupted_count
    }

    /// How often scripts have used a key outside the slots of their declared keys, since the state was loaded.
    /// After a split, they would fail.
    pub fn cross_slot_uses(&self) -> u64 {
        self.cross_slot_uses
    }

    /// The entries that EVERY and CRON have appended since the state was loaded.
    pub fn repeated_count(&self) -> u64 {
        self.repeated_count
    }

    /// The shard clock.
    pub fn clock(&self) -> Stamp {
        self.clock
    }

    /// The activity counters of all consumer groups together, since the state was loaded.
    pub fn activity(&self) -> Activity {
        self.activity
    }

    /// The activity counters of one consumer group since it was loaded; `None` if the group is not in
    /// memory.
    pub fn activity_of(&self, key: &[u8], group: &[u8]) -> Option<Activity> {
        Some(self.streams.get(self.names.get(key)?)?.groups.get(group)?.activity)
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
        self.dirty.parts += 1;
        if begins_paging {
            // The visit also makes those streams evictable that only the new rules allow to be.
            let indexed = self.streams.values().filter(|it| it.index.totals().blocks > 0);
            self.folding.streams.extend(indexed.map(|stream| stream.number));
            self.folding.is_behind = true;
        }
    }

    /// Sets the rules, and recomputes the memory charges of all strings and collections under them.
    pub(crate) fn set_rules(&mut self, rules: Rules) {
        self.rules = rules;
        self.charges =
            self.streams.values().fold(Charges::default(), |sum, it| sum + it.charges(rules));
    }

    /// Whether any key has an expiry, or is being restored and may be abandoned.
    pub fn has_expiring(&self) -> bool {
        !self.expiring.is_empty() || !self.restoring.is_empty()
    }

    /// Whether any key has expired at the greater of the shard clock and `stamp`, so that
    /// [`Command::ExpireDue`](crate::command::Command::ExpireDue) would remove it. None has while the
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
        (self.names.len() + self.evicted.len()) as u64
    }

    /// The number of keys that have an expiry.
    pub fn expiring_count(&self) -> u64 {
        self.expiring.len() as u64
    }

    /// The stream of a key, if it is in memory.
    pub(crate) fn loaded(&self, key: &[u8]) -> Option<&Stream> {
        self.streams.get(self.names.get(key)?).map(Box::as_ref)
    }

    /// The stream of a key, which must not be evicted.
    pub(crate) fn stream(&self, key: &[u8]) -> Option<&Stream> {
        self.loaded(key).or_else(|| self.miss(self.evicted.get(key)))
    }

    /// The stream with a number, which must not be evicted.
    pub(crate) fn numbered(&self, number: StreamNumber) -> Option<&Stream> {
        let loaded = self.streams.get(&number).map(Box::as_ref);
        loaded.or_else(|| self.miss(self.evicted.numbered(number)))
    }

    /// Handles a lookup that found no stream in memory: if the stream has a stub, records it in `missed`.
    /// Always returns `None`.
    fn miss<T>(&self, stub: Option<Stub<'_>>) -> Option<T> {
        self.missed.set(Some(stub?.number()));
        None
    }

    /// Fails if an evicted stream was ever looked up without being loaded, and so appeared not to
    /// exist. Every entry point that returns a reply checks this last, so that a forgotten load can't
    /// make replicas differ.
    pub(crate) fn check_loaded(&self) -> Result<(), Fault> {
        self.missed.get().map_or(Ok(()), |number| Err(Fault::StreamNotLoaded(number)))
    }

    /// Mutable access to the stream of a key, which must not be evicted. Marks the stream as changed.
    pub(crate) fn stream_mut(&mut self, key: &[u8]) -> Option<&mut Stream> {
        let number = self.names.get(key).copied().or_else(|| self.miss(self.evicted.get(key)))?;
        self.numbered_mut(number)
    }

    /// Mutable access to the stream with a number from `names`. Marks the stream as changed.
    pub(crate) fn numbered_mut(&mut self, number: StreamNumber) -> Option<&mut Stream> {
        self.save_before_change(number);
        let stream = self.streams.get_mut(&number)?;
        self.account.note_change(stream);
        if !stream.changed.listed {
            self.evictable.pin(number);
            stream.changed.listed = true;
            self.changed.push(number);
            self.dirty.parts += dirty::CHANGED_STREAM_PARTS;
        }
        if let Some(agenda) = &mut self.agenda {
            agenda.note_changed(number);
        }
        if let Some(watched) = stream.watched.take() {
            stream.changed.watch = true;
            self.unwatched.push((number, watched));
        }
        Some(stream)
    }

    /// Restores the streams' WATCH numbers that the current command has cleared.
    pub(crate) fn keep_watched(&mut self) {
        for (number, watched) in self.unwatched.drain(..) {
            if let Some(stream) = self.streams.get_mut(&number) {
                stream.watched = Some(watched);
            }
        }
    }

    /// Removes a key and its stream, which may be evicted. The state drops the stream at once; the
    /// store deletes its parts in the background. Returns whether the key existed.
    pub(crate) fn drop_stream(&mut self, key: &[u8]) -> bool {
        let loaded = self.names.remove(key).and_then(|number| self.streams.remove(&number));
        let (outline, is_stored) = if let Some(stream) = loaded {
            self.charges = self.charges - stream.charges(self.rules);
            self.account.remove(&stream);
            let removed = (Outline::of(&stream), stream.changed.stored);
            self.save_removed(stream);
            removed
        } else if let Some(outline) = self.evicted.remove(key) {
            (outline, true)
        } else {
            return false;
        };
        let Outline { number, expires_ms, bytes, id_timer, .. } = outline;
        self.id_timers.remove(number, id_timer);
        self.scan_index.remove(key, number);
        if let Some(last_ms) = expires_ms {
            self.expiring.remove(&(last_ms, number));
        }
        self.upkeep.remove(&number);
        let scheduled_bytes = self.timers.remove(number).map_or(0, |timer| timer.bytes);
        self.evictable.remove(number);
        if is_stored {
            self.dropped_prefixes.push(part_key::stream_prefix(number));
            self.dirty.freed_bytes += bytes + scheduled_bytes;
        } else {
            // Locks come and go between two checkpoints, and cost the store nothing.
            self.dirty.bytes = self.dirty.bytes.saturating_sub(dirty::NEW_STREAM_BYTES);
        }
        self.dirty.parts += 1;
        self.dirty.bytes += dirty::KEY_BYTES;
        true
    }

    /// Removes all keys and their streams, which takes one record in the store. Returns the keys.
    pub(crate) fn drop_all(&mut self) -> Vec<Bytes> {
        // It could not bring back evicted streams.
        self.savepoint = None;
        let keys: Vec<Bytes> = self.listed_by_key(&[]).map(Listed::to_key).collect();
        self.discard_restoring(|_| true);
        if self.departed.is_some() {
            // The one record would delete the departed keys, too.
            for key in &keys {
                self.drop_stream(key);
            }
            return keys;
        }
        self.dirty.freed_bytes += self.listed_by_number().map(|it| it.outline().bytes).sum::<u64>();
        self.dirty.freed_bytes += self.timers.clear();
        self.names.clear();
        self.evicted = Evicted::default();
        self.evictable = Evictable::default();
        self.folding = Folding::default();
        self.scan_index = ScanIndex::default();
        self.expiring.clear();
        self.upkeep.clear();
        self.streams.clear();
        self.account = Account::default();
        self.id_timers = IdTimers::default();
        self.charges = Charges::default();
        self.changed.clear();
        self.dropped_prefixes.retain(|it| !it.starts_with(&part_key::streams_prefix()));
        self.dropped_prefixes.push(part_key::streams_prefix());
        self.dirty.parts += 1;
        self.dirty.bytes += dirty::KEY_BYTES;
        keys
    }

    /// Moves a stream to a key that doesn't exist.
    pub(crate) fn rename_stream(&mut self, key: &[u8], to: &[u8]) {
        // A copy: the argument is a slice of a whole batch.
        let to = Bytes::copy_from_slice(to);
        let rules = self.rules;
        let Some(stream) = self.stream_mut(key) else { return };
        let charges_before = stream.charges(rules);
        stream.key = to.clone();
        stream.changed.meta = true;
        let number = stream.number;
        let charges = stream.charges(rules);
        self.charges = self.charges - charges_before + charges;
        self.names.remove(key);
        self.scan_index.remove(key, number);
        self.insert_name(to, number);
        self.dirty.bytes += dirty::KEY_BYTES;
    }

    /// Adds a stream under a key that doesn't exist.
    pub(crate) fn put_stream(&mut self, key: &[u8], stream: Stream) {
        let number = self.take_number();
        self.insert_stream(key, Stream { number, ..stream });
    }

    /// Adds a stream under a key that doesn't exist. The stream must already have its number.
    pub(crate) fn insert_stream(&mut self, key: &[u8], mut stream: Stream) -> &mut Stream {
        // A copy: the argument is a slice of a whole batch.
        stream.key = Bytes::copy_from_slice(key);
        stream.changed.listed = false;
        stream.changed.meta = true;
        // A copy or a restored stream is new here, whenever its entries were appended.
        stream.body.iter_mut().for_each(|body| body.touched_ms = None);
        self.defaults.touch(&mut stream, self.clock.now_ms);
        self.dirty.bytes += dirty::NEW_STREAM_BYTES;
        self.enter_stream(Box::new(stream))
    }

    /// Enters a stream whose key and number are free into all indexes. It counts as changed.
    pub(super) fn enter_stream(&mut self, mut stream: Box<Stream>) -> &mut Stream {
        let number = stream.number;
        if let Some(agenda) = &mut self.agenda {
            agenda.note_changed(number);
        }
        self.insert_name(stream.key.clone(), number);
        if stream.needs_upkeep() {
            self.upkeep.insert(number);
        }
        self.expiring.extend(stream.expires_ms.map(|expires_ms| (expires_ms, number)));
        self.timers.update(&stream);
        self.id_timers.insert(number, stream.idempotence.timer());
        stream.count_anew();
        self.account.add(&stream);
        self.account.note_change(&mut stream);
        self.charges = self.charges + stream.charges(self.rules);
        if !std::mem::replace(&mut stream.changed.listed, true) {
            self.changed.push(number);
            self.dirty.parts += dirty::CHANGED_STREAM_PARTS;
        }
        self.streams.entry(number).or_insert(stream)
    }

    pub(crate) fn take_number(&mut self) -> StreamNumber {
        self.stream_next += 1;
        StreamNumber(self.stream_next - 1)
    }

    /// Abandons the unfinished restores for which `meets` returns true.
    pub(crate) fn discard_restoring(&mut self, meets: impl Fn(&Restoring) -> bool) {
        let all: Vec<_> = self.restoring.extract_if(.., |_, it| meets(it)).collect();
        all.iter().for_each(|(_, restoring)| self.discard(restoring));
    }

    /// Marks the parts that checkpoints have saved for an abandoned restore as obsolete.
    pub(crate) fn discard(&mut self, restoring: &Restoring) {
        if restoring.is_stored() {
            let number = restoring.blocks.number;
            self.dropped_prefixes
                .extend([part_key::pieces_prefix(number), part_key::stream_prefix(number)]);
        }
    }

    /// Sets or removes a key's expiry. `expires_ms` is the last millisecond in which the key exists.
    pub(crate) fn set_expiry(&mut self, key: &[u8], expires_ms: Option<u64>) {
        let Some(stream) = self.stream_mut(key) else { return };
        let number = stream.number;
        let before_ms = stream.expires_ms;
        stream.expires_ms = expires_ms;
        stream.changed.expiry = true;
        if let Some(before_ms) = before_ms {
            self.expiring.remove(&(before_ms, number));
        }
        if let Some(expires_ms) = expires_ms {
            self.expiring.insert((expires_ms, number));
        }
        self.dirty.bytes += dirty::KEY_BYTES;
    }

    /// Adds a key's stream to `upkeep` or removes it, depending on whether the stream can have work
    /// that falls due as time passes.
    pub(crate) fn update_upkeep(&mut self, key: &[u8]) {
        let Some(stream) = self.stream(key) else { return };
        let number = stream.number;
        let needs_upkeep = stream.needs_upkeep();
        if needs_upkeep {
            self.upkeep.insert(number)
        } else {
            self.upkeep.remove(&number)
        };
    }

    /// Notes when the leader has to append the next scheduled entry of a stream.
    pub(crate) fn update_timer(&mut self, key: &[u8]) {
        if let Some(stream) = self.names.get(key).and_then(|number| self.streams.get(number)) {
            self.timers.update(stream);
        }
    }

    /// The streams that have expired at this time, in the order in which they expired.
    pub(crate) fn due(&self, now_ms: u64) -> impl Iterator<Item = Listed<'_>> {
        let passed = self.expiring.range(..(now_ms, StreamNumber(0)));
        passed.filter_map(|(_, number)| self.listed_as(*number))
    }

    /// The expired keys that the next `Command::ExpireDue` removes.
    pub(crate) fn next_expired(&self, now_ms: u64) -> impl Iterator<Item = Bytes> {
        self.due(now_ms).take(EXPIRE_KEYS_MAX).map(Listed::to_key)
    }

    /// Assigns a free key to a stream in memory.
    fn insert_name(&mut self, key: Bytes, number: StreamNumber) {
        self.scan_index.insert(&key, number);
        self.names.insert(key, number);
    }

    /// Adds an empty stream under a key that doesn't exist.
    pub(crate) fn add_stream(&mut self, key: &[u8]) -> &mut Stream {
        let number = self.take_number();
        self.insert_stream(key, Stream { number, ..Stream::default() })
    }
}
