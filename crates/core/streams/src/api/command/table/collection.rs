//! The rows of the commands on hashes, sets, sorted sets and lists.

use base::Feature;

use crate::api::command::CollectionCommand;
use crate::api::command::costs::{Adds, CallSteps, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Routing, changes, grows};
use crate::api::named_keys::Keys::{One, Two};

impl CollectionCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        let returns = Returns::Elements(self);
        let row = match self {
            Self::Change { key, change } => {
                let adds =
                    if change.adds() { Adds::Elements(key, self) } else { Adds::Removal(self) };
                changes(Feature::Released, One(key))
                    .costing(returns, adds, Visits::Nothing)
                    .growing_if(change.adds())
                    .with_list(change)
            }
            Self::MoveItem(it) => grows(Feature::Released, Two(&it.source, &it.target))
                .costing(returns, Adds::MovedElements(self), Visits::Nothing)
                .routed(Routing::KeysTogether),
            Self::StoreRange(it) => grows(Feature::Released, Two(&it.target, &it.source))
                .costing(returns, Adds::Elements(&it.target, self), Visits::Nothing)
                .routed(Routing::KeysTogether)
                .with_list(&it.range),
        };
        row.on_any_type()
            .keeping_entries()
            .working(Work::Elements(self))
            .in_scripts(CallSteps::Elements(self))
    }

    /// Whether the command reads elements, so that its reply or its search may be long.
    pub(crate) fn returns_elements(&self) -> bool {
        match self {
            Self::Change { change, .. } => change.reads_elements(),
            Self::MoveItem(_) => true,
            Self::StoreRange(_) => false,
        }
    }

    /// Whether the command may take elements out of a collection.
    pub(crate) fn removes_elements(&self) -> bool {
        match self {
            Self::Change { change, .. } => !change.adds(),
            Self::MoveItem(_) | Self::StoreRange(_) => true,
        }
    }
}
