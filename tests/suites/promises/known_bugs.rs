//! Bugs of consumer groups that other servers had after a failover or a restart. Those that show on one node are in
//! `crates/ports/resp-port/tests/resp/known_bugs.rs`, with a list of all.

use tests::client::Client;
use tests::cluster::{Cluster, Options};

/// Appends entries with the ids `first-1` to `last-1`.
fn add(client: &mut Client, numbers: std::ops::RangeInclusive<u32>) {
    for number in numbers {
        client.ask(&format!("XADD s {number}-1 f v"));
    }
}

/// Kills the leader. Returns its index and a client of another node.
fn fail_over(cluster: &mut Cluster) -> (usize, Client) {
    let victim = cluster.leader_of_most().unwrap();
    cluster.nodes[victim].kill();
    (victim, cluster.client((victim + 1) % 3))
}

#[test]
fn redis_5433_acknowledged_entries_are_not_delivered_again_after_failovers() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g $ MKSTREAM");
    for round in 0..3 {
        let first = round * 10 + 1;
        add(&mut client, first..=first + 9);
        client.ask("XREADGROUP GROUP g c COUNT 10 STREAMS s >");
        // The last of ten entries stays pending each time.
        for number in first..first + 9 {
            assert_eq!(client.text(&format!("XACK s g {number}-1")), ":1");
        }
        let (victim, mut other) = fail_over(&mut cluster);
        assert_eq!(other.text("XREADGROUP GROUP g c STREAMS s >"), "nil-array");
        let pending: Vec<u32> = (0..=round).map(|round| round * 10 + 10).collect();
        let history = other.text("XREADGROUP GROUP g c STREAMS s 0");
        let entries: Vec<String> =
            pending.iter().map(|number| format!("*2['{number}-1', *2['f', 'v']]")).collect();
        let entries = format!("*{}[{}]", pending.len(), entries.join(", "));
        assert_eq!(history, format!("*1[*2['s', {entries}]]"), "after {} failovers", round + 1);
        cluster.start_all().unwrap();
        client = cluster.client(victim);
    }
}

#[test]
fn redis_7105_a_group_keeps_its_position_through_a_restart() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE s g 0 MKSTREAM");
    client.ask("XGROUP CREATE s noack 0");
    for number in 1..=50 {
        add(&mut client, number..=number);
        client.ask("XREADGROUP GROUP g c COUNT 1 STREAMS s >");
        client.ask("XREADGROUP GROUP noack c COUNT 1 NOACK STREAMS s >");
        client.ask(&format!("XACK s g {number}-1"));
        if number % 20 == 0 {
            client.ask("XTRIM s MAXLEN 5");
        }
    }
    let before = client.text("XINFO GROUPS s");
    assert_eq!(before.matches("'last-delivered-id', '50-1'").count(), 2, "{before}");
    cluster.restart(0).unwrap();
    let mut client = cluster.client(0);
    assert_eq!(client.text("XINFO GROUPS s"), before);
    for group in ["g", "noack"] {
        let read = format!("XREADGROUP GROUP {group} c STREAMS s >");
        assert_eq!(client.text(&read), "nil-array");
    }
    add(&mut client, 51..=51);
    let delivered = "*1[*2['s', *1[*2['51-1', *2['f', 'v']]]]]";
    assert_eq!(client.text("XREADGROUP GROUP g c STREAMS s >"), delivered);
}
