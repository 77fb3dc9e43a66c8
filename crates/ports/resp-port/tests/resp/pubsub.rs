//! Pub/Sub and keyspace notifications on one port.

use crate::client::{Client, request};
use crate::test_server::TestServer;

async fn subscribed(server: &TestServer, protocol: u8, words: &str) -> Client {
    let mut client = server.client().await;
    if protocol == 3 {
        client.call("HELLO 3").await;
    }
    client.call(words).await;
    client
}

#[tokio::test]
async fn subscribers_get_messages_in_the_order_of_publishing() {
    let server = TestServer::open();
    let mut by_channel = subscribed(&server, 2, "SUBSCRIBE c").await;
    let mut by_pattern = subscribed(&server, 3, "PSUBSCRIBE c* C*").await;
    assert_eq!(by_pattern.reply_text().await, ">3['psubscribe', 'C*', :2]");
    let mut other = subscribed(&server, 3, "SSUBSCRIBE c").await;
    let mut publisher = server.client().await;
    for payload in ["one", "two"] {
        assert_eq!(publisher.call(&format!("PUBLISH c {payload}")).await, ":2");
        let expected = format!("*3['message', 'c', '{payload}']");
        assert_eq!(by_channel.reply_text().await, expected);
        let expected = format!(">4['pmessage', 'c*', 'c', '{payload}']");
        assert_eq!(by_pattern.reply_text().await, expected);
    }
    assert_eq!(publisher.call("SPUBLISH c three").await, ":1");
    assert_eq!(other.reply_text().await, ">3['smessage', 'c', 'three']");
    assert_eq!(publisher.call("PUBLISH d four").await, ":0");
    let channels = publisher.call("PUBSUB CHANNELS").await;
    assert_eq!((channels.as_str(), &*publisher.call("PUBSUB NUMPAT").await), ("*1['c']", ":2"));
    assert_eq!(publisher.call("PUBSUB NUMSUB c d").await, "*4['c', :1, 'd', :0]");
    assert_eq!(publisher.call("PUBSUB SHARDNUMSUB c").await, "*2['c', :1]");
    let list = publisher.call("CLIENT LIST TYPE pubsub").await;
    assert_eq!(list.matches("flags=P").count(), 3, "{list}");
    assert!(list.contains("sub=0 psub=2 ssub=0"), "{list}");
    // A disconnect ends the subscriptions.
    drop((by_channel, by_pattern, other));
    server.wait_until(|stats| stats.clients == 1).await;
    assert_eq!(publisher.call("PUBLISH c five").await, ":0");
    assert_eq!(publisher.call("PUBSUB CHANNELS").await, "*0[]");
}

#[tokio::test]
async fn a_resp2_subscriber_may_send_few_commands() {
    let server = TestServer::open();
    let mut client = subscribed(&server, 2, "SUBSCRIBE a").await;
    let refused = "-ERR Can\\'t execute \\'xlen\\': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / \
                   PING / QUIT / RESET are allowed in this context";
    assert_eq!(client.call("XLEN s").await.replace("'", "\\'"), refused);
    assert_eq!(client.call("PING").await, "*2['pong', '']");
    assert_eq!(client.call("PING hi").await, "*2['pong', 'hi']");
    assert_eq!(client.call("SSUBSCRIBE b").await, "*3['ssubscribe', 'b', :1]");
    assert_eq!(client.call("UNSUBSCRIBE a").await, "*3['unsubscribe', 'a', :0]");
    assert!(client.call("XLEN s").await.starts_with("-ERR Can"));
    assert_eq!(client.call("SUNSUBSCRIBE").await, "*3['sunsubscribe', 'b', :0]");
    assert_eq!(client.call("XLEN s").await, ":0");
    client.call("SUBSCRIBE a").await;
    assert_eq!(client.call("RESET").await, "+RESET");
    assert_eq!(client.call("XLEN s").await, ":0");
    assert_eq!(client.call("PUBLISH a m").await, ":0");
}

#[tokio::test]
async fn a_resp3_subscriber_may_send_every_command() {
    let server = TestServer::open();
    let mut client = subscribed(&server, 3, "SUBSCRIBE c").await;
    assert_eq!(client.call("XADD s 5-1 a 1").await, "'5-1'");
    // The client's own message follows the reply.
    assert_eq!(client.call("PUBLISH c m").await, ":1");
    assert_eq!(client.reply_text().await, ">3['message', 'c', 'm']");
    // Messages of others don't wait for a pending answer.
    server.shards.hold();
    client.send(request("XADD s 5-2 a 1")).await;
    server.wait_for_held(1).await;
    assert_eq!(server.client().await.call("PUBLISH c n").await, ":1");
    assert_eq!(client.reply_text().await, ">3['message', 'c', 'n']");
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-2'");
}

#[tokio::test]
async fn the_confirmation_of_a_subscription_precedes_its_messages() {
    let server = TestServer::open();
    server.shards.hold();
    let mut client = server.client().await;
    client.call("HELLO 3").await;
    client.send([request("XADD s 5-1 a 1"), request("SUBSCRIBE c")].concat()).await;
    server.wait_for_held(1).await;
    let mut publisher = server.client().await;
    assert_eq!(publisher.call("PUBLISH c m").await, ":1");
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, ">3['subscribe', 'c', :1]");
    assert_eq!(client.reply_text().await, ">3['message', 'c', 'm']");
}

/// The client would take such a message for the reply to its next request.
#[tokio::test]
async fn no_message_follows_the_confirmation_of_unsubscribe() {
    let server = TestServer::open();
    server.shards.hold();
    let mut client = server.client().await;
    client.send([request("XADD s 5-1 a 1"), request("SUBSCRIBE c")].concat()).await;
    server.wait_for_held(1).await;
    let mut publisher = server.client().await;
    assert_eq!(publisher.call("PUBLISH c m").await, ":1");
    client.send([request("UNSUBSCRIBE c"), request("PING")].concat()).await;
    while publisher.call("PUBSUB NUMSUB c").await != "*2['c', :0]" {}
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, "*3['subscribe', 'c', :1]");
    assert_eq!(client.reply_text().await, "*3['unsubscribe', 'c', :0]");
    assert_eq!(client.reply_text().await, "+PONG");
    assert_eq!(client.call("XLEN s").await, ":1");
}

/// A subscriber that is notified of an entry must find it.
#[tokio::test]
async fn a_message_is_sent_after_the_earlier_writes_of_its_sender() {
    let server = TestServer::open();
    let mut subscriber = subscribed(&server, 2, "SUBSCRIBE c").await;
    server.shards.hold();
    let mut client = server.client().await;
    client.send([request("XADD s 5-1 a 1"), request("PUBLISH c written")].concat()).await;
    server.wait_for_held(1).await;
    assert_eq!(server.client().await.call("PUBLISH c other").await, ":1");
    assert_eq!(subscriber.reply_text().await, "*3['message', 'c', 'other']");
    server.shards.release();
    assert_eq!(subscriber.reply_text().await, "*3['message', 'c', 'written']");
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, ":1");
}

#[tokio::test]
async fn a_subscriber_that_reads_nothing_is_closed_and_others_get_every_message() {
    let server = TestServer::open();
    let slow = subscribed(&server, 2, "SUBSCRIBE c").await;
    let mut quick = subscribed(&server, 2, "SUBSCRIBE c").await;
    let mut publisher = server.client().await;
    let publish = format!("PUBLISH c {}", "x".repeat(60_000));
    let mut count = 0;
    while server.handle.stats().output_closed == 0 {
        publisher.call(&publish).await;
        assert!(quick.reply_text().await.starts_with("*3['message'"));
        count += 1;
        assert!(count < 10_000, "a slow subscriber is never closed");
    }
    server.wait_until(|stats| stats.clients == 2).await;
    assert_eq!(publisher.call("PUBLISH c m").await, ":1");
    assert_eq!(quick.reply_text().await, "*3['message', 'c', 'm']");
    drop(slow);
}

#[tokio::test]
async fn subscriptions_are_bounded() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("HELLO 3").await;
    let name = "x".repeat(50_000);
    let mut taken = 0;
    loop {
        let reply = client.call(&format!("SUBSCRIBE {name}{taken}")).await;
        if reply.starts_with('-') {
            assert!(
                reply.starts_with("-BUSY this connection has too many subscriptions"),
                "{reply}"
            );
            break;
        }
        taken += 1;
        assert!(taken < 1000, "subscriptions have no limit");
    }
    client.call("RESET").await;
    assert!(client.call("SUBSCRIBE c").await.starts_with("*3['subscribe'"));
    assert_eq!(server.client().await.call("PUBSUB CHANNELS").await, "*1['c']");
}

#[tokio::test]
async fn keyspace_notifications_follow_the_setting() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let mut subscriber = subscribed(&server, 3, "PSUBSCRIBE __key*").await;
    client.call("XADD s 1-1 a 1").await;
    assert_eq!(client.call("CONFIG SET notify-keyspace-events KEt").await, "+OK");
    client.call("XADD s MAXLEN 1 2-1 a 1").await;
    for (channel, payload) in [
        ("__keyspace@0__:s", "xadd"),
        ("__keyevent@0__:xadd", "s"),
        ("__keyspace@0__:s", "xtrim"),
        ("__keyevent@0__:xtrim", "s"),
    ] {
        let expected = format!(">4['pmessage', '__key*', '{channel}', '{payload}']");
        assert_eq!(subscriber.reply_text().await, expected);
    }
    assert_eq!(client.call("CONFIG SET notify-keyspace-events Kgt").await, "+OK");
    for (command, event) in [
        ("XGROUP CREATE s g 0", "xgroup-create"),
        ("XREADGROUP GROUP g c STREAMS s >", "xgroup-createconsumer"),
        ("XGROUP SETID s g 0", "xgroup-setid"),
        ("XGROUP DELCONSUMER s g c", "xgroup-delconsumer"),
        ("XGROUP DESTROY s g", "xgroup-destroy"),
        ("XDEL s 2-1", "xdel"),
        ("XSETID s 9-9", "xsetid"),
        ("DEL s", "del"),
    ] {
        client.call(command).await;
        let expected = format!(">4['pmessage', '__key*', '__keyspace@0__:s', '{event}']");
        assert_eq!(subscriber.reply_text().await, expected, "{command}");
    }
    // An empty value turns notifications off.
    let off = "CONFIG SET notify-keyspace-events \"\"";
    assert_eq!(client.call_inline(off).await, "+OK");
    client.call("XADD s 1-1 a 1").await;
    assert_eq!(client.call("PUBLISH __keyspace@0__:s end").await, ":1");
    assert!(subscriber.reply_text().await.ends_with("'end']"));
}

#[tokio::test]
async fn newer_commands_send_notifications_only_for_deletions() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for id in 1..5 {
        client.call(&format!("XADD s {id}-1 a 1")).await;
    }
    client.call("XGROUP CREATE s g 0").await;
    client.call("XREADGROUP GROUP g c STREAMS s >").await;
    let mut subscriber = subscribed(&server, 3, "PSUBSCRIBE __keyspace*").await;
    assert_eq!(client.call("CONFIG SET notify-keyspace-events KA").await, "+OK");
    for quiet in [
        "XDELEX s ACKED IDS 1 1-1",
        "XNACK s g FAIL IDS 1 1-1",
        "XREADGROUP GROUP g c CLAIM 100 STREAMS s >",
        "XACK s g 1-1",
        "XACKDEL s g IDS 1 9-9",
        "XCFGSET s IDMP-MAXSIZE 5",
        "XADD s IDMP p 1 NOMKSTREAM MAXLEN 100 * a 1",
    ] {
        client.call(quiet).await;
    }
    let notification =
        |event: &str| format!(">4['pmessage', '__keyspace*', '__keyspace@0__:s', '{event}']");
    assert_eq!(subscriber.reply_text().await, notification("xadd"));
    // A repeated idempotent request adds nothing and sends no notification.
    client.call("XADD s IDMP p 1 MAXLEN 1 * a 1").await;
    for (command, event) in
        [("XDELEX s IDS 1 2-1", "xdel"), ("XACKDEL s g IDS 2 3-1 4-1", "xdel"), ("DEL s", "del")]
    {
        client.call(command).await;
        assert_eq!(subscriber.reply_text().await, notification(event), "{command}");
    }
}

#[tokio::test]
async fn commands_on_collections_notify_only_if_they_change_something() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let mut subscriber = subscribed(&server, 3, "SUBSCRIBE __keyspace@0__:k").await;
    assert_eq!(client.call("CONFIG SET notify-keyspace-events Kghsz").await, "+OK");
    for (command, events) in [
        ("HSET k a 1", "hset"),
        ("HSETNX k a 2", ""),
        ("HINCRBY k a 1", "hincrby"),
        ("HDEL k b", ""),
        ("HDEL k a", "hdel del"),
        ("SADD k a b", "sadd"),
        ("SADD k a", ""),
        ("SREM k a", "srem"),
        ("SPOP k", "spop del"),
        ("ZADD k XX 1 a", ""),
        ("ZADD k 0 a 0 b 0 c 0 d 0 e 0 f", "zadd"),
        ("ZADD k 0 a", ""),
        ("ZREMRANGEBYLEX k - [a", "zremrangebylex"),
        ("ZINCRBY k 1 b", "zincr"),
        ("ZREMRANGEBYSCORE k 1 1", "zremrangebyscore"),
        ("ZREMRANGEBYRANK k 0 0", "zremrangebyrank"),
        ("ZREM k d", "zrem"),
        ("ZPOPMIN k", "zpopmin"),
        ("ZPOPMAX k", "zpopmax del"),
    ] {
        client.call(command).await;
        for event in events.split_whitespace() {
            let expected = format!(">3['message', '__keyspace@0__:k', '{event}']");
            assert_eq!(subscriber.reply_text().await, expected, "{command}");
        }
    }
}

#[tokio::test]
async fn a_transaction_publishes_only_once_it_is_committed_and_in_the_order_of_its_requests() {
    let server = TestServer::open();
    let mut subscriber = server.client().await;
    subscriber.call("SUBSCRIBE news").await;
    let mut other = server.client().await;
    let mut client = server.client().await;
    for words in ["WATCH s", "XADD s 1 f v", "MULTI", "PUBLISH news never"] {
        client.call(words).await;
    }
    assert_eq!(client.call("EXEC").await, "nil-array");
    let script = "EVAL redis.call('publish','news','third') 0";
    for words in ["MULTI", "XADD s 2 f v", "PUBLISH news second", script, "PUBLISH news fourth"] {
        client.call(words).await;
    }
    server.shards.hold();
    client.send(request("EXEC")).await;
    server.wait_for_held(1).await;
    other.call("PUBLISH news first").await;
    server.shards.release();
    assert_eq!(client.reply_text().await, "*4['2-0', :1, nil, :1]");
    for text in ["first", "second", "third", "fourth"] {
        assert_eq!(subscriber.reply_text().await, format!("*3['message', 'news', '{text}']"));
    }
}

#[tokio::test]
async fn a_request_for_too_many_subscriptions_makes_none() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let names = Vec::from_iter((0..25_000).map(|number| number.to_string())).join(" ");
    assert!(client.call(&format!("SUBSCRIBE {names}")).await.starts_with("-BUSY"));
    assert_eq!(client.call("PUBSUB CHANNELS").await, "*0[]");
}
