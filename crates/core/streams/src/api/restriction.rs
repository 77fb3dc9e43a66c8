//! What a command may still add while a node is short of memory. The leader decides that, and writes it to
//! the log beside the command, so every replica refuses the same.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;

/// The leader's limits for one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restriction {
    /// The voter with the least room, which a refusal names.
    pub node: NodeId,
    /// The keys that the command may neither create nor add data to.
    pub closed_keys: BTreeSet<Bytes>,
    pub admits_groups: bool,
    pub admits_consumers: bool,
    /// Whether the command may add request ids to streams that remember more ids than they guarantee.
    pub admits_surplus_ids: bool,
    /// Whether the outcomes of jobs may grow. If not, each new one replaces the oldest of its group, and no value is saved.
    pub admits_outcomes: bool,
    /// Whether groups may read the keys of all their unfinished jobs. If not, they read only those that they need for their
    /// next deliveries.
    pub admits_look_ahead: bool,
    /// The limits on the command's group reads, by stream. Reads of other streams are not limited.
    pub intakes: BTreeMap<Bytes, Intake>,
}

/// How many more entries the reads of a command may make pending, and how many they may block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intake {
    pub pending: u64,
    pub blocked: u64,
}

impl Intake {
    pub const UNLIMITED: Self = Self { pending: u64::MAX, blocked: u64::MAX };
}

impl Restriction {
    /// The restriction that allows everything.
    pub fn none(node: NodeId) -> Self {
        Self {
            node,
            closed_keys: BTreeSet::new(),
            admits_groups: true,
            admits_consumers: true,
            admits_surplus_ids: true,
            admits_outcomes: true,
            admits_look_ahead: true,
            intakes: BTreeMap::new(),
        }
    }

    pub(crate) fn intake_of(&self, key: &[u8]) -> Intake {
        self.intakes.get(key).copied().unwrap_or(Intake::UNLIMITED)
    }
}
