//! The steps that a call of a script costs beyond an ordinary one, under rules V13. They make each
//! step take about equally long, so that the budget of a script bounds how long it holds up its shard.

use base::EntryId;

use crate::api::command::costs::CallSteps;
use crate::api::command::{DeliveryCommand, ReadGroup, References, Step, Trim};
use crate::api::limits::{FAIR_SCAN_MAX, ORDER_SCAN_MAX};
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::api::reply_size::ITEM_BYTES;
use crate::api::string::StringCommand;
use crate::data::groups::group::Group;
use crate::data::reading::range::entries_max;
use crate::data::stream::Stream;
use crate::data::values::collection::size;
use crate::queries::info::NODES_BLOCKS_PAGED_MAX;
use crate::shard::state::State;

/// The steps charged for removing an element, or for delivering, claiming, acknowledging or deleting an entry.
pub(super) const CHANGE_STEPS: usize = 60;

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
        let command = match step {
            Step::Command(command) => command,
            Step::Query(query) => return self.steps_before_query(query),
        };
        match command.costs_under(self.rules).steps {
            CallSteps::Changes(count) => steps_of_changes(count),
            CallSteps::Timetable => SCHEDULE_STEPS,
            CallSteps::Blocked { key, group } => {
                let group = self.loaded(key).and_then(|it| it.groups.get(group));
                BLOCK_STEPS * size(group.map_or(0, Group::blocked_count))
            }
            CallSteps::Delivered(DeliveryCommand::Read(read)) => {
                let streams = read.streams.iter().filter_map(|(key, _)| self.loaded(key));
                streams.map(|it| steps_of_looking_ahead(it, read)).sum()
            }
            CallSteps::Elements(command) => command.steps(self),
            CallSteps::Strings(StringCommand::Append { key, .. }) => {
                size(self.string_bytes(key)) / STRING_BYTES_PER_STEP
            }
            CallSteps::Nothing
            | CallSteps::Trim(..)
            | CallSteps::Delivered(_)
            | CallSteps::Strings(_) => 0,
        }
    }

    fn steps_before_query(&self, query: &Query) -> usize {
        match query {
            Query::CombinedSets { keys, .. } => {
                let sets = keys.iter().filter_map(|key| self.loaded_collection(key));
                sets.map(|set| RETURN_STEPS * set.len()).sum()
            }
            Query::String { key, .. } => size(self.string_bytes(key)) / STRING_BYTES_PER_STEP,
            Query::Stream { key } | Query::StreamFull { key, .. } => {
                INDEX_STEPS
                    * size(self.loaded(key).map_or(0, Stream::blocks_count))
                        .min(NODES_BLOCKS_PAGED_MAX)
            }
            Query::Range { .. } | Query::Read { .. } => SEEK_STEPS,
            _ => 0,
        }
    }

    /// The extra steps charged to a script after a call has run, for work that only its reply reveals.
    pub(super) fn steps_after(&self, step: &Step, reply: &Reply<EntryRef>) -> usize {
        let command = match step {
            Step::Command(command) => command,
            Step::Query(query) => return self.steps_after_query(query, reply),
        };
        let listed_steps = || steps_of_changes(reply.kept_bytes() / ITEM_BYTES);
        match command.costs_under(self.rules).steps {
            CallSteps::Delivered(DeliveryCommand::Read(_) | DeliveryCommand::Claim(_)) => {
                listed_steps()
            }
            CallSteps::Delivered(DeliveryCommand::AutoClaim(claim)) => {
                let Reply::AutoClaimed { next, .. } = reply else { return 0 };
                let last = next.previous().unwrap_or(EntryId::MAX);
                listed_steps() + self.steps_of_visiting(&claim.key, &claim.group, claim.start, last)
            }
            CallSteps::Trim(key, trim) => {
                self.loaded(key).map_or(0, |stream| steps_of_trim(stream, trim))
            }
            // No script can call a fetch.
            CallSteps::Delivered(DeliveryCommand::Fetch(_)) => 0,
            CallSteps::Nothing
            | CallSteps::Changes(_)
            | CallSteps::Timetable
            | CallSteps::Blocked { .. }
            | CallSteps::Elements(_)
            | CallSteps::Strings(_) => 0,
        }
    }

    fn steps_after_query(&self, query: &Query, reply: &Reply<EntryRef>) -> usize {
        match (query, reply) {
            (Query::Collection { .. }, Reply::Listing(listing)) => {
                RETURN_STEPS * listing.values.len()
            }
            (
                Query::PendingRange { key, group, min_idle_ms: 1.., start, end, count, .. },
                Reply::Pending(lines),
            ) => {
                let last =
                    lines.last().filter(|_| lines.len() as u64 == *count).map_or(*end, |it| it.id);
                self.steps_of_visiting(key, group, *start, last)
            }
            _ => 0,
        }
    }

    fn steps_of_visiting(&self, key: &[u8], group: &[u8], first: EntryId, last: EntryId) -> usize {
        let group = self.loaded(key).and_then(|stream| stream.groups.get(group));
        VISIT_STEPS
            * group
                .map_or(0, |it| it.pending.from(first).take_while(|(id, _)| **id <= last).count())
    }
}

/// The extra steps charged for `count` changes. The cost of an ordinary call already includes the first change.
pub(super) fn steps_of_changes(count: usize) -> usize {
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
    let Some(group) =
        stream.groups.get(&read.group).filter(|it| it.looks_ahead() && it.may_block())
    else {
        return 0;
    };
    let scans_max = entries_max(read.count, 1).clamp(ORDER_SCAN_MAX, FAIR_SCAN_MAX);
    BLOCK_STEPS * size(stream.lag(group).unwrap_or(stream.meta.length).min(scans_max))
}
