//! The leader's decision on what a command may add to memory. It changes nothing, and reaches the replicas
//! only as a [`Restriction`] in the log, so it may change without a new format.
//!
//! Each demand has a [level](MemoryLevel) from which it is refused. What drains a shard, or is needed to
//! drain it, is refused last or never.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use base::NodeId;
use bytes::Bytes;

use super::growth::{GROUP_BYTES, ITEM_BYTES, KEY_BYTES};
use crate::api::command::costs::{Adds, Member};
use crate::api::command::demands::Demand;
use crate::api::command::{Command, GroupCommand, KeyCommand};
use crate::api::limits::{FAIR_SCAN_MAX, ORDER_SCAN_MAX, READ_ENTRIES_MAX, REQUEST_ID_BYTES};
use crate::api::memory::MemoryLevel::{self, Full, HalfReserve, Overdrawn, Short};
use crate::api::memory::{MemoryKind, NodeMemory};
use crate::api::restriction::{Intake, Restriction};
use crate::api::rules::Behaviour;
use crate::api::scripting::{Effect, Script};
use crate::commands::restriction::{SCRIPT_GROUPS_MAX, WINDOW_ENTRIES};
use crate::data::groups::group::Group;
use crate::shard::listed::Listed;
use crate::shard::state::State;

/// A group may have this many pending entries at any memory level, so that no queue stands still.
const TRICKLE_ENTRIES: u64 = 16;

/// A consumer may join at any memory level while its group has more than this many pending entries per
/// consumer. Workers that restart under new names can then claim those entries.
const PENDING_PER_CONSUMER: usize = 8;

/// A read with ORDERBY blocks only entries whose keys are taken. The estimate is that it blocks one entry
/// for this number of entries that it scans.
const SCANS_PER_BLOCKED: u64 = 32;

/// Surplus request ids stop growing this share of the limit before other growth does.
const IDS_MARGIN_PERCENT: u64 = 5;

/// While pending entries take this share of the limit, new request ids may be those of the workers that drain them.
const DRAINING_PERCENT: u64 = 10;

/// The memory of the voter that has the least room.
#[derive(Clone, Copy, Debug)]
pub struct Headroom {
    pub node: NodeId,
    pub memory: NodeMemory,
    /// What one log entry should add at most. The account shows it only once the entry is applied.
    pub log_entry_bytes: u64,
    /// Whether any voter has too little disk space for appends.
    pub is_disk_full: bool,
}

#[derive(Clone, Debug)]
pub struct Verdict {
    /// About what the command adds within its restriction, with its passing memory and the evicted streams that it loads.
    pub bytes: u64,
    pub restriction: Option<Restriction>,
}

impl State {
    /// Decides what a command may add.
    pub fn judge(&self, command: &Command, headroom: &Headroom) -> Verdict {
        let unrestricted = Restriction::none(headroom.node);
        let mut judge =
            Judge { state: self, headroom, bytes: 0, restriction: unrestricted.clone() };
        judge.command(command);
        let passing_bytes: u64 = command.with_steps().map(|step| self.passing_bytes(step)).sum();
        Verdict {
            bytes: judge.bytes + passing_bytes + self.loaded_bytes(command),
            restriction: Some(judge.restriction).filter(|it| *it != unrestricted),
        }
    }

    /// The memory of the evicted streams that a command loads. This memory never causes a refusal, since a
    /// refused command loads the streams too.
    fn loaded_bytes(&self, command: &Command) -> u64 {
        if self.evicted_count() == 0 || matches!(command, Command::Key(KeyCommand::Delete { .. })) {
            return 0;
        }
        let unloaded = command.keys().filter(|key| self.loaded_number(key).is_none());
        let stubs = unloaded.filter_map(|key| self.stub(key));
        let distinct =
            BTreeMap::from_iter(stubs.map(|it| (it.number(), it.outline().memory_bytes as u64)));
        distinct.values().sum()
    }
}

/// Checks one command against the node's free memory, and collects the bytes granted to the command and its
/// restriction.
struct Judge<'a> {
    state: &'a State,
    headroom: &'a Headroom,
    bytes: u64,
    restriction: Restriction,
}

impl<'a> Judge<'a> {
    fn command(&mut self, command: &Command) {
        let state = self.state;
        // A transaction may append an entry for each one that it acknowledges.
        let mut replaceable_count: u64 = match command {
            Command::Transaction(_) => {
                state.acknowledged_by(command).values().map(|ids| ids.len() as u64).sum()
            }
            _ => 0,
        };
        for step in command.with_steps() {
            self.outcomes(step);
            self.look_ahead(step);
            match step {
                Command::Script(script) => self.script(script),
                Command::AddEach(appends) => {
                    let bytes =
                        step.approximate_bytes() + appends.options().len() * REQUEST_ID_BYTES;
                    self.spread(appends.keys(), bytes as u64);
                }
                _ if let Some((key, count)) = step.appends()
                    && count <= replaceable_count
                    && state.listed(key).is_some() =>
                {
                    replaceable_count -= count;
                    if step.producer().is_some() {
                        self.data(key, REQUEST_ID_BYTES as u64, Some(Overdrawn));
                    }
                }
                _ => self.step(step),
            }
        }
    }

    /// Keeps the groups of a stream that must not grow from reading the keys of all their unfinished jobs.
    fn look_ahead(&mut self, step: &Command) {
        let may_read_keys = matches!(
            step,
            Command::Delivery(_) | Command::Script(_) | Command::Group(GroupCommand::Due { .. })
        );
        self.restriction.admits_look_ahead &= !(may_read_keys
            && self.state.rules.has(Behaviour::LookAheadRestrictions)
            && step.keys().any(|key| self.must_not_grow(key)));
    }

    /// Keeps the outcomes and saved values of jobs from growing while a disk is full, or their stream must not grow.
    fn outcomes(&mut self, step: &Command) {
        let may_end_jobs = matches!(
            step,
            Command::Settlement(_)
                | Command::Delivery(_)
                | Command::Script(_)
                | Command::Group(GroupCommand::Due { .. })
        );
        let may_keep_outcomes = |key: &Bytes| match self.state.loaded(key) {
            Some(stream) => {
                stream.groups.len() > SCRIPT_GROUPS_MAX
                    || stream.groups.values().any(|it| it.meta.outcomes.is_some())
            }
            None => self.state.stub(key).is_some(),
        };
        let lacks_room = |key: &&Bytes| self.headroom.is_disk_full || self.must_not_grow(key);
        let must_not_grow = may_end_jobs
            && self.state.rules.has(Behaviour::OutcomeRestrictions)
            && step
                .keys()
                .filter(lacks_room)
                .any(|key| step.saves_value() || may_keep_outcomes(key));
        self.restriction.admits_outcomes &= !must_not_grow;
    }

    fn step(&mut self, step: &Command) {
        let state = self.state;
        let bytes_per_key = LazyCell::new(|| state.added_bytes(step));
        step.visit_demands(|demand| match demand {
            Demand::Data(key) => {
                self.data(key, *bytes_per_key, self.ceiling_of_command(step, key, *bytes_per_key))
            }
            Demand::Group { key, group } => {
                if self.group(key, group).is_none() {
                    self.restriction.admits_groups &=
                        self.grant(GROUP_BYTES + (key.len() + group.len()) as u64, Short);
                }
            }
            Demand::Consumer(member) => self.consumer(step, member),
            Demand::Deliveries { to, count } => self.deliveries(to, count),
        });
    }

    /// Grants `bytes` to the command if they fit below the memory level `ceiling`, and returns whether they
    /// fit. A command may cross into that level by one percent of the limit, so that the status shows the level
    /// at which later commands are refused.
    fn grant(&mut self, bytes: u64, ceiling: MemoryLevel) -> bool {
        let memory = &self.headroom.memory;
        let room = memory.room_below(ceiling);
        let fits = room > 0 && self.bytes + bytes < room + memory.limit_bytes / 100;
        self.bytes += if fits { bytes } else { 0 };
        fits
    }

    fn is_below(&self, level: MemoryLevel) -> bool {
        self.bytes < self.headroom.memory.room_below(level)
    }

    fn group(&self, key: &[u8], name: &[u8]) -> Option<&'a Group> {
        self.state.loaded(key)?.groups.get(name)
    }

    /// The main kind of a key's memory, if the key is among the largest.
    fn large_kind(&self, key: &[u8]) -> Option<MemoryKind> {
        let footprint = self.state.loaded_key(key)?.footprint();
        self.headroom.memory.is_large(&footprint).then(|| footprint.main_kind())
    }

    /// The level from which a command that adds `bytes` is refused; `None` if that depends on whether its key is new or large.
    fn ceiling_of_command(&self, command: &Command, key: &[u8], bytes: u64) -> Option<MemoryLevel> {
        match command.costs().adds {
            // The backup may be that of a cluster which had reached the first threshold.
            Adds::Piece(_) => Some(HalfReserve),
            // A redrive adds to other keys than its own.
            Adds::Redriven(_) => Some(Short),
            // From the first threshold on, the group could not read all its new keys.
            Adds::Policy { .. }
                if bytes > GROUP_BYTES.max(self.headroom.memory.limit_bytes / 100) =>
            {
                Some(Short)
            }
            Adds::Policy { .. } | Adds::Pause(_) => Some(self.ceiling_for_workers(key)),
            Adds::Retention(_) | Adds::Cancelled { .. } => Some(Overdrawn),
            Adds::DueEntries => {
                (self.large_kind(key) == Some(MemoryKind::Schedules)).then_some(Full)
            }
            Adds::Nothing
            | Adds::Arguments
            | Adds::Appends
            | Adds::Scheduled
            | Adds::Outcomes(..)
            | Adds::Saved
            | Adds::Settled(..)
            | Adds::Released(_)
            | Adds::Upkeep(..)
            | Adds::Pages(_)
            | Adds::Moves(_)
            | Adds::Removal(_)
            | Adds::Group { .. }
            | Adds::Consumer(_)
            | Adds::Delivered(_)
            | Adds::Strings(_)
            | Adds::Elements(..)
            | Adds::MovedElements(_)
            | Adds::Copy { .. } => None,
        }
    }

    /// The level from which a worker can't declare its policy or join its group. A stream with entries may
    /// need that worker.
    fn ceiling_for_workers(&self, key: &[u8]) -> MemoryLevel {
        if self.state.listed(key).is_some_and(|it| it.outline().length > 0) {
            Overdrawn
        } else {
            Full
        }
    }

    /// Whether the surplus request ids of a stream must stop growing. They stop before anything else is refused,
    /// so that one fast producer doesn't take the room of all other clients.
    fn has_too_many_ids(&self, key: &[u8]) -> bool {
        let memory = &self.headroom.memory;
        let percent_bytes = memory.limit_bytes / 100;
        memory.room_below(Short) <= self.bytes + IDS_MARGIN_PERCENT * percent_bytes
            && self.state.rules.has(Behaviour::IdRestrictions)
            && self.state.loaded(key).is_some_and(|it| it.idempotence.has_surplus())
            && memory.main_kind == MemoryKind::RequestIds
            && (self.state.footprint()[MemoryKind::Pending] as u64)
                < DRAINING_PERCENT * percent_bytes
    }

    fn data(&mut self, key: &Bytes, bytes: u64, ceiling: Option<MemoryLevel>) {
        self.restriction.admits_surplus_ids &= ceiling.is_some() || !self.has_too_many_ids(key);
        let (bytes, ceiling_of_key) = match self.state.listed(key) {
            None => (bytes + KEY_BYTES + key.len() as u64, Short),
            Some(Listed::Loaded(it)) if self.headroom.memory.is_large(&it.footprint()) => {
                (bytes, Short)
            }
            Some(_) => (bytes, Full),
        };
        if bytes > 0 && !self.grant(bytes, ceiling.unwrap_or(ceiling_of_key)) {
            self.restriction.closed_keys.insert(key.clone());
        }
    }

    /// Checks whether memory allows adding `bytes` that may go to any of `keys`. Each key is charged an equal
    /// share.
    fn spread(&mut self, keys: &[Bytes], bytes: u64) {
        keys.iter().for_each(|key| self.data(key, bytes.div_ceil(keys.len() as u64), None));
    }

    /// Judges a script. Its demands are unknown until it runs, so it gets a limit for every kind of demand.
    fn script(&mut self, script: &Script) {
        if script.effect == Effect::Reads {
            return;
        }
        self.spread(&script.keys, ITEM_BYTES + script.input_bytes());
        self.restriction.admits_groups &= self.is_below(Short);
        let is_full_of_consumers =
            |key: &Bytes| self.large_kind(key) == Some(MemoryKind::Consumers);
        let ceiling =
            if script.keys.iter().any(is_full_of_consumers) { HalfReserve } else { Overdrawn };
        self.restriction.admits_consumers &= self.is_below(ceiling);
        for key in &script.keys {
            if self.must_not_grow(key) {
                let groups = self.state.loaded(key).into_iter().flat_map(|it| it.groups.values());
                let fullest = groups.take(SCRIPT_GROUPS_MAX).max_by_key(|it| it.pending.len());
                self.limit(key, self.intake_for_draining(fullest, None));
            }
        }
    }

    fn must_not_grow(&self, key: &[u8]) -> bool {
        !self.is_below(Short) && (self.large_kind(key).is_some() || !self.is_below(Full))
    }

    fn consumer(&mut self, command: &Command, Member { key, group, consumer }: Member<'_>) {
        let is_needed = |it: &Group| it.pending.len() > PENDING_PER_CONSUMER * it.consumers.len();
        if self.group(key, group).is_some_and(|it| it.names.contains_key(consumer) || is_needed(it))
        {
            return;
        }
        let ceiling = match (self.large_kind(key), command) {
            (Some(MemoryKind::Consumers), Command::Group(GroupCommand::CreateConsumer { .. })) => {
                Short
            }
            (Some(MemoryKind::Consumers), _) => HalfReserve,
            _ => self.ceiling_for_workers(key),
        };
        self.restriction.admits_consumers &=
            self.grant(ITEM_BYTES + consumer.len() as u64, ceiling);
    }

    fn deliveries(&mut self, to: Member<'_>, count: u64) {
        let Some(listed) = self.state.listed(to.key) else { return };
        let group = self.group(to.key, to.group);
        let unread = match (listed.loaded_stream(), group) {
            (Some(stream), Some(group)) => stream.lag(group).unwrap_or(stream.meta.length),
            _ => listed.outline().length,
        };
        let count = if count == 0 { READ_ENTRIES_MAX } else { count };
        let scans = count.clamp(ORDER_SCAN_MAX, FAIR_SCAN_MAX);
        let wanted = Intake {
            pending: count.min(unread + group.map_or(0, Group::blocked_count)),
            blocked: if group.is_some_and(|it| it.is_ordered() && it.may_block()) {
                scans.min(unread)
            } else {
                0
            },
        };
        let entries_max = (self.headroom.log_entry_bytes / ITEM_BYTES).max(WINDOW_ENTRIES);
        let left_count = entries_max.saturating_sub(self.bytes / ITEM_BYTES).max(TRICKLE_ENTRIES);
        if self.must_not_grow(to.key) {
            self.limit(to.key, self.intake_for_draining(group, Some(to.consumer)));
        } else if wanted.pending.max(wanted.blocked) > left_count {
            self.limit(to.key, Intake { pending: left_count, blocked: left_count });
        }
        let Intake { pending, blocked } = self.restriction.intake_of(to.key);
        let scans_per_blocked =
            if group.is_some_and(Group::looks_ahead) { 1 } else { SCANS_PER_BLOCKED };
        self.bytes += (wanted.pending.min(pending)
            + wanted.blocked.min(blocked) / scans_per_blocked)
            * ITEM_BYTES;
    }

    /// How many entries a read may make pending or blocked in a stream that must not grow: enough for workers
    /// to drain the stream.
    fn intake_for_draining(&self, group: Option<&Group>, consumer: Option<&Bytes>) -> Intake {
        let (count, pending_count) = if self.is_below(HalfReserve) {
            let consumer = group.and_then(|it| it.consumer(consumer?));
            (WINDOW_ENTRIES, consumer.map_or(0, |it| it.pending.len()))
        } else {
            (TRICKLE_ENTRIES, group.map_or(0, |it| it.pending.len()))
        };
        Intake {
            pending: count.saturating_sub(pending_count as u64),
            blocked: count.saturating_sub(group.map_or(0, Group::blocked_count)),
        }
    }

    fn limit(&mut self, key: &Bytes, most: Intake) {
        let intake = self.restriction.intakes.entry(key.clone()).or_insert(most);
        intake.pending = intake.pending.min(most.pending);
        intake.blocked = intake.blocked.min(most.blocked);
    }
}
