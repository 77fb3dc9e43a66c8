//! The rows of the commands on keys of any type.

use base::Feature;

use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, Reach, Role, Routing, changes, grows};
use crate::api::command::{Command, KeyCommand};
use crate::api::named_keys::Keys::{Many, One, Two};

impl KeyCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        let row = match self {
            Self::Delete { keys } => changes(Feature::Streams, Many(keys))
                .routed(Routing::ByKey(|keys| Command::Key(Self::Delete { keys })))
                .working(Work::Keys(keys))
                .visiting(Visits::OwnKeys),
            Self::Expire { key, time, .. } => {
                changes(Feature::Streams, One(key)).visiting(Visits::OwnKeysIfPast(time))
            }
            Self::Persist { key } => changes(Feature::Streams, One(key)).keeping_entries(),
            Self::Rename { key, to, .. } => changes(Feature::Streams, Two(key, to))
                .in_role(Role::MayAppend)
                .creating(to)
                .routed(Routing::KeysTogether)
                .returning(Returns::WholeKey(key))
                .visiting(Visits::Key(to)),
            Self::Copy { key, to, .. } => grows(Feature::Streams, Two(key, to))
                .in_role(Role::MayAppend)
                .creating(to)
                .routed(Routing::KeysTogether)
                .reading(Reads::AllBlocks)
                .adding(Adds::Copy { key, to })
                .returning(Returns::WholeKey(key))
                .visiting(Visits::OwnKeys),
            // Its parts decide what else it needs.
            Self::Restore { piece, .. } => grows(Feature::Restore, One(&piece.key))
                .in_role(Role::MayAppend)
                .creating(&piece.key)
                .reaching(Reach::Piece(piece))
                .with_list(piece)
                .adding(Adds::Piece(piece)),
            Self::Watch { keys } => changes(Feature::Streams, Many(keys)),
        };
        row.on_any_type()
    }
}
