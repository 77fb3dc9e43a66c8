//! The statistics of commands and errors in INFO.

use std::time::Duration;

use crate::test_server::TestServer;

/// The lines of an INFO section with this prefix.
async fn line(server: &TestServer, section: &str, prefix: &str) -> String {
    let text = server.client().await.call(&format!("INFO {section}")).await;
    let lines = text.split("\\r\\n").map(str::to_owned);
    lines.filter(|line| line.starts_with(prefix)).collect::<Vec<_>>().join("|")
}

#[tokio::test]
async fn every_command_has_counters_of_calls_and_errors() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("XADD s 5-1 a 1").await;
    client.call("XADD s 5-1 a 1").await;
    client.call("XADD s 5-1").await;
    client.call("XADD s abc a 1").await;
    client.call("XGROUP CREATE s g 0").await;
    assert_eq!(
        line(&server, "commandstats", "cmdstat_xadd").await,
        "cmdstat_xadd:calls=3,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=2"
    );
    assert_eq!(
        line(&server, "commandstats", "cmdstat_xgroup").await,
        "cmdstat_xgroup|create:calls=1,usec=0,usec_per_call=0.00,rejected_calls=0,failed_calls=0"
    );
    assert_eq!(line(&server, "stats", "total_error").await, "total_error_replies:3");
    // They are shown only on request.
    assert_eq!(line(&server, "default", "cmdstat_").await, "");
    assert!(line(&server, "all", "cmdstat_").await.contains("cmdstat_xadd"));
    let everything = line(&server, "everything", "# ").await;
    assert!(everything.contains("# Latencystats") && everything.contains("# Weir"));
}

#[tokio::test]
async fn the_time_of_a_command_includes_the_wait_for_its_answer() {
    let server = TestServer::open();
    server.shards.hold();
    let mut client = server.client().await;
    client.send(b"XADD s 5-1 a 1\r\n").await;
    server.wait_for_held(1).await;
    server.clock.advance(Duration::from_millis(3));
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-1'");
    let stats = line(&server, "commandstats", "cmdstat_xadd").await;
    assert!(stats.contains("usec=3000,usec_per_call=3000.00"), "{stats}");
    let stats = line(&server, "latencystats", "latency_percentiles_usec_xadd").await;
    assert!(stats.ends_with("p50=4096.000,p99=4096.000,p99.9=4096.000"), "{stats}");
}

#[tokio::test]
async fn a_request_without_authentication_counts_as_rejected() {
    let server = TestServer::open_with_password("secret");
    let mut client = server.client().await;
    client.call("XLEN s").await;
    client.call("AUTH secret").await;
    let stats = client.call("INFO commandstats").await;
    assert!(stats.contains("cmdstat_xlen:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1"));
    assert!(client.call("INFO errorstats").await.contains("errorstat_NOAUTH:count=1"));
}

#[tokio::test]
async fn info_counts_keys_with_an_expiry_time() {
    let server = TestServer::open();
    let shard = |keys, expiring_keys| shard_api::ShardStatus {
        keys,
        expiring_keys,
        ..shard_api::ShardStatus::default()
    };
    server.shards.update_status(|status| status.shards = [shard(3, 1), shard(4, 2)].into());
    let info = server.client().await.call("INFO keyspace").await;
    assert!(info.contains("db0:keys=7,expires=3,avg_ttl=0"), "{info}");
}
