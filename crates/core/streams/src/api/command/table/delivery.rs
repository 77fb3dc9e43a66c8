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
                .delivers(Keys::OfGroupRead(&read.streams), &read.consumer)
                .with(&read.group)
                .keeping_entries(),
            Self::Fetch(fetch) => {
                self.delivers(One(&fetch.key), &fetch.consumer).with(&fetch.group)
            }
            Self::Claim(claim) => self
                .delivers(One(&claim.key), &claim.consumer)
                .with(&claim.group)
                .with_ids(&claim.ids)
                .working(Work::Named(claim.ids.len()))
                .keeping_entries(),
            Self::AutoClaim(claim) => {
                self.delivers(One(&claim.key), &claim.consumer).with(&claim.group).keeping_entries()
            }
        }
    }

    fn delivers<'a>(&'a self, keys: Keys<'a>, consumer: &'a Bytes) -> Properties<'a> {
        changes(Feature::Released, keys)
            .costing(Returns::Delivered(self), Adds::Delivered(self), Visits::Nothing)
            .creating(consumer)
            .with(consumer)
            .reading(Reads::Delivered(self))
            .in_scripts(CallSteps::Delivered(self))
    }
}
