//! Votes that end a lease, between each released program and this one. One node runs the one program and two run the
//! other, so a win of the single node needs a vote of the other program.

use std::path::Path;
use std::time::Duration;

use tests::cluster::{Cluster, Node, Options, edit, weir};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{FIRST, RELEASES, SECOND, restart_as};

/// An election that takes less than half of this time has not waited for the lease.
const LEASE: Duration = Duration::from_secs(6);

/// By then, new connections count as steady, and leaders have announced how they read. No status shows either.
const ANNOUNCED_AFTER: Duration = Duration::from_secs(1);

/// The index of the node with the other program.
const SINGLE: usize = 2;

/// The data shards that a node leads.
fn led_by(cluster: &Cluster, index: usize) -> Vec<String> {
    let Ok(status) = cluster.status() else { return Vec::new() };
    let shards = status["shards"].as_array().unwrap().iter();
    let led = shards.filter(|it| it["leader"] == cluster.nodes[index].id && it["shard"] != "meta");
    led.map(|it| it["shard"].to_string()).collect()
}

/// Ends a leader, and waits until the single node has won one of its shards.
fn assert_single_wins(cluster: &mut Cluster, end: fn(&mut Node), what: &str) {
    // Successors take turns by the number of the shard, and balancing gives a node every third shard.
    let has_share = || (0..3).all(|index| led_by(cluster, index).len() == 2);
    wait::until_true("balancing", HANG_LIMIT, has_share).unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    wait::pause(ANNOUNCED_AFTER);
    let shards = led_by(cluster, 0);
    end(&mut cluster.nodes[0]);
    let has_won = || led_by(cluster, SINGLE).iter().any(|shard| shards.contains(shard));
    wait::until_true(what, LEASE / 2, has_won).unwrap();
    cluster.nodes[0].kill();
    cluster.start_all().unwrap();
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
    for release in RELEASES {
        let old = release.program();
        let assert_wins = |single: &Path, others: &Path| {
            let mut cluster = start_mixed(&old, [others, others, single]);
            let name = single.display();
            assert_single_wins(
                &mut cluster,
                |node| node.terminate(),
                &format!("a transfer to {name}"),
            );
            // Quick elections came with the third release.
            if ![FIRST, SECOND].contains(&release) {
                assert_single_wins(
                    &mut cluster,
                    Node::kill,
                    &format!("a quick election of {name}"),
                );
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(|| assert_wins(&old, &new));
            assert_wins(&new, &old);
        });
    }
}
