//! What the defaults by key prefix remove as time passes. The shard's leader searches for it and
//! proposes it. The search follows an [`Agenda`], so a stream costs nothing between its changes and
//! its deadlines, and it loads only those evicted streams whose stubs say that something is due.

use base::EntryId;

use crate::api::command::{Command, Stamp, StreamCommand};
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::policy::Retention;
use crate::api::rules::{Behaviour, Rules};
use crate::data::blocks::block::Blocks;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::RangeRead;
use crate::data::retention::{overdue_ms, times_around};
use crate::data::stream::Stream;
use crate::shard::agenda::{Agenda, TURN_STREAMS};
use crate::shard::listed::Listed;
use crate::shard::state::State;

use super::upkeep::{WORK_MAX, work_of_retaining};

/// The units of work charged for loading a stream. One search therefore loads at most a hundred streams, which
/// takes some milliseconds.
const LOAD_WORK: usize = 20;

/// A stream is examined again this long after a proposal, which may get lost, or after a failed read.
const RETRY_MS: u64 = 1000;

/// The result of [`State::search_defaults`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DefaultsDue {
    pub commands: Vec<Command>,
    /// Whether the next search should follow at once.
    pub has_more: bool,
    /// The keys that the search has looked at.
    pub examined_count: usize,
}

impl State {
    /// Searches, in one bounded step, for what the defaults remove at the greater of the shard clock
    /// and `stamp`. From the first call on the state keeps an index for that, until
    /// [`State::end_defaults_search`]. While the shard clock is far ahead, nothing is removed for its age.
    pub fn search_defaults(&mut self, blocks: &dyn Blocks, stamp: Stamp) -> DefaultsDue {
        // Under rules V1, KEEP-MS would take ids that are counters for very old times.
        if !self.has_defaults() || !self.rules.has(Behaviour::AgeOfSingleEntries) {
            return DefaultsDue::default();
        }
        let ignores_age = self.clock_ahead_ms(stamp).is_some();
        // A shard clock that is ahead stands still, so no stream would be examined again by it.
        let now_ms = if ignores_age { stamp } else { self.clock.max(stamp) }.now_ms;
        let agenda = self.replace_agenda(None).filter(|agenda| agenda.ignores_age == ignores_age);
        let mut agenda = agenda.unwrap_or_else(|| Box::new(Agenda::new(ignores_age)));
        if agenda.turn.is_empty() {
            let unvisited = self.take_unvisited(&mut agenda);
            agenda.begin_turn(unvisited, now_ms);
        }
        let due = DefaultsDue::default();
        let mut search = Search { blocks, now_ms, ignores_age, due, work: 0 };
        while search.work < WORK_MAX
            && let Some(number) = agenda.turn.pop()
        {
            // A part that can't be read here is reported when a command or a query needs it.
            let next_ms = search.examine(self, number).unwrap_or(Some(search.retry_ms()));
            if let Some(next_ms) = next_ms {
                agenda.note_due(number, next_ms);
            }
        }
        search.due.has_more = agenda.has_work(now_ms);
        self.replace_agenda(Some(agenda));
        search.due
    }

    /// The next streams that the agenda has never examined.
    fn take_unvisited(&self, agenda: &mut Agenda) -> Vec<StreamNumber> {
        let Some(from) = agenda.unvisited.take() else { return Vec::new() };
        let mut keys = self.listed_by_key(&from);
        let numbers = keys.by_ref().take(TURN_STREAMS).map(Listed::number).collect();
        agenda.unvisited = keys.next().map(Listed::to_key);
        numbers
    }
}

/// One search for streams that the prefix defaults must trim or delete, with the commands found so far.
struct Search<'a> {
    blocks: &'a dyn Blocks,
    now_ms: u64,
    ignores_age: bool,
    due: DefaultsDue,
    /// The work charged to this search so far, which [`WORK_MAX`] limits.
    work: usize,
}

impl Search<'_> {
    fn retry_ms(&self) -> u64 {
        self.now_ms.saturating_add(RETRY_MS)
    }

    /// Proposes a trim or the deletion of a stream, if its prefix defaults require one now. Returns when to
    /// examine the stream again if it does not change before then.
    fn examine(&mut self, state: &mut State, number: StreamNumber) -> Result<Option<u64>, Fault> {
        let Some(listed) = state.listed_as(number) else { return Ok(None) };
        self.due.examined_count += 1;
        let Some(covering) = state.defaults.of(listed.key()) else { return Ok(None) };
        let limits = if self.ignores_age { covering.ageless() } else { covering };
        if let Listed::Evicted(stub) = listed {
            let due_ms = stub.aging().due_ms(&stub.outline(), limits, self.now_ms);
            if due_ms.is_none_or(|due_ms| due_ms > self.now_ms) {
                return Ok(due_ms);
            }
            self.work += LOAD_WORK;
            state.load_key(self.blocks, &listed.to_key())?;
        }
        let idle_ms = match limits.idle {
            Some(_) => state.idle_from_ms(self.blocks, number, self.now_ms)?,
            None => None,
        };
        let Some(stream) = state.loaded_as(number) else { return Ok(None) };
        if idle_ms.is_some_and(|idle_ms| idle_ms <= self.now_ms) {
            return Ok(Some(self.propose(
                Command::Stream(StreamCommand::DeleteIdle { key: stream.key.clone() }),
                1,
            )));
        }
        // The search for upkeep serves a stream with a retention of its own.
        let retained_ms = if stream.meta.retention.is_set() {
            None
        } else {
            self.examine_retention(state, stream, covering.retention, limits.retention)?
        };
        Ok(idle_ms.into_iter().chain(retained_ms).min())
    }

    /// Proposes a trim if the stream exceeds `limits`, the limits of `retention` that are enforced now. Returns
    /// when to examine the stream again.
    fn examine_retention(
        &mut self,
        state: &State,
        stream: &Stream,
        retention: Retention,
        limits: Retention,
    ) -> Result<Option<u64>, Fault> {
        let cut = stream.retention_cut(self.blocks, limits, state.rules, self.now_ms)?;
        let overdue_ms = self.overdue_ms(stream, limits, state.rules)?;
        let is_overdue = overdue_ms.is_some_and(|overdue_ms| overdue_ms <= self.now_ms);
        let aged =
            stream.aged_out(self.blocks, limits, state.rules, self.now_ms)?.filter(|_| is_overdue);
        let Some(from) = cut.max(aged.and_then(|aged| aged.end().next())) else {
            return Ok(overdue_ms);
        };
        if stream.is_exempt_from(self.blocks, &state.defaults)? {
            return Ok(None);
        }
        let command =
            Command::Stream(StreamCommand::Retain { key: stream.key.clone(), retention, from });
        Ok(Some(self.propose(command, work_of_retaining(stream, from))))
    }

    /// The time at which KEEP-MS must remove the oldest entry whose id counts as a timestamp; `None` if KEEP-MS
    /// can remove no entry.
    fn overdue_ms(
        &self,
        stream: &Stream,
        retention: Retention,
        rules: Rules,
    ) -> Result<Option<u64>, Fault> {
        let Some((age_ms, head)) = retention.age_ms.zip(stream.head()) else { return Ok(None) };
        let first_time = EntryId::new(*times_around(self.now_ms).start(), 0);
        let oldest = if head.first() >= first_time {
            Some(head.first())
        } else {
            let read = RangeRead::range(first_time, EntryId::MAX, false, 1);
            read.ids(stream, self.blocks, &mut ReadBudget::unbounded())?.pop()
        };
        let Some(oldest) = oldest else { return Ok(None) };
        let is_protected = stream.is_protected_up_to(self.blocks, rules, oldest)?;
        Ok((!is_protected).then(|| overdue_ms(oldest.ms, age_ms)))
    }

    /// Returns when to examine the command's stream again.
    fn propose(&mut self, command: Command, work: usize) -> u64 {
        self.due.commands.push(command);
        self.work += work;
        self.retry_ms()
    }
}
