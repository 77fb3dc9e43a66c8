//! When a leader is replaced: at once if it is gone, after its lease if it is silent or reads under
//! that lease, and not at all if it is healthy.

use std::future::poll_fn;
use std::ops::Range;
use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{Management, Shards, Wait};
use shards::Reads;
use streams::command::ReadLimits;
use streams::query::{After, Query};
use streams::reply::Reply;
use tokio::time::{Instant, sleep, timeout};

use super::load::key;
use super::{append, options, ran_in_child, run_here, scenario_with};
use crate::cluster::Cluster;
use crate::cluster::network::Refusal;
use crate::options::Options;

const SHARD: ShardId = ShardId(0);

/// Pauses of a producer, in milliseconds. The lease lasts 800 ms from the last log entry, and
/// openraft's timer adds at least 400.
const AT_ONCE: Range<u128> = 0..130;
const AFTER_THE_LEASE: Range<u128> = 790..900;

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// One shard with a replica on each of `nodes` nodes.
fn among(nodes: u64) -> impl Fn(&mut Options) {
    move |options| {
        options.shards = 1;
        options.nodes = nodes;
        options.replicas = nodes;
    }
}

fn with_leases(options: &mut Options) {
    among(3)(options);
    options.reads = Reads::Lease;
}

impl Cluster {
    /// The highest term of [`SHARD`]: the number of its elections.
    fn term(&self) -> u64 {
        self.up().into_iter().map(|id| self.replica(id, SHARD).term).max().unwrap()
    }

    /// Loses the leader by `fault`, and checks the time until an append at a follower is
    /// acknowledged and has woken a reader at another one. Returns the number of elections.
    async fn fail_over(&mut self, expected: Range<u128>, fault: impl Fn(&mut Self, NodeId)) -> u64 {
        let leader = self.leader(SHARD);
        let followers = self.all_but(leader);
        let producer = self.node(followers[0]);
        let last = append(&producer, key(0), "before").await;
        let streams = vec![(key(0), After::Id(last))];
        let query = Query::Read { count: 1, limits: ReadLimits::default(), streams };
        let mut reader = self.node(followers[1]).notify_when(SHARD, Wait::for_hint(query));
        let term = self.term();
        let began = Instant::now();
        fault(self, leader);
        append(&producer, key(0), "after").await;
        timeout(ms(5_000), poll_fn(|context| reader.poll_woken(context))).await.unwrap();
        let took = began.elapsed().as_millis();
        assert!(expected.contains(&took), "seed {}: {took} ms, not {expected:?}", self.seed());
        self.term() - term
    }
}

fn freeze(cluster: &mut Cluster, node: NodeId) {
    cluster.process(node).gate.close();
}

#[test]
fn a_killed_leader_is_replaced_at_once_by_one_election() {
    for nodes in [3, 5] {
        scenario_with(among(nodes), async |cluster| {
            cluster.wait_for_reports().await;
            for _ in 0..test_size::of(2, 10) {
                let leader = cluster.leader(SHARD);
                assert_eq!(cluster.fail_over(AT_ONCE, Cluster::kill).await, 1);
                cluster.start(leader).await.unwrap();
                sleep(Duration::from_secs(2)).await;
            }
        });
    }
}

#[test]
fn a_new_leader_that_is_killed_is_replaced_at_once_too() {
    scenario_with(among(5), async |cluster| {
        cluster.wait_for_reports().await;
        let first = cluster.leader(SHARD);
        cluster.fail_over(AT_ONCE, Cluster::kill).await;
        cluster.remove(first);
        assert_eq!(cluster.fail_over(AT_ONCE, Cluster::kill).await, 1);
    });
}

#[test]
fn the_follower_with_the_longest_log_is_elected() {
    for behind in 0..2 {
        scenario_with(among(3), async |cluster| {
            cluster.wait_for_reports().await;
            let leader = cluster.leader(SHARD);
            let mut followers = cluster.all_but(leader);
            cluster.net.block(leader, followers.remove(behind));
            append(&cluster.node(leader), key(0), "on one follower").await;
            let term = cluster.term();
            cluster.kill(leader);
            cluster.net.heal();
            sleep(ms(130)).await;
            assert_eq!(cluster.known_leader(SHARD), Some(followers[0]));
            assert_eq!(cluster.term(), term + 1);
        });
    }
}

#[test]
fn a_frozen_or_isolated_leader_is_replaced_when_its_lease_ends() {
    let isolate = |cluster: &mut Cluster, node| cluster.net.isolate(node);
    for (nodes, fault) in [(3, freeze as fn(&mut Cluster, NodeId)), (5, freeze), (3, isolate)] {
        scenario_with(among(nodes), async |cluster| {
            cluster.wait_for_reports().await;
            assert_eq!(cluster.fail_over(AFTER_THE_LEASE, fault).await, 1);
        });
    }
}

#[test]
fn a_killed_leader_that_reads_under_its_lease_keeps_it() {
    scenario_with(with_leases, async |cluster| {
        cluster.wait_for_reports().await;
        assert_eq!(cluster.fail_over(AFTER_THE_LEASE, Cluster::kill).await, 1);
    });
}

#[test]
fn a_leader_that_is_wrongly_taken_for_gone_answers_no_stale_read() {
    for (reads, expected) in [(Reads::Quorum, AT_ONCE), (Reads::Lease, AFTER_THE_LEASE)] {
        let change = |options: &mut Options| {
            among(3)(options);
            options.reads = reads;
        };
        scenario_with(change, async |cluster| {
            cluster.wait_for_reports().await;
            let deposed = cluster.node(cluster.leader(SHARD));
            let reject = |cluster: &mut Cluster, node| cluster.net.refuse(node, Refusal::All);
            cluster.fail_over(expected.clone(), reject).await;
            let read = timeout(ms(1_000), deposed.read(SHARD, Query::Length { key: key(0) })).await;
            assert!(!matches!(read, Ok(Ok(Reply::Count(_)))), "{reads:?}: {read:?}");
        });
    }
}

#[test]
fn a_meta_leader_that_is_wrongly_taken_for_gone_serves_no_client_by_older_users() {
    scenario_with(among(3), async |cluster| {
        cluster.change_user(NodeId(1)).await.unwrap();
        sleep(Duration::from_secs(2)).await;
        let deposed = cluster.leader(ShardId::META);
        let other = cluster.other(deposed);
        cluster.net.refuse(deposed, Refusal::All);
        sleep(ms(130)).await;
        assert_ne!(cluster.replica(other, ShardId::META).elected, Some(deposed));
        assert!(cluster.node(deposed).users().is_current());
        cluster.change_user(other).await.unwrap();
        assert!(!cluster.node(deposed).users().is_current());
    });
}

/// Something that happens to a healthy leader, and passes.
#[derive(Clone, Copy, Debug)]
enum Disturbance {
    /// The link to one follower is cut every 50 ms.
    FlappingLink,
    /// All its connections are cut once.
    CutConnections,
    /// The proxy in front of it is down for 1 s.
    RestartedProxy,
    /// A proxy that all nodes share is down for 900 ms.
    RestartedSharedProxy,
    /// It stands still for this many milliseconds.
    BusyLeader(u64),
    /// All nodes stand still for 1 s, and the leader a moment longer.
    BusyMachine,
    /// A firewall resets all its connections for 300 ms.
    Firewall,
}

impl Disturbance {
    async fn happen(self, cluster: &Cluster) {
        let leader = cluster.leader(SHARD);
        let followers = cluster.all_but(leader);
        match self {
            Self::FlappingLink => {
                for _ in 0..30 {
                    cluster.net.cut(leader, followers[0]);
                    sleep(ms(50)).await;
                }
            }
            Self::CutConnections => followers.iter().for_each(|id| cluster.net.cut(leader, *id)),
            Self::RestartedProxy => refuse(cluster, &[leader], Refusal::Incoming, 1_000).await,
            Self::RestartedSharedProxy => {
                refuse(cluster, &cluster.all(), Refusal::Incoming, 900).await;
            }
            Self::BusyLeader(time_ms) => {
                cluster.process(leader).gate.close();
                sleep(ms(time_ms)).await;
                cluster.process(leader).gate.open();
            }
            Self::BusyMachine => {
                cluster.processes().for_each(|process| process.gate.close());
                sleep(ms(1_000)).await;
                followers.iter().for_each(|id| cluster.process(*id).gate.open());
                sleep(ms(50)).await;
                cluster.process(leader).gate.open();
            }
            Self::Firewall => refuse(cluster, &[leader], Refusal::All, 300).await,
        }
    }

    /// The elections that `times` such disturbances cause.
    fn elections(self, times: u64) -> u64 {
        let mut options = options(1);
        among(3)(&mut options);
        run_here(options, async |mut cluster| {
            cluster.form().await;
            cluster.wait_for_reports().await;
            // A node that led both groups would give one away for balance.
            cluster.step_down(NodeId(1), ShardId::META).await;
            sleep(ms(200)).await;
            let mut elections = 0;
            for _ in 0..times {
                // Only node 1 is dialled by both of its peers.
                while cluster.leader(SHARD) != NodeId(1) {
                    cluster.step_down(cluster.leader(SHARD), SHARD).await;
                    sleep(ms(200)).await;
                }
                let term = cluster.term();
                append(&cluster.node(NodeId(1)), key(0), "v").await;
                self.happen(&cluster).await;
                sleep(ms(1_000) + cluster.below(100)).await;
                elections += cluster.term() - term;
            }
            elections
        })
    }
}

async fn refuse(cluster: &Cluster, nodes: &[NodeId], refusal: Refusal, time_ms: u64) {
    nodes.iter().for_each(|id| cluster.net.refuse(*id, refusal));
    sleep(ms(time_ms)).await;
    nodes.iter().for_each(|id| cluster.net.admit(*id));
}

/// Prints the table of docs/internals/design/replication.md. The last two disturbances can't be told from a
/// frozen and a killed leader.
#[test]
fn needless_elections_are_only_those_that_no_follower_can_avoid() {
    if ran_in_child() {
        return;
    }
    let times = test_size::of(2, 20);
    println!("needless elections in {times} disturbances");
    for (disturbance, expected) in [
        (Disturbance::FlappingLink, 0),
        (Disturbance::CutConnections, 0),
        (Disturbance::RestartedProxy, 0),
        (Disturbance::RestartedSharedProxy, 0),
        (Disturbance::BusyLeader(700), 0),
        (Disturbance::BusyMachine, 0),
        (Disturbance::BusyLeader(1_000), times),
        (Disturbance::Firewall, times),
    ] {
        let count = disturbance.elections(times);
        println!("{:<24}{count:>4}", format!("{disturbance:?}"));
        assert_eq!(count, expected, "{disturbance:?}");
    }
}
