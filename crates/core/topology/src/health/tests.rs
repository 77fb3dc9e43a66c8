//! The view of health, for clusters of observers with faults in their samples.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{NodeId, ShardId, TimeoutScale};

use super::*;

const SHARD: ShardId = ShardId(0);

/// Observers that exchange encoded bulletins. Node 1 leads everything, unless a test's fault says otherwise.
struct Cluster {
    nodes: Vec<NodeId>,
    observers: BTreeMap<NodeId, Observer>,
    shedding: BTreeMap<NodeId, Shedding>,
    samples_count: u64,
}

impl Cluster {
    fn new(count: u64) -> Self {
        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let observers =
            nodes.iter().map(|id| (*id, Observer::new(*id, TimeoutScale::ONE))).collect();
        Self { nodes, observers, shedding: BTreeMap::new(), samples_count: 0 }
    }

    /// `fault` changes the sample of a healthy node.
    fn run(&mut self, samples_count: u32, fault: impl Fn(u64, &mut Sample)) {
        for _ in 0..samples_count {
            self.samples_count += 1;
            for node in self.nodes.clone() {
                let mut sample = self.healthy_sample(node);
                fault(node.0, &mut sample);
                self.shedding.insert(node, self.observers.get_mut(&node).unwrap().observe(&sample));
            }
        }
    }

    fn healthy_sample(&self, node: NodeId) -> Sample {
        let link = |peer: &Observer| LinkSample {
            received: Some([self.samples_count; 2]),
            bulletin: Bulletin::decode(&peer.bulletin_for(node).encode()),
            has_large_beat: false,
        };
        let shard =
            |shard| ShardSample { shard, leader: Some(NodeId(1)), voters: self.nodes.clone() };
        let peers = self.observers.iter().filter(|(id, _)| **id != node);
        Sample {
            links: peers.map(|(id, peer)| (*id, Some(link(peer)))).collect(),
            journal: Some(self.samples_count),
            shards: [SHARD, ShardId(9), ShardId::META].map(shard).into(),
            is_in_service: true,
            ..Sample::default()
        }
    }

    fn health(&self, node: u64) -> &Health {
        self.observers[&NodeId(node)].health()
    }

    fn healthier_than(&self, node: u64) -> Vec<u64> {
        self.health(node).healthier_voters(&self.nodes).iter().map(|it| it.0).collect()
    }

    /// The nodes that shed clients, and those that are unready.
    fn out_of_service(&self) -> [Vec<u64>; 2] {
        let shedding = self.nodes.iter().filter(|it| !self.shedding[it].is_empty());
        let unready = self.nodes.iter().filter(|it| self.health(it.0).serves_less(**it));
        [shedding.map(|it| it.0).collect(), unready.map(|it| it.0).collect()]
    }
}

fn cut(links: &[(u64, u64)]) -> impl Fn(u64, &mut Sample) {
    move |node, sample| {
        for (peer, link) in &mut sample.links {
            link.take_if(|_| links.contains(&(node, peer.0)) || links.contains(&(peer.0, node)));
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn whichever_links_of_five_nodes_are_cut_the_leader_ends_up_reaching_every_healthy_majority() {
    let pairs: Vec<(u64, u64)> =
        (1..=5).flat_map(|one| (1..one).map(move |other| (one, other))).collect();
    for choice in 0..1 << pairs.len() {
        let links: Vec<_> =
            (0..pairs.len()).filter(|at| choice & (1 << at) != 0).map(|at| pairs[at]).collect();
        let reaches = |one: u64, other: u64| !links.contains(&(one.max(other), one.min(other)));
        let in_majority = |node: &u64| {
            pairs.iter().any(|&(a, b)| {
                ![a, b].contains(node) && reaches(a, b) && reaches(a, *node) && reaches(b, *node)
            })
        };
        let healthy: Vec<u64> = (1..=5).filter(in_majority).collect();
        let mut cluster = Cluster::new(5);
        cluster.run(3, cut(&links));

        let leaders = std::iter::successors(Some(1), |it| cluster.healthier_than(*it).pop());
        let leaders: Vec<u64> = leaders.take(6).collect();
        assert!(leaders.len() <= 4, "without {links:?}: {leaders:?}");
        let reached = healthy.iter().filter(|it| reaches(leaders[leaders.len() - 1], **it)).count();
        // Voters that don't hear the leader at all elect another.
        assert!(reached == healthy.len() || reached == 0, "without {links:?}: {leaders:?}");
    }
}

#[test]
fn a_fault_that_all_nodes_share_moves_no_leader_and_sheds_nobody() {
    let faults: [fn(u64, &mut Sample); 4] = [
        |_, sample| sample.journal = Some(0),
        |node, sample| sample.wait = Duration::from_millis(400 / node),
        |_, sample| sample.shards[0].leader = None,
        |_, sample| sample.lacks_users = true,
    ];
    for fault in faults {
        let mut cluster = Cluster::new(3);
        cluster.run(40, fault);
        assert_eq!(cluster.healthier_than(1), []);
        for _ in 0..20 {
            assert_eq!(cluster.out_of_service(), [[], []]);
            cluster.run(1, |_, _| {});
        }
    }
}

#[test]
fn a_node_is_slow_only_if_its_waits_last_and_its_own_work_does_not_explain_them() {
    for (samples_count, used_ms, is_resting, healthier) in
        [(9, 20, false, &[2, 3][..]), (4, 20, false, &[]), (9, 400, false, &[]), (9, 20, true, &[])]
    {
        let mut cluster = Cluster::new(3);
        cluster.run(samples_count, |node, sample| {
            sample.wait = Duration::from_millis(if node == 1 { 100 } else { 2 });
            sample.used = Duration::from_millis(used_ms);
            sample.is_resting = is_resting;
        });
        assert_eq!(cluster.healthier_than(1), healthier);
    }
}

#[test]
fn a_disk_that_hangs_is_known_to_all_and_one_sync_does_not_clear_it() {
    let mut cluster = Cluster::new(3);
    cluster.run(5, |node, sample| sample.journal = (node == 1).then_some(0));
    cluster.run(4, |_, _| {});
    assert_eq!(cluster.health(3).disk_fault(NodeId(1)), Some(DiskFault::Journal));
    assert_eq!(cluster.healthier_than(1), [2, 3]);
    assert!(cluster.health(1).should_abstain(&cluster.nodes));
    cluster.run(4, |_, _| {});
    assert_eq!(cluster.healthier_than(1), []);
}

#[test]
fn a_node_that_still_follows_a_replaced_leader_with_a_hung_disk_sheds_its_clients() {
    let mut cluster = Cluster::new(5);
    cluster.run(20, |node, sample| {
        sample.journal = (node == 1).then_some(0);
        sample.shards[0].leader = Some(NodeId(if matches!(node, 1 | 5) { 1 } else { 2 }));
    });
    assert_eq!(cluster.out_of_service(), [[1, 5], [1, 5]]);
}

#[test]
fn a_stalled_link_is_trusted_again_only_after_a_large_beat() {
    let mut cluster = Cluster::new(3);
    let mut fault_after = |change: fn(&mut LinkSample)| {
        cluster.run(8, |node, sample| {
            if node == 2 {
                change(sample.links.get_mut(&NodeId(1)).unwrap().as_mut().unwrap());
            }
        });
        cluster.health(3).link_fault(NodeId(1), NodeId(2))
    };
    assert_eq!(fault_after(|link| link.received = Some([0, 0])), Some(LinkFault::Silent));
    assert_eq!(fault_after(|_| {}), None);
    assert_eq!(
        fault_after(|link| link.received.as_mut().unwrap()[1] = 0),
        Some(LinkFault::Stalled)
    );
    assert_eq!(fault_after(|_| {}), Some(LinkFault::Stalled));
    assert_eq!(fault_after(|link| link.has_large_beat = true), None);
}

#[test]
fn a_node_is_unready_only_if_a_peer_serves_all_that_it_serves_and_more() {
    let mut cluster = Cluster::new(3);
    cluster.run(9, cut(&[(1, 2)]));
    assert_eq!(cluster.out_of_service(), [[], []], "a transfer comes first");
    cluster.run(1, cut(&[(1, 2)]));
    assert_eq!(cluster.out_of_service(), [[2], [2]]);
    cluster.run(20, |node, sample| sample.shards[usize::from(node == 1)].leader = None);
    assert_eq!(cluster.out_of_service(), [vec![1, 2, 3], vec![]]);
}

#[test]
fn a_node_that_is_cut_off_sheds_its_clients_and_moves_no_leader_of_the_others() {
    for has_bulletins in [true, false] {
        let mut cluster = Cluster::new(3);
        cluster.run(1, |_, _| {});
        cluster.run(20, |node, sample| {
            cut(&[(3, 1), (3, 2)])(node, sample);
            for link in sample.links.values_mut().flatten() {
                link.bulletin.take_if(|_| !has_bulletins);
            }
        });
        assert_eq!(cluster.healthier_than(1), []);
        assert_eq!(cluster.out_of_service()[0], [3]);
        assert!(cluster.shedding[&NodeId(3)].served_elsewhere.is_empty());
    }
}

#[test]
fn each_episode_lengthens_the_back_off_until_the_node_has_long_been_healthy() {
    let mut back_off = BackOff::default();
    let mut episode = |healthy_count| {
        for _ in 0..healthy_count {
            back_off.due(&BTreeSet::new());
        }
        let waited = (1..).find(|_| !back_off.due(&[SHARD].into()).is_empty());
        let rested =
            (1..).find(|_| back_off.due(&BTreeSet::new()).is_empty() && !back_off.is_resting());
        (waited.unwrap(), (SAMPLE_EVERY * rested.unwrap()).as_secs() / 60)
    };
    let episodes = [0, 0, 0, 0, 0, 0, 100_000].map(&mut episode);
    assert_eq!(episodes, [(4, 1), (5, 4), (6, 16), (7, 64), (7, 256), (7, 256), (4, 1)]);
}
