//! The state machine of a data shard: connects `streams` to the [`Machine`] trait, supplies blocks
//! and evicted streams from cache and store, and applies each gateway's commands exactly once. What
//! a command does is up to `streams`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{Clock, ShardId};
use bytes::Bytes;
use shard_api::{Bus, Publication};
use store::{Store, Unwanted};
use streams::command::{Command, ReadGroup, ShardCommand, Stamp, StreamCommand};
use streams::controls::Obstacle;
use streams::event::Event;
use streams::query::Query;
use streams::reply::{Entry, EntryRef, Reply};
use streams::{
    Batch, DefaultsDue, Dialect, Loader, Origin, PageCheck, PromotedSlots, Rules, State,
    UpkeepPosition, last_fetched_key,
};
use tokio::sync::{Notify, mpsc};

use super::{Broken, Contents, Dirty, Machine, Parts};
use crate::runtime::types::Outcomes;

mod budget;
mod cursors;
mod fetching;
mod held;
mod lost;
mod memory;
mod originals;
mod reader;
mod repeats;
mod runs;
mod source;

use budget::LogEntryBudget;
pub(crate) use cursors::CursorName;
use cursors::Cursors;
pub(crate) use fetching::{FORECAST_BYTES, Missing};
pub(crate) use held::Held;
pub use lost::Proposing;
pub use memory::StateMemory;
use memory::{MachineMemory, OriginalsMemory};
use originals::Originals;
use reader::BlockReader;
pub use source::{BlockCache, Source};

/// The most blocks of a checkpoint that move into the cache while the shard's lock is held once: about 1 MiB.
const RELEASED_BLOCKS_MAX: usize = 256;

/// A data shard's state machine.
pub struct Data {
    state: State,
    blocks: BlockReader,
    cursors: Cursors,
    originals: Originals,
    /// The limit of the query that is being answered: see [`Data::reading_at_most`].
    read_bytes_max: Option<u64>,
    memory: MachineMemory,
    event_senders: Vec<EventSender>,
    /// `None` until the replica serves clients.
    bus: Option<Arc<Bus>>,
    /// What the scripts of the last log entry have published.
    publication: Publication,
    /// `None` only in tests without scripts.
    dialect: Option<&'static dyn Dialect>,
    next_due_changed: Arc<Notify>,
    /// Keys that have expired since this replica was opened.
    expired: u64,
    /// Replaces the log's timestamps. Set only by a planted defect.
    own_clock: Option<Arc<dyn Clock>>,
    /// The state that a split has built. The first `load` uses it instead of reading the store's checkpoint.
    forked: Option<Box<State>>,
}

/// Sends a shard's events to a receiver while it wants them.
struct EventSender {
    wanted: Arc<AtomicBool>,
    events: mpsc::UnboundedSender<Vec<Event>>,
}

/// Receives a shard's events in order, while they are wanted. The queue is unbounded: the owner must
/// read every event or stop wanting them.
pub struct EventReceiver {
    events: mpsc::UnboundedReceiver<Vec<Event>>,
}

impl EventReceiver {
    /// The events of one or more log entries; `None` when the shard's machine is gone. An empty list means that a
    /// snapshot has replaced the state, so any key may have changed.
    pub async fn next(&mut self) -> Option<Vec<Event>> {
        self.events.recv().await
    }
}

impl Data {
    /// An empty shard whose blocks are in `store`.
    pub fn new(
        shard: ShardId,
        store: Arc<dyn Store>,
        cache: Arc<BlockCache>,
        memory: Arc<StateMemory>,
    ) -> Self {
        let blocks = BlockReader::new(Source::new(shard, store), cache);
        Self {
            state: State::new(),
            blocks,
            cursors: Cursors::default(),
            originals: Originals::new(OriginalsMemory::new(memory.clone())),
            read_bytes_max: None,
            memory: MachineMemory::new(memory),
            event_senders: Vec::new(),
            bus: None,
            publication: Publication::default(),
            dialect: None,
            next_due_changed: Arc::default(),
            expired: 0,
            own_clock: None,
            forked: None,
        }
    }

    /// Sets the dialect in which the machine runs scripts.
    pub fn with_dialect(self, dialect: Option<&'static dyn Dialect>) -> Self {
        Self { dialect, ..self }
    }

    /// Uses this node's own clock if the planted defect `IdFromLocalClock` is active.
    pub fn with_clock(mut self, clock: &Arc<dyn Clock>) -> Self {
        self.own_clock = is_planted(Bug::IdFromLocalClock).then(|| clock.clone());
        self
    }

    /// Supplies the state that a split has built. The first [`Machine::load`] uses it instead of
    /// reading all keys from the store while clients wait.
    pub fn with_forked(self, state: Option<State>) -> Self {
        Self { forked: state.map(Box::new), ..self }
    }

    /// Receives the shard's events while `wanted` is set.
    pub fn events_while(&mut self, wanted: Arc<AtomicBool>) -> EventReceiver {
        let (events, receiver) = mpsc::unbounded_channel();
        self.event_senders.push(EventSender { wanted, events });
        EventReceiver { events: receiver }
    }

    /// Passes the messages of scripts to `bus` from now on.
    pub fn publish_to(&mut self, bus: Arc<Bus>) {
        self.bus = Some(bus);
    }

    /// A signal that is notified whenever the due time of the next scheduled entry changes.
    pub fn next_due_changed(&mut self) -> Arc<Notify> {
        self.next_due_changed.clone()
    }

    /// Adapts the shard's state to a new cluster that is created by a promotion: see [`State::promote`].
    pub fn promote(&mut self, slots: PromotedSlots) -> Result<(), Broken> {
        self.blocks.open(|blocks| self.state.promote(blocks, slots))
    }

    /// The entries that hold others back: see [`State::obstacles`].
    pub fn obstacles(&self, stamp: Stamp) -> Vec<Obstacle> {
        let mut all = Vec::new();
        // A block that can't be read here is reported when a command or a query needs it.
        drop(self.blocks.open(|blocks| {
            all = self.state.obstacles(blocks, stamp);
            Ok(())
        }));
        all
    }

    /// The streams after the last applied log entry.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Replaces the machine's state with `state`, which is that of the store's checkpoint. Returns the
    /// old state.
    pub(crate) fn replace_state(&mut self, state: State) -> State {
        self.blocks.forget();
        self.originals.forget_all();
        let old = std::mem::replace(&mut self.state, state);
        self.memory.set_held(self.state.held_bytes());
        self.cursors.loaded(&self.state, &self.blocks);
        self.next_due_changed.notify_one();
        self.wanting_events().for_each(|one| drop(one.events.send(Vec::new())));
        old
    }

    fn wanting_events(&self) -> impl Iterator<Item = &EventSender> {
        self.event_senders.iter().filter(|one| one.wanted.load(Ordering::SeqCst))
    }

    /// Answers a query from the log entries applied so far.
    pub fn answer(&mut self, query: &Query, stamp: Stamp) -> Result<Reply<Entry>, Broken> {
        let reply = self.blocks.open(|blocks| {
            self.state.load_for_query(blocks, query)?;
            let reply = self.state.answer_within(blocks, stamp, query, self.read_bytes_max)?;
            self.state.resolve(blocks, reply)
        })?;
        self.cursors.answered(&self.state, &self.blocks, query, &reply);
        self.shrink();
        Ok(reply)
    }

    /// Loads the evicted streams of a group read. They stay in memory until the next log entry,
    /// query or checkpoint at least.
    pub fn load_streams(&mut self, read: &ReadGroup) -> Result<(), Broken> {
        let mut keys = read.streams.iter().map(|(key, _)| key);
        self.blocks.open(|blocks| keys.try_for_each(|key| self.state.load_key(blocks, key)))
    }

    /// Records that a consumer was active, although its read proposed no log entry. Only the leader
    /// has this record.
    pub fn note_seen(&mut self, read: &ReadGroup, stamp: Stamp) {
        // A stream that can't be loaded here is reported when the read is answered.
        drop(self.load_streams(read));
        self.state.note_seen(read, stamp);
    }

    /// Returns the commands for background work that is due and that no client asks for, such as
    /// expiry. Reads the clock only if something may be due. `rules` are the newest that the cluster's
    /// format allows.
    pub fn upkeep(
        &self,
        stamp: impl FnOnce() -> Stamp,
        rules: Rules,
        position: &mut UpkeepPosition,
    ) -> Vec<Command> {
        let has_old_rules = self.has_rules_before(rules);
        let mut commands = Vec::from_iter(
            self.state.is_clamping().then_some(Command::Shard(ShardCommand::ClampTimes)),
        );
        if !has_old_rules
            && !self.state.has_expiring()
            && !self.state.has_upkeep()
            && !self.state.has_expiring_ids()
        {
            return commands;
        }
        let stamp = stamp();
        let may_tick = self.state.clock_ahead_ms(stamp).is_none();
        let needs_tick = has_old_rules && may_tick || self.state.is_due(stamp);
        commands.extend(needs_tick.then_some(Command::Shard(ShardCommand::ExpireDue)));
        commands.extend(self.state.search_expired_ids(stamp));
        // A block that can't be read here is reported when a command or a query needs it.
        drop(self.blocks.open(|blocks| {
            let found = self.state.search_upkeep(blocks, stamp, position);
            commands.extend(found.unwrap_or_else(|partly| partly.commands));
            Ok(())
        }));
        commands
    }

    /// Loads the evicted streams that [`Data::upkeep`] must visit now. Blocks on the store, as applying their
    /// commands would.
    pub fn wake_due(&mut self, stamp: impl FnOnce() -> Stamp) -> Result<(), Broken> {
        if !self.state.has_upkeep() {
            return Ok(());
        }
        self.blocks.open(|blocks| self.state.wake_due(blocks, stamp()))
    }

    /// If this is false, neither [`Data::upkeep`] nor [`Data::search_defaults`] finds a command until
    /// another log entry is applied.
    pub fn may_need_upkeep(&self) -> bool {
        self.has_rules_before(Rules::NEWEST)
            || self.state.is_clamping()
            || self.state.has_expiring()
            || self.state.has_expiring_ids()
            || self.state.has_upkeep()
            || self.state.has_defaults()
    }

    /// Whether the shard has keys and uses rules older than `rules`. Any log entry switches the rules, so an
    /// idle shard needs an extra log entry to switch.
    fn has_rules_before(&self, rules: Rules) -> bool {
        self.state.rules() < rules && self.state.keys_count() > 0
    }

    /// Finds the commands that remove data as the defaults by key prefix require. Reads the clock only
    /// if the shard has defaults. Blocks on the store for the evicted streams that are due, as
    /// applying the commands would.
    pub fn search_defaults(&mut self, stamp: impl FnOnce() -> Stamp) -> DefaultsDue {
        if !self.state.has_defaults() {
            return DefaultsDue::default();
        }
        let mut due = DefaultsDue::default();
        // A part that can't be read here is reported when a command or a query needs it.
        drop(self.blocks.open(|blocks| {
            due = self.state.search_defaults(blocks, stamp());
            Ok(())
        }));
        self.shrink();
        due
    }

    /// Frees what [`Data::search_defaults`] keeps, because this replica doesn't lead.
    pub fn end_defaults_search(&mut self) {
        self.state.end_defaults_search();
    }

    /// Whether a peer's copy of a part can replace this replica's own. The peer may be ahead or
    /// behind: an index page changes with each deletion in it, and a vacuum blanks the deleted entries of a block.
    pub fn is_own_part(&self, key: &[u8], value: &Bytes) -> Result<bool, Broken> {
        let Some((stream, page)) = streams::page_of_part(key) else {
            return self.blocks.source.has_live_entries(key, value);
        };
        let check =
            self.blocks.open(|blocks| self.state.check_page(blocks, stream, page, value))?;
        Ok(check == PageCheck::Expected)
    }

    /// Number of keys.
    pub fn keys_count(&self) -> u64 {
        self.state.keys_count()
    }

    /// Number of keys with an expiry time.
    pub fn expiring_count(&self) -> u64 {
        self.state.expiring_count()
    }

    /// Number of keys that have expired since this replica was opened.
    pub fn expired_count(&self) -> u64 {
        self.expired
    }

    /// The last applied sequence number of one incarnation of a gateway.
    pub fn last_applied(&self, origin: &Origin) -> Option<u64> {
        self.state.last_applied(origin)
    }

    fn warn_of_expired_scheduled(&self, count_before: u64) {
        let expired = &self.state.counters().expired_scheduled;
        if expired.count > count_before {
            tracing::warn!(
                shard = %self.blocks.source.shard,
                key = ?String::from_utf8_lossy(&expired.last_key),
                entries = expired.count - count_before,
                "a key has expired with scheduled entries, which are never appended"
            );
        }
    }

    fn log_new_deadlines(&mut self) {
        for deadline in self.state.take_new_deadlines() {
            tracing::info!(
                shard = %self.blocks.source.shard,
                key = ?String::from_utf8_lossy(&deadline.key),
                group = ?String::from_utf8_lossy(&deadline.group),
                late_jobs = deadline.late_count,
                "a group has a new STARTWITHIN, which ends its late jobs as cancelled"
            );
        }
    }

    /// Trims streams before the log entry is committed. Only a planted defect calls this.
    pub fn trim_early(&mut self, batch: &Batch) {
        let Self { state, blocks, .. } = self;
        for command in batch.runs.iter().flat_map(|run| &run.commands) {
            if matches!(command, Command::Stream(StreamCommand::Trim { .. })) {
                drop(blocks.open(|blocks| state.apply(blocks, batch.stamp, command)));
            }
        }
    }

    fn resolve(&self, reply: Reply<EntryRef>) -> Result<Reply<Entry>, Broken> {
        self.blocks.open(|blocks| self.state.resolve(blocks, reply))
    }

    fn move_to_cache(&mut self, released: streams::Released) {
        self.originals.release(&released);
        self.cursors.switched(&self.state, &released);
        self.blocks.cache_released(released);
    }
}

/// Loads a shard's state from a checkpoint's header and parts. Every stream that can be evicted from
/// memory is left evicted.
pub(crate) fn load_state(header: &[u8], parts: &mut Parts<'_>) -> Result<State, Broken> {
    let mut loader = Loader::new(header)?.evicting();
    for part in parts {
        let (key, value) = part?;
        loader.part(&key, &value)?;
    }
    Ok(loader.finish()?)
}

/// The machine of a replica, for the few steps that only data shards have: write-offs, and loading
/// without the lock.
pub trait ReplicaMachine: Machine {
    /// `None` for the meta group.
    fn as_data(&mut self) -> Option<&mut Data> {
        None
    }
}

impl ReplicaMachine for Data {
    fn as_data(&mut self) -> Option<&mut Data> {
        Some(self)
    }
}

impl Machine for Data {
    fn rare_time(&self, proposals: &mut dyn Iterator<Item = Bytes>) -> Duration {
        budget::rare_time(&self.state, proposals)
    }

    fn apply(&mut self, proposal: &Bytes, answer: bool) -> Result<Outcomes, Broken> {
        let mut batch = Batch::decode(proposal)?;
        if let Some(clock) = &self.own_clock {
            batch.stamp.now_ms = clock.wall_ms();
        }
        self.state.adopt_rules(batch.rules);
        batch.outage.into_iter().for_each(|outage| self.state.note_outage(outage));
        let next_due_ms = self.state.scheduled_next_ms();
        let expired_before = self.state.counters().expired_scheduled.count;
        let mut outcomes = Outcomes::default();
        let wants_events = self.wanting_events().next().is_some();
        let mut events = wants_events.then(Vec::new);
        let mut budget = LogEntryBudget::default();
        self.publication = Publication::default();
        for run in &batch.runs {
            let replies = self.apply_run(run, batch.stamp, &mut events, &mut budget, answer)?;
            outcomes.runs.push(replies);
        }
        self.state.recount();
        if let Some(events) = events.filter(|events| !events.is_empty()) {
            self.wanting_events().for_each(|one| drop(one.events.send(events.clone())));
        }
        if self.state.scheduled_next_ms() != next_due_ms {
            self.next_due_changed.notify_one();
        }
        self.warn_of_expired_scheduled(expired_before);
        self.log_new_deadlines();
        self.cursors.applied(&self.state, &self.blocks);
        self.shrink();
        Ok(outcomes)
    }

    fn publish(&mut self, index: u64, is_proposer: bool) {
        let publication = std::mem::take(&mut self.publication);
        if let Some(bus) = self.bus.as_ref().filter(|_| !publication.client_nodes.is_empty()) {
            bus.publish_applied(self.blocks.source.shard, index, publication, is_proposer);
        }
    }

    fn dirty(&self) -> Dirty {
        self.state.dirty()
    }

    fn is_filling(&self) -> bool {
        self.blocks.cache.is_filling()
    }

    fn is_pressed(&self) -> bool {
        self.blocks.cache.is_pressed() || self.state.pinned_bytes() / 2 > self.memory.pinned_share()
    }

    fn wants_checkpoint(&self) -> bool {
        self.state.wants_checkpoint() || self.state.pinned_bytes() > self.memory.pinned_share()
    }

    fn checkpoint(&mut self) -> Contents {
        let parts = self.state.checkpoint();
        self.originals.hold_removed(&parts, |key| self.blocks.block_if_readable(key));
        Contents {
            header: parts.header,
            put: parts.put,
            removed: parts.removed,
            dropped_prefixes: parts.dropped_prefixes,
        }
    }

    fn release_some(&mut self) -> bool {
        self.state.release_blocks(RELEASED_BLOCKS_MAX).map(|it| self.move_to_cache(it)).is_some()
    }

    fn switched(&mut self) {
        let released = self.state.release();
        self.blocks.epoch.switches += 1;
        self.move_to_cache(released);
        self.memory.set_held(self.state.held_bytes());
    }

    fn shrink(&mut self) -> bool {
        let has_more = self.state.evict(self.memory.evictable_share());
        self.memory.set_held(self.state.held_bytes());
        has_more
    }

    fn unwanted(&self) -> Unwanted<'static> {
        &last_fetched_key
    }

    fn load(&mut self, header: &[u8], parts: &mut Parts<'_>) -> Result<(), Broken> {
        let state = match self.forked.take() {
            Some(state) => *state,
            None => load_state(header, parts)?,
        };
        self.replace_state(state);
        Ok(())
    }

    fn hash(&self) -> u64 {
        self.state.hash()
    }
}

#[cfg(test)]
mod tests;
