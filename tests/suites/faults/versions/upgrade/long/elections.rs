//! Votes that end a lease, between the previous release's program and this one. One node runs the one program and two run the
//! other, so a win of the single node needs a vote of the other program.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use tests::cluster::{Cluster, Options, edit, weir};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{PREVIOUS, restart_as};

/// An election that takes less than half of this time has not waited for the lease.
const LEASE: Duration = Duration::from_secs(6);

/// By then, a node that has started may vote, and leaders have announced how they read.
const SETTLED_AFTER: Duration = Duration::from_secs(7);

/// The index of the node with the other program.
const SINGLE: usize = 2;

/// The leader and the term of each data shard. The leader is 0 if there is none.
fn leaderships(cluster: &Cluster) -> Vec<(u64, u64)> {
    let status = cluster.status().unwrap();
    let shards = status["shards"].as_array().unwrap().iter().filter(|it| it["shard"] != "meta");
    shards.map(|it| ["leader", "term"].map(|name| it[name].as_u64().unwrap_or(0)).into()).collect()
}

/// Balancing gives the single node a leadership after its restart. If the voters refused it, a later election would take
/// another term.
fn assert_transfer_is_granted(cluster: &mut Cluster, name: &str) {
    let single = cluster.nodes[SINGLE].id;
    cluster.restart(SINGLE).unwrap();
    let mut terms_of_others = BTreeMap::new();
    let first_gain = || {
        for (shard, (leader, term)) in leaderships(cluster).into_iter().enumerate() {
            if leader == single
                && let Some(before) = terms_of_others.get(&shard)
            {
                return Ok(term - before);
            } else if ![0, single].contains(&leader) {
                terms_of_others.insert(shard, term);
            }
        }
        Err(anyhow!("it leads no new shard"))
    };
    assert_eq!(wait::until("balancing", HANG_LIMIT, first_gain).unwrap(), 1, "{name}");
}

/// Kills the other two nodes in turn, until the single node has won one of their shards. Each time, every shard must
/// get a new leader before the lease ends.
fn assert_quick_election_is_granted(cluster: &mut Cluster, name: &str) {
    let single = cluster.nodes[SINGLE].id;
    let leaders = |cluster: &Cluster| Vec::from_iter(leaderships(cluster).iter().map(|it| it.0));
    for index in [0, 1].repeat(4) {
        let id = cluster.nodes[index].id;
        let has_share = || leaders(cluster).iter().filter(|it| **it == id).count() >= 2;
        wait::until_true("balancing", HANG_LIMIT, has_share).unwrap();
        wait::pause(SETTLED_AFTER);
        let before = leaders(cluster);
        cluster.nodes[index].kill();
        let are_replaced = || leaders(cluster).iter().all(|it| ![0, id].contains(it));
        wait::until_true(name, LEASE / 2, are_replaced).unwrap();
        if before.into_iter().zip(leaders(cluster)).any(|it| it == (id, single)) {
            return;
        }
        cluster.start_all().unwrap();
    }
    panic!("{name} has won no quick election");
}

fn start_mixed(released: &Path, programs: [&Path; 3]) -> Cluster {
    let options = Options { shards: 6, ..Options::default() }.with_configured_elections();
    let mut cluster = Cluster::prepare(&options).unwrap();
    let raft = format!("\n[raft]\nelection_ms = [1000, {}]\n", LEASE.as_millis());
    edit(&cluster.dir().join("cluster.toml"), |text| format!("{text}{raft}")).unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.set_program(released.to_owned()));
    cluster.start_all().unwrap();
    for (index, program) in programs.into_iter().enumerate().filter(|(_, it)| *it != released) {
        restart_as(&mut cluster, index, program);
    }
    cluster
}

#[test]
#[ignore = "only in the long form"]
fn transfers_and_quick_elections_get_the_votes_of_the_other_program() {
    let new = weir().unwrap();
    let old = PREVIOUS.program();
    let assert_wins = |single: &Path, others: &Path| {
        let mut cluster = start_mixed(&old, [others, others, single]);
        let name = single.display().to_string();
        assert_transfer_is_granted(&mut cluster, &name);
        assert_quick_election_is_granted(&mut cluster, &name);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| assert_wins(&old, &new));
        assert_wins(&new, &old);
    });
}
