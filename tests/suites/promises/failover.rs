//! Clients of living nodes while other nodes are killed, restarted in turn, or replaced: they see a delay, and no errors,
//! no lost entries and no duplicates.

use std::time::Duration;

use tests::cluster::{Cluster, Options, run};
use tests::timeouts::HANG_LIMIT;
use tests::writers::{self, Plan, Writers};
use tests::{test_size, timeouts};

/// The nodes' default request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts two writers for each of these nodes.
fn write(cluster: &Cluster, nodes: &[usize]) -> Writers {
    let addresses = nodes.iter().map(|index| cluster.nodes[*index].resp()).collect();
    Writers::start(&Plan { addresses, writers: 2 * nodes.len(), ..Plan::default() })
}

fn go_on(writers: &Writers) {
    writers.wait_more(test_size::of(100, 1_000), HANG_LIMIT).unwrap();
}

/// Every acknowledged append must be stored once on every node. In a strict run, all must have succeeded in less than
/// `slowest`.
fn check(cluster: &mut Cluster, writers: Writers, slowest: Duration) {
    go_on(&writers);
    let ops = writers.finish_and_check(cluster, HANG_LIMIT).unwrap();
    writers::check_no_errors(&ops).unwrap();
    let took = ops.iter().map(|op| op.ret - op.call).max().unwrap();
    assert!(took < timeouts::bound(slowest), "the slowest append took {took:?}");
}

#[test]
fn a_killed_leader_is_only_a_delay_for_clients_of_the_other_nodes() {
    let mut cluster = Cluster::start(&Options::default().with_configured_elections()).unwrap();
    let victim = cluster.leader_of_most().unwrap();
    let writers = write(&cluster, &[(victim + 1) % 3, (victim + 2) % 3]);
    go_on(&writers);
    cluster.nodes[victim].kill();
    go_on(&writers);
    cluster.wait_ready(HANG_LIMIT).unwrap();
    cluster.start_all().unwrap();
    check(&mut cluster, writers, REQUEST_TIMEOUT);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_rolling_restart_shows_no_client_an_error() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let writers = write(&cluster, &[0, 1, 2]);
    for index in 0..3 {
        go_on(&writers);
        cluster.restart(index).unwrap();
    }
    check(&mut cluster, writers, Duration::from_secs(60));
}

#[test]
fn nodes_that_stop_together_do_not_transfer_leaderships_to_each_other() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    cluster.stop().unwrap();
    for node in &cluster.nodes {
        let text = node.log_text();
        assert!(text.contains("stopping"), "{}", node.log_end());
        assert!(!text.contains("could not be handed over"), "{}", node.log_end());
    }
}

#[test]
fn a_lost_node_is_replaced_while_writes_go_on() {
    let mut cluster = Cluster::start(&Options { nodes: 4, ..Options::default() }).unwrap();
    let writers = write(&cluster, &[0, 1]);
    go_on(&writers);
    cluster.nodes[2].kill();
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.nodes[3].start().unwrap();
    let file = cluster.nodes[3].file.to_str().unwrap().to_owned();
    let node = cluster.nodes[0].grpc();
    let output = run(&["node", "replace", "3", "--config", &file, "--node", &node]).unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    cluster.wait_ready(HANG_LIMIT).unwrap();
    let status = cluster.status().unwrap();
    for shard in status["shards"].as_array().unwrap() {
        assert_eq!(shard["voters"], serde_json::json!([1, 2, 4]), "{shard}");
    }
    // Only the members are left, whose state the check compares.
    cluster.nodes.remove(2);
    check(&mut cluster, writers, REQUEST_TIMEOUT);
}
