//! The steps that a call of a script costs beyond an ordinary one, under rules V13. They make each
//! step take about equally long, so that the budget of a script bounds how long it holds up its shard.

use base::EntryId;

use crate::api::collection::{Change, CollectionType, End};
use crate::api::command::{Add, Command, ReadGroup, References, Step, Trim};
use crate::api::limits::{FAIR_SCAN_MAX, ORDER_SCAN_MAX};
use crate::api::list::ListChange;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::api::reply_size::ITEM_BYTES;
use crate::api::string::StringCommand;
use crate::data::reading::range::entries_max;
use crate::data::stream::Stream;
use crate::data::values::collection::size;
use crate::queries::info::NODES_BLOCKS_PAGED_MAX;
use crate::shard::state::State;

/// The steps charged for putting an element into a collection, which moves its neighbours in three indexes.
const PUT_STEPS: usize = 100;
/// The steps charged for removing an element, or for delivering, claiming, acknowledging or deleting an entry.
pub(super) const CHANGE_STEPS: usize = 60;
/// The steps charged for finding an element by name in a collection too large for the processor's caches.
/// Undoing the element's change takes as long again.
const UNCACHED_STEPS: usize = 250;
const CACHED_ELEMENTS_MAX: usize = 32_768;
/// The steps charged for each name or value that a read of a collection returns. Each is copied twice on its
/// way into the script.
const RETURN_STEPS: usize = 8;
/// The steps charged for examining a pending entry without changing it.
const VISIT_STEPS: usize = 4;
/// The steps charged for each entry that a group with FAIRBY blocks or unblocks.
const BLOCK_STEPS: usize = 8;
/// The steps charged for examining an entry of the block index.
const INDEX_STEPS: usize = 2;
/// The steps charged for finding the start of a range.
const SEEK_STEPS: usize = 60;
/// The steps charged for scheduling or unscheduling an entry, which rewrites its pages.
const SCHEDULE_STEPS: usize = 250;
/// The steps charged for the first use of an undeclared key, which some replicas may have to load.
pub(super) const UNDECLARED_KEY_STEPS: usize = 100;
/// The bytes of a string that are hashed or copied in one step.
const STRING_BYTES_PER_STEP: usize = 1024;

impl State {
    /// The extra steps charged to a script for a call, as far as they are known before the call runs. A
    /// call that is too costly then doesn't even begin.
    pub(super) fn steps_before(&self, step: &Step) -> usize {
        let of_key = |key, steps: &dyn Fn(&Stream) -> usize| self.loaded(key).map_or(0, steps);
        match step {
            Step::Command(Command::Collection { key, change }) => self.steps_of_change(key, change),
            Step::Command(Command::MoveItem(_)) => PUT_STEPS + CHANGE_STEPS,
            Step::Command(Command::StoreRange(request)) => {
                PUT_STEPS * self.stored_size(request).count
            }
            Step::Query(Query::CombinedSets { keys, .. }) => {
                let sets = keys.iter().filter_map(|key| self.loaded_collection(key));
                sets.map(|set| RETURN_STEPS * set.len()).sum()
            }
            Step::Command(Command::Schedule(_) | Command::Unschedule { .. }) => SCHEDULE_STEPS,
            Step::Command(Command::ReadGroup(read)) => read
                .streams
                .iter()
                .map(|(key, _)| of_key(key, &|it| steps_of_looking_ahead(it, read)))
                .sum(),
            Step::Command(
                Command::GroupSetId { key, group, .. } | Command::SetPolicy { key, group, .. },
            ) => of_key(key, &|it| {
                it.groups.get(group).map_or(0, |group| BLOCK_STEPS * size(group.blocked_count()))
            }),
            Step::Command(
                Command::Ack { ids, .. }
                | Command::AckDelete { ids, .. }
                | Command::DeleteEntries { ids, .. }
                | Command::DeleteEntriesWith { ids, .. }
                | Command::Extend { ids, .. },
            ) => steps_of_changes(ids.len()),
            Step::Command(Command::Nack(nack) | Command::NackFor { nack, .. }) => {
                steps_of_changes(nack.ids.len())
            }
            Step::Command(Command::String(StringCommand::Append { key, .. }))
            | Step::Query(Query::String { key, .. }) => {
                self.string_bytes(key) as usize / STRING_BYTES_PER_STEP
            }
            Step::Query(Query::Stream { key } | Query::StreamFull { key, .. }) => {
                of_key(key, &|it| INDEX_STEPS * size(it.blocks_count()).min(NODES_BLOCKS_PAGED_MAX))
            }
            Step::Query(Query::Range { .. } | Query::Read { .. }) => SEEK_STEPS,
            _ => 0,
        }
    }

    pub(super) fn steps_of_change(&self, key: &[u8], change: &Change) -> usize {
        let collection = self.loaded_collection(key);
        let is_cached = collection.is_none_or(|it| it.len() <= CACHED_ELEMENTS_MAX);
        let find_steps = if is_cached { 0 } else { UNCACHED_STEPS };
        let put_steps = PUT_STEPS + find_steps;
        // Neighbours by score may lie far apart in the other indexes.
        let range_steps = |count| steps_of_changes(count) * if is_cached { 1 } else { 2 };
        match change {
            Change::SetFields { fields, .. } => put_steps * fields.len(),
            Change::AddMembers { members } => put_steps * members.len(),
            Change::SetScores { members, .. } => put_steps * members.len(),
            Change::List(ListChange::Push { items, .. }) => put_steps * items.len(),
            Change::IncrementField { .. }
            | Change::IncrementScore { .. }
            | Change::List(ListChange::Set { .. }) => put_steps,
            Change::IncrementDecimal { field, .. } => {
                let stored = collection.and_then(|it| it.get(field)?.text());
                put_steps + stored.map_or(0, |digits| digits.len())
            }
            Change::List(ListChange::Remove { item, count }) => {
                // A key of another type is refused, so nothing would pay for a search through it.
                let list = collection.filter(|it| it.of_type == CollectionType::List);
                range_steps(list.map_or(0, |it| it.items_equal_to(item, *count).count()))
            }
            Change::List(ListChange::Trim { first, last }) => range_steps(
                collection.map_or(0, |it| it.len() - it.ranks_between(*first, *last).len()),
            ),
            Change::Remove { names, .. } => {
                steps_of_changes(names.len()).max(find_steps * names.len())
            }
            Change::RemoveRange(range) => {
                range_steps(collection.map_or(0, |it| it.ranks_of(End::Lowest, range).len()))
            }
            Change::Pop { count, .. }
            | Change::PopAny { count }
            | Change::List(ListChange::Pop { count, .. }) => {
                range_steps(collection.map_or(0, |it| it.len().min(size(count.unwrap_or(1)))))
            }
        }
    }

    /// The extra steps charged to a script after a call has run, for work that only its reply reveals.
    pub(super) fn steps_after(&self, step: &Step, reply: &Reply<EntryRef>) -> usize {
        let pending_between = |key, group, first, last| {
            let group = self.loaded(key).and_then(|stream| stream.groups.get::<[u8]>(group));
            group.map_or(0, |it| it.pending.from(first).take_while(|(id, _)| **id <= last).count())
        };
        let listed_steps = || steps_of_changes(reply.kept_bytes() / ITEM_BYTES);
        match (step, reply) {
            (Step::Command(Command::ReadGroup(_) | Command::Claim(_)), _) => listed_steps(),
            (Step::Query(Query::Collection { .. }), Reply::Listing(listing)) => {
                RETURN_STEPS * listing.values.len()
            }
            (Step::Command(Command::AutoClaim(claim)), Reply::AutoClaimed { next, .. }) => {
                let last = next.previous().unwrap_or(EntryId::MAX);
                listed_steps()
                    + VISIT_STEPS * pending_between(&claim.key, &claim.group, claim.start, last)
            }
            (
                Step::Query(Query::PendingRange {
                    key,
                    group,
                    min_idle_ms: 1..,
                    start,
                    end,
                    count,
                    ..
                }),
                Reply::Pending(lines),
            ) => {
                let last =
                    lines.last().filter(|_| lines.len() as u64 == *count).map_or(*end, |it| it.id);
                VISIT_STEPS * pending_between(key, group, *start, last)
            }
            (
                Step::Command(
                    Command::Trim { key, trim } | Command::Add(Add { key, trim: Some(trim), .. }),
                ),
                _,
            ) => self.loaded(key).map_or(0, |stream| steps_of_trim(stream, trim)),
            _ => 0,
        }
    }
}

/// The extra steps charged for `count` changes. The cost of an ordinary call already includes the first change.
fn steps_of_changes(count: usize) -> usize {
    CHANGE_STEPS * count.saturating_sub(1)
}

/// The extra steps charged for a trim with ACKED that had to keep the stream's first entry. Such a trim has
/// also examined the later pending entries. Other trims cost nothing extra.
fn steps_of_trim(stream: &Stream, trim: &Trim) -> usize {
    let first = stream.first_id();
    if trim.references != References::Acked
        || trim.keeps(first, stream.meta.length)
        || stream.referenced_from().0 > first
    {
        return 0;
    }
    VISIT_STEPS * stream.groups.values().map(|group| group.pending.len()).sum::<usize>()
}

fn steps_of_looking_ahead(stream: &Stream, read: &ReadGroup) -> usize {
    let Some(group) = stream.groups.get(&read.group).filter(|it| it.is_fair() && it.may_block())
    else {
        return 0;
    };
    let scans_max = entries_max(read.count, 1).clamp(ORDER_SCAN_MAX, FAIR_SCAN_MAX);
    BLOCK_STEPS * size(stream.lag(group).unwrap_or(stream.meta.length).min(scans_max))
}
