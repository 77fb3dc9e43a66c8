//! An operator who adds, drains, moves and removes nodes without regard to faults, and without
//! waiting for replies. Machines come and go when any node shows that the change was committed.

use base::{Entropy, NodeId};
use futures::FutureExt;
use shard_api::{ClusterView, MemberChange, Members, NodeState};

use super::{Faults, Kind, Recovery};
use crate::cluster::{Cluster, is_gone, member, own_state};

/// More nodes only make the simulation slow.
const NODES_MAX: usize = 7;

impl Faults {
    /// Whether a running node is past its joining, so that it must not lose its data unnoticed.
    pub(super) fn has_joined(&self, cluster: &Cluster, one: NodeId) -> bool {
        !self.is_joining(one) && own_state(cluster, one).is_some_and(|state| !state.is_new())
    }

    pub(super) fn change_members(&self, cluster: &Cluster, kind: Kind, one: NodeId) {
        let Some(process) = cluster.one_of(&cluster.up()).map(|id| cluster.process(id)) else {
            return;
        };
        let node = NodeId(process.node.outline().node_id_next);
        let add = |replaces| MemberChange::Add { node, addresses: member(node).into(), replaces };
        let change = match kind {
            Kind::AddNode | Kind::MoveNode if cluster.all().len() >= NODES_MAX => return,
            Kind::AddNode => add(None),
            _ if !self.has_joined(cluster, one) => return,
            Kind::MoveNode => add(Some(one)),
            Kind::RemoveNode => MemberChange::Remove(one),
            _ if own_state(cluster, one) == Some(NodeState::Draining) => MemberChange::Undrain(one),
            _ => MemberChange::Drain(one),
        };
        cluster.trace.fault(format!("{} is asked for {change:?}", process.id));
        let node = process.node;
        tokio::spawn(process.gate.run(async move { drop(node.change_members(change).await) }));
    }

    pub(super) fn follow_members(&mut self, cluster: &mut Cluster) {
        let statuses: Vec<_> = cluster.processes().map(|process| process.node.outline()).collect();
        for id in statuses
            .iter()
            .flat_map(|it| &it.peers)
            .filter(|it| it.state == NodeState::Added)
            .map(|it| it.node)
        {
            if !cluster.has_had(id) {
                cluster.add(id);
                self.schedule(cluster.below(3_000), Recovery::Start(id));
            }
        }
        self.damaged.retain(|id| {
            self.lost.contains(id) || !statuses.iter().any(|status| is_gone(status, *id))
        });
        for id in cluster.all() {
            let has_stopped = self
                .process(cluster, id)
                .is_some_and(|it| it.node.removed().now_or_never().is_some());
            if has_stopped {
                cluster.kill(id);
            }
            if statuses.iter().any(|status| is_gone(status, id)) {
                cluster.trace.note(format!("{id} is removed"));
                cluster.kill(id);
                cluster.remove(id);
                [&mut self.lost, &mut self.damaged, &mut self.emptied]
                    .into_iter()
                    .for_each(|all| all.retain(|it| *it != id));
                if cluster.entropy.below(2) == 0 {
                    self.schedule(cluster.below(10_000), Recovery::StartReplaced(id));
                }
            }
        }
    }
}
