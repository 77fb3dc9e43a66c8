//! Messages between clients of different nodes, and notifications about keys.

use tests::client::Client;
use tests::cluster::{Cluster, Node};

use crate::three_nodes;

/// A client of each node, after it has sent these requests.
fn clients(cluster: &Cluster, requests: &[&str]) -> Vec<Client> {
    let client = |node: &Node| {
        let mut client = node.client().unwrap();
        requests.iter().for_each(|request| drop(client.ask(request)));
        client
    };
    cluster.nodes.iter().map(client).collect()
}

#[test]
fn a_message_reaches_the_subscribers_of_every_node_in_order() {
    let cluster = three_nodes();
    let mut subscribers = clients(&cluster, &["SUBSCRIBE c"]);
    for (at, publisher) in clients(&cluster, &[]).iter_mut().enumerate() {
        for number in 0..10 {
            // Counts the subscribers of this node only; those of other nodes receive the message as well.
            assert_eq!(publisher.text(&format!("PUBLISH c {at}-{number}")), ":1");
        }
        for subscriber in &mut subscribers {
            for number in 0..10 {
                let said = subscriber.reply().unwrap().to_string();
                assert_eq!(said, format!("*3['message', 'c', '{at}-{number}']"));
            }
        }
    }
}

#[test]
fn every_node_that_is_configured_so_notifies_of_changed_keys() {
    let cluster = three_nodes();
    let subscribe = ["CONFIG SET notify-keyspace-events Kt", "SUBSCRIBE __keyspace@0__:notified"];
    let mut subscribers = clients(&cluster, &subscribe);
    let mut client = cluster.client(0);
    client.ask("XADD other * f v");
    client.ask("XADD notified * f v");
    client.ask("XGROUP CREATE notified g 0");
    for subscriber in &mut subscribers {
        for event in ["xadd", "xgroup-create"] {
            let said = subscriber.reply().unwrap().to_string();
            assert_eq!(said, format!("*3['message', '__keyspace@0__:notified', '{event}']"));
        }
    }
}

#[test]
fn pubsub_counts_the_subscribers_of_all_nodes_except_on_the_cluster_port() {
    let cluster = three_nodes();
    let mut subscribers = clients(&cluster, &["SUBSCRIBE counted", "SSUBSCRIBE counted"]);
    subscribers[2].ask("SUBSCRIBE counted-once");
    for (node, mut client) in cluster.nodes.iter().zip(clients(&cluster, &[])) {
        assert_eq!(client.text("PUBSUB NUMSUB counted none"), "*4['counted', :3, 'none', :0]");
        assert_eq!(client.text("PUBSUB SHARDNUMSUB counted"), "*2['counted', :3]");
        assert_eq!(client.text("PUBSUB CHANNELS counted*"), "*2['counted', 'counted-once']");
        let mut cluster_client = Client::open(&node.resp_cluster()).unwrap();
        assert_eq!(cluster_client.text("PUBSUB NUMSUB counted"), "*2['counted', :1]");
    }
}
