//! What clients learn about replicas and nodes: `WAIT`, the lag of groups, memory; and `SHUTDOWN`.

mod problems;

use std::time::Duration;

use anyhow::anyhow;
use tests::client::http_get;
use tests::cluster::{Cluster, Node, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

#[test]
fn wait_counts_the_followers_that_have_synced_a_write_also_when_one_is_missing() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    for index in 0..3 {
        let mut client = cluster.client(index);
        client.ask("XADD s * f v");
        assert_eq!(client.text("WAIT 2 0"), ":2");
        assert_eq!(client.text("WAITAOF 1 2 0"), "*2[:1, :2]");
    }
    let lost = (cluster.leader_of_most().unwrap() + 1) % 3;
    cluster.nodes[lost].kill();
    let mut client = cluster.client((lost + 1) % 3);
    wait::until("a write without the lost node", HANG_LIMIT, || {
        match client.text("XADD s * f v") {
            error if error.starts_with('-') => Err(anyhow!(error)),
            _ => Ok(()),
        }
    })
    .unwrap();
    assert_eq!(client.text("WAIT 1 0"), ":1");
    let began = wait::now();
    assert_eq!(client.text("WAIT 2 300"), ":1", "the lost node can't have the write");
    assert!(wait::now() - began >= Duration::from_millis(300), "there was no wait for it");
    cluster.nodes[lost].start().unwrap();
    assert_eq!(client.text("WAIT 2 0"), ":2", "it counts once it has everything");
}

/// Otherwise a group that was read through two nodes would be counted twice, and one that nobody reads not at all.
#[test]
fn only_the_leader_reports_the_lag_of_a_group() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    ["XGROUP CREATE s unread 0 MKSTREAM", "XADD s * f v", "XADD s * f v"]
        .iter()
        .for_each(|line| drop(client.ask(line)));
    let line = "weir_group_lag_entries{stream=\"s\",group=\"unread\"} 2\n";
    let reports =
        |node: &Node| http_get(&node.http(), "/metrics").is_ok_and(|(_, page)| page.contains(line));
    let reporter = |cluster: &Cluster, before: Option<usize>| {
        wait::until("one node to report the lag", HANG_LIMIT, || {
            let reporters: Vec<usize> =
                (0..3).filter(|index| reports(&cluster.nodes[*index])).collect();
            match reporters[..] {
                [node] if Some(node) != before => Ok(node),
                _ => Err(anyhow!("reported by {reporters:?}")),
            }
        })
    };
    let leader = reporter(&cluster, None).unwrap();
    cluster.nodes[leader].kill();
    reporter(&cluster, Some(leader)).unwrap();
}

#[test]
fn an_idle_node_uses_little_of_its_memory() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XADD s * f v");
    let info = client.ask("INFO memory");
    let number = |name: &str| {
        let line = info.as_text().unwrap().lines().find_map(|it| it.strip_prefix(name));
        line.unwrap().parse::<u64>().unwrap()
    };
    assert!(number("used_memory:") * 50 < number("maxmemory:"), "{info}");
}

#[test]
fn shutdown_stops_a_node_with_exit_code_0() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XADD s 5-1 f v");
    // The reply is the end of the connection.
    assert!(client.call(&["SHUTDOWN", "NOSAVE"]).is_err());
    assert_eq!(cluster.nodes[0].wait_end(HANG_LIMIT).unwrap(), Some(0));
}
