//! The rows of the commands on hashes, sets, sorted sets and lists.

use base::Feature;

use crate::api::command::CollectionCommand;
use crate::api::command::costs::{Adds, CallSteps, Returns, Work};
use crate::api::command::properties::{Properties, Routing, changes, grows};
use crate::api::named_keys::Keys::{One, Two};

impl CollectionCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        let row = match self {
            Self::Change { key, change } => changes(change.feature(), One(key))
                .growing_if(change.adds())
                .adding(if change.adds() { Adds::Elements(key, self) } else { Adds::Nothing })
                .returning_data_if(change.reads_elements())
                .with_list(change),
            Self::MoveItem(it) => grows(Feature::Lists, Two(&it.source, &it.target))
                .adding(Adds::MovedElements(self))
                .returning_data()
                .routed(Routing::KeysTogether),
            Self::StoreRange(it) => grows(Feature::FifthEdition, Two(&it.target, &it.source))
                .adding(Adds::Elements(&it.target, self))
                .routed(Routing::KeysTogether)
                .with_list(&it.range),
        };
        row.on_any_type()
            .keeping_entries()
            .working(Work::Elements(self))
            .in_scripts(CallSteps::Elements(self))
            .returning(Returns::Elements(self))
    }

    /// Whether the command may take elements out of a collection.
    pub(crate) fn removes_elements(&self) -> bool {
        match self {
            Self::Change { change, .. } => !change.adds(),
            Self::MoveItem(_) | Self::StoreRange(_) => true,
        }
    }
}
