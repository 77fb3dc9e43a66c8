//! Answers the node's questions about scheduled entries: when the next one is due, to which streams
//! the leader should append now, and which stored parts XSCHEDULED will fetch. No reply to a client
//! depends on these answers.

use base::EntryId;

use crate::api::command::{Command, ScheduleCommand, Stamp};
use crate::api::id::StreamNumber;
use crate::api::limits::{SCHEDULED_LIST_ENTRIES_MAX, SCHEDULED_STEP_ENTRIES_MAX};
use crate::commands::schedule::reached_ms;
use crate::data::blocks::block::Blocks;
use crate::data::timetable::Timetable;
use crate::data::timetable::parts::PartRef;
use crate::data::timetable::record::Fields;
use crate::queries::scheduled;
use crate::shard::state::State;

/// Each half of a search (the longest overdue streams, and those that have just fallen due) ends once its
/// commands may append this many entries. Both halves share a log entry, which then takes a few milliseconds
/// to apply.
const WORK_MAX: usize = SCHEDULED_STEP_ENTRIES_MAX;

/// A command costs as much as this many entries, since it may have to load its stream and a page.
const COMMAND_WORK: usize = 10;

impl State {
    /// The number of scheduled entries in all streams.
    pub fn scheduled_count(&self) -> u64 {
        self.indexes.timers.count()
    }

    /// How long the most overdue scheduled entry has been due; 0 if none is.
    pub fn scheduled_overdue_ms(&self, now_ms: u64) -> u64 {
        self.indexes.timers.earliest_ms().map_or(0, |due_ms| now_ms.saturating_sub(due_ms))
    }

    /// The due time of the earliest scheduled entry that can be appended.
    pub fn scheduled_next_ms(&self) -> Option<u64> {
        self.indexes.timers.next_due_ms()
    }

    /// Commands that append the scheduled entries which are due, for as many streams as one log entry
    /// should serve. Reads nothing from the store, and visits no stream in which nothing is due.
    ///
    /// Half of the work is for the streams that are longest overdue, and half for those that have
    /// just fallen due, so that backlogs don't make all others late.
    pub fn search_scheduled(&self, stamp: Stamp) -> Vec<Command> {
        self.search_scheduled_among(stamp, |_| true)
    }

    /// Commands that append the scheduled entries which are due, chosen as in [`State::search_scheduled`].
    /// Skips each command for which `has_room` returns false.
    pub fn search_scheduled_among(
        &self,
        stamp: Stamp,
        has_room: impl Fn(&Command) -> bool,
    ) -> Vec<Command> {
        let now_ms = reached_ms(stamp);
        let mut due = self.indexes.timers.due(now_ms);
        let mut commands = self.serve(&mut due, now_ms, &has_room);
        commands.append(&mut self.serve(due.rev(), now_ms, &has_room));
        commands
    }

    /// Commands that append the due scheduled entries of the streams in `due`, in that order, until their work
    /// reaches [`WORK_MAX`]. Skips each command for which `has_room` returns false.
    fn serve(
        &self,
        due: impl Iterator<Item = StreamNumber>,
        now_ms: u64,
        has_room: impl Fn(&Command) -> bool,
    ) -> Vec<Command> {
        let mut commands = Vec::new();
        let mut work = 0;
        for listed in due.filter_map(|number| self.listed_as(number)).take(WORK_MAX) {
            let command =
                Command::Schedule(ScheduleCommand::Due { key: listed.to_key(), times: Vec::new() });
            if !has_room(&command) {
                continue;
            }
            commands.push(command);
            work += COMMAND_WORK + self.step_entries_max(listed.number(), now_ms);
            if work >= WORK_MAX {
                break;
            }
        }
        commands
    }

    /// An upper bound of the entries that one step appends to a stream.
    fn step_entries_max(&self, number: StreamNumber, now_ms: u64) -> usize {
        let timetable = self.loaded_as(number).and_then(|stream| stream.timetable.as_deref());
        let Some(timetable) = timetable else {
            let count = self.indexes.timers.get(number).map_or(0, |timer| timer.count);
            return count.min(SCHEDULED_STEP_ENTRIES_MAX as u64) as usize;
        };
        let mut count = 0;
        for page in timetable.pages_within(&(EntryId::MIN..=EntryId::new(now_ms, u64::MAX))) {
            count += page.count;
            if count >= SCHEDULED_STEP_ENTRIES_MAX {
                return SCHEDULED_STEP_ENTRIES_MAX;
            }
        }
        count
    }
}

/// The parts that XSCHEDULED will read: its pages, and its long fields once `blocks` has the pages.
pub(super) fn listed_parts(
    timetable: &Timetable,
    blocks: &dyn Blocks,
    after: Option<EntryId>,
    count: u64,
) -> Vec<PartRef> {
    let Some(range) = scheduled::behind(after) else { return Vec::new() };
    let mut pages = timetable.pages_within(&range);
    // All entries of the first page may lie before the cursor.
    let mut parts = Vec::from_iter(pages.next().map(|page| page.part));
    let mut listed = 0;
    for page in pages {
        // One entry more tells whether the list goes on.
        if listed > count.min(SCHEDULED_LIST_ENTRIES_MAX) {
            break;
        }
        listed += page.count as u64;
        parts.push(page.part);
    }
    for record in scheduled::list(timetable, blocks, after, count).unwrap_or_default().records {
        if let Fields::Apart(part) = record.fields {
            parts.push(part);
        }
    }
    parts
}
