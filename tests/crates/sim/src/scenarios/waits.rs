//! Blocked readers while leaders are lost, isolated, or step down: no wake-up is lost.

use std::future::poll_fn;
use std::time::Duration;

use base::{EntryId, NodeId};
use shard_api::problem::ProblemKind;
use shard_api::{ClusterView, Shards, Subscription, Wait};
use streams::command::{Command, KeyCommand, ReadLimits};
use streams::query::{After, Query};
use tokio::time::{sleep, timeout};

use super::load::key;
use super::{append, scenario, scenario_with};
use crate::cluster::Cluster;
use crate::options::Options;

/// Longest time from the reply to an append until the last reader is woken, even if a leader is
/// lost.
const WOKEN_WITHIN: Duration = Duration::from_secs(6);

/// Blocks two readers at each of these nodes, for entries of the first key after an id.
fn block_readers(cluster: &Cluster, on: &[NodeId], after: EntryId) -> Vec<Subscription> {
    block_with(Wait::for_hint, cluster, on, after)
}

fn block_with(
    wait: fn(Query) -> Wait,
    cluster: &Cluster,
    on: &[NodeId],
    after: EntryId,
) -> Vec<Subscription> {
    let block = |id: &NodeId| {
        let node = cluster.node(*id);
        let streams = vec![(key(0), After::Id(after))];
        let query = Query::Read { count: 1, limits: ReadLimits::default(), streams };
        node.notify_when(node.shard_of(&key(0)), wait(query))
    };
    on.iter().flat_map(|id| [id, id]).map(block).collect()
}

async fn all_woken(cluster: &Cluster, readers: Vec<Subscription>) {
    for mut reader in readers {
        let woken = timeout(WOKEN_WITHIN, poll_fn(|context| reader.poll_woken(context))).await;
        assert!(woken.is_ok(), "seed {}: a reader was not woken", cluster.seed());
    }
}

/// Appends to the first key through a node.
async fn append_first(cluster: &Cluster, on: NodeId) -> EntryId {
    append(&cluster.node(on), key(0), "v").await
}

/// The node that leads the shard of the first key.
fn first_leader(cluster: &Cluster) -> NodeId {
    cluster.leader(cluster.node(NodeId(1)).shard_of(&key(0)))
}

/// Blocks readers at all nodes of `on`, runs `event`, and checks that the next append wakes all
/// readers.
async fn woken_after(cluster: &mut Cluster, on: &[NodeId], event: impl AsyncFnOnce(&mut Cluster)) {
    let last = append_first(cluster, on[0]).await;
    let readers = block_readers(cluster, on, last);
    // Long enough for the leader, if there is one, to hear of the readers.
    sleep(Duration::from_millis(200)).await;
    event(cluster).await;
    append_first(cluster, on[0]).await;
    all_woken(cluster, readers).await;
}

#[test]
fn an_append_wakes_readers_at_every_node() {
    scenario(async |cluster| {
        let all = cluster.all();
        woken_after(cluster, &all, async |_| {}).await;
        // An existing entry wakes a reader at once.
        let readers = block_readers(cluster, &all, EntryId::MIN);
        all_woken(cluster, readers).await;
    });
}

#[test]
fn the_removal_of_a_stream_wakes_only_the_readers_that_wait_for_it() {
    scenario(async |cluster| {
        let leader = first_leader(cluster);
        let node = cluster.node(leader);
        let shard = node.shard_of(&key(0));
        let last = append_first(cluster, leader).await;
        // A reader waits at its node's own replica only after that replica has answered a read.
        node.read(shard, Query::LastIds { keys: vec![key(0)] }).await.unwrap();
        let waiting_for_removal = block_with(Wait::for_hint_or_removal, cluster, &[leader], last);
        let mut readers = block_readers(cluster, &[leader], last);
        node.write(shard, Command::Key(KeyCommand::Delete { keys: vec![key(0)] })).await.unwrap();
        all_woken(cluster, waiting_for_removal).await;
        let woken = timeout(WOKEN_WITHIN, poll_fn(|context| readers[0].poll_woken(context))).await;
        assert!(woken.is_err(), "seed {}: {woken:?}", cluster.seed());
        append_first(cluster, leader).await;
        all_woken(cluster, readers).await;
    });
}

#[test]
fn readers_are_woken_after_their_leader_is_lost() {
    scenario(async |cluster| {
        let leader = first_leader(cluster);
        let living = cluster.all_but(leader);
        woken_after(cluster, &living, async |cluster| cluster.crash(leader)).await;
        cluster.start(leader).await.unwrap();
        cluster.ready().await;
        cluster.agree().await;
    });
}

#[test]
fn readers_are_woken_after_their_leader_steps_down() {
    scenario(async |cluster| {
        let all = cluster.all();
        for _ in 0..3 {
            let leader = first_leader(cluster);
            woken_after(cluster, &all, async |cluster| cluster.hand_over(leader).await).await;
        }
    });
}

#[test]
fn readers_at_an_isolated_node_are_woken_when_it_is_reconnected() {
    scenario(async |cluster| {
        let leader = first_leader(cluster);
        let isolated = cluster.other(leader);
        let isolate = async |cluster: &mut Cluster| {
            cluster.net.isolate(isolated);
            append_first(cluster, leader).await;
            sleep(Duration::from_secs(2)).await;
            cluster.net.heal();
        };
        woken_after(cluster, &[leader, isolated], isolate).await;
    });
}

#[test]
fn readers_at_an_isolated_leader_are_woken_by_the_next_leader() {
    scenario(async |cluster| {
        let leader = first_leader(cluster);
        let mut on = cluster.all_but(leader);
        on.push(leader);
        let isolate = async |cluster: &mut Cluster| {
            cluster.net.isolate(leader);
            sleep(Duration::from_secs(3)).await;
            cluster.net.heal();
        };
        woken_after(cluster, &on, isolate).await;
    });
}

/// The node hears nothing of the new leader, and doesn't campaign, so its replica goes on naming the former one.
#[test]
fn a_node_that_reaches_only_a_former_leader_ends_its_blocked_reads() {
    let five_nodes = |options: &mut Options| {
        options.nodes = 5;
        options.replicas = 5;
        options.shards = 1;
    };
    scenario_with(five_nodes, async |cluster| {
        let former = first_leader(cluster);
        let lonely = cluster.other(former);
        let mut reader = cluster.connect(lonely).without_timeout();
        for peer in cluster.all().into_iter().filter(|it| ![former, lonely].contains(it)) {
            cluster.net.block(lonely, peer);
            cluster.net.block(peer, lonely);
        }
        cluster.slow_down(former);

        let request = [vec!["XREAD", "BLOCK", "0", "STREAMS", "s", "0"]];
        let ended = timeout(Duration::from_secs(30), reader.send(&request)).await;
        assert_ne!(first_leader(cluster), former);
        assert!(ended.is_ok(), "seed {}: the reader is left waiting", cluster.seed());
        assert!(!cluster.node(lonely).outline().is_in_service);
        let problems = cluster.node(lonely).diagnosis().problems;
        assert!(problems.iter().any(|it| it.kind == ProblemKind::Unreachable), "{problems:?}");
    });
}
