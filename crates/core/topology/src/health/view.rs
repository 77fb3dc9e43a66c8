//! The questions that a node's view of health answers: who reaches whom, and who should lead.

use std::collections::{BTreeMap, BTreeSet};

use base::{NodeId, ShardId, majority_of};

use super::vitals::{DiskFault, LinkFault, Service, Vitals};
use crate::Nodes;

/// The vitals of this node, and of the peers of which it has heard lately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    pub me: NodeId,
    pub members: Nodes,
    pub vitals: BTreeMap<NodeId, Vitals>,
}

/// How well a voter would lead a shard. A greater value is clearly better, and the first field counts most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fitness {
    pub can_lead: bool,
    /// How many members of healthy majorities this voter reaches. Those members are promised service.
    pub healthy_reached: usize,
    pub is_fast: bool,
    pub members_reached: usize,
}

impl Health {
    /// What is wrong with a link, according to either end.
    pub fn link_fault(&self, one: NodeId, other: NodeId) -> Option<LinkFault> {
        let seen = |by, of| self.vitals.get(&by)?.links.get(&of).copied();
        if one == other {
            None
        } else if self.is_heard_of(one) || self.is_heard_of(other) {
            seen(one, other).max(seen(other, one))
        } else {
            // Before format 15, no peer sends vitals. It then seems to reach exactly what this node does.
            seen(self.me, one).or(seen(self.me, other)).map(|_| LinkFault::Silent)
        }
    }

    pub fn reaches(&self, one: NodeId, other: NodeId) -> bool {
        self.link_fault(one, other).is_none()
    }

    /// Whether a node's vitals arrive, perhaps through another node.
    pub fn is_heard_of(&self, node: NodeId) -> bool {
        self.vitals.contains_key(&node)
    }

    pub fn disk_fault(&self, node: NodeId) -> Option<DiskFault> {
        self.vitals.get(&node)?.disk
    }

    /// See [`Vitals::is_slow`].
    pub fn is_slow(&self, node: NodeId) -> bool {
        self.vitals.get(&node).is_some_and(|it| it.is_slow)
    }

    /// See [`Vitals::is_resting`].
    pub fn is_resting(&self, node: NodeId) -> bool {
        self.vitals.get(&node).is_some_and(|it| it.is_resting)
    }

    /// See [`Service::ServesLess`].
    pub fn serves_less(&self, node: NodeId) -> bool {
        self.vitals.get(&node).is_some_and(|it| it.service == Service::ServesLess)
    }

    /// The shards for which this node's requests get no reply.
    pub fn unserved(&self) -> &BTreeSet<ShardId> {
        static NONE: BTreeSet<ShardId> = BTreeSet::new();
        self.vitals.get(&self.me).map_or(&NONE, |it| &it.unserved)
    }

    /// Whether a leader could get log entries onto the disks of a majority.
    fn can_commit(&self, leader: NodeId, voters: &[NodeId]) -> bool {
        let syncs = |it: &&NodeId| self.reaches(leader, **it) && self.disk_fault(**it).is_none();
        voters.iter().filter(syncs).count() >= majority_of(voters.len())
    }

    /// Whether this node's requests to a leader would be answered. One whose disk hangs can't save its
    /// successor's term, and so may go on calling itself the leader.
    pub fn is_served_by(&self, leader: NodeId, voters: &[NodeId]) -> bool {
        self.reaches(self.me, leader) && self.can_lead(leader, voters)
    }

    pub fn can_lead(&self, node: NodeId, voters: &[NodeId]) -> bool {
        self.disk_fault(node).is_none() && self.can_commit(node, voters)
    }

    /// Whether this node should leave an election to the others: it could not lead, and they don't need it.
    pub fn should_abstain(&self, voters: &[NodeId]) -> bool {
        !self.can_lead(self.me, voters) && !self.in_healthy_majorities(voters).is_empty()
    }

    /// Returns the function that rates each node as the leader of these voters.
    pub fn fitness<'a>(&'a self, voters: &'a [NodeId]) -> impl Fn(NodeId) -> Fitness + 'a {
        let healthy = self.in_healthy_majorities(voters);
        move |node| {
            let reached =
                |nodes: &Nodes| nodes.iter().filter(|it| self.reaches(node, **it)).count();
            Fitness {
                can_lead: self.can_lead(node, voters),
                healthy_reached: reached(&healthy),
                is_fast: !self.is_slow(node),
                members_reached: reached(&self.members),
            }
        }
    }

    /// The voters that would lead clearly better than this node, and that can be told to.
    pub fn healthier_voters(&self, voters: &[NodeId]) -> Vec<NodeId> {
        let fitness = self.fitness(voters);
        let own = fitness(self.me);
        let is_healthier = |voter: &NodeId| {
            // If leading is what makes a node slow, the leadership must not go round for ever.
            let to_beat = Fitness { is_fast: own.is_fast || self.is_resting(*voter), ..own };
            let theirs = fitness(*voter);
            theirs.can_lead
                && theirs > to_beat
                && self.link_fault(self.me, *voter) != Some(LinkFault::Silent)
        };
        voters.iter().copied().filter(is_healthier).collect()
    }

    /// The voters that belong to a majority of healthy voters which all reach each other.
    fn in_healthy_majorities(&self, voters: &[NodeId]) -> Nodes {
        let mut healthy = voters.to_vec();
        healthy.retain(|it| self.disk_fault(*it).is_none() && !self.is_slow(*it));
        let size = majority_of(voters.len());
        healthy.iter().copied().filter(|it| self.is_in_clique(*it, &healthy, size)).collect()
    }

    /// Whether there are `size` nodes that all reach each other: `node`, and some of `others`. A shard has at
    /// most nine voters, so trying all choices is cheap.
    fn is_in_clique(&self, node: NodeId, others: &[NodeId], size: usize) -> bool {
        let mut reached = others.to_vec();
        reached.retain(|it| *it != node && self.reaches(node, *it));
        size <= 1
            || (0..reached.len()).any(|at| self.is_in_clique(reached[at], &reached[at..], size - 1))
    }
}
