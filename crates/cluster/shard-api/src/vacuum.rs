//! How far the nodes are with a vacuum, which removes all freed bytes from their files.

use std::fmt;

use base::NodeId;

/// Names one vacuum of the whole cluster. The operator's program chooses it at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VacuumId(pub u64);

/// The stages of a node, in their order. Only one node at a time is between `Waiting` and `Done`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum VacuumStage {
    /// The node doesn't answer. After a restart it begins anew.
    Away,
    /// The node gives up this vacuum.
    Failed,
    Preparing,
    /// The node waits for its turn. It returns here if it receives data from a peer afterwards.
    Waiting,
    Blocks,
    Archive,
    Store,
    Journal,
    Done,
}

impl VacuumStage {
    /// Their positions are part of the protocol between nodes.
    pub const ALL: [Self; 9] = [
        Self::Away,
        Self::Failed,
        Self::Preparing,
        Self::Waiting,
        Self::Blocks,
        Self::Archive,
        Self::Store,
        Self::Journal,
        Self::Done,
    ];
}

/// The progress of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVacuum {
    pub node: NodeId,
    pub stage: VacuumStage,
    /// What the stage has written, or in `Archive` and `Store` what it has yet to write.
    pub bytes: u64,
    /// Why the node is away or has failed, or what it waits for.
    pub cause: Option<String>,
}

impl NodeVacuum {
    pub fn at(node: NodeId, stage: VacuumStage) -> Self {
        Self { node, stage, bytes: 0, cause: None }
    }

    #[must_use]
    pub fn because(self, cause: impl fmt::Display) -> Self {
        Self { cause: Some(cause.to_string()), ..self }
    }
}
