//! What falls due without a command of a client: entries that groups with a policy give up or have
//! lost, late jobs, what retention removes, and expired outcomes. The shard's leader searches for it and proposes it, so that
//! every replica does it at the same place in the log.

use std::collections::BTreeMap;
use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::{Command, GroupCommand, Stamp, StreamCommand};
use crate::api::controls::ObstacleKind;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::jobs::NewDeadline;
use crate::api::limits::{LATE_JOBS_MAX, LINK_STEP_MAX, UPKEEP_ENTRIES_MAX};
use crate::api::policy::{Fate, Retention};
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::groups::deadlines::is_retry;
use crate::data::groups::group::Group;
use crate::data::reading::budget::{BlockBudget, ReadBudget};
use crate::data::reading::range::RangeRead;
use crate::data::retention::{AGE_SLACK_MS, BLOCKS_MAX};
use crate::data::stream::Stream;
use crate::shard::state::State;
use crate::shard::view::View;

/// The most streams that one search examines.
const STREAMS_MAX: usize = 1000;

/// The most entries that one command gives up: their blocks are read and their fields copied.
const GIVEN_UP_MAX: usize = 100;

/// A search ends once the total number of its commands, their entries and their blocks reaches this limit. The
/// commands share a log entry, which then takes a few milliseconds to apply.
pub(super) const WORK_MAX: usize = 2000;

/// The entries that one search gives up share a budget for reading their blocks. That budget is the read limit
/// of one command, divided by this number.
const BLOCKS_SHARE: usize = 8;

/// For how long no keys are read for a group that lacked the memory for them.
const LOOK_AHEAD_RETRY_MS: u64 = 1000;

/// The most groups of a stream whose dead-letter streams one search checks for a missing index. Those of further groups get theirs
/// with their next dead letter or cancellation.
const ADOPTING_GROUPS_MAX: usize = 16;

/// The most groups that one search examines in a stream, and in all streams together.
const STREAM_GROUPS_MAX: usize = 1000;
const GROUPS_MAX: usize = 5000;

/// Where the last upkeep search ended.
#[derive(Clone, Debug, Default)]
pub struct UpkeepPosition {
    due: Round,
    /// The search for lost entries goes at its own pace, because entries that wait for a reader
    /// slow it down.
    lost: Round,
}

/// The position of a round-robin search. Each search continues after the last examined stream and wraps around,
/// so that every stream has its turn. The groups of each stream take turns in the same way.
#[derive(Clone, Debug, Default)]
struct Round {
    last_stream: Option<StreamNumber>,
    /// The last group of each stream whose groups did not fit into one search.
    last_groups: BTreeMap<StreamNumber, Bytes>,
    /// The groups that the present search has examined.
    groups_count: usize,
}

impl Round {
    fn begin<'a>(&mut self, state: &'a State) -> impl Iterator<Item = &'a Stream> + use<'a> {
        self.last_groups.retain(|number, _| state.loaded_with_upkeep().contains(number));
        self.groups_count = 0;
        state.upkeep_behind(self.last_stream)
    }

    /// Calls `examine` for the next groups of a stream. Returns `false` if the search must end: `examine`
    /// returned `false`, or `GROUPS_MAX` is reached.
    fn visit(&mut self, stream: &Stream, mut examine: impl FnMut(&Bytes, &Group) -> bool) -> bool {
        self.last_stream = Some(stream.number);
        let last = self.last_groups.remove(&stream.number);
        let mut groups = stream.busy_groups_behind(last.as_ref()).zip(1..).peekable();
        while let Some(((name, group), count)) = groups.next() {
            self.groups_count += 1;
            let may_go_on = examine(name, group) && self.groups_count < GROUPS_MAX;
            if !may_go_on || count == STREAM_GROUPS_MAX {
                self.last_groups.extend(groups.peek().map(|_| (stream.number, name.clone())));
                return may_go_on;
            }
        }
        true
    }
}

/// The error of an upkeep search that skipped streams which it could not read.
#[derive(Debug, thiserror::Error)]
#[error("{fault}")]
pub struct PartlySearched {
    /// The commands for the work that is due in the streams that could be read.
    pub commands: Vec<Command>,
    /// Why the first skipped stream could not be read.
    pub fault: Fault,
}

impl State {
    /// The groups that have got a new STARTWITHIN since the last call.
    pub fn take_new_deadlines(&mut self) -> Vec<NewDeadline> {
        let mut taken = Vec::new();
        self.count(|it| taken = std::mem::take(&mut it.new_deadlines));
        taken
    }

    /// Whether any stream has a retention or a group with a policy.
    pub fn has_upkeep(&self) -> bool {
        !self.loaded_with_upkeep().is_empty() || self.has_resting()
    }

    /// The number of searches needed to visit every stream with a retention or a policy once, if the
    /// searches find nothing.
    pub fn upkeep_searches(&self) -> usize {
        self.loaded_with_upkeep().len().div_ceil(STREAMS_MAX)
    }

    /// Searches for what is due at the greater of the shard clock and `stamp`. Returns commands for
    /// as many streams as one log entry should serve. While the shard clock is far ahead, no entry is
    /// removed for its age.
    pub fn search_upkeep(
        &self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        position: &mut UpkeepPosition,
    ) -> Result<Vec<Command>, PartlySearched> {
        let mut fault = None;
        let mut search = Search {
            state: self,
            view: self.as_of(stamp),
            blocks,
            commands: Vec::new(),
            work: 0,
            copied: BlockBudget::of_streams(BLOCKS_SHARE),
            examined: 0,
        };
        for stream in position.due.begin(self) {
            fault = fault.or(search.find_retained(stream).err());
            search.find_expired_outcomes(stream);
            search.find_untidy_links(stream);
            let may_go_on = position.due.visit(stream, |name, group| {
                fault = fault.take().or(search.find_given_up(stream, name, group).err());
                !search.is_full()
            });
            if !may_go_on || search.is_full() {
                break;
            }
        }
        for stream in position.lost.begin(self) {
            let may_go_on = position.lost.visit(stream, |name, group| {
                fault = fault.take().or(search.find_lost(stream, name, group).err());
                search.examined < UPKEEP_ENTRIES_MAX
            });
            if !may_go_on {
                break;
            }
        }
        match fault {
            None => Ok(search.commands),
            Some(fault) => Err(PartlySearched { commands: search.commands, fault }),
        }
    }

    fn upkeep_behind(&self, last: Option<StreamNumber>) -> impl Iterator<Item = &Stream> {
        let behind = (last.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let before = last.into_iter().flat_map(|last| self.loaded_with_upkeep().range(..=last));
        let numbers = self.loaded_with_upkeep().range(behind).chain(before).take(STREAMS_MAX);
        numbers.filter_map(|number| self.loaded_as(*number))
    }
}

/// The work of a [`StreamCommand::Retain`] in the units of [`WORK_MAX`]: one for the command, and one for each
/// block that it may remove.
pub(super) fn work_of_retaining(stream: &Stream, from: EntryId) -> usize {
    let sections = stream.walk_from(EntryId::MIN).take_while(|section| section.first() < from);
    let blocks_count: usize = sections.take(BLOCKS_MAX).map(|it| it.blocks_count()).sum();
    1 + blocks_count.min(BLOCKS_MAX)
}

/// One search for upkeep that is due, with the commands found so far.
struct Search<'a> {
    state: &'a State,
    view: View<'a>,
    blocks: &'a dyn Blocks,
    commands: Vec<Command>,
    /// The work charged to this search so far, which [`WORK_MAX`] limits.
    work: usize,
    /// The budget for reading the blocks of the entries that this search gives up.
    copied: BlockBudget,
    /// The pending entries that were looked up in their streams.
    examined: usize,
}

impl Search<'_> {
    fn is_full(&self) -> bool {
        self.work >= WORK_MAX || self.copied.is_spent()
    }

    fn find_retained(&mut self, stream: &Stream) -> Result<(), Fault> {
        if !stream.meta.retention.is_set() {
            return Ok(());
        }
        let retention = stream.meta.retention;
        let limits = if self.view.ahead_ms().is_some() { retention.ageless() } else { retention };
        let cut =
            stream.retention_cut(self.blocks, limits, self.view.rules(), self.view.now_ms())?;
        let Some(from) = cut.max(self.age_cut(stream, limits)?) else { return Ok(()) };
        self.work += work_of_retaining(stream, from);
        let key = stream.key.clone();
        self.commands.push(Command::Stream(StreamCommand::Retain { key, retention, from }));
        Ok(())
    }

    fn find_expired_outcomes(&mut self, stream: &Stream) {
        let is_due = stream.outcomes_due_ms().is_some_and(|due_ms| due_ms <= self.view.now_ms());
        if is_due && self.view.ahead_ms().is_none() {
            let count = stream.timetable.as_ref().map_or(0, |it| it.outcomes.count());
            self.work += 1 + (count as usize).min(UPKEEP_ENTRIES_MAX);
            self.commands
                .push(Command::Stream(StreamCommand::ExpireOutcomes { key: stream.key.clone() }));
        }
    }

    /// Also gives an index to a dead-letter stream that earlier rules have filled, once a client has loaded it.
    fn find_untidy_links(&mut self, stream: &Stream) {
        if !self.view.rules().has(Behaviour::LinkedLetters) {
            return;
        }
        let named = stream.groups.values().take(ADOPTING_GROUPS_MAX).flat_map(Group::letter_keys);
        let unindexed = named.filter_map(|key| self.state.loaded(key));
        let unindexed = unindexed.filter(|it| it.meta.length > 0 && it.letter_index().is_none());
        let is_due = stream.links_due_ms().is_some_and(|due_ms| due_ms <= self.view.now_ms());
        if let Some(untidy) = is_due.then_some(stream).or(unindexed.min_by_key(|it| it.number)) {
            self.work += LINK_STEP_MAX;
            self.commands
                .push(Command::Stream(StreamCommand::TidyLinks { key: untidy.key.clone() }));
        }
    }

    /// The id below which rules V10 remove entries for their age, if one is overdue.
    fn age_cut(&self, stream: &Stream, limits: Retention) -> Result<Option<EntryId>, Fault> {
        let now_ms = self.view.now_ms();
        let rules = self.view.rules();
        let aged_out = |at_ms| stream.aged_out(self.blocks, limits, rules, at_ms);
        // Each call searches the groups, so the second one is made only if anything may be overdue.
        let overdue = aged_out(now_ms.saturating_sub(AGE_SLACK_MS))?;
        let Some(overdue) = overdue.filter(|_| rules.has(Behaviour::AgeOfSingleEntries)) else {
            return Ok(None);
        };
        let Some(aged) = aged_out(now_ms)? else { return Ok(None) };
        let ids = *aged.start()..=*overdue.end();
        let read = RangeRead::range(*ids.start(), *ids.end(), false, 1);
        // The first id mostly tells, so that nothing is read of what is about to be removed.
        let is_overdue = stream.head().is_some_and(|head| ids.contains(&head.first()))
            || !read.ids(stream, self.blocks, &mut ReadBudget::unbounded())?.is_empty();
        Ok(aged.end().next().filter(|_| is_overdue))
    }

    /// Proposes upkeep for a group if it has entries to give up, entries of deleted consumers, unknown ordering
    /// keys, late jobs, stale values, a cancelled job that has timed out, or a pause that is over.
    fn find_given_up(&mut self, stream: &Stream, name: &Bytes, group: &Group) -> Result<(), Fault> {
        let ids = self.given_up_in(stream, group)?;
        let late = group.late_ids(self.view.now_ms(), self.view.ahead_ms());
        if late.map_or(Ok(false), |late| stream.has_late_jobs(self.blocks, group, &late))? {
            let unread_count = stream.lag(group).unwrap_or(stream.meta.length);
            self.work += (unread_count + group.blocked_count()).min(LATE_JOBS_MAX as u64) as usize;
        } else if group.has_unknown_keys() && !self.was_just_stopped(group) {
            self.work += UPKEEP_ENTRIES_MAX;
        } else if !group.meta.leaving.is_empty()
            || group.timed_out_runs(self.view.rules(), self.view.now_ms()).next().is_some()
        {
            self.work += GIVEN_UP_MAX;
        } else if ids.is_empty()
            && !group.is_pause_over(self.view.now_ms())
            && !group.has_stale_values()
        {
            return Ok(());
        }
        self.work += group.stale_values().take(UPKEEP_ENTRIES_MAX).count();
        self.propose(stream, name, ids);
        Ok(())
    }

    fn was_just_stopped(&self, group: &Group) -> bool {
        let warnings = group.warnings.as_ref();
        let stopped_ms = warnings.and_then(|it| it.noted_ms(ObstacleKind::LookAheadStopped));
        stopped_ms.is_some_and(|at_ms| self.view.now_ms().abs_diff(at_ms) < LOOK_AHEAD_RETRY_MS)
    }

    fn given_up_in(&mut self, stream: &Stream, group: &Group) -> Result<Vec<EntryId>, Fault> {
        let mut ids = Vec::new();
        let Some(deadlines) = group.deadlines(self.view.rules()) else { return Ok(ids) };
        let is_paused = group.is_paused(self.view.now_ms());
        if group.pending.len() == 0 || is_paused || self.view.is_dead_letter_blocked(group) {
            return Ok(ids);
        }
        for (id, _) in
            deadlines.due(|fate, _| fate == Fate::GiveUp, self.view.now_ms()).take(GIVEN_UP_MAX)
        {
            if stream.locate(self.blocks, id)?.is_some_and(|span| !self.copied.admit(&span)) {
                break;
            }
            ids.push(id);
        }
        Ok(ids)
    }

    /// Finds pending entries that are due but no longer exist in the stream. Among the entries that wait for a
    /// reader, it examines the longest overdue. It also examines parked entries if they hold back other
    /// entries.
    fn find_lost(&mut self, stream: &Stream, name: &Bytes, group: &Group) -> Result<(), Fault> {
        let Some(deadlines) = group.deadlines(self.view.rules()) else { return Ok(()) };
        let due = deadlines.due(is_retry, self.view.now_ms());
        let parked = deadlines.parked(self.view.now_ms());
        let parked = parked.take_while(|_| group.waits_for_pending());
        let mut ids = Vec::new();
        for id in due.map(|(id, _)| id).chain(parked).take(UPKEEP_ENTRIES_MAX - self.examined) {
            self.examined += 1;
            if !stream.still_contains(self.blocks, id)? {
                ids.push(id);
            }
        }
        if !ids.is_empty() {
            self.propose(stream, name, ids);
        }
        Ok(())
    }

    fn propose(&mut self, stream: &Stream, group: &Bytes, ids: Vec<EntryId>) {
        self.work += 1 + ids.len();
        let key = stream.key.clone();
        let group = group.clone();
        self.commands.push(Command::Group(GroupCommand::Due { key, group, ids }));
    }
}
