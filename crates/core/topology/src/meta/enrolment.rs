//! Classifies a node that starts without data, and lets a member that has lost its data replace itself
//! under a new id. A node that is configured by name is recognised by its peer address, so the meta
//! group's state stores no names.

use base::NodeId;

use super::refusal::Refusal;
use super::{Meta, NodeState};

/// How the cluster classifies a node without data, judging by the node's address for peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// No member has the node's address, so the node is new. It would get this id if it joined.
    New(NodeId),
    /// The node was already admitted under this id, and has never voted.
    Admitted(NodeId),
    /// The node was the member with this id, and has lost its data.
    Emptied(NodeId),
    /// The node was the member with this id, which is being removed and is still handing over its
    /// replicas.
    Leaving(NodeId),
}

impl Meta {
    /// Classifies a node without data whose address for peers is `peer`.
    pub fn arrival_at(&self, peer: &str) -> Arrival {
        let there = self.nodes.iter().filter(|(_, node)| node.addresses.peer == peer);
        let mut arrivals = there.filter_map(|(id, node)| match node.state {
            NodeState::Added | NodeState::Joining { .. } => Some(Arrival::Admitted(*id)),
            NodeState::Active | NodeState::Draining => Some(Arrival::Emptied(*id)),
            NodeState::Removing { .. } => Some(Arrival::Leaving(*id)),
            NodeState::Leaving { .. } | NodeState::Gone => None,
        });
        arrivals.next_back().unwrap_or(Arrival::New(self.node_next()))
    }

    /// Declares a member lost, and gives its place and its addresses to a new id.
    pub(super) fn renew(&mut self, lost: NodeId) -> Result<(), Refusal> {
        let node = self.nodes.get(&lost).ok_or(Refusal::NoNode(lost))?;
        match node.state {
            NodeState::Active | NodeState::Draining => {}
            NodeState::Leaving { .. } | NodeState::Gone => return Ok(()),
            NodeState::Added | NodeState::Joining { .. } => return Err(Refusal::NotJoined(lost)),
            NodeState::Removing { .. } => return Err(Refusal::Removed(lost)),
        }
        // A replacement whose new node is lost would never end, so it does not count.
        if self.replacements().any(|(_, new)| new != lost) {
            return Err(Refusal::OtherReplacement);
        }
        let new = self.add(lost, node.addresses.clone());
        self.hand_on(lost, new);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use base::Format;

    use super::super::{Addresses, FORMAT_SETTING, MetaCommand, MetaReply};
    use super::*;
    use crate::MemberChange::{self, Gone, Joined, Move, Moved, Remove, Renew};

    /// Five members, at the addresses `1` to `5`.
    fn formed() -> Meta {
        let mut meta = Meta::default();
        let values = [(FORMAT_SETTING.to_owned(), Format::NEWEST.number().into())].into();
        meta.apply(MetaCommand::Configure { values });
        let at = |id: u64| Addresses { peer: id.to_string(), ..Addresses::default() };
        let nodes = (1..=5).map(|id| (NodeId(id), at(id))).collect();
        meta.apply(MetaCommand::Form { shards: 1, nodes });
        meta
    }

    fn is_done(meta: &mut Meta, change: MemberChange) -> bool {
        meta.apply(MetaCommand::Members(change)) == MetaReply::Done
    }

    /// Moves every shard to the nodes that stay, and lets the others go.
    fn settle(meta: &mut Meta) {
        let wanted = meta.nodes_that(NodeState::stays);
        for (shard, placement) in meta.placements().clone() {
            let revision = placement.revision;
            assert!(is_done(meta, Move { shard, revision, wanted: wanted.clone() }));
            assert!(is_done(meta, Moved { shard, revision: revision + 1, since: (1, 1) }));
        }
        for node in meta.nodes_that(|state| !state.stays()) {
            assert!(is_done(meta, Gone(node)));
        }
    }

    #[test]
    fn an_emptied_node_gets_one_new_id_however_often_it_asks() {
        let mut meta = formed();
        assert_eq!(meta.arrival_at("2"), Arrival::Emptied(NodeId(2)));
        for _ in 0..2 {
            assert!(is_done(&mut meta, Renew(NodeId(2))));
            assert_eq!(meta.arrival_at("2"), Arrival::Admitted(NodeId(6)));
            assert_eq!(meta.arrival_at("other"), Arrival::New(NodeId(7)));
        }
    }

    #[test]
    fn a_second_emptied_node_waits_until_the_first_is_replaced() {
        let mut meta = formed();
        assert!(is_done(&mut meta, Renew(NodeId(2))));
        assert!(!is_done(&mut meta, Renew(NodeId(3))));
        assert!(is_done(&mut meta, Joined(NodeId(6))));
        assert!(!is_done(&mut meta, Renew(NodeId(3))));
        settle(&mut meta);
        assert!(is_done(&mut meta, Renew(NodeId(3))));
        assert_eq!(meta.arrival_at("3"), Arrival::Admitted(NodeId(7)));
    }

    #[test]
    fn a_node_that_is_emptied_again_during_its_replacement_does_not_wait_for_itself() {
        let mut meta = formed();
        assert!(is_done(&mut meta, Renew(NodeId(2))));
        assert!(is_done(&mut meta, Joined(NodeId(6))));
        assert_eq!(meta.arrival_at("2"), Arrival::Emptied(NodeId(6)));
        assert!(is_done(&mut meta, Renew(NodeId(6))));
        assert!(meta.replacements().all(|(_, new)| new == NodeId(7)));
    }

    #[test]
    fn the_address_of_a_removed_node_comes_back_under_a_new_id_once_that_node_is_gone() {
        let mut meta = formed();
        assert!(is_done(&mut meta, MemberChange::Replicas(3)));
        assert!(is_done(&mut meta, Remove(NodeId(5))));
        assert_eq!(meta.arrival_at("5"), Arrival::Leaving(NodeId(5)));
        assert!(!is_done(&mut meta, Renew(NodeId(5))));
        settle(&mut meta);
        assert_eq!(meta.arrival_at("5"), Arrival::New(NodeId(6)));
    }

    #[test]
    fn the_change_has_these_bytes_and_waits_for_its_format() {
        let command = MetaCommand::Members(Renew(NodeId(2)));
        assert_eq!(command.encode(), b"\x01\x14\x02\0\0\0\0\0\0\0");
        assert_eq!(MetaCommand::decode(&command.encode()), Ok(command));
    }
}
