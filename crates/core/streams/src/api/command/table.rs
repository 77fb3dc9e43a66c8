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
            Self::String(command) => {
                let returns =
                    if command.returns_value() { Returns::Strings } else { Returns::Little };
                let adds =
                    if command.needs_disk_space() { Adds::Strings(command) } else { Adds::Nothing };
                changes(Feature::Released, Keys::OfStrings(command))
                    .costing(returns, adds, Visits::Nothing)
                    .growing_if(command.needs_disk_space())
                    .in_scripts(CallSteps::Strings(command))
                    .keeping_entries()
                    .on_any_type()
                    .routed(Routing::KeysTogether)
            }
            // Its steps decide what else it needs, adds and costs.
            Self::Transaction(transaction) => {
                changes(Feature::Released, Keys::OfTransaction(transaction))
                    .costing(Returns::Steps(&transaction.steps), Adds::Nothing, Visits::Nothing)
                    .reading(Reads::Steps(&transaction.steps))
                    .on_any_type()
            }
            // Each of its calls is checked for what it adds.
            Self::Script(script) => changes(script.edition.feature(), Many(&script.keys))
                .costing(Returns::Script(script), Adds::Nothing, Visits::Script(script))
                .growing_if(script.effect >= Effect::Grows)
                .in_role(if script.effect == Effect::Reads { Role::Other } else { Role::MayAppend })
                .reading(Reads::Unknown)
                .on_any_type()
                .routed(Routing::KeysTogether)
                .with_list(script),
            Self::Void | Self::Misplaced => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
            Self::Damaged => changes(Feature::Released, Keys::None).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
        }
    }
}
