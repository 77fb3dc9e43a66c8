//! Which gateway sent a command, and whether the command is to be applied.

use base::{Incarnation, NodeId};

use super::reply::{EntryRef, Reply};

/// The first sequence number that an incarnation of a gateway uses in a shard.
pub const SEQUENCE_FIRST: u64 = 1;

/// The gateway that proposed a command: one incarnation of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    pub node: NodeId,
    /// Set for a standing read, which is numbered apart from the gateway's other commands.
    pub seat: Option<Seat>,
    pub incarnation: Incarnation,
}

/// A further sequence of numbers of a node, for one standing read at a time. Such a read may wait at
/// the leader for any time, and would hold up all later numbers of the gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seat(pub u16);

/// Names the session of a gateway or of one of its seats, in all incarnations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionId {
    pub node: NodeId,
    pub seat: Option<Seat>,
}

impl Origin {
    /// The session that numbers its commands.
    pub fn session(&self) -> SessionId {
        SessionId { node: self.node, seat: self.seat }
    }
}

/// Whether a command is to be applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Admit {
    /// It is next in sequence: apply it, then pass its reply to
    /// [`State::keep`](crate::State::keep).
    Apply,
    /// It was applied before, with this reply.
    Duplicate(Reply<EntryRef>),
    /// It must not be applied.
    Refused(NotAdmitted),
}

/// Why a command must not be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotAdmitted {
    /// It was applied and its reply is no longer kept, or an older incarnation of the gateway sent
    /// it.
    Stale,
    /// A command before it is missing.
    Gap,
    /// Too many replies are kept for its gateway. The sequence number remains unused.
    TooMany,
}
