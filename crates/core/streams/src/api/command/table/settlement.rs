//! The rows of the commands that end, extend or undo the delivery of entries.

use std::slice;

use base::Feature;
use bytes::Bytes;

use crate::api::command::SettlementCommand;
use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Reach, Role, changes, grows};
use crate::api::jobs::JobName;
use crate::api::limits::REDRIVE_ENTRIES_MAX;
use crate::api::named_keys::Keys::One;

impl SettlementCommand {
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
            Self::Complete { key, group, id, result } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Outcomes(group, 1), Visits::Nothing)
                .in_role(Role::Acknowledgement)
                .with(group)
                .with_bytes(result.value().map_or(0, Bytes::len))
                .changing(slice::from_ref(id))
                .keeping_entries(),
            Self::Cancel { key, group, job, reason } => cancels(key, group, job)
                .with(group)
                .with(reason)
                .reading(Reads::Cancelled(group, job)),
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

fn cancels<'a>(key: &'a Bytes, group: &'a Bytes, job: &'a JobName) -> Properties<'a> {
    let row = |feature| {
        changes(feature, One(key)).costing(
            Returns::JobState,
            Adds::Cancelled { key, group },
            Visits::Nothing,
        )
    };
    match job {
        JobName::Id(id) => row(Feature::Released).changing(slice::from_ref(id)),
        JobName::Request(_) => row(Feature::Released).with_bytes(job.bytes()),
    }
}

/// A command that redrives up to `count` dead letters of the stream `key`.
fn redrives(key: &Bytes, count: usize) -> Properties<'_> {
    grows(Feature::Released, One(key))
        .costing(Returns::Little, Adds::Redriven(count), Visits::Nothing)
        .in_role(Role::MayAppend)
}
