//! PUBSUB while a node is silent.

use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;

#[test]
fn pubsub_leaves_out_a_silent_node_only_when_that_counts_as_disconnected() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut subscriber = cluster.client(2);
    subscriber.ask("PSUBSCRIBE c*");
    let mut client = cluster.client(0);
    assert_eq!(client.text("PUBSUB NUMPAT"), ":1");
    cluster.nodes[2].freeze();
    let is_left_out = || {
        let reply = client.text("PUBSUB NUMPAT");
        assert!(reply == ":0" || reply.starts_with("-TRYAGAIN"), "{reply}");
        reply == ":0"
    };
    tests::wait::until_true("the node to be left out", HANG_LIMIT, is_left_out).unwrap();
    assert!(cluster.status().unwrap()["problems"].to_string().contains("unreachable"));
}
