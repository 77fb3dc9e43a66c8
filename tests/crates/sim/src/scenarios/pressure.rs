//! A node whose store accepts no writes: its dirty data stays bounded, and nobody campaigns.

use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::{ClusterView, NodeStatus};
use tokio::time::{Instant, sleep};

use super::load::{KEYS, Load, key};
use super::scenario_with;
use crate::cluster::Cluster;
use crate::options::Options;

/// Memory of a node in bytes. The node accepts no entries while more than a quarter of it is dirty.
const MEMORY: u64 = 2 << 20;
const BOUND: usize = 512 << 10;

/// Most bytes that may become dirty above the bound, from entries that were in transit.
const SLACK: usize = 256 << 10;

/// Time after which balancing moves no more leadership.
const BALANCED: Duration = Duration::from_secs(15);

impl Cluster {
    fn applied(&self, on: NodeId) -> u64 {
        self.node(on).outline().shards.iter().map(|shard| shard.applied_index).sum()
    }

    /// Leader and term of each shard, as far as each node knows.
    fn leaderships(&self) -> Vec<Vec<(Option<NodeId>, u64)>> {
        let leaderships = |status: NodeStatus| {
            status.shards.iter().map(|shard| (shard.leader, shard.term)).collect()
        };
        self.processes().map(|process| leaderships(process.node.outline())).collect()
    }

    /// Moves all leaderships away from a node.
    async fn unburden(&self, id: NodeId) {
        let leads = |cluster: &Self| {
            let mut shards = cluster.processes().flat_map(|process| process.node.outline().shards);
            shards.any(|shard| shard.leader == Some(id))
        };
        if leads(self) {
            self.hand_over(id).await;
        }
        self.until("led by other nodes", Duration::from_secs(5), |cluster| !leads(cluster)).await;
    }

    fn hold_checkpoints(&self, on: &[NodeId], hold: bool) {
        on.iter().for_each(|id| self.node(*id).hold_checkpoints(hold));
    }

    async fn until_full(&self, all: &[NodeId]) {
        let full = |cluster: &Self| all.iter().all(|id| cluster.node(*id).dirty_bytes() > BOUND);
        self.until("full", Duration::from_secs(8), full).await;
    }

    /// Starts clients that write to one shard only, through its leader.
    fn load_shard(&self, shard: ShardId, seconds: u64) -> Load {
        let leader = self.leader(shard);
        let is_of_shard = |number: &u64| self.node(leader).shard_of(&key(*number)) == shard;
        let number = (0..KEYS).find(is_of_shard).unwrap();
        let values = |place: u64| (1..).map(move |turn| (place * 1_000_000 + turn) * KEYS + number);
        self.start_clients((0..4).map(|place| (leader, values(place))), seconds)
    }
}

fn little_memory(options: &mut Options) {
    options.memory_bytes = MEMORY;
    options.padding_max = 4000;
}

#[test]
fn a_follower_whose_store_is_behind_accepts_no_entries_and_nobody_campaigns() {
    scenario_with(little_memory, async |cluster| {
        sleep(BALANCED).await;
        let slow = cluster.one_of(&cluster.all()).unwrap();
        cluster.unburden(slow).await;
        let seed = cluster.seed();
        let before = cluster.leaderships();
        let others = cluster.all_but(slow);
        cluster.hold_checkpoints(&[slow], true);
        let load = cluster.load(&others, 8);
        cluster.until_full(&[slow]).await;
        sleep(Duration::from_secs(1)).await;
        let stood_at = cluster.applied(slow);
        // Longer than the leaders' timeout for replies to appends.
        let end = Instant::now() + Duration::from_secs(18);
        while Instant::now() < end {
            let dirty = cluster.node(slow).dirty_bytes();
            assert!(dirty < BOUND + SLACK, "seed {seed}: {dirty} bytes are dirty");
            assert_eq!(cluster.leaderships(), before, "seed {seed}");
            sleep(Duration::from_millis(100)).await;
        }
        let writes = load.end().await;
        assert_eq!(cluster.applied(slow), stood_at, "seed {seed}");
        assert!(cluster.applied(others[0]) > stood_at + 100, "seed {seed}");
        cluster.hold_checkpoints(&[slow], false);
        writes.without_errors(cluster);
        cluster.settle(&writes).await;
    });
}

#[test]
fn followers_that_accept_no_entries_are_not_asked_to_lead() {
    scenario_with(little_memory, async |cluster| {
        sleep(BALANCED).await;
        let slow = cluster.all_but(cluster.leader(ShardId(0)));
        cluster.hold_checkpoints(&slow, true);
        let load = cluster.load_shard(ShardId(0), 8);
        cluster.until_full(&slow).await;
        let before = cluster.leaderships();
        let writes = load.end().await;
        assert_eq!(cluster.leaderships(), before, "seed {}", cluster.seed());
        cluster.hold_checkpoints(&slow, false);
        cluster.settle(&writes).await;
    });
}

/// The stores of the other nodes work, so writes continue once one of these nodes leads.
#[test]
fn a_leader_whose_store_is_stalled_hands_over_and_writes_continue() {
    scenario_with(little_memory, async |cluster| {
        sleep(BALANCED).await;
        let shard = ShardId(0);
        let stalled = cluster.leader(shard);
        let others = cluster.all_but(stalled);
        cluster.hold_checkpoints(&[stalled], true);
        let load = cluster.load_shard(shard, 40);
        cluster.until_full(&[stalled]).await;
        let moved = |cluster: &Cluster| others.contains(&cluster.leader(shard));
        cluster.until("led by another node", Duration::from_secs(25), moved).await;
        let stood_at = cluster.applied(others[0]);
        let continues = |cluster: &Cluster| cluster.applied(others[0]) > stood_at + 100;
        cluster.until("written to", Duration::from_secs(10), continues).await;
        let dirty = cluster.node(stalled).dirty_bytes();
        assert!(dirty < BOUND + SLACK, "seed {}: {dirty} bytes are dirty", cluster.seed());
        let writes = load.end().await;
        cluster.hold_checkpoints(&[stalled], false);
        cluster.settle(&writes).await;
    });
}

#[test]
fn longer_election_timeouts_give_a_stalled_leader_more_time() {
    let change = |options: &mut Options| {
        little_memory(options);
        options.patient_nodes = options.nodes;
    };
    scenario_with(change, async |cluster| {
        sleep(BALANCED).await;
        let shard = ShardId(0);
        let stalled = cluster.leader(shard);
        cluster.hold_checkpoints(&[stalled], true);
        let load = cluster.load_shard(shard, 40);
        cluster.until_full(&[stalled]).await;
        let began = Instant::now();
        let moved = |cluster: &Cluster| cluster.known_leader(shard).is_some_and(|it| it != stalled);
        cluster.until("led by another node", Duration::from_secs(55), moved).await;
        // By default a commit may stall for 5 s, and the store for 15 s.
        assert!(began.elapsed() > Duration::from_secs(40), "{:?}", began.elapsed());
        cluster.hold_checkpoints(&[stalled], false);
        let writes = load.end().await;
        cluster.settle(&writes).await;
    });
}
