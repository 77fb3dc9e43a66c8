//! The commands on keys of any type.

use base::Feature;
use bytes::Bytes;

use super::costs::{Adds, Reads, Returns, Visits, Work};
use super::properties::{Properties, Reach, Routing, changes, grows};
use crate::api::command::Command;
use crate::api::key::{ExpireCondition, ExpireTime};
use crate::api::named_keys::Keys::{Many, One, Two};
use crate::api::restore::Piece;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyCommand {
    /// DEL and UNLINK. All keys belong to this shard.
    Delete { keys: Vec<Bytes> },
    /// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT.
    Expire { key: Bytes, time: ExpireTime, condition: ExpireCondition },
    /// PERSIST.
    Persist { key: Bytes },
    /// RENAME and RENAMENX. Both keys belong to this shard.
    Rename { key: Bytes, to: Bytes, only_new: bool },
    /// COPY. Both keys belong to this shard.
    Copy { key: Bytes, to: Bytes, replace: bool },
    /// Restores one piece of a key from a backup. The key appears, complete, when its last piece is
    /// applied. The reply is 1, or 0 if the key exists. `attempt` is the same for all pieces of one
    /// restore, and distinguishes them from the pieces of another restore.
    Restore { attempt: u64, piece: Piece },
    /// WATCH: returns a number for each key. A key keeps its number until the key changes.
    Watch { keys: Vec<Bytes> },
}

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
                .creating(to)
                .routed(Routing::KeysTogether)
                .returning(Returns::WholeKey(key))
                .visiting(Visits::Key(to)),
            Self::Copy { key, to, .. } => grows(Feature::Streams, Two(key, to))
                .creating(to)
                .routed(Routing::KeysTogether)
                .reading(Reads::AllBlocks)
                .adding(Adds::Copy { key, to })
                .returning(Returns::WholeKey(key))
                .visiting(Visits::OwnKeys),
            // Its parts decide what else it needs.
            Self::Restore { piece, .. } => grows(Feature::Restore, One(&piece.key))
                .creating(&piece.key)
                .reaching(Reach::Piece(piece))
                .with_list(piece)
                .adding(Adds::Piece(piece)),
            Self::Watch { keys } => changes(Feature::Streams, Many(keys)),
        };
        row.on_any_type()
    }
}
