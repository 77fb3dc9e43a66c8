//! The rows of the commands that deliver entries to a consumer.

use base::Feature;
use bytes::Bytes;

use crate::api::command::DeliveryCommand;
use crate::api::command::costs::{Adds, CallSteps, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, changes};
use crate::api::named_keys::Keys::{self, One};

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
            .costing(Returns::Delivered(self), Adds::Delivered(self), Visits::Nothing)
            .creating(consumer)
            .with(consumer)
            .reading(Reads::Delivered(self))
            .in_scripts(CallSteps::Delivered(self))
    }
}
