//! Settings of the whole cluster: any node can change them, all nodes follow, and they survive restarts.

use anyhow::anyhow;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

/// Waits until every node shows this value of a setting.
fn shown_everywhere(cluster: &Cluster, name: &str, value: &str) {
    for index in 0..cluster.nodes.len() {
        let mut client = cluster.client(index);
        let expected = format!("*2['{name}', '{value}']");
        wait::until("a setting to be shown", HANG_LIMIT, || {
            match client.text(&format!("CONFIG GET {name}")) {
                shown if shown == expected => Ok(()),
                shown => Err(anyhow!(shown)),
            }
        })
        .unwrap();
    }
}

#[test]
fn a_setting_made_at_one_node_holds_on_all_nodes_and_after_restarts() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let mut client = cluster.client(1);
    assert_eq!(client.text("CONFIG SET stream-node-max-entries 2 compat-version 7.2"), "+OK");
    // The reply means that the setting holds at this node and in every shard.
    assert_eq!(client.text("CONFIG GET compat-version"), "*2['compat-version', '7.2']");
    for key in 0..8 {
        for _ in 0..5 {
            client.ask(&format!("XADD key-{key} * f v"));
        }
        assert_eq!(client.text(&format!("XTRIM key-{key} MAXLEN ~ 0 LIMIT 3")), ":2");
    }
    shown_everywhere(&cluster, "stream-node-max-entries", "2");
    shown_everywhere(&cluster, "compat-version", "7.2");
    let leader = cluster.leader_of_most().unwrap();
    cluster.nodes[leader].kill();
    let mut client = cluster.client((leader + 1) % 3);
    assert_eq!(client.text("CONFIG SET stream-idmp-maxsize 7"), "+OK");
    assert_eq!(client.text("XTRIM key-0 MAXLEN ~ 0 LIMIT 3"), ":3");
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    cluster.stop().unwrap();
    cluster.start_all().unwrap();
    shown_everywhere(&cluster, "stream-idmp-maxsize", "7");
    shown_everywhere(&cluster, "stream-node-max-entries", "2");
    let mut client = cluster.client(0);
    assert!(client.text("XINFO STREAM key-1").starts_with("*20["));
    assert_eq!(client.text("CONFIG SET compat-version newest"), "+OK");
    let described = client.text("XINFO STREAM key-1");
    assert!(described.contains("'idmp-duration', :86400, 'idmp-maxsize', :7"), "{described}");
}
