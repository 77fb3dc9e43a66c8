//! Finds the row of a command's properties. No match on the way has a default arm, so a new command doesn't compile
//! without a row.

mod append;
mod collection;
mod delivery;
mod group;
mod key;
mod schedule;
mod settlement;
mod shard;
mod stream;

use base::Feature;

use super::Command;
use super::costs::{Adds, CallSteps, Reads, Returns, Visits};
use super::properties::{Properties, Role, Routing, changes};
use crate::api::named_keys::Keys::{self, Many};
use crate::api::scripting::Effect;

impl Command {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Add(add) => add.properties(),
            Self::AddEach(appends) => appends.properties(),
            Self::AddAll(all) => all.properties(),
            Self::AddMulti(multi) => multi.properties(),
            Self::Schedule(command) => command.properties(),
            Self::Stream(command) => command.properties(),
            Self::Group(command) => command.properties(),
            Self::Delivery(command) => command.properties(),
            Self::Settlement(command) => command.properties(),
            Self::Collection(command) => command.properties(),
            Self::Key(command) => command.properties(),
            Self::Shard(command) => command.properties(),
            Self::String(command) => changes(command.feature(), Keys::OfStrings(command))
                .growing_if(command.needs_disk_space())
                .adding(if command.needs_disk_space() {
                    Adds::Strings(command)
                } else {
                    Adds::Nothing
                })
                .in_scripts(CallSteps::Strings(command))
                .returning(if command.returns_value() { Returns::Strings } else { Returns::Little })
                .returning_data_if(command.returns_value())
                .keeping_entries()
                .on_any_type()
                .routed(Routing::KeysTogether),
            // Its steps decide what else it needs, adds and costs.
            Self::Transaction(transaction) => {
                changes(Feature::Streams, Keys::OfTransaction(transaction))
                    .reading(Reads::Steps(&transaction.steps))
                    .returning(Returns::Steps(&transaction.steps))
                    .returning_data()
                    .on_any_type()
            }
            Self::Script(script) => changes(script.edition.feature(), Many(&script.keys))
                .growing_if(script.effect >= Effect::Grows)
                .in_role(if script.effect == Effect::Reads { Role::Other } else { Role::MayAppend })
                .reading(Reads::Unknown)
                .returning(Returns::Script(script))
                .returning_data()
                .visiting(Visits::Script(script))
                .on_any_type()
                .routed(Routing::KeysTogether)
                .with_list(script),
            Self::Void | Self::Misplaced => changes(Feature::Streams, Keys::None),
            Self::Damaged => changes(Feature::WriteOffs, Keys::None),
        }
    }
}
