//! The rows of the commands that end, extend or undo the delivery of entries.

use std::slice;

use base::Feature;
use bytes::Bytes;

use crate::api::command::SettlementCommand;
use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Reach, Role, changes, grows};
use crate::api::jobs::{CancelMany, JobName, JobResult};
use crate::api::limits::REDRIVE_ENTRIES_MAX;
use crate::api::named_keys::Keys::One;

impl SettlementCommand {
    #[expect(clippy::too_many_lines, reason = "a table with one row for each command")]
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Ack { key, group, ids } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Outcomes(group, ids.len()), Visits::Nothing)
                .in_role(Role::Acknowledgement)
                .with(group)
                .changing(ids)
                .keeping_entries(),
            Self::AckDelete { key, group, ids, .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Outcomes(group, ids.len()), Visits::Nothing)
                .in_role(Role::Acknowledgement)
                .with(group)
                .changing(ids)
                .reading(Reads::Entries(ids))
                .deleting(ids),
            Self::Complete { key, group, id, result } => {
                completes(Feature::Released, key, group, id, result)
            }
            Self::CompleteOwn { key, group, consumer, id, result } => {
                completes(Feature::RulesV19, key, group, id, result).with(consumer)
            }
            Self::Cancel { key, group, job, reason } => {
                let row = cancels(Feature::Released, key, group, 1)
                    .with(reason)
                    .reading(Reads::Cancelled(group, job));
                match job {
                    JobName::Id(id) => row.changing(slice::from_ref(id)),
                    JobName::Request(_) => row.with_bytes(job.bytes()),
                }
            }
            Self::CancelMany(CancelMany { key, group, ids, reason, .. }) => {
                cancels(Feature::RulesV19, key, group, ids.len())
                    .with(reason)
                    .changing(ids)
                    .reading(Reads::CancelledMany(group, ids))
            }
            Self::CancelScheduled { key, group, positions } => changes(Feature::RulesV19, One(key))
                .costing(Returns::Little, Adds::Pages(2 * positions.len()), Visits::Nothing)
                .with(group)
                .changing(positions)
                .keeping_entries(),
            Self::Save { key, group, consumer, id, value } => {
                saves(key, id).with(group).with(consumer).with(value)
            }
            Self::FreeKeys { key, group, consumer, .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .with(group)
                .with_bytes(consumer.as_ref().map_or(0, Bytes::len))
                .working(Work::InReply)
                .keeping_entries(),
            Self::Nack(nack) => changes(Feature::Released, One(&nack.key))
                .costing(Returns::Little, Adds::Released(nack), Visits::Nothing)
                .in_role(Role::MayAppend)
                .with(&nack.group)
                .with(&nack.reason)
                .changing(&nack.ids)
                .reading(Reads::Released(&nack.ids)),
            Self::Extend { key, group, consumer, ids } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Moves(ids.len()), Visits::Nothing)
                .with(group)
                .with(consumer)
                .changing(ids),
            Self::Settle { key, group, settlements } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Settled(group, settlements), Visits::Nothing)
                .in_role(Role::MayAppend)
                .reaching(Reach::Acknowledges(key))
                .with(group)
                .with_list(settlements)
                .reading(Reads::Settled(settlements))
                .working(Work::Named(settlements.len())),
            Self::Redrive { key, ids, .. } => redrives(key, ids.len())
                .reaching(Reach::Origin(None))
                .with_ids(ids)
                .reading(Reads::Redriven(key, ids))
                .deleting(ids)
                .working(Work::Named(ids.len())),
            Self::RedriveRange(range) => {
                let origin = range.origin.as_ref();
                redrives(&range.key, REDRIVE_ENTRIES_MAX as usize)
                    .reaching(Reach::Origin(origin.map(|(stream, _)| stream)))
                    .with_bytes(origin.map_or(0, |(stream, group)| stream.len() + group.len()))
                    .reading(Reads::RedrivenRange(range))
            }
        }
    }
}

fn saves<'a>(key: &'a Bytes, id: &'a base::EntryId) -> Properties<'a> {
    changes(Feature::Released, One(key))
        .costing(Returns::Little, Adds::Saved, Visits::Nothing)
        .changing(slice::from_ref(id))
}

fn completes<'a>(
    feature: Feature,
    key: &'a Bytes,
    group: &'a Bytes,
    id: &'a base::EntryId,
    result: &JobResult,
) -> Properties<'a> {
    changes(feature, One(key))
        .costing(Returns::Little, Adds::Outcomes(group, 1), Visits::Nothing)
        .in_role(Role::Acknowledgement)
        .with(group)
        .with_bytes(result.value().map_or(0, Bytes::len))
        .changing(slice::from_ref(id))
        .keeping_entries()
}

fn cancels<'a>(feature: Feature, key: &'a Bytes, group: &'a Bytes, count: usize) -> Properties<'a> {
    changes(feature, One(key))
        .costing(Returns::JobState, Adds::Cancelled { key, group, count }, Visits::Nothing)
        .with(group)
}

/// A command that redrives up to `count` dead letters of the stream `key`.
fn redrives(key: &Bytes, count: usize) -> Properties<'_> {
    grows(Feature::Released, One(key))
        .costing(Returns::Little, Adds::Redriven(count), Visits::Nothing)
        .in_role(Role::MayAppend)
}
