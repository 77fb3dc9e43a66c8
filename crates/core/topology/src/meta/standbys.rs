//! Which nodes are standbys (they have every shard but no vote), and the switch of roles between
//! standbys and voters. The votes then change by ordinary moves of replicas: see
//! [`plan`](mod@crate::plan).

use base::NodeId;

use super::members::Nodes;
use super::refusal::Refusal;
use super::{Addresses, Meta, NodeState};

impl Meta {
    /// Whether a node is a standby: it is meant to have a replica of every shard, and no vote. During
    /// a switch of roles it may still have votes.
    pub fn is_standby(&self, node: NodeId) -> bool {
        self.standbys.contains(&node)
    }

    /// The standbys (nodes meant to have every shard but no vote) on whose vote no Raft group counts any
    /// more.
    pub fn settled_standbys(&self) -> Nodes {
        self.standbys.iter().copied().filter(|node| !self.needs(*node)).collect()
    }

    /// The nodes that have every shard, as learners where they have no vote: the standbys that have
    /// joined and stay, and those that are [switching](Meta::switching).
    pub fn full_copies(&self) -> Nodes {
        let all = self.standbys.union(&self.switching).copied();
        all.filter(|node| self.state_of(*node) == Some(NodeState::Active)).collect()
    }

    /// The former standbys that an unfinished switch of roles is making voters. The switch's moves
    /// will need their replicas.
    pub fn switching(&self) -> &Nodes {
        &self.switching
    }

    /// The nodes that are not standbys (non-voting full copies), and whose state meets a condition.
    pub fn voters_that(&self, meet: impl Fn(NodeState) -> bool) -> Nodes {
        &self.nodes_that(meet) - &self.standbys
    }

    pub(super) fn admit_standby(
        &mut self,
        node: NodeId,
        addresses: Addresses,
    ) -> Result<(), Refusal> {
        if self.voters_that(|state| state.is_new() || state.stays()).contains(&node) {
            return Err(Refusal::IsVoter(node));
        }
        self.admit(node, addresses, None)?;
        self.standbys.insert(node);
        Ok(())
    }

    pub(super) fn switch(&mut self, voters: &Nodes) -> Result<(), Refusal> {
        if voters.is_empty() {
            return Err(Refusal::EmptyCluster);
        }
        // A successor has the role of the node whose place it takes, so neither may change it.
        if let Some(node) = self.nodes_that(|it| !it.stays() && it != NodeState::Gone).first() {
            return Err(Refusal::SwitchDuringChange(*node));
        }
        for &node in voters {
            match self.state_of(node) {
                Some(NodeState::Active) => {}
                Some(NodeState::Draining) => return Err(Refusal::Drained(node)),
                Some(_) | None => return Err(Refusal::NoNode(node)),
            }
        }
        self.switching = &self.full_copies() & voters;
        self.standbys = &self.nodes_that(NodeState::stays) - voters;
        for standby in self.standbys.clone() {
            self.set_state(standby, NodeState::Active);
        }
        Ok(())
    }
}
