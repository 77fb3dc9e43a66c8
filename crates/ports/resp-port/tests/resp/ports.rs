//! The two RESP ports of one node share clients, channels and settings.

use resp_port::PortMode;

use crate::client::Client;
use crate::test_server::TestServer;

async fn both() -> (TestServer, Client, Client) {
    let server = TestServer::open();
    let other = server.open_beside(|options| options.mode = PortMode::Cluster);
    let one = server.client().await;
    let two = Client::connect(other).await;
    (server, one, two)
}

#[tokio::test]
async fn a_message_published_at_one_port_reaches_subscribers_of_the_other() {
    let (_server, mut one, mut two) = both().await;
    one.call("SUBSCRIBE c").await;
    assert_eq!(two.call("PUBSUB CHANNELS").await, "*1['c']");
    assert_eq!(two.call("PUBSUB NUMSUB c").await, "*2['c', :1]");
    assert_eq!(two.call("PUBLISH c hello").await, ":1");
    assert_eq!(one.reply_text().await, "*3['message', 'c', 'hello']");
    // The message arrives once, not once for each port.
    assert_eq!(two.call("PUBLISH c again").await, ":1");
    assert_eq!(one.reply_text().await, "*3['message', 'c', 'again']");
}

#[tokio::test]
async fn a_setting_applies_to_both_ports() {
    let (_server, mut one, mut two) = both().await;
    assert_eq!(one.call("CONFIG SET notify-keyspace-events KEt slowlog-max-len 7").await, "+OK");
    let shown = two.call("CONFIG GET notify-keyspace-events slowlog-max-len").await;
    assert_eq!(shown, "*4['notify-keyspace-events', 'tKE', 'slowlog-max-len', '7']");
    two.call("SUBSCRIBE __keyevent@0__:xadd").await;
    one.call("XADD s 1-1 f v").await;
    assert_eq!(two.reply_text().await, "*3['message', '__keyevent@0__:xadd', 's']");
}

#[tokio::test]
async fn clients_of_both_ports_are_listed_and_counted_together() {
    let (server, mut one, mut two) = both().await;
    one.call("CLIENT SETNAME first").await;
    two.call("CLIENT SETNAME second").await;
    for client in [&mut one, &mut two] {
        let list = client.call("CLIENT LIST").await;
        assert!(list.contains("name=first") && list.contains("name=second"), "{list}");
        assert!(list.contains("id=1 ") && list.contains("id=2 "), "{list}");
        assert!(client.call("INFO clients").await.contains("connected_clients:2"));
    }
    assert_eq!(two.call("CLIENT KILL ID 1").await, ":1");
    server.wait_until(|stats| stats.clients == 1).await;
}
