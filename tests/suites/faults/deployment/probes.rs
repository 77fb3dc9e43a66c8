//! What supervisors ask a node: whether it lives, serves, and may be stopped. And the memory that it
//! takes in a container.

use std::process::Output;

use anyhow::ensure;
use tests::client::http_get;
use tests::cluster::{Cluster, Environment, Node, Options, run};
use tests::machine::proxy::Rule;
use tests::skips::skip;
use tests::timeouts::HANG_LIMIT;
use tests::wait::{until, until_true};

fn health(node: &Node, args: &[&str]) -> Output {
    run(&[&["health", "--http", &node.http()], args].concat()).unwrap()
}

#[track_caller]
fn wait_for(node: &Node, check: &str) {
    let output = health(node, &["--check", check, "--wait", "5m"]);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[track_caller]
fn wait_refusal(node: &Node, path: &str, words: &str) {
    let refuses = || {
        http_get(&node.http(), path).is_ok_and(|(code, text)| code == 503 && text.contains(words))
    };
    until_true(&format!("{path} says: {words}"), HANG_LIMIT, refuses).unwrap();
}

#[test]
fn a_node_may_stop_only_while_the_others_are_a_majority_that_has_caught_up() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    wait_for(&cluster.nodes[0], "stop");
    cluster.nodes[2].stop().unwrap();
    wait_refusal(
        &cluster.nodes[0],
        "/readyz/stop",
        "would have no majority: node 3 is not connected",
    );
    let refused = health(&cluster.nodes[0], &["--check", "stop", "--wait", "300ms"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("not safe to stop"));

    // One log entry each, so that the node is far behind.
    let mut client = cluster.client(0);
    (0..300).for_each(|_| drop(client.ask("XADD orders * item 7")));
    cluster.nodes[2].start().unwrap();
    wait_for(&cluster.nodes[2], "node");
    let (_, metrics) = http_get(&cluster.nodes[2].http(), "/metrics").unwrap();
    let applied =
        metrics.lines().find_map(|it| it.strip_prefix("weir_shard_applied_index{shard=\"0\"} "));
    assert!(applied.unwrap().parse::<u64>().unwrap() > 300 - 64, "{applied:?}");
    wait_for(&cluster.nodes[0], "stop");

    cluster.nodes[1].freeze();
    wait_refusal(&cluster.nodes[0], "/readyz/stop", "node 2");
    cluster.nodes[1].thaw();
}

/// Only the higher id dials. Node 2 is as if back at a new address, whose name node 3 can't resolve yet.
#[test]
fn a_node_may_not_stop_while_the_others_do_not_reach_each_other() {
    let (mut cluster, proxies) = Cluster::prepare_proxied(&Options::one_shard()).unwrap();
    cluster.start_all().unwrap();
    wait_for(&cluster.nodes[0], "stop");
    proxies[1].set(Rule { shut: true, ..Rule::default() });
    wait_refusal(&cluster.nodes[0], "/readyz/stop", "does not reach node");
    proxies[1].set(Rule::default());
    wait_for(&cluster.nodes[0], "stop");
}

#[test]
fn a_shard_without_a_leader_leaves_nodes_in_service_and_a_lost_majority_does_not() {
    let options = Options { nodes: 5, forming: 5, shards: 2, ..Options::default() };
    let mut cluster = Cluster::start(&options).unwrap();
    // All nodes vote in a shard that has just formed.
    let [first, second, last] = until("shard 0 to have its three replicas", HANG_LIMIT, || {
        let status = cluster.status()?;
        let shard = status["shards"].as_array().unwrap().iter().find(|it| it["shard"] == "0");
        let is_settled = status["shards"].to_string().matches("\"moving_to\":[]").count() == 3;
        ensure!(is_settled, "{status}");
        Ok(serde_json::from_value::<[usize; 3]>(shard.unwrap()["voters"].clone())?.map(|id| id - 1))
    })
    .unwrap();
    cluster.nodes[first].kill();
    cluster.nodes[second].kill();
    // It starts without ever hearing from a leader of the shard.
    cluster.nodes[last].kill();
    cluster.nodes[last].start().unwrap();
    let running = || (0..5).filter(|it| ![first, second].contains(it));
    for node in running().map(|it| &cluster.nodes[it]) {
        wait_refusal(node, "/readyz", "no leader: shard 0");
        wait_for(node, "node");
    }

    let third = running().find(|it| *it != last).unwrap();
    cluster.nodes[third].kill();
    wait_refusal(&cluster.nodes[last], "/readyz/node", "no majority of the nodes");
    assert_eq!(http_get(&cluster.nodes[last].http(), "/healthz").unwrap().0, 200);
}

#[test]
#[ignore = "needs root"]
fn memory_follows_the_limit_of_a_container_unless_it_is_set_and_fits() {
    let may_mount = std::process::Command::new("unshare").args(["--mount", "true"]).output();
    if !may_mount.is_ok_and(|it| it.status.success()) {
        return skip("a container's memory limit: mount namespaces need root");
    }
    // Only this node sees the files: a limit of 1 GiB, in both versions of control groups.
    let script = "mount -t tmpfs none /sys/fs/cgroup && mkdir /sys/fs/cgroup/memory && \
        echo 1073741824 | tee /sys/fs/cgroup/memory.max >/sys/fs/cgroup/memory/memory.limit_in_bytes \
        && exec \"$0\" \"$@\"";
    let limited = |_, _| {
        let wrapper = ["unshare", "--mount", "sh", "-c", script].map(str::to_owned).into();
        Ok(Environment { wrapper, ..Environment::default() })
    };
    for (lines, mib) in [
        ("", 512),
        ("[limits]\nmemory = \"400MiB\"\n", 400),
        ("[limits]\nmemory = \"1GiB\"\n", 512),
    ] {
        let mut cluster = Cluster::prepare_with(&Options::one_node().with(lines), limited).unwrap();
        cluster.start_all().unwrap();
        cluster.wait_ready(HANG_LIMIT).unwrap();
        let info = cluster.client(0).text("INFO memory");
        assert!(info.contains(&format!("maxmemory:{}", mib << 20)), "{info}");
    }
}
