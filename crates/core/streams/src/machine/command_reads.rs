//! Which stored blocks a command will read, so that the leader can refuse it if one is lost. Like
//! every forecast it is a hint. If it names too little, a committed command may meet a lost block
//! after all, and its shard stops until a peer supplies the block or an operator writes it off.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::costs::Reads;
use crate::api::command::{
    AutoClaim, Command, DeliveryCommand, Keep, ReadFrom, ReadGroup, References, Stamp, Step, Trim,
};
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::jobs::JobName;
use crate::api::limits::{
    AUTO_CLAIM_SCAN_FACTOR, COPY_BYTES_MAX, LATE_JOBS_MAX, ORDER_SCAN_MAX, REDRIVE_ENTRIES_MAX,
};
use crate::api::rules::Behaviour;
use crate::api::scripting::KeyScope;
use crate::commands::cancel::legacy::LetterSearch;
use crate::commands::delivery_preview::{history, scans_max};
use crate::commands::job_names::Named;
use crate::commands::letter_metadata::DeadLetterMetadata;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::groups::group::{Group, GroupNumber};
use crate::data::groups::group_index::Criterion;
use crate::data::groups::late_jobs::LateIds;
use crate::data::groups::reader_view::ReaderView;
use crate::data::reading::budget::ReadBudget;
use crate::data::reading::range::{RangeRead, entries_max};
use crate::data::stream::Stream;
use crate::shard::state::State;

use super::fetch_forecast::FetchForecast;

/// How far commands that are proposed, and not yet applied, may move the readers of streams.
#[derive(Clone, Debug, Default)]
pub struct Unapplied {
    /// The number of unapplied appends with a trim, by stream. Each one moves the point at which MAXLEN cuts
    /// the stream.
    added: BTreeMap<StreamNumber, u64>,
    read: BTreeMap<(StreamNumber, GroupNumber), u64>,
}

impl Unapplied {
    /// Adds the counts of `other` to these counts.
    pub fn add(&mut self, other: &Self) {
        for (stream, count) in &other.added {
            *self.added.entry(*stream).or_default() += count;
        }
        for (group, count) in &other.read {
            *self.read.entry(*group).or_default() += count;
        }
    }
}

impl Command {
    /// Whether [`FetchForecast::add_command`] may add anything for this command, or for one of its joined
    /// appends. The check needs no state.
    pub fn may_read_blocks(&self) -> bool {
        !matches!(self.costs().reads, Reads::Nothing)
    }

    /// Limits the command's scripts to their declared keys. Another key might have lost blocks.
    pub fn confine_scripts(&mut self) {
        self.change_scripts(|script| {
            if script.scope != KeyScope::Declared {
                script.scope = KeyScope::Confined;
            }
        });
    }

    /// The keys of the scripts that the command runs. No forecast can tell which blocks a script
    /// reads.
    pub fn script_keys(&self) -> Vec<&Bytes> {
        fn keys_of(step: &Step) -> Vec<&Bytes> {
            match step {
                Step::Command(command) => command.script_keys(),
                Step::Query(_) => Vec::new(),
            }
        }
        match self {
            Self::Script(script) => script.keys.iter().collect(),
            Self::Transaction(transaction) => transaction.steps.iter().flat_map(keys_of).collect(),
            _ => Vec::new(),
        }
    }
}

impl State {
    /// Loads the evicted streams that a command names, because a forecast can't tell which blocks of
    /// an evicted stream the command will read.
    pub fn load_for_command(
        &mut self,
        blocks: &dyn Blocks,
        command: &Command,
    ) -> Result<(), Fault> {
        if self.evicted_count() == 0 {
            return Ok(());
        }
        command.keys().try_for_each(|key| self.load_key(blocks, key))
    }
}

/// The context for forecasting the commands of one log entry, one after the other in their order.
pub struct ForecastContext<'a> {
    pub state: &'a State,
    pub stamp: Stamp,
    /// The appends and group reads of earlier log entries that are not yet applied.
    pub earlier: &'a Unapplied,
    /// The appends and group reads of the commands of this log entry that were forecast so far.
    pub own: &'a mut Unapplied,
    /// Whether a stream is known to have lost blocks. The forecast for such a stream also names what
    /// is seldom needed.
    pub is_damaged: &'a dyn Fn(StreamNumber) -> bool,
}

impl FetchForecast<'_> {
    /// Adds the stored parts that a command will read from streams that are in memory. Adds nothing
    /// for a script, whose reads are unknown.
    pub fn add_command(&mut self, ahead: &mut ForecastContext<'_>, command: &Command) {
        let stream = command.keys().next().and_then(|key| ahead.stored_stream(key));
        let is_damaged = stream.is_some_and(|it| (ahead.is_damaged)(it.number));
        match (command.costs().reads, stream) {
            (Reads::Steps(steps), _) => steps.iter().for_each(|step| match step {
                Step::Command(command) => self.add_command(ahead, command),
                Step::Query(query) => self.add_query(ahead.state, query),
            }),
            (Reads::Delivered(command), _) => self.add_delivered(ahead, command),
            (Reads::Redriven(key, ids), _) => self.add_redriven(ahead, key, |_| ids.to_vec()),
            (Reads::RedrivenRange(it), _) => {
                let blocks = self.blocks;
                let range = RangeRead::range(it.start, it.end, false, REDRIVE_ENTRIES_MAX);
                let ids = |dead: &Stream| range.ids(dead, blocks, &mut ReadBudget::unbounded());
                self.add_redriven(ahead, &it.key, |dead| ids(dead).unwrap_or_default());
            }
            (Reads::Cancelled(group, job), _) => {
                let stream = command.keys().next().and_then(|key| ahead.state.loaded(key));
                stream.into_iter().for_each(|it| self.add_cancelled(ahead, it, group, job));
            }
            (Reads::CancelledMany(group, ids), _) => {
                let stream = command.keys().next().and_then(|key| ahead.state.loaded(key));
                stream.into_iter().for_each(|it| self.add_jobs(ahead.state, it, group, ids));
            }
            (Reads::Nothing | Reads::Unknown, _) | (_, None) => {}
            (Reads::Unindexed, Some(stream)) => self.add_unindexed(stream),
            (Reads::Renamed, Some(stream)) => self.add_renamed(ahead.state, stream),
            (Reads::Entries(ids), Some(stream)) => self.add_entries(stream, ids.iter().copied()),
            (Reads::TrimAfterAppend(trim), Some(stream)) => {
                let added = ahead.count_added(stream);
                self.add_trim(ahead, stream, trim, added);
            }
            (Reads::Trim(trim), Some(stream)) => {
                self.add_trim(ahead, stream, trim, ahead.added(stream))
            }
            (Reads::Retained(retention, from), Some(stream)) => {
                self.add_counted(stream, *from);
                if retention.age_ms.is_some() {
                    self.add_cut(stream, *from);
                }
            }
            (Reads::Due { group, ids }, Some(stream)) => {
                self.add_entries(stream, ids.iter().copied());
                if let Some(group) = stream.groups.get(group) {
                    self.add_unknown(stream, group);
                    self.add_late(stream, group, ahead.now_ms(), LATE_JOBS_MAX as u64);
                }
            }
            // Few of these become dead letters.
            (Reads::Released(_) | Reads::Settled(_), _) if !is_damaged => {}
            (Reads::Released(ids), Some(stream)) => self.add_entries(stream, ids.iter().copied()),
            (Reads::Settled(settlements), Some(stream)) => {
                let unacknowledged = settlements.iter().filter(|(_, it)| it.result().is_none());
                self.add_entries(stream, unacknowledged.map(|(token, _)| token.id));
            }
            (Reads::Position { group, start_within_ms }, Some(stream)) => {
                let position = stream.groups.get(group).map(|it| it.meta.last_id);
                let last_late = LateIds::at(ahead.now_ms(), start_within_ms).map(|it| it.last());
                self.add_entries(stream, position.into_iter().chain(last_late));
            }
            (Reads::Seek(group, id), Some(stream)) => self.add_seek(stream, group, Some(*id)),
            (Reads::AllBlocks, Some(stream)) => {
                if stream.blocks_bytes() <= COPY_BYTES_MAX {
                    self.add_blocks_from(ahead.state, stream.number, EntryId::MIN, u64::MAX);
                }
            }
        }
    }

    fn add_delivered(&mut self, ahead: &mut ForecastContext<'_>, command: &DeliveryCommand) {
        match command {
            DeliveryCommand::Read(read) => self.add_group_read(ahead, read),
            DeliveryCommand::Fetch(fetch) => self.add_group_read(ahead, &fetch.as_read()),
            DeliveryCommand::Claim(claim) => {
                let Some(stream) = ahead.stored_stream(&claim.key) else { return };
                self.add_seek(stream, &claim.group, claim.last_id);
                self.add_entries(stream, claim.ids.iter().copied());
            }
            DeliveryCommand::AutoClaim(claim) => self.add_auto_claim(ahead, claim),
        }
    }

    /// A group with MAXBACKLOG counts the entries after its new position.
    fn add_seek(&mut self, stream: &Stream, group: &[u8], to: Option<EntryId>) {
        self.add_entries(
            stream,
            stream.groups.get(group).and_then(Group::backlog_max).and(to).into_iter(),
        );
    }

    pub(super) fn add_entries(&mut self, stream: &Stream, ids: impl Iterator<Item = EntryId>) {
        for id in ids.filter(|id| stream.stored_section(*id).is_some()) {
            self.add_range(stream, RangeRead::range(id, id, false, 1));
        }
    }

    /// Adds the entry and the outcome of a job that is to be cancelled, and the dead letters that are searched for it.
    fn add_cancelled(
        &mut self,
        ahead: &ForecastContext<'_>,
        stream: &Stream,
        name: &Bytes,
        job: &JobName,
    ) {
        let named = ahead.state.at(ahead.now_ms()).find_named(self.blocks, stream, job);
        let Ok(Named::Entries { first: id, count }) = named else { return };
        if ahead.state.rules.has(Behaviour::LinkedLetters) {
            let ids = Vec::from_iter(std::iter::successors(Some(id), |id| id.next()).take(count));
            return self.add_jobs(ahead.state, stream, name, &ids);
        }
        self.add_entries(stream, [id].into_iter());
        let Some(group) = stream.groups.get(name) else { return };
        self.add_outcome(stream, group, id);
        let now_ms = ahead.now_ms();
        if group.meta.last_dead_letter.is_some()
            && let Ok(state) = stream.job_state(self.blocks, group, ahead.state.rules, now_ms, id)
            && let Some(search) = LetterSearch::of(group, id, &state, now_ms)
            && let Some(dead) = ahead.stored_stream(&search.key)
        {
            self.add_range(dead, search.range());
        }
    }

    /// Adds the entries that dead letters came from, and their outcomes. Reads the dead letters to find them.
    fn add_redriven(
        &mut self,
        ahead: &ForecastContext<'_>,
        key: &Bytes,
        ids: impl FnOnce(&Stream) -> Vec<EntryId>,
    ) {
        let Some(dead) = ahead.state.loaded(key) else { return };
        for id in ids(dead) {
            if let Ok(Some(fields)) = dead.find(self.blocks, id, |entry| entry.texts())
                && let Some(origin) = DeadLetterMetadata::of(&fields)
                && let Some(stream) =
                    ahead.state.loaded(&dead.renamings().present_name(id, origin.stream.clone()))
            {
                self.add_entries(stream, [origin.id].into_iter());
                if let Some(group) = stream.groups.get(&origin.group) {
                    self.add_outcome(stream, group, origin.id);
                }
            }
        }
    }

    /// Adds the block that a removal below `from` cuts: it has entries below `from`, and has or had an entry
    /// at or above `from`.
    fn add_cut(&mut self, stream: &Stream, from: EntryId) {
        let mut walk = stream.walk_from(from);
        while let Some(section) = walk.find(|section| section.last_ever() >= from) {
            if section.first() >= from || !self.enter(stream, &mut walk, &section) {
                return;
            }
        }
    }

    /// Adds the blocks that are read when the entries below `end` are removed, to count the entries that each
    /// group with a policy loses.
    fn add_counted(&mut self, stream: &Stream, end: EntryId) {
        let affected = stream.groups_up_to(Criterion::Affected, end.previous().unwrap_or(end));
        for (_, group) in affected.filter(|(_, group)| group.meta.policy.is_some()) {
            let Some(next) = group.meta.last_id.next().filter(|next| *next < end) else { continue };
            self.add_cut(stream, next);
            // After a seek back or FORCE, only the blocks tell unread entries from pending ones.
            if let Some((last_pending, _)) = group.pending.last().filter(|(id, _)| **id >= next) {
                let last = end.previous().unwrap_or(end).min(*last_pending);
                self.add_range(stream, RangeRead::range(next, last, false, 0));
            }
        }
    }

    /// Adds the blocks that a trim may read. Up to `added` entries may be appended before the trim is applied.
    fn add_trim(&mut self, ahead: &ForecastContext<'_>, stream: &Stream, trim: &Trim, added: u64) {
        let trim = trim.with_limit(&ahead.state.settings);
        let end = match stream.keeping_blocked(trim.keep) {
            Keep::From(from) => {
                if !trim.approximate {
                    self.add_cut(stream, from);
                }
                from
            }
            Keep::Newest(newest) => self.add_cuts_by_length(stream, &trim, newest, added),
        };
        self.add_counted(stream, end);
        let Some(last_removed) = end.previous() else { return };
        let is_damaged = (ahead.is_damaged)(stream.number);
        match trim.references {
            References::Keep => {}
            References::Delete if is_damaged => {
                self.add_entries(
                    stream,
                    stream.pending_between(EntryId::MIN, last_removed).into_iter(),
                );
            }
            References::Delete => {
                let unfinished =
                    stream.unfinished_up_to(last_removed).filter_map(Group::first_unfinished);
                self.add_entries(stream, unfinished.filter(|id| *id < end));
            }
            // It reads the blocks that groups refer to. MAXLEN goes on for each entry that stays.
            References::Acked => {
                let (referenced_from, read) = stream.referenced_from();
                let goes_on = is_damaged && matches!(trim.keep, Keep::Newest(_));
                let last = if goes_on { read } else { read.min(last_removed) };
                self.add_range(stream, RangeRead::range(referenced_from.min(read), last, false, 0));
                if is_damaged {
                    self.add_entries(
                        stream,
                        stream.pending_between(EntryId::MIN, last).into_iter(),
                    );
                }
            }
        }
    }

    /// Adds the blocks in which MAXLEN may cut. Returns an id below which it may remove entries.
    fn add_cuts_by_length(
        &mut self,
        stream: &Stream,
        trim: &Trim,
        newest: u64,
        added: u64,
    ) -> EntryId {
        let removed_min = stream.meta.length.saturating_sub(newest);
        let removed_max = (stream.meta.length + added).saturating_sub(newest).min(trim.limit());
        let mut walk = stream.walk_from(EntryId::MIN);
        let mut passed = 0;
        let mut end = EntryId::MIN;
        while passed < removed_max
            && let Some(section) = walk.next()
        {
            let is_whole = passed + section.live() <= removed_min;
            let is_read = !trim.approximate || matches!(section, Section::Page(_));
            if !is_whole && is_read && self.enter(stream, &mut walk, &section) {
                continue;
            }
            passed += section.live();
            if passed <= removed_max || !trim.approximate {
                end = section.last().next().unwrap_or(EntryId::MAX);
            }
        }
        end
    }

    fn add_group_read(&mut self, ahead: &mut ForecastContext<'_>, read: &ReadGroup) {
        let count = entries_max(read.count, read.streams.len());
        let count_max = usize::try_from(count).unwrap_or(usize::MAX);
        for (key, from) in &read.streams {
            let Some(stream) = ahead.stored_stream(key) else { continue };
            let Some(group) = stream.groups.get(&read.group) else { continue };
            if group.is_paused(ahead.now_ms()) {
                continue;
            }
            // Entries that are gone, ahead of the group or not yet due are passed over.
            let is_damaged = (ahead.is_damaged)(stream.number);
            let examined = if is_damaged { scans_max(count) } else { count_max };
            if let ReadFrom::History(after) = from {
                let consumer = group.consumer_number(&read.consumer).into_iter();
                let own = consumer.flat_map(|consumer| history(group, consumer, *after));
                self.add_entries(stream, own.take(examined));
                continue;
            }
            let reader_view =
                ReaderView::new(stream, group, ahead.state.rules, ahead.now_ms()).of(read);
            self.add_entries(stream, reader_view.pending().take(examined).map(|(id, _)| id));
            let mut scanned = group.room(ahead.state.rules, ahead.now_ms(), count);
            // The read also passes over the late and the cancelled jobs ahead of the group.
            self.add_late(stream, group, ahead.now_ms(), ORDER_SCAN_MAX);
            scanned += group.cancelled_ahead_count().min(ORDER_SCAN_MAX);
            if group.is_ordered() {
                self.add_blocked(
                    stream,
                    group,
                    group.allowance(ahead.now_ms(), count).count,
                    is_damaged,
                );
                scanned += if is_damaged || group.looks_ahead() { ORDER_SCAN_MAX } else { 0 };
            }
            if let Some(range) = RangeRead::after(group.meta.last_id, 0, read.streams.len())
                && stream.stored_section(range.start).is_some()
            {
                let entries_max = ahead.count_read(stream, group, scanned);
                self.add_range(stream, RangeRead { entries_max, ..range });
            }
        }
    }

    /// Adds the blocked entries that a read of `count` entries needs.
    fn add_blocked(&mut self, stream: &Stream, group: &Group, count: u64, is_damaged: bool) {
        let Some(order) = &group.order else { return };
        let retries_count = if group.is_fair() { group.pending.len() as u64 } else { 0 };
        let mut count = count.min(order.ready_count() + retries_count);
        if is_damaged && group.is_fair() {
            // Unapplied commands, and the read itself, may change whose turn it is.
            count += ORDER_SCAN_MAX;
            let oldest =
                order.keys.iter().map(|(id, _)| *id).filter(|id| group.pending.get(id).is_none());
            self.add_entries(stream, oldest.take(ORDER_SCAN_MAX as usize));
        }
        self.add_entries(stream, order.upcoming().take(count as usize));
        self.add_unknown(stream, group);
    }

    /// Adds up to `count` late entries ahead of a group.
    fn add_late(&mut self, stream: &Stream, group: &Group, now_ms: u64, count: u64) {
        if let Some((first, late)) = group.meta.last_id.next().zip(group.late_ids(now_ms, None)) {
            self.add_range(stream, RangeRead::range(first, late.last(), false, count));
        }
    }

    /// Adds the entries whose ordering keys the group does not know yet, at most `ORDER_SCAN_MAX`.
    fn add_unknown(&mut self, stream: &Stream, group: &Group) {
        let unknown = group.order.iter().flat_map(|order| order.unknown());
        self.add_entries(stream, unknown.take(ORDER_SCAN_MAX as usize));
    }

    fn add_auto_claim(&mut self, ahead: &ForecastContext<'_>, claim: &AutoClaim) {
        let Some(stream) = ahead.stored_stream(&claim.key) else { return };
        let Some(group) = stream.groups.get(&claim.group) else { return };
        let count = usize::try_from(claim.count).unwrap_or(usize::MAX);
        let scanned_max = count.saturating_mul(AUTO_CLAIM_SCAN_FACTOR as usize);
        let scanned = group.pending.from(claim.start).take(scanned_max);
        let idle = scanned.filter(|(_, it)| it.is_idle_for(claim.min_idle_ms, ahead.now_ms()));
        let examined = if (ahead.is_damaged)(stream.number) { scanned_max } else { count };
        self.add_entries(stream, idle.take(examined).map(|(id, _)| *id));
    }
}

impl<'a> ForecastContext<'a> {
    fn now_ms(&self) -> u64 {
        self.state.clock.max(self.stamp).now_ms
    }

    /// The stream of a key, if the store has any of its blocks.
    fn stored_stream(&self, key: &Bytes) -> Option<&'a Stream> {
        self.state.loaded(key).filter(|stream| stream.stored_section(EntryId::MIN).is_some())
    }

    fn added(&self, stream: &Stream) -> u64 {
        let of = |unapplied: &Unapplied| unapplied.added.get(&stream.number).copied().unwrap_or(0);
        of(self.earlier) + of(self.own)
    }

    /// Counts an append to a stream. Returns the number of unapplied appends counted for the stream.
    fn count_added(&mut self, stream: &Stream) -> u64 {
        *self.own.added.entry(stream.number).or_default() += 1;
        self.added(stream)
    }

    /// Counts the entries of a group read. Returns the number of entries in all unapplied reads of the group.
    fn count_read(&mut self, stream: &Stream, group: &Group, count: u64) -> u64 {
        let key = (stream.number, group.number);
        let own = self.own.read.entry(key).or_default();
        *own += count;
        *own + self.earlier.read.get(&key).copied().unwrap_or(0)
    }
}
