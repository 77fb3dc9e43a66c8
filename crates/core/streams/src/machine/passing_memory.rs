//! Estimates the *passing* memory of a command: what it takes while it runs, and the buffers that stay until the next
//! checkpoint. Limits bound these, and most of them come from draining a queue, so they never cause a refusal. But they end
//! a log entry. Only the leader does this, so the figures may change without a new format.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;

use super::growth::{ITEM_BYTES, OWN_QUEUE_BYTES};
use crate::api::command::costs::Adds;
use crate::api::command::{Command, DeliveryCommand, Nack, NackMode};
use crate::api::delivery::Action;
use crate::api::limits::{
    CLAIM_DELETED_MAX, GROUP_REASONS_BYTES_MAX, LATE_JOBS_MAX, LETTERS_BYTES_MAX, ORDER_SCAN_MAX,
    PAGE_BLOCKS, REASON_BYTES_MAX, SCHEDULED_PAGE_BYTES_MAX, SCHEDULED_STEP_BYTES,
    SCHEDULED_STEP_ENTRIES_MAX, UPKEEP_ENTRIES_MAX,
};
use crate::api::string::StringCommand;
use crate::data::blocks::section::Section;
use crate::data::groups::deadlines::Deadlines;
use crate::data::groups::group::Group;
use crate::data::reading::range::entries_max;
use crate::data::stream::Stream;
use crate::shard::state::State;

/// What a command takes for each pending entry, blocked entry or element that it lists, moves or removes.
const LISTED_BYTES: u64 = 48;

impl State {
    /// The passing memory of a command that is no transaction.
    pub(super) fn passing_bytes(&self, command: &Command) -> u64 {
        let costs = command.costs();
        let deleted_from = command
            .keys()
            .next()
            .filter(|_| !costs.deletes.is_empty())
            .and_then(|key| self.loaded(key));
        self.visited_by_step(self.clock.now_ms, command) * LISTED_BYTES
            + deleted_from.map_or(0, |stream| deletions_bytes(stream, costs.deletes))
            + self.passing_for(command, costs.adds).unwrap_or(0)
    }

    /// `None` if the command needs nothing, or its stream or group is not in memory.
    fn passing_for(&self, command: &Command, adds: Adds<'_>) -> Option<u64> {
        let stream = || self.loaded(command.keys().next()?);
        let queue = |group: &Bytes| self.queue(command.keys().next()?, group);
        let carried_bytes = || command.approximate_bytes() as u64;
        Some(match adds {
            Adds::Scheduled => pages_bytes(stream()?, 1),
            Adds::Pages(count) => {
                let outcomes_count =
                    stream()?.timetable.as_ref()?.outcomes.count().min(count as u64);
                outcomes_count * ITEM_BYTES + pages_bytes(stream()?, count as u64)
            }
            Adds::DueEntries => {
                let stored_bytes = stream()?.timetable.as_ref()?.parts.bytes;
                stored_bytes.min(SCHEDULED_STEP_BYTES as u64)
                    + pages_bytes(stream()?, SCHEDULED_STEP_ENTRIES_MAX as u64)
            }
            Adds::Redriven(count) => letters_bytes(stream()?, count as u64),
            Adds::Outcomes(group, count) => {
                queue(group)?.outcomes_bytes(count as u64)? + carried_bytes()
            }
            Adds::Cancelled { group, count, .. } => {
                queue(group)?.outcomes_bytes(count as u64)? + carried_bytes()
            }
            Adds::Saved => pages_bytes(stream()?, 2) + carried_bytes(),
            Adds::Settled(group, settlements) => {
                let queue = queue(group)?;
                let gives_up = |action: &Action| match action {
                    Action::DeadLetter { .. } => true,
                    Action::Retry { .. } => queue.has_last_deliveries(),
                    Action::Ack
                    | Action::Complete(_)
                    | Action::Release { .. }
                    | Action::Unsent
                    | Action::Extend
                    | Action::Save(_) => false,
                };
                let letters_count = settlements.iter().filter(|(_, it)| gives_up(it)).count();
                let count = settlements.len() as u64;
                let outcomes_bytes = queue.outcomes_bytes(count).unwrap_or(0);
                let saved_bytes =
                    if command.saves_value() { queue.records_bytes(count) } else { 0 };
                queue.given_up_bytes(letters_count as u64)
                    + outcomes_bytes
                    + saved_bytes
                    + carried_bytes()
            }
            Adds::Released(nack) => queue(&nack.group)?.releasing_bytes(nack),
            Adds::Upkeep(group, count) => queue(group)?.upkeep_bytes(count as u64),
            Adds::Delivered(command) => self.delivering_bytes(command)?,
            Adds::Moves(count) => count as u64 * LISTED_BYTES,
            Adds::Removal(command) => command.items(self) as u64 * LISTED_BYTES,
            // The string is copied.
            Adds::Strings(StringCommand::Append { key, .. }) => self.string_bytes(key),
            Adds::Piece(_) => carried_bytes(),
            // What these take is part of their lasting growth.
            Adds::Nothing
            | Adds::Arguments
            | Adds::Appends
            | Adds::Group { .. }
            | Adds::Consumer(_)
            | Adds::Policy { .. }
            | Adds::Pause(_)
            | Adds::Retention(_)
            | Adds::Strings(_)
            | Adds::Elements(..)
            | Adds::MovedElements(_)
            | Adds::Copy { .. } => return None,
        })
    }

    fn delivering_bytes(&self, command: &DeliveryCommand) -> Option<u64> {
        let (key, group, count) = match command {
            DeliveryCommand::Read(read) => {
                let count = entries_max(read.count, read.streams.len());
                let queues =
                    read.streams.iter().filter_map(|(key, _)| self.queue(key, &read.group));
                return Some(queues.map(|it| it.delivering_bytes(count)).sum());
            }
            DeliveryCommand::Fetch(it) => (&it.key, &it.group, it.entries_max),
            DeliveryCommand::Claim(it) => (&it.key, &it.group, it.ids.len() as u64),
            DeliveryCommand::AutoClaim(it) => (&it.key, &it.group, it.count),
        };
        Some(self.queue(key, group)?.delivering_bytes(count))
    }

    fn queue(&self, key: &[u8], group: &[u8]) -> Option<Queue<'_>> {
        let stream = self.loaded(key)?;
        Some(Queue { state: self, stream, group: stream.groups.get(group)? })
    }
}

/// A group in memory.
struct Queue<'a> {
    state: &'a State,
    stream: &'a Stream,
    group: &'a Group,
}

impl Queue<'_> {
    /// For a step of upkeep that gives up at most `count` jobs.
    fn upkeep_bytes(&self, count: u64) -> u64 {
        let stale_count = self.group.stale_values().take(UPKEEP_ENTRIES_MAX).count() as u64;
        self.given_up_bytes(count)
            + self.keys_bytes(UPKEEP_ENTRIES_MAX as u64)
            + self.self_ending_bytes(LATE_JOBS_MAX as u64)
            + if stale_count > 0 { self.records_bytes(stale_count) } else { 0 }
    }

    fn has_last_deliveries(&self) -> bool {
        self.group.deadlines(self.state.rules).is_some_and(Deadlines::has_last_deliveries)
    }

    /// A delivery of `count` entries may move pending ones, give up those that it passes, and read unknown keys. Where keys
    /// take turns, it also lines up the retries that are due.
    fn delivering_bytes(&self, count: u64) -> u64 {
        let scanned_count = count.saturating_add(CLAIM_DELETED_MAX);
        let letters_bytes =
            if self.has_last_deliveries() { self.given_up_bytes(scanned_count) } else { 0 };
        let moved_count = if self.group.is_fair() { count.max(ORDER_SCAN_MAX) } else { count };
        moved_count.min(self.group.pending.len() as u64) * LISTED_BYTES
            + letters_bytes
            + self.keys_bytes(ORDER_SCAN_MAX)
            + self.self_ending_bytes(count.max(ORDER_SCAN_MAX))
    }

    /// The outcomes of up to `count` jobs that are late or replaced.
    fn self_ending_bytes(&self, count: u64) -> u64 {
        let waiting_count = || {
            self.stream.lag(self.group).unwrap_or(self.stream.meta.length)
                + self.group.blocked_count()
        };
        let ends_jobs = self.group.start_within_ms().is_some() || self.group.has_newest_wins();
        ends_jobs.then(|| self.outcomes_bytes(count.min(waiting_count()))).flatten().unwrap_or(0)
    }

    /// The dead letters and the reasons of XNACK.
    fn releasing_bytes(&self, nack: &Nack) -> u64 {
        let count = nack.ids.len() as u64;
        let gives_up = nack.mode == NackMode::Fatal || self.has_last_deliveries();
        let reasons_bytes = count * nack.reason.len().min(REASON_BYTES_MAX) as u64;
        let letters_bytes = match self.given_up_bytes(if gives_up { count } else { 0 }) {
            0 => 0,
            bytes => bytes + reasons_bytes.min(LETTERS_BYTES_MAX),
        };
        letters_bytes + reasons_bytes.min(GROUP_REASONS_BYTES_MAX as u64) + count * LISTED_BYTES
    }

    fn keys_bytes(&self, count_max: u64) -> u64 {
        self.group.unknown_keys_count().min(count_max) * OWN_QUEUE_BYTES
    }

    /// The dead letters and the outcomes of up to `count` pending entries.
    fn given_up_bytes(&self, count: u64) -> u64 {
        let count = count.min(self.group.pending.len() as u64);
        if count == 0 || self.group.dead_letter_key().is_none() {
            return 0;
        }
        letters_bytes(self.stream, count) + self.outcomes_bytes(count).unwrap_or(0)
    }

    /// `None` if the group keeps no outcomes.
    fn outcomes_bytes(&self, count: u64) -> Option<u64> {
        self.group.meta.outcomes.map(|_| self.records_bytes(count))
    }

    /// A change of `count` outcomes or saved values.
    fn records_bytes(&self, count: u64) -> u64 {
        count * ITEM_BYTES + pages_bytes(self.stream, count)
    }
}

/// The copies of up to `count` entries of a stream, by their mean size, with the metadata of a dead letter.
fn letters_bytes(stream: &Stream, count: u64) -> u64 {
    let entry_bytes = stream.blocks_bytes() / stream.meta.length.max(1) + ITEM_BYTES;
    (count.min(stream.meta.length) * entry_bytes).min(LETTERS_BYTES_MAX.max(entry_bytes))
}

/// The marks of deleted entries in the index, and the pages that are unfolded for them.
fn deletions_bytes(stream: &Stream, ids: &[EntryId]) -> u64 {
    let sections = ids.iter().filter_map(|id| stream.stored_section(*id));
    let folded = sections.filter(|it| matches!(it, Section::Page(_))).map(|it| it.first());
    (ids.len() as u64 + BTreeSet::from_iter(folded).len() as u64 * 2 * PAGE_BLOCKS) * LISTED_BYTES
}

/// The pages that a change of `count` outcomes or scheduled entries rewrites, if each is in another page.
fn pages_bytes(stream: &Stream, count: u64) -> u64 {
    let pages_count = stream.timetable.as_ref().map_or(0, |it| it.pages_count() as u64);
    (count.min(pages_count) + 1) * SCHEDULED_PAGE_BYTES_MAX as u64
}
