//! Faults of the network.

use std::time::Duration;

use base::{Entropy, NodeId};

use super::{Faults, Kind, Recovery, down_time};
use crate::cluster::Cluster;
use crate::cluster::network::Refusal;

impl Faults {
    fn partition(&mut self, cluster: &mut Cluster, side: &[NodeId]) {
        cluster.trace.fault(format!("{side:?} are isolated from the others"));
        let rest = cluster.all().into_iter().filter(|id| !side.contains(id));
        let both = rest
            .flat_map(|there| side.iter().flat_map(move |here| [(*here, there), (there, *here)]));
        self.block(cluster, both.collect());
    }

    pub(super) fn break_network(&mut self, cluster: &mut Cluster, kind: Kind, one: NodeId) {
        let others: Vec<NodeId> = cluster.all().into_iter().filter(|id| *id != one).collect();
        let Some(other) = cluster.one_of(&others) else { return };
        match kind {
            Kind::Isolate => {
                cluster.trace.fault(format!("{one} is isolated from the others"));
                let both = others.iter().flat_map(|other| [(one, *other), (*other, one)]);
                self.block(cluster, both.collect());
            }
            Kind::Partition => {
                // `one` and `other` are always on different sides.
                let draw =
                    |id: &NodeId| *id == one || *id != other && cluster.entropy.below(2) == 0;
                let side: Vec<NodeId> = cluster.all().into_iter().filter(draw).collect();
                self.partition(cluster, &side);
            }
            Kind::IsolateZone => self.partition(cluster, &cluster.zone_with(one)),
            Kind::OneWay => {
                cluster.trace.fault(format!("{other} doesn't receive messages of {one}"));
                self.block(cluster, vec![(one, other)]);
            }
            Kind::Proxy => self.refuse(cluster, one, Refusal::Incoming),
            Kind::Reject => self.refuse(cluster, one, Refusal::All),
            Kind::CutClients => {
                let count = cluster.process(one).cut_clients();
                cluster.trace.fault(format!("{count} client connections of {one} are cut"));
            }
            Kind::CutTransfer if cluster.entropy.below(2) == 0 => {
                let nth = 1 + cluster.entropy.below(30);
                cluster
                    .trace
                    .fault(format!("message {nth} of a snapshot is lost with its connection"));
                cluster.net.cut_transfer(nth);
            }
            Kind::CutTransfer => {
                cluster.trace.fault(format!("the connections of {one} are cut repeatedly"));
                self.cut_again(cluster, one, 12);
            }
            Kind::SlowLink => {
                let by = cluster.below(300);
                cluster.trace.fault(format!("messages of {one} are delayed by {by:?}"));
                cluster.net.slow_down(one, by);
                self.schedule(cluster.below(15_000), Recovery::FastLink(one));
            }
            Kind::Reorder => {
                let most = Duration::from_millis(20) + cluster.below(150);
                cluster.trace.fault(format!("messages take up to {most:?} and may be reordered"));
                cluster.net.set_delay((Duration::ZERO, most));
                self.schedule(cluster.below(10_000), Recovery::InOrder);
            }
            Kind::Cut => {
                cluster.trace.fault(format!("the connection between {one} and {other} is cut"));
                cluster.net.cut(one, other);
            }
            _ => unreachable!("{kind:?} isn't a fault of the network"),
        }
    }

    /// Blocks messages on these links (from, to) for a while.
    fn block(&mut self, cluster: &Cluster, pairs: Vec<(NodeId, NodeId)>) {
        pairs.iter().for_each(|(from, to)| cluster.net.block(*from, *to));
        self.schedule(cluster.below(8_000), Recovery::Heal(self.numbered + 1));
        self.blocked_links.insert(self.numbered, pairs);
    }

    fn refuse(&mut self, cluster: &Cluster, one: NodeId, refusal: Refusal) {
        cluster.trace.fault(format!("connections of {one} are refused: {refusal:?}"));
        cluster.net.refuse(one, refusal);
        self.schedule(down_time(cluster), Recovery::Admit(one));
    }

    pub(super) fn cut_again(&mut self, cluster: &Cluster, one: NodeId, times: u32) {
        for other in cluster.all().into_iter().filter(|id| *id != one) {
            cluster.net.cut(one, other);
        }
        if times > 0 {
            let after = Duration::from_millis(100) + cluster.below(300);
            self.schedule(after, Recovery::CutAgain(one, times - 1));
        }
    }
}
