//! Sentinel's discovery and events, at a node whose view of the cluster the test sets.

use std::time::Duration;

use base::{NodeId, ShardId};
use resp_port::PortMode;
use shard_api::{NodeStatus, PeerStatus, ShardStatus};
use topology::NodeState;

use crate::client::Client;
use crate::test_server::TestServer;

const ADDRESS: &str = "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster";

/// Three nodes. This one is node 1, and node 2 leads the only shard.
fn three_nodes(status: &mut NodeStatus) {
    let peer = |id: u64| PeerStatus {
        node: NodeId(id),
        resp: format!("host-{id}:6379"),
        connected: true,
        ..PeerStatus::default()
    };
    status.ready = true;
    status.formed = true;
    status.peers = (1..=3).map(peer).collect();
    status.shards =
        vec![ShardStatus { shard: ShardId(0), leader: Some(NodeId(2)), ..ShardStatus::default() }];
}

/// Node 2 died this long ago, and the shard has no leader yet.
fn lose_leader(status: &mut NodeStatus, seconds: u64) {
    status.ready = false;
    status.peers[1].connected = false;
    status.shards[0].leader = None;
    status.shards[0].leaderless = Some(Duration::from_secs(seconds));
}

fn cut_off(status: &mut NodeStatus) {
    lose_leader(status, 0);
    status.peers[2].connected = false;
}

async fn open() -> (TestServer, Client) {
    let server = TestServer::open_with(|options| options.sentinel_names = vec!["shop".to_owned()]);
    server.shards.update_status(three_nodes);
    let client = server.client().await;
    (server, client)
}

#[tokio::test]
async fn a_node_names_itself_while_it_can_serve_and_else_a_leader() {
    type Change = fn(&mut NodeStatus);
    let cases: [(Change, &str); 8] = [
        (|_| {}, "*2['host-1', '6379']"),
        (|status| status.peers[0].resp = "[::1]:7".to_owned(), "*2['::1', '7']"),
        (|status| lose_leader(status, 1), "*2['host-1', '6379']"),
        (|status| status.ready = false, "*2['host-2', '6379']"),
        (|status| status.peers[0].state = NodeState::Draining, "*2['host-2', '6379']"),
        (
            |status| status.peers.iter_mut().for_each(|peer| peer.state = NodeState::Draining),
            "*2['host-1', '6379']",
        ),
        (|status| lose_leader(status, 60), "-CLUSTERDOWN"),
        (cut_off, "-CLUSTERDOWN"),
    ];
    let (server, mut client) = open().await;
    for (at, (change, expected)) in cases.into_iter().enumerate() {
        server.shards.update_status(three_nodes);
        server.shards.update_status(change);
        let reply = client.call(ADDRESS).await;
        assert!(reply.starts_with(expected), "case {at}: {reply}");
    }
}

#[tokio::test]
async fn a_node_that_is_cut_off_names_the_others_in_turn_to_lettuce() {
    let (server, mut client) = open().await;
    server.shards.update_status(cut_off);
    client.call("CLIENT SETINFO LIB-NAME Lettuce").await;
    for host in ["host-2", "host-3", "host-2"] {
        assert_eq!(client.call(ADDRESS).await, format!("*2['{host}', '6379']"));
    }
}

#[tokio::test]
async fn info_says_sentinel_only_to_a_nameless_client_that_has_asked_for_the_masters() {
    let (_server, mut client) = open().await;
    assert!(client.call("INFO server").await.contains("redis_mode:standalone"));
    client.call("SENTINEL MASTERS").await;
    assert!(client.call("INFO server").await.contains("redis_mode:sentinel"));
    client.call("CLIENT SETNAME shop").await;
    assert!(client.call("INFO server").await.contains("redis_mode:standalone"));
}

#[tokio::test]
async fn masters_has_every_name_and_is_marked_down_at_a_node_that_is_cut_off() {
    let (server, mut client) = open().await;
    let masters = client.call("SENTINEL MASTERS").await;
    for name in ["mymaster", "shop"] {
        let master = client.call(&format!("SENTINEL MASTER {name}")).await;
        assert!(master.contains(&format!("'name', '{name}', 'ip', 'host-1', 'port', '6379'")));
        assert!(master.contains("'flags', 'master'") && masters.contains(&master), "{masters}");
    }
    server.shards.update_status(cut_off);
    let masters = client.call("SENTINEL MASTERS").await;
    assert_eq!(masters.matches("'flags', 's_down,o_down,master'").count(), 2, "{masters}");
}

#[tokio::test]
async fn the_other_nodes_are_replicas_and_sentinels_and_a_lost_one_is_marked() {
    let (server, mut client) = open().await;
    server.shards.update_status(|status| status.peers[2].connected = false);
    for (list, role) in [("REPLICAS", "slave"), ("SLAVES", "slave"), ("SENTINELS", "sentinel")] {
        let reply = client.call(&format!("SENTINEL {list} shop")).await;
        let (second, third) = reply.split_once("'ip', 'host-3'").unwrap();
        assert!(second.starts_with("*2[") && second.contains("'ip', 'host-2'"), "{reply}");
        assert!(second.contains(&format!("'flags', '{role}'")), "{reply}");
        assert!(third.contains(&format!("'flags', 's_down,{role},disconnected'")), "{reply}");
    }
}

#[tokio::test]
async fn the_port_for_cluster_aware_clients_names_the_right_port() {
    let (server, _) = open().await;
    let address = server.open_beside(|options| options.mode = PortMode::Cluster);
    let reply = Client::connect(address).await.call(ADDRESS).await;
    assert!(reply.contains("the port `resp`"), "{reply}");
}

#[tokio::test]
async fn a_change_of_the_master_is_announced_only_to_sentinel_clients() {
    let (server, mut publisher) = open().await;
    let subscriber = async |library: &str, request: &str| {
        let mut client = server.client().await;
        client.call(&format!("CLIENT SETINFO LIB-NAME {library}")).await;
        client.call(request).await;
        client
    };
    let mut jedis = subscriber("jedis", "SUBSCRIBE +switch-master").await;
    let mut lettuce = subscriber("Lettuce", "PSUBSCRIBE *").await;
    let mut node_redis = subscriber("node-redis", "PSUBSCRIBE [-+]sdown").await;
    let mut application = subscriber("redis-py", "PSUBSCRIBE *").await;
    // The port has made its first check before it accepted these clients.
    server.shards.update_status(|status| status.peers[0].state = NodeState::Draining);

    for name in ["mymaster", "shop"] {
        let switch = format!("'+switch-master', '{name} host-1 6379 host-2 6379']");
        let down = format!("'+sdown', 'master {name} host-1 6379']");
        assert!(jedis.reply_text().await.ends_with(&switch));
        assert!(node_redis.reply_text().await.ends_with(&down));
        assert!(lettuce.reply_text().await.ends_with(&down));
        assert!(lettuce.reply_text().await.ends_with(&switch));
    }
    publisher.call("PUBLISH news first").await;
    assert!(application.reply_text().await.ends_with("'news', 'first']"));
}

#[tokio::test]
async fn no_client_can_publish_an_event_of_sentinel() {
    let (_server, mut client) = open().await;
    let reply = client.call("PUBLISH +switch-master elsewhere").await;
    assert!(reply.starts_with("-ERR the channel '+switch-master' is reserved"), "{reply}");
}
