//! The port for cluster-aware clients: redirection, and the descriptions of the cluster.

use base::{NodeId, ShardId};
use resp::Value;
use resp_port::PortMode;
use shard_api::{NodeStatus, PeerStatus, ShardStatus};
use topology::slot_of;

use crate::client::{Client, request};
use crate::test_server::TestServer;

/// The id of a node in cluster 7, without the last digit.
const NAME: &str = "000000000000000000000000000000070000000";

/// Three nodes. This one is node 1 and leads shard 0; node 2 leads shards 1 and 2; node 3 leads
/// shard 3.
fn three_nodes(status: &mut NodeStatus) {
    let peer = |id: u64| PeerStatus {
        node: NodeId(id),
        resp_cluster: format!("10.0.0.{id}:6380"),
        peer: format!("10.0.0.{id}:6382"),
        connected: true,
        ..PeerStatus::default()
    };
    let voters = || (1..=3).map(NodeId).collect();
    let shard = |(at, leader): (u16, u64)| ShardStatus {
        shard: ShardId(at),
        leader: Some(NodeId(leader)),
        term: 5,
        applied_index: 40,
        voters: voters(),
        ..ShardStatus::default()
    };
    status.peers = (1..=3).map(peer).collect();
    status.shards = [(0, 1), (1, 2), (2, 2), (3, 3)].map(shard).into();
}

async fn open() -> (TestServer, Client) {
    let server = TestServer::open_with(|options| options.mode = PortMode::Cluster);
    server.shards.update_status(three_nodes);
    let client = server.client().await;
    (server, client)
}

/// A key in this shard. Each of the four shards has 4096 slots, in order.
fn key_of(shard: u16) -> String {
    let keys = (0..).map(|number| format!("k{number}"));
    keys.into_iter().find(|key| slot_of(key.as_bytes()).0 / 4096 == shard).unwrap()
}

async fn value(client: &mut Client, line: &str) -> Value {
    client.send(request(line)).await;
    client.reply().await.expect("a reply")
}

async fn text(client: &mut Client, line: &str) -> String {
    let value = value(client, line).await;
    value.as_text().unwrap_or_else(|| panic!("{value}")).to_owned()
}

#[tokio::test]
async fn a_request_for_a_slot_of_another_leader_gets_moved() {
    let (_server, mut client) = open().await;
    let here = key_of(0);
    let there = key_of(2);
    assert_eq!(client.call(&format!("XADD {here} 1-1 f v")).await, "'1-1'");
    let slot = slot_of(there.as_bytes()).0;
    for request in
        ["XADD {} 1-1 f v", "XLEN {}", "XREADGROUP GROUP g c STREAMS {} >", "DEL {}", "WATCH {}"]
    {
        let reply = client.call(&request.replace("{}", &there)).await;
        assert_eq!(reply, format!("-MOVED {slot} 10.0.0.2:6380"), "{request}");
    }
    assert_eq!(client.call("PING").await, "+PONG");
    client.call("MULTI").await;
    assert_eq!(client.call("EXEC").await, "*0[]", "a redirected WATCH has not failed");
}

#[tokio::test]
async fn the_cluster_port_refuses_keys_of_several_slots() {
    let (_server, mut client) = open().await;
    let reply = "-CROSSSLOT Keys in request don't hash to the same slot";
    assert_eq!(client.call("DEL k1 k2").await, reply);
    assert_eq!(client.call("XREAD STREAMS k1 k2 0 0").await, reply);
    let tag = key_of(0);
    let request = format!("DEL {{{tag}}}a {{{tag}}}b");
    assert_eq!(client.call(&request).await, ":0");
}

#[tokio::test]
async fn on_the_cluster_port_a_transaction_has_keys_of_one_slot() {
    let (_server, mut client) = open().await;
    let (one, two) = keys_of_shard_0();
    for request in [format!("WATCH {one} {two}"), format!("RENAME {one} {two}")] {
        assert!(client.call(&request).await.starts_with("-CROSSSLOT "), "{request}");
    }
    client.call("MULTI").await;
    assert!(client.call("EXEC").await.contains("a WATCH before it has failed"));
    client.call("MULTI").await;
    client.call(&format!("XADD {one} 1-1 f v")).await;
    client.call(&format!("XADD {two} 1-1 f v")).await;
    let reply =
        "-CROSSSLOT Keys in request don't hash to the same slot: give their names the same {tag}";
    assert_eq!(client.call("EXEC").await, reply);
}

#[tokio::test]
async fn on_the_first_port_a_transaction_has_keys_of_one_shard() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let (one, two) = keys_of_shard_0();
    let mut check = async |request: String, expected: &str| {
        assert_eq!(client.call(&request).await, expected, "{request}");
    };
    check(format!("WATCH {one} {two}"), "+OK").await;
    check("MULTI".into(), "+OK").await;
    check(format!("XADD {one} 1-1 f v"), "+QUEUED").await;
    check(format!("XADD {two} 2-1 f v"), "+QUEUED").await;
    check("EXEC".into(), "*2['1-1', '2-1']").await;
    check(format!("RENAMENX {one} {two}"), ":0").await;
    check(format!("COPY {one} {two} REPLACE"), ":1").await;
    check(format!("RENAME {one} {two}"), "+OK").await;
    check(format!("XREVRANGE {two} + -"), "*1[*2['1-1', *2['f', 'v']]]").await;
}

/// Two keys in shard 0 with different slots.
fn keys_of_shard_0() -> (String, String) {
    let one = key_of(0);
    let slot = |key: &str| slot_of(key.as_bytes()).0;
    let mut keys = (0..).map(|number| format!("other{number}"));
    let two = keys.find(|key| slot(key) < 4096 && slot(key) != slot(&one)).unwrap();
    (one, two)
}

/// Clients split an address at the last colon, and can't connect to a host such as `[::1]`.
#[tokio::test]
async fn an_ipv6_address_has_no_brackets() {
    let (server, mut client) = open().await;
    server.shards.update_status(|status| {
        status.peers.iter_mut().for_each(|peer| {
            peer.resp_cluster = format!("[fd00::{}]:6380", peer.node);
            peer.resp = format!("[fd00::{}]:6379", peer.node);
        });
    });
    let there = key_of(2);
    let slot = slot_of(there.as_bytes()).0;
    let reply = client.call(&format!("XLEN {there}")).await;
    assert_eq!(reply, format!("-MOVED {slot} fd00::2:6380"));
    let nodes = text(&mut client, "CLUSTER NODES").await;
    assert!(nodes.contains(&format!("{NAME}2 fd00::2:6380@6382 master")), "{nodes}");
    for request in ["CLUSTER SLOTS", "CLUSTER SHARDS", "ROLE"] {
        let reply = client.call(request).await;
        assert!(reply.contains("'fd00::2'") && !reply.contains("[fd00"), "{request}: {reply}");
    }
}

#[tokio::test]
async fn a_node_accepts_requests_for_shards_without_a_reachable_leader() {
    let (server, mut client) = open().await;
    server.shards.update_status(|status| status.shards[2].leader = None);
    server.shards.update_status(|status| status.peers[2].connected = false);
    for shard in [2, 3] {
        let key = key_of(shard);
        assert_eq!(client.call(&format!("XADD {key} 1-1 f v")).await, "'1-1'");
    }
    let slots = value(&mut client, "CLUSTER SLOTS").await;
    let primaries: Vec<String> =
        slots.as_items().unwrap().iter().map(|it| it.as_items().unwrap()[2].to_string()).collect();
    let node = |id| format!("*4['10.0.0.{id}', :6380, '{NAME}{id}', *0[]]");
    assert_eq!(primaries, [node(1), node(2), node(1), node(1)]);
    assert!(text(&mut client, "CLUSTER INFO").await.contains("cluster_state:fail\r\n"));
    let nodes = text(&mut client, "CLUSTER NODES").await;
    assert!(nodes.contains(&format!("{NAME}3 10.0.0.3:6380@6382 slave,fail {NAME}1 ")), "{nodes}");
}

#[tokio::test]
async fn after_readonly_a_node_answers_reads_from_its_own_replica() {
    let (server, mut client) = open().await;
    let key = key_of(1);
    assert_eq!(client.call("READONLY").await, "+OK");
    assert_eq!(client.call(&format!("XLEN {key}")).await, ":0");
    assert_eq!(server.shards.counts().local_reads, 1);
    assert_eq!(client.call(&format!("XREAD STREAMS {key} 0")).await, "nil-array");
    // Writes, and reads of shards that this node leads, are routed as before.
    assert!(client.call(&format!("XADD {key} * f v")).await.starts_with("-MOVED "));
    assert_eq!(client.call(&format!("XLEN {}", key_of(0))).await, ":0");
    assert_eq!(server.shards.counts().local_reads, 1);
    for back in ["READWRITE", "RESET"] {
        client.call("READONLY").await;
        client.call(back).await;
        assert!(client.call(&format!("XLEN {key}")).await.starts_with("-MOVED "));
    }
    assert_eq!(client.call("ASKING").await, "+OK");
}

#[tokio::test]
async fn cluster_slots_and_shards_list_the_leader_first() {
    let (_server, mut client) = open().await;
    let slots = value(&mut client, "CLUSTER SLOTS").await;
    let node = |id| format!("*4['10.0.0.{id}', :6380, '{NAME}{id}', *0[]]");
    let range = |first, last, [a, b, c]: [u8; 3]| {
        format!("*5[:{first}, :{last}, {}, {}, {}]", node(a), node(b), node(c))
    };
    let expected = [
        range(0, 4095, [1, 2, 3]),
        range(4096, 8191, [2, 1, 3]),
        range(8192, 12287, [2, 1, 3]),
        range(12288, 16383, [3, 1, 2]),
    ];
    assert_eq!(slots.to_string(), format!("*4[{}]", expected.join(", ")));

    client.call("HELLO 3").await;
    let shards = value(&mut client, "CLUSTER SHARDS").await;
    let node = |id, role| {
        format!(
            "%7{{'id': '{NAME}{id}', 'port': :6380, 'ip': '10.0.0.{id}', 'endpoint': \
             '10.0.0.{id}', 'role': '{role}', 'replication-offset': :40, 'health': 'online'}}"
        )
    };
    let last = [node(3, "master"), node(1, "replica"), node(2, "replica")].join(", ");
    let expected = format!("%2{{'slots': *2[:12288, :16383], 'nodes': *3[{last}]}}");
    assert_eq!(shards.as_items().unwrap()[3].to_string(), expected);
}

#[tokio::test]
async fn cluster_nodes_joins_adjacent_slots_and_shows_replicas() {
    let (server, mut client) = open().await;
    server.shards.update_status(|status| status.shards[3].leader = Some(NodeId(2)));
    let nodes = text(&mut client, "CLUSTER NODES").await;
    let expected = [
        format!("{NAME}1 10.0.0.1:6380@6382 myself,master - 0 0 20 connected 0-4095\n"),
        format!("{NAME}2 10.0.0.2:6380@6382 master - 0 0 20 connected 4096-16383\n"),
        format!("{NAME}3 10.0.0.3:6380@6382 slave {NAME}1 0 0 20 connected\n"),
    ];
    assert_eq!(nodes, expected.concat());
}

#[tokio::test]
async fn the_keys_of_a_slot_are_counted_and_listed() {
    let (server, mut client) = open().await;
    // Without leaders this node accepts every key.
    server.shards.update_status(|status| status.shards.iter_mut().for_each(|it| it.leader = None));
    let slot = slot_of(b"t").0;
    for key in ["{t}a".to_owned(), "{t}b".to_owned(), key_of(slot / 4096)] {
        client.call(&format!("XADD {key} 1-1 f v")).await;
    }
    assert_eq!(client.call(&format!("CLUSTER COUNTKEYSINSLOT {slot}")).await, ":2");
    let both = client.call(&format!("CLUSTER GETKEYSINSLOT {slot} 10")).await;
    assert_eq!(both, "*2['{t}a', '{t}b']");
    assert_eq!(client.call(&format!("CLUSTER GETKEYSINSLOT {slot} 1")).await, "*1['{t}a']");
    assert_eq!(client.call("CLUSTER COUNTKEYSINSLOT 16384").await, "-ERR Invalid slot");
    let reply = "-ERR Invalid slot or number of keys";
    assert_eq!(client.call("CLUSTER GETKEYSINSLOT 1 -1").await, reply);
}

#[tokio::test]
async fn the_cluster_port_reports_cluster_mode() {
    let (_server, mut client) = open().await;
    assert_eq!(client.call("CLUSTER MYID").await, format!("'{NAME}1'"));
    let shard = "'0000000000000000000000000000000780000000'";
    assert_eq!(client.call("CLUSTER MYSHARDID").await, shard);
    assert_eq!(client.call("CLUSTER KEYSLOT somekey").await, ":11058");
    let info = text(&mut client, "CLUSTER INFO").await;
    for line in ["cluster_state:ok", "cluster_slots_ok:16384", "cluster_known_nodes:3"] {
        assert!(info.contains(&format!("{line}\r\n")), "{info}");
    }
    assert!(info.contains("cluster_size:3\r\n") && info.contains("cluster_current_epoch:20\r\n"));
    let info = text(&mut client, "INFO").await;
    assert!(info.contains("redis_mode:cluster\r\n") && info.contains("cluster_enabled:1\r\n"));
    assert!(info.contains(&format!("run_id:{NAME}1\r\n")), "{info}");
    let hello = client.call("HELLO 2").await;
    assert!(hello.contains("'mode', 'cluster'"), "{hello}");
    let links = value(&mut client, "CLUSTER LINKS").await;
    assert_eq!(links.as_items().unwrap().len(), 2);
    assert!(client.call("CLUSTER HELP").await.contains("MYSHARDID"));
}
