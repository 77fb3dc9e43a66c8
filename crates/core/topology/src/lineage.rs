//! What a cluster knows of the clusters before and after it. A promotion makes a new cluster out of one
//! node of a *former* cluster, and may *fence* that one: declare it replaced, so that it accepts no more
//! writes. See `docs/internals/design/promotion.md`.
//!
//! This record, the lineage, is not part of any Raft log, because a fence must reach a node without the
//! help of a majority. Instead, nodes merge each other's lineages, in any order.

use std::collections::BTreeMap;
use std::fmt;

use base::{ClusterId, NodeId};
use borsh::{BorshDeserialize, BorshSerialize};

/// The most former clusters, and the most fences, that a lineage keeps. The oldest are forgotten.
pub(crate) const KEPT_MAX: usize = 16;

/// The random id of a fence, which `weir promote --fence` puts on a replaced cluster to stop its writes.
/// A fence is lifted by this id, so that a later promotion can fence the same cluster again, while a
/// lifted fence never returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FenceId(pub u64);

impl fmt::Display for FenceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

/// The clusters from which a cluster descends by promotions, and the fences on it: declarations by other
/// clusters that it is replaced and must accept no writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Lineage {
    /// The clusters from which this cluster descends, the oldest first.
    pub former: Vec<FormerCluster>,
    pub fences: Vec<Fence>,
}

/// A cluster that one of its nodes has left by being promoted to a new cluster.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FormerCluster {
    pub id: ClusterId,
    /// The fence that stops writes to the former cluster; `None` after a promotion without a fence, such
    /// as a disaster recovery drill.
    pub fence: Option<FenceId>,
    /// How many nodes of the former cluster had a vote, including the promoted node if it had one.
    pub voters_count: u32,
    /// The former cluster's nodes at the time of the promotion, except the promoted node.
    pub nodes: BTreeMap<NodeId, FormerNode>,
}

/// A node that stayed in the former cluster when another node was promoted to a new cluster.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FormerNode {
    /// The address at which other nodes connect to this node.
    pub peer: String,
    pub is_voter: bool,
}

/// The declaration that a cluster is replaced and must accept no more writes, as the replaced cluster
/// stores it.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Fence {
    pub id: FenceId,
    /// The cluster that is replaced.
    pub cluster: ClusterId,
    pub is_lifted: bool,
    pub successor: Successor,
}

/// The new cluster that has replaced a fenced cluster, which accepts no more writes.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Successor {
    pub cluster: ClusterId,
    /// The node that was promoted to form the new cluster. The next fields are its addresses for
    /// clients.
    pub node: NodeId,
    pub resp: String,
    pub grpc: String,
}

impl fmt::Display for Successor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, node, resp, grpc } = self;
        write!(f, "cluster {cluster}, with node {node} at {resp} (Redis) and {grpc} (gRPC)")
    }
}

impl Lineage {
    pub fn is_empty(&self) -> bool {
        self.former.is_empty() && self.fences.is_empty()
    }

    /// Drops the records that don't concern the cluster `own`: `own` listed as a former cluster, and
    /// fences on other clusters. The lineage file can have such records, because a promotion writes it
    /// before it changes the node's cluster id.
    #[must_use]
    pub fn of_cluster(mut self, own: ClusterId) -> Self {
        self.former.retain(|it| it.id != own);
        self.fences.retain(|it| it.cluster == own);
        self
    }

    /// The cluster that has replaced this cluster; `None` if every fence (write ban) on this cluster is
    /// lifted, or there is none.
    pub fn successor(&self) -> Option<&Successor> {
        self.fences.iter().rfind(|it| !it.is_lifted).map(|it| &it.successor)
    }

    /// The fence (write ban) that this cluster has put on the cluster `former`, which it has replaced.
    pub fn fence_on(&self, former: ClusterId) -> Option<FenceId> {
        self.former.iter().find(|it| it.id == former)?.fence
    }

    /// The former clusters that this cluster has fenced (banned from accepting writes), each with the id
    /// of its fence.
    pub fn fenced(&self) -> impl Iterator<Item = (ClusterId, FenceId)> {
        self.former.iter().filter_map(|it| Some((it.id, it.fence?)))
    }

    /// The ids of the fences (write bans) that were put on this cluster and have since been lifted.
    pub fn lifted(&self) -> impl Iterator<Item = FenceId> {
        self.fences.iter().filter(|it| it.is_lifted).map(|it| it.id)
    }

    /// The newest former cluster in which nodes stayed behind after a promotion. A cluster that
    /// consisted only of the promoted node is skipped, because it ended with the promotion.
    pub fn left_behind(&self) -> Option<&FormerCluster> {
        self.former.iter().rfind(|it| !it.nodes.is_empty())
    }

    /// Records that a node was promoted out of the cluster `former`, making it the newest ancestor in
    /// this lineage.
    pub fn add_former(&mut self, former: FormerCluster) {
        push_bounded(&mut self.former, former);
    }

    /// Puts a fence (write ban) on the cluster that [`Lineage::left_behind`] returns, and on the former
    /// clusters after it. Older clusters stay as they are: one of them may be the production cluster,
    /// from which this cluster was promoted only as a drill.
    pub fn fence_former(&mut self, fence: FenceId) {
        for former in self.former.iter_mut().rev() {
            former.fence = Some(fence);
            if !former.nodes.is_empty() {
                break;
            }
        }
    }

    /// Takes back the fence that [`Lineage::fence_former`] has put. Returns the cluster that it was meant for.
    /// Nodes that have learnt of the fence keep it.
    pub fn withdraw_fence(&mut self) -> Option<ClusterId> {
        let FormerCluster { id, fence: Some(fence), .. } = *self.left_behind()? else {
            return None;
        };
        self.former.iter_mut().filter(|it| it.fence == Some(fence)).for_each(|it| it.fence = None);
        Some(id)
    }

    /// Records a fence (write ban) on this cluster. If the fence is known already and was lifted, it
    /// stays lifted.
    pub fn add_fence(&mut self, fence: Fence) {
        match self.fences.iter_mut().find(|it| it.id == fence.id) {
            Some(known) => known.is_lifted |= fence.is_lifted,
            None => push_bounded(&mut self.fences, fence),
        }
    }

    /// Permanently lifts every fence (write ban) that is on this cluster now.
    pub fn lift(&mut self) {
        self.fences.iter_mut().for_each(|it| it.is_lifted = true);
    }

    /// Merges the lineage that another node of the same cluster knows into this lineage.
    pub fn merge(&mut self, other: Self) {
        // The former clusters are fixed at the promotion. Only nodes that join later lack them.
        if self.former.is_empty() {
            self.former = other.former;
        }
        other.fences.into_iter().for_each(|fence| self.add_fence(fence));
    }
}

fn push_bounded<T>(list: &mut Vec<T>, item: T) {
    if list.len() == KEPT_MAX {
        list.remove(0);
    }
    list.push(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn former(id: u128, nodes: &[u64]) -> FormerCluster {
        let node = |id: &u64| (NodeId(*id), FormerNode { peer: "a:1".to_owned(), is_voter: true });
        let nodes = nodes.iter().map(node).collect();
        FormerCluster { id: ClusterId(id), fence: None, nodes, voters_count: 3 }
    }

    fn fenced_by(id: u64) -> Lineage {
        let successor = Successor {
            cluster: ClusterId(9),
            node: NodeId(4),
            resp: "r".into(),
            grpc: "g".into(),
        };
        let fence = Fence { id: FenceId(id), cluster: ClusterId(1), successor, is_lifted: false };
        Lineage { fences: vec![fence], ..Lineage::default() }
    }

    #[test]
    fn a_lifted_fence_never_returns_and_a_new_one_holds() {
        let mut lifted = fenced_by(7);
        lifted.lift();
        let mut late = fenced_by(7);
        lifted.merge(late.clone());
        late.merge(lifted.clone());
        assert_eq!((lifted.successor(), late.successor()), (None, None));
        lifted.merge(fenced_by(8));
        assert!(lifted.successor().is_some());
    }

    #[test]
    fn fencing_a_drill_does_not_fence_the_cluster_that_it_came_from() {
        let mut lineage = Lineage::default();
        lineage.add_former(former(1, &[1, 2, 3]));
        lineage.add_former(former(2, &[5, 6]));
        lineage.add_former(former(3, &[]));
        lineage.fence_former(FenceId(7));
        assert_eq!(Vec::from_iter(lineage.fenced().map(|(cluster, _)| cluster.0)), [2, 3]);
        assert_eq!(lineage.left_behind().unwrap().id, ClusterId(2));
    }

    #[test]
    fn a_node_ignores_its_own_unfinished_promotion_and_the_fences_of_its_former_cluster() {
        let mut written = fenced_by(7);
        written.add_former(former(1, &[2]));
        assert_eq!(written.clone().of_cluster(ClusterId(1)), fenced_by(7));
        let promoted = written.of_cluster(ClusterId(2));
        assert_eq!((promoted.successor(), promoted.former.len()), (None, 1));
    }

    #[test]
    fn a_lineage_has_these_bytes_and_other_bytes_are_refused_or_encode_alike() {
        let mut lineage = fenced_by(7);
        lineage.add_former(former(2, &[3]));
        lineage.fence_former(FenceId(5));
        let bytes = lineage.encode();
        let golden = [
            "01",
            "01000000 02000000000000000000000000000000 01 0500000000000000 03000000",
            "01000000 0300000000000000 03000000613a31 01",
            "01000000 0700000000000000 01000000000000000000000000000000 00",
            "09000000000000000000000000000000 0400000000000000 0100000072 0100000067",
        ];
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, golden.concat().replace(' ', ""));
        assert_eq!(Lineage::decode(&bytes).unwrap(), lineage);
        for at in 0..bytes.len() {
            Lineage::decode(&bytes[..at]).unwrap_err();
            for value in [0, 1, 2, 0xff] {
                let mut changed = bytes.clone();
                changed[at] = value;
                if let Ok(decoded) = Lineage::decode(&changed) {
                    assert_eq!(decoded.encode(), changed);
                }
            }
        }
    }
}
