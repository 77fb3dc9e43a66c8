//! Which gateway sent a command, and whether the command is to be applied.

use base::{Incarnation, NodeId};

use super::reply::{EntryRef, Reply};

/// The first sequence number that an incarnation of a gateway uses in a shard.
pub const SEQUENCE_FIRST: u64 = 1;

/// The gateway that proposed a command: one incarnation of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    pub node: NodeId,
    /// Set for a standing read (a read that waits at the leader), which is numbered separately from the
    /// gateway's other commands.
    pub read_session: Option<ReadSession>,
    pub incarnation: Incarnation,
}

/// An additional series of sequence numbers of a node, used by one standing read at a time. A standing
/// read may wait at the leader indefinitely, so in the gateway's main series it would hold up all later
/// commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadSession(pub u16);

/// Names the main session of a gateway, or one of its read sessions, in all incarnations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    pub node: NodeId,
    pub read_session: Option<ReadSession>,
}

impl Origin {
    /// The session that assigns sequence numbers to this origin's commands.
    pub fn session(&self) -> SessionId {
        SessionId { node: self.node, read_session: self.read_session }
    }
}

/// Whether a command is to be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admit {
    /// The command is next in sequence: apply it, then pass its reply to
    /// [`State::keep`](crate::State::keep).
    Apply,
    /// The command was applied before, with this reply.
    Duplicate(Reply<EntryRef>),
    /// The command must not be applied.
    Refused(NotAdmitted),
}

/// Why a command must not be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotAdmitted {
    /// The command was applied and its reply is no longer kept, or an older incarnation of the gateway
    /// sent the command.
    Stale,
    /// A command with an earlier sequence number is missing.
    Gap,
    /// Too many replies are kept for the command's gateway. The sequence number remains unused.
    TooMany,
}
