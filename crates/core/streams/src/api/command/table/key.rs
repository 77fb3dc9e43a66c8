//! The rows of the commands on keys of any type.

use base::Feature;

use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Reach, Role, Routing, changes, grows};
use crate::api::command::{Command, KeyCommand};
use crate::api::named_keys::Keys::{Many, One, Two};

impl KeyCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        let row = match self {
            Self::Delete { keys } => changes(Feature::Released, Many(keys))
                .costing(Returns::Little, Adds::Nothing, Visits::OwnKeys)
                .routed(Routing::ByKey(|keys| Command::Key(Self::Delete { keys })))
                .working(Work::Keys(keys)),
            Self::Expire { key, time, .. } => changes(Feature::Released, One(key)).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::OwnKeysIfPast(time),
            ),
            Self::Persist { key } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .keeping_entries(),
            Self::Rename { key, to, .. } => changes(Feature::Released, Two(key, to))
                .costing(Returns::WholeKey(key), Adds::Nothing, Visits::Key(to))
                .in_role(Role::MayAppend)
                .creating(to)
                .reading(Reads::Renamed)
                .routed(Routing::KeysTogether),
            Self::Copy { key, to, .. } => grows(Feature::Released, Two(key, to))
                .costing(Returns::WholeKey(key), Adds::Copy { key, to }, Visits::OwnKeys)
                .in_role(Role::MayAppend)
                .creating(to)
                .routed(Routing::KeysTogether)
                .reading(Reads::AllBlocks),
            // Its parts decide what else it needs.
            Self::Restore { piece, .. } => grows(Feature::Released, One(&piece.key))
                .costing(Returns::Little, Adds::Piece(piece), Visits::Nothing)
                .in_role(Role::MayAppend)
                .creating(&piece.key)
                .reaching(Reach::Piece(piece))
                .with_list(piece),
            Self::Watch { keys } => changes(Feature::Released, Many(keys)).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
        };
        row.on_any_type()
    }
}
