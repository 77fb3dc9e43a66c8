//! The commands that end, extend or undo the delivery of entries.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::costs::{Adds, Reads, Work};
use super::properties::{Properties, Reach, changes, grows};
use crate::api::command::References;
use crate::api::delivery::{Action, Token};
use crate::api::named_keys::Keys::One;
use crate::api::policy::RedriveRange;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettlementCommand {
    /// XACK.
    Ack { key: Bytes, group: Bytes, ids: Vec<EntryId> },
    /// XACKDEL.
    AckDelete { key: Bytes, group: Bytes, ids: Vec<EntryId>, references: References },
    /// XNACK.
    Nack(Nack),
    /// XEXTEND: ACKWAIT starts anew for those of the entries that the consumer still owns. The reply
    /// has their ids.
    Extend { key: Bytes, group: Bytes, consumer: Bytes, ids: Vec<EntryId> },
    /// Settles deliveries by their tokens, one after the other.
    Settle { key: Bytes, group: Bytes, settlements: Vec<(Token, Action)> },
    /// XGROUP REDRIVE: the dead letters with these ids become pending again in the groups that gave
    /// them up.
    Redrive { key: Bytes, ids: Vec<EntryId>, add_missing: bool },
    /// Redrives the dead letters in a range of ids: they become pending again in the groups that gave them up.
    RedriveRange(RedriveRange),
}

impl SettlementCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Ack { key, group, ids } => {
                changes(Feature::Streams, One(key)).with(group).changing(ids).keeping_entries()
            }
            Self::AckDelete { key, group, ids, .. } => changes(Feature::Streams, One(key))
                .with(group)
                .changing(ids)
                .reading(Reads::Entries(ids)),
            Self::Nack(nack) => changes(of_nack(nack), One(&nack.key))
                .with(&nack.group)
                .with(&nack.reason)
                .changing(&nack.ids)
                .reading(Reads::Released(&nack.ids))
                .adding(if nack.force { Adds::Arguments } else { Adds::Nothing }),
            Self::Extend { key, group, consumer, ids } => {
                changes(Feature::Extensions, One(key)).with(group).with(consumer).changing(ids)
            }
            Self::Settle { key, group, settlements } => {
                changes(of_settlements(settlements), One(key))
                    .reaching(Reach::Acknowledges(key))
                    .with(group)
                    .with_list(settlements)
                    .reading(Reads::Settled(settlements))
                    .working(Work::Named(settlements.len()))
            }
            Self::Redrive { key, ids, .. } => grows(Feature::Policies, One(key))
                .reaching(Reach::Origin(None))
                .with_ids(ids)
                .reading(Reads::Redriven(key, ids))
                .adding(Adds::Redriven)
                .working(Work::Named(ids.len())),
            Self::RedriveRange(range) => {
                let origin = range.origin.as_ref();
                grows(Feature::Tokens, One(&range.key))
                    .reaching(Reach::Origin(origin.map(|(stream, _)| stream)))
                    .with_bytes(origin.map_or(0, |(stream, group)| stream.len() + group.len()))
                    .reading(Reads::RedrivenRange(range))
                    .adding(Adds::Redriven)
            }
        }
    }
}

fn of_nack(nack: &Nack) -> Feature {
    match nack.delay_ms {
        _ if !nack.reason.is_empty() => Feature::Reasons,
        Some(_) => Feature::Policies,
        None => Feature::Streams,
    }
}

fn of_settlements(settlements: &[(Token, Action)]) -> Feature {
    if settlements.iter().any(|(_, action)| action.is_extended()) {
        Feature::Reasons
    } else {
        Feature::Tokens
    }
}

/// XNACK: pending entries are released. They then have no consumer, and are the first to be
/// claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nack {
    pub key: Bytes,
    pub group: Bytes,
    pub mode: NackMode,
    pub ids: Vec<EntryId>,
    /// RETRYCOUNT: the new delivery count, whatever the mode.
    pub deliveries: Option<u64>,
    /// FORCE: releases entries that are not pending, too, if they exist.
    pub force: bool,
    /// DELAY: how long a group with a policy waits before it delivers the entries again.
    pub delay_ms: Option<u64>,
    /// REASON; empty if there is none.
    pub reason: Bytes,
}

/// How releasing an entry changes its delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NackMode {
    /// SILENT: the latest delivery is not included in the entry's delivery count.
    Silent,
    /// FAIL: the latest delivery stays in the entry's delivery count.
    Fail,
    /// FATAL: the entry's delivery count is set to the maximum, because further deliveries are pointless.
    Fatal,
}
