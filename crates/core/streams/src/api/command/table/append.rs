//! The rows of the commands that append entries.

use base::Feature;

use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Role, grows};
use crate::api::command::{Add, AddAll, AddMulti, Appends, Producer};
use crate::api::named_keys::Keys::{Many, One};
use crate::api::request_size::{fields_bytes, producer_bytes};

impl Add {
    pub(super) fn properties(&self) -> Properties<'_> {
        let visits = self.trim.as_ref().map_or(Visits::Nothing, |it| Visits::Trim(&self.key, it));
        let row = grows(feature_of(&self.producer), One(&self.key))
            .costing(Returns::Little, Adds::Arguments, visits)
            .creating(&self.key)
            .appending(std::slice::from_ref(&self.fields))
            .with_bytes(fields_bytes(&self.fields) + producer_bytes(self.producer.as_ref()))
            .in_role(Role::Append)
            .working(Work::Append);
        match &self.trim {
            Some(trim) => row.trimming(&self.key, trim, Reads::TrimAfterAppend(trim)),
            None => row.keeping_entries(),
        }
    }
}

impl Appends {
    pub(super) fn properties(&self) -> Properties<'_> {
        let has_trims = self.options().iter().any(|it| it.trim.is_some());
        grows(feature_of(self.options().iter().flat_map(|it| &it.producer)), Many(self.keys()))
            .costing(Returns::Little, Adds::Appends, Visits::JoinedTrims(self))
            .in_role(Role::Append)
            .with_bytes(joined_bytes(self))
            .reading(if has_trims { Reads::Unknown } else { Reads::Nothing })
    }
}

impl AddAll {
    pub(super) fn properties(&self) -> Properties<'_> {
        grows(feature_of(&self.producer), One(&self.key))
            .costing(Returns::Little, Adds::Arguments, Visits::Nothing)
            .creating(&self.key)
            .appending(&self.entries)
            .in_role(Role::Append)
            .with_list(self)
            .with_bytes(producer_bytes(self.producer.as_ref()))
    }
}

impl AddMulti {
    pub(super) fn properties(&self) -> Properties<'_> {
        // Memory is checked for each stream separately.
        grows(feature_of(self.appends().flat_map(|it| &it.producer)), Many(self.keys()))
            .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
            .in_role(Role::Append)
            .with_list(self)
            .keeping_entries()
    }
}

/// The size of the fields and the request ids of joined appends.
fn joined_bytes(appends: &Appends) -> usize {
    let producers = appends.options().iter().map(|it| producer_bytes(it.producer.as_ref()));
    appends.encoded().len() + producers.sum::<usize>()
}

/// The feature that appends with these producers need.
fn feature_of<'a>(producers: impl IntoIterator<Item = &'a Producer>) -> Feature {
    producers.into_iter().map(Producer::feature).fold(Feature::Released, Feature::later)
}
