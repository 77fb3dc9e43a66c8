//! The commands that deliver entries to a consumer.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::costs::{Adds, CallSteps, Reads, Returns, Work};
use super::properties::{Properties, changes};
use crate::api::command::demands::{Demand, Member};
use crate::api::delivery::Fetch;
use crate::api::named_keys::Keys::{self, One};
use crate::api::read::{ReadFrom, ReadGroup};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryCommand {
    /// XREADGROUP.
    Read(ReadGroup),
    /// Delivers entries to a consumer, each with a token by which the consumer settles the delivery.
    Fetch(Fetch),
    /// XCLAIM.
    Claim(Claim),
    /// XAUTOCLAIM.
    AutoClaim(AutoClaim),
}

impl DeliveryCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Read(read) => self
                .delivers(read.feature(), Keys::OfGroupRead(&read.streams), &read.consumer)
                .with(&read.group)
                .keeping_entries(),
            Self::Fetch(fetch) => {
                self.delivers(fetch.feature(), One(&fetch.key), &fetch.consumer).with(&fetch.group)
            }
            Self::Claim(claim) => self
                .delivers(Feature::Streams, One(&claim.key), &claim.consumer)
                .with(&claim.group)
                .with_ids(&claim.ids)
                .working(Work::Named(claim.ids.len()))
                .keeping_entries(),
            Self::AutoClaim(claim) => self
                .delivers(Feature::Streams, One(&claim.key), &claim.consumer)
                .with(&claim.group)
                .keeping_entries(),
        }
    }

    fn delivers<'a>(
        &'a self,
        feature: Feature,
        keys: Keys<'a>,
        consumer: &'a Bytes,
    ) -> Properties<'a> {
        changes(feature, keys)
            .creating(consumer)
            .with(consumer)
            .reading(Reads::Delivered(self))
            .adding(Adds::Delivered(self))
            .in_scripts(CallSteps::Delivered(self))
            .returning(Returns::Delivered(self))
            .returning_data()
    }

    pub(super) fn visit_demands<'a>(&'a self, mut visit: impl FnMut(Demand<'a>)) {
        match self {
            Self::Read(read) => {
                for (key, from) in &read.streams {
                    let to = Member { key, group: &read.group, consumer: &read.consumer };
                    visit(Demand::Consumer(to));
                    if *from == ReadFrom::New {
                        visit(Demand::Deliveries { to, count: read.count });
                    }
                }
            }
            Self::Fetch(Fetch { key, group, consumer, entries_max, .. }) => {
                let to = Member { key, group, consumer };
                visit(Demand::Consumer(to));
                visit(Demand::Deliveries { to, count: *entries_max });
            }
            Self::AutoClaim(AutoClaim { key, group, consumer, .. }) => {
                visit(Demand::Consumer(Member { key, group, consumer }))
            }
            Self::Claim(Claim { key, group, consumer, force, .. }) => {
                visit(Demand::Consumer(Member { key, group, consumer }));
                if *force {
                    visit(Demand::Data(key));
                }
            }
        }
    }
}

/// XCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub ids: Vec<EntryId>,
    /// The delivery time to record; `None` is now.
    pub delivered: Option<Delivered>,
    /// RETRYCOUNT.
    pub deliveries: Option<u64>,
    pub force: bool,
    pub just_id: bool,
    /// LASTID: moves the group's last delivered id forward, never back.
    pub last_id: Option<EntryId>,
}

/// The delivery time that XCLAIM records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivered {
    /// IDLE: this many milliseconds ago.
    IdleMs(u64),
    /// TIME: at this Unix time in milliseconds.
    AtMs(u64),
}

/// XAUTOCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutoClaim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub start: EntryId,
    /// The most entries to claim, deleted ones included; at least 1.
    pub count: u64,
    pub just_id: bool,
}
