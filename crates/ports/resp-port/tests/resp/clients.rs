//! CLIENT KILL, LIST, PAUSE and REPLY.

use crate::client::{Client, request};
use crate::test_server::TestServer;

/// The id and the address of a client.
async fn id_and_address(client: &mut Client) -> (String, String) {
    let id = client.call("CLIENT ID").await;
    (id.trim_start_matches(':').to_owned(), client.stream.local_addr().unwrap().to_string())
}

#[tokio::test]
async fn client_kill_closes_connections_by_id_and_by_address() {
    let server = TestServer::open();
    let mut by_id = server.client().await;
    let mut by_address = server.client().await;
    let mut left = server.client().await;
    let (id, _) = id_and_address(&mut by_id).await;
    let (_, address) = id_and_address(&mut by_address).await;
    let mut killer = server.client().await;
    assert_eq!(killer.call(&format!("CLIENT KILL ID {id}")).await, ":1");
    assert_eq!(by_id.reply_text().await, "closed");
    assert_eq!(killer.call(&format!("CLIENT KILL {address}")).await, "+OK");
    assert_eq!(by_address.reply_text().await, "closed");
    assert_eq!(left.call("PING").await, "+PONG");
    server.wait_until(|stats| stats.clients == 2).await;
    // By default the killer is spared.
    assert_eq!(killer.call("CLIENT KILL TYPE normal").await, ":1");
    assert_eq!(left.reply_text().await, "closed");
    assert_eq!(killer.call("PING").await, "+PONG");
}

#[tokio::test]
async fn client_kill_closes_a_connection_with_a_pending_request() {
    let server = TestServer::open();
    server.shards.hold();
    let mut waiting = server.client().await;
    let (id, _) = id_and_address(&mut waiting).await;
    waiting.send(request("XADD s 5-1 a 1")).await;
    server.wait_for_held(1).await;
    assert_eq!(server.client().await.call(&format!("CLIENT KILL ID {id}")).await, ":1");
    assert_eq!(waiting.reply_text().await, "closed");
}

#[tokio::test]
async fn a_client_that_kills_itself_gets_the_reply_first() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let (_, address) = id_and_address(&mut client).await;
    assert_eq!(client.call(&format!("CLIENT KILL {address}")).await, "+OK");
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn client_list_shows_names_and_last_commands() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let quiet = server.client().await;
    server.wait_until(|stats| stats.clients == 2).await;
    client.call("HELLO 3 SETNAME me").await;
    client.call("XLEN s").await;
    let list = client.call("CLIENT LIST TYPE normal").await;
    assert_eq!(list.matches("id=").count(), 2, "{list}");
    assert!(list.contains("name=me") && list.contains("cmd=client|list"), "{list}");
    assert!(list.contains("name= ") && list.contains("cmd=NULL"), "{list}");
    assert_eq!(client.call("CLIENT LIST TYPE pubsub").await, "=''");
    drop(quiet);
}

#[tokio::test]
async fn a_pause_of_writes_lets_reads_pass() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let mut client = server.client().await;
    assert_eq!(other.call("CLIENT PAUSE 1000000 WRITE").await, "+OK");
    assert_eq!(client.call("XLEN s").await, ":0");
    // Requests behind a paused one wait as well.
    client.send([request("XADD s 5-1 a 1"), request("XLEN s")].concat()).await;
    assert_eq!(other.call("XLEN s").await, ":0");
    assert_eq!(other.call("CLIENT UNPAUSE").await, "+OK");
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, ":1");
}

#[tokio::test]
async fn a_pause_of_writes_holds_back_transactions_that_write() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let mut writer = server.client().await;
    let mut reader = server.client().await;
    for (client, queued) in [(&mut writer, "XADD s 5-1 a 1"), (&mut reader, "XLEN s")] {
        assert_eq!(client.call("MULTI").await, "+OK");
        assert_eq!(client.call(queued).await, "+QUEUED");
    }
    assert_eq!(other.call("CLIENT PAUSE 1000000 WRITE").await, "+OK");
    writer.send(request("EXEC")).await;
    assert_eq!(reader.call("EXEC").await, "*1[:0]");
    assert_eq!(other.call("XLEN s").await, ":0");
    assert_eq!(other.call("CLIENT UNPAUSE").await, "+OK");
    assert_eq!(writer.reply_text().await, "*1['5-1']");
}

/// The client may have repeated its request on another connection: after the pause both would be
/// executed.
#[tokio::test]
async fn what_a_client_wanted_that_left_in_a_pause_is_never_done() {
    let server = TestServer::open();
    let mut other = server.client().await;
    assert_eq!(other.call("CLIENT PAUSE 1000000 WRITE").await, "+OK");
    let mut client = server.client().await;
    client.send([request("XADD s 5-1 a 1"), request("XADD s 5-2 a 1")].concat()).await;
    assert_eq!(other.call("XLEN s").await, ":0");
    drop(client);
    server.wait_until(|stats| stats.clients == 1).await;
    assert_eq!(other.call("CLIENT UNPAUSE").await, "+OK");
    assert_eq!(other.call("XLEN s").await, ":0");
}

#[tokio::test]
async fn a_pause_of_all_requests_holds_back_reads_and_ends_by_itself() {
    let server = TestServer::open();
    let mut other = server.client().await;
    let mut client = server.client().await;
    assert_eq!(other.call("CLIENT PAUSE 1000000 ALL").await, "+OK");
    client.send(request("PING")).await;
    let mut third = server.client().await;
    assert_eq!(third.call("CLIENT UNPAUSE").await, "+OK");
    assert_eq!(client.reply_text().await, "+PONG");
    assert_eq!(other.call("CLIENT PAUSE 50").await, "+OK");
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test]
async fn client_reply_turns_replies_off_or_skips_one() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.send(b"CLIENT REPLY OFF\r\nXADD s 5-1 a 1\r\nNOSUCH\r\nPING\r\n").await;
    client.send(b"CLIENT REPLY SKIP\r\nPING\r\nCLIENT REPLY ON\r\n").await;
    assert_eq!(client.reply_text().await, "+OK");
    client.send(b"CLIENT REPLY SKIP\r\nXADD s 5-2 a 1\r\nXLEN s\r\n").await;
    assert_eq!(client.reply_text().await, ":2");
    client.send(b"CLIENT REPLY SKIP\r\nNOSUCH\r\nPING\r\n").await;
    assert_eq!(client.reply_text().await, "+PONG");
    client.send(b"CLIENT REPLY OFF\r\nRESET\r\nPING\r\n").await;
    assert_eq!(client.reply_text().await, "+RESET");
    assert_eq!(client.reply_text().await, "+PONG");
}

#[tokio::test]
async fn client_list_shows_queued_requests_and_watched_keys() {
    let server = TestServer::open();
    let mut busy = server.client().await;
    let mut other = server.client().await;
    busy.call("CLIENT SETNAME busy").await;
    for (words, shown) in [
        ("WATCH {t}a {t}b {t}a", "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=2 "),
        ("MULTI", "flags=x db=0 sub=0 psub=0 ssub=0 multi=0 watch=2 "),
        ("XLEN {t}a", "flags=x db=0 sub=0 psub=0 ssub=0 multi=1 watch=2 "),
        ("EXEC", "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 "),
        ("WATCH {t}a", "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=1 "),
        ("UNWATCH", "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 "),
        ("MULTI", "flags=x db=0 sub=0 psub=0 ssub=0 multi=0 watch=0 "),
        ("RESET", "flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 "),
    ] {
        busy.call(words).await;
        let list = other.call("CLIENT LIST ID 1").await;
        assert!(list.contains(shown), "{words}: {list}");
    }
}
