//! The nodes' availability zones, and whether the loss of a zone would cost a group its majority. Where
//! replicas go is decided by [`plan`](mod@crate::plan).

use std::collections::BTreeMap;

use base::NodeId;

use super::refusal::Refusal;
use super::{Meta, NodeState};
use crate::zone::Zone;

impl Meta {
    /// The zone that a node has reported.
    pub fn zone_of(&self, node: NodeId) -> Option<&Zone> {
        self.zones.get(&node)
    }

    /// The zone whose nodes are preferred as leaders, if one is set.
    pub fn leader_zone(&self) -> Option<&Zone> {
        self.leader_zone.as_ref()
    }

    /// Whether a node is in the zone that is preferred for leaders. True for every node if no zone is
    /// preferred.
    pub fn is_preferred_leader(&self, node: NodeId) -> bool {
        self.leader_zone().is_none_or(|zone| self.zone_of(node) == Some(zone))
    }

    pub(super) fn set_leader_zone(&mut self, zone: Option<Zone>) -> Result<(), Refusal> {
        let zones = self.count_by_zone(&self.voters_that(NodeState::stays));
        if let Some(unknown) = zone.as_ref().filter(|it| !zones.contains_key(it)) {
            return Err(Refusal::NoZone(unknown.clone()));
        }
        self.leader_zone = zone;
        Ok(())
    }

    /// How many of these nodes each zone has. Nodes without a zone are left out.
    pub(crate) fn count_by_zone<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeId>,
    ) -> BTreeMap<&Zone, usize> {
        let mut counts = BTreeMap::new();
        for zone in nodes.into_iter().filter_map(|node| self.zone_of(*node)) {
            *counts.entry(zone).or_default() += 1;
        }
        counts
    }

    /// A zone whose loss would leave these voters without a majority, if there is one.
    pub fn indispensable_zone(&self, voters: &[NodeId]) -> Option<&Zone> {
        let mut counts = self.count_by_zone(voters).into_iter();
        counts.find(|(_, count)| count * 2 >= voters.len()).map(|(zone, _)| zone)
    }
}
