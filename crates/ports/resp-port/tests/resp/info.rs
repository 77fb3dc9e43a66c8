//! INFO for monitoring tools. The fields are those that redis_exporter, Telegraf's redis plugin,
//! Zabbix's template and collectd's plugin read from a Redis without modules. Weir has each one in
//! Redis's form, or leaves it out for a reason.

use base::{NodeId, ShardId};
use shard_api::{NodeStatus, PeerStatus, ShardStatus};

use crate::client::{Client, request};
use crate::test_server::{START_MS, TestServer};

/// The form of a field.
#[derive(Clone, Copy, Debug)]
enum Form {
    /// At least 0.
    Number,
    /// At least 0, or -1 for "never".
    Signed,
    Decimal,
    /// Exporters turn "ok" into 1 and anything else into 0.
    Ok,
    Text,
}

use Form::{Decimal, Number, Signed, Text};

#[rustfmt::skip]
const SHOWN: &[(&str, Form, &[&str])] = &[
    ("server", Number, &["uptime_in_seconds", "process_id", "tcp_port"]),
    ("server", Text, &["redis_version", "redis_mode", "os", "run_id"]),
    ("clients", Number, &[
        "connected_clients", "blocked_clients", "maxclients", "tracking_clients",
        "total_blocking_keys", "total_blocking_keys_on_nokey",
    ]),
    ("memory", Number, &[
        "used_memory", "used_memory_rss", "used_memory_lua", "maxmemory", "total_system_memory",
        "mem_clients_normal",
    ]),
    ("memory", Text, &["maxmemory_policy"]),
    ("persistence", Number, &[
        "loading", "async_loading", "rdb_changes_since_last_save", "rdb_bgsave_in_progress",
        "rdb_last_save_time", "aof_enabled", "aof_rewrite_in_progress", "aof_rewrite_scheduled",
        "aof_pending_rewrite", "aof_pending_bio_fsync", "aof_delayed_fsync",
    ]),
    ("persistence", Signed, &[
        "rdb_last_bgsave_time_sec", "rdb_current_bgsave_time_sec", "aof_last_rewrite_time_sec",
        "aof_current_rewrite_time_sec",
    ]),
    ("persistence", Form::Ok, &[
        "rdb_last_bgsave_status", "aof_last_bgrewrite_status", "aof_last_write_status",
    ]),
    ("stats", Number, &[
        "total_connections_received", "total_commands_processed", "instantaneous_ops_per_sec",
        "total_net_input_bytes", "total_net_output_bytes", "rejected_connections", "evicted_keys",
        "expired_keys", "keyspace_hits", "keyspace_misses", "pubsub_channels", "pubsub_patterns",
        "pubsubshard_channels", "latest_fork_usec", "migrate_cached_sockets", "total_error_replies",
        "client_output_buffer_limit_disconnections",
    ]),
    ("stats", Decimal, &["instantaneous_input_kbps", "instantaneous_output_kbps"]),
    ("replication", Number, &[
        "connected_slaves", "master_repl_offset", "repl_backlog_active", "repl_backlog_size",
        "repl_backlog_first_byte_offset", "repl_backlog_histlen",
    ]),
    ("replication", Signed, &["second_repl_offset"]),
    ("replication", Text, &["role", "master_replid"]),
    ("cpu", Decimal, &[
        "used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children",
    ]),
    ("cluster", Number, &["cluster_enabled"]),
];

#[rustfmt::skip]
const MISSING: &[(&str, &[&str])] = &[
    ("expiry does not sample keys", &[
        "expired_stale_perc", "expired_time_cap_reached_count",
        "expire_cycle_cpu_milliseconds", "slave_expires_tracked_keys",
    ]),
    ("the allocator is not queried, and caches would make the ratios raise alarms", &[
        "mem_fragmentation_ratio", "mem_fragmentation_bytes", "allocator_active",
        "allocator_allocated", "allocator_resident", "allocator_frag_ratio", "allocator_frag_bytes",
        "allocator_rss_ratio", "allocator_rss_bytes", "rss_overhead_ratio", "rss_overhead_bytes",
        "used_memory_peak", "used_memory_peak_perc", "used_memory_overhead", "used_memory_startup",
        "used_memory_dataset", "used_memory_dataset_perc", "active_defrag_running",
        "active_defrag_hits", "active_defrag_misses", "active_defrag_key_hits",
        "active_defrag_key_misses", "lazyfree_pending_objects",
    ]),
    ("Weir does not count it", &[
        "client_recent_max_input_buffer", "client_recent_max_output_buffer", "pubsub_clients",
        "watching_clients", "total_watched_keys", "unexpected_error_replies",
        "total_reads_processed", "total_writes_processed",
    ]),
    ("Weir has no such files", &[
        "aof_current_size", "aof_base_size", "aof_buffer_length", "aof_rewrite_buffer_length",
        "rdb_last_cow_size", "aof_last_cow_size",
    ]),
    ("snapshots belong to shards and are not counted", &[
        "sync_full", "sync_partial_ok", "sync_partial_err",
    ]),
];

async fn info(client: &mut Client, section: &str) -> String {
    client.send(request(&format!("INFO {section}"))).await;
    let reply = client.reply().await.expect("a reply");
    reply.as_text().expect("text").to_owned()
}

fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.split("\r\n").find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}

fn number(info: &str, name: &str) -> u64 {
    field(info, name)
        .and_then(|value| value.parse().ok())
        .unwrap_or_else(|| panic!("{name}: {info}"))
}

#[tokio::test]
async fn each_field_for_monitoring_has_redis_form_or_is_left_out_for_a_reason() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for (section, form, names) in SHOWN {
        let info = info(&mut client, section).await;
        for name in *names {
            let value = field(&info, name).unwrap_or_else(|| panic!("{section} has no {name}"));
            let fits = match form {
                Number => value.parse::<u64>().is_ok(),
                Signed => value == "-1" || value.parse::<u64>().is_ok(),
                Decimal => value.parse::<f64>().is_ok_and(|value| value >= 0.0),
                Form::Ok => value == "ok",
                Text => !value.is_empty(),
            };
            assert!(fits, "{name}:{value} is no {form:?}");
        }
    }
    let all = info(&mut client, "everything").await;
    for (why, names) in MISSING {
        for name in *names {
            assert_eq!(field(&all, name), None, "{name} is shown, although {why}");
        }
    }
}

/// Monitoring tools take a last save at time 0 for a missing backup.
#[tokio::test]
async fn the_last_save_is_now() {
    let server = TestServer::open();
    let info = info(&mut server.client().await, "persistence").await;
    assert_eq!(number(&info, "rdb_last_save_time"), START_MS / 1000);
}

/// `maxmemory` limits only a part of the process, so `used_memory` must not be the whole process.
#[tokio::test]
async fn used_memory_counts_what_maxmemory_limits() {
    let server = TestServer::open_with(|options| options.memory_bytes = 64 << 20);
    let mut client = server.client().await;
    let idle = info(&mut client, "memory").await;
    assert_eq!(number(&idle, "maxmemory"), 64 << 20);
    assert!(number(&idle, "used_memory") < 64 << 10, "{idle}");
    assert!(number(&idle, "used_memory_rss") > 1 << 20, "{idle}");
    // Pending requests and changes since the last checkpoint count as used.
    server.shards.hold();
    let mut waiting = server.client().await;
    waiting.send(request(&format!("XADD s 1-1 f {}", "x".repeat(60_000)))).await;
    server.wait_for_held(1).await;
    let busy = info(&mut client, "memory").await;
    assert!(number(&busy, "used_memory") >= 60_000, "{busy}");
    server.shards.release();
    assert_eq!(waiting.reply_text().await, "'1-1'");
    let before = number(&info(&mut client, "memory").await, "used_memory");
    server.shards.update_status(|status| {
        let shard = ShardStatus { applied_index: 9, checkpoint_index: 2, ..Default::default() };
        status.shards = vec![shard];
    });
    assert!(number(&info(&mut client, "memory").await, "used_memory") > before);
}

#[tokio::test]
async fn keyspace_hits_and_misses_count_keys_of_reads() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.call("XADD s 1-1 f v").await;
    for (command, hits, misses) in [
        ("EXISTS s none s", 2, 1),
        ("TYPE s", 3, 1),
        ("TTL none", 3, 2),
        ("XRANGE s - +", 4, 2),
        ("XREAD STREAMS s none 0 0", 5, 2),
        ("XINFO STREAM none", 5, 3),
        // A length of 0 may mean an empty stream or a missing one.
        ("XLEN none", 5, 3),
        ("DBSIZE", 5, 3),
    ] {
        client.call(command).await;
        let info = info(&mut client, "stats").await;
        let counted = (number(&info, "keyspace_hits"), number(&info, "keyspace_misses"));
        assert_eq!(counted, (hits, misses), "{command}");
    }
}

#[tokio::test]
async fn every_connected_node_has_a_replica_line() {
    let server = TestServer::open();
    server.shards.update_status(|status| {
        let peer = |id: u64| PeerStatus {
            node: NodeId(id),
            resp: format!("10.0.0.{id}:6379"),
            connected: id != 4,
            ..PeerStatus::default()
        };
        let shard = |at, lag: &[(NodeId, u64)]| ShardStatus {
            shard: ShardId(at),
            applied_index: 50,
            lag: lag.to_vec(),
            ..ShardStatus::default()
        };
        *status = NodeStatus {
            node: NodeId(1),
            peers: (1..=4).map(peer).collect(),
            shards: vec![shard(0, &[(NodeId(2), 7), (NodeId(3), 0)]), shard(1, &[])],
            ..NodeStatus::default()
        };
    });
    let mut client = server.client().await;
    let info = info(&mut client, "replication").await;
    assert_eq!(number(&info, "connected_slaves"), 2);
    assert_eq!(number(&info, "master_repl_offset"), 100);
    assert_eq!(field(&info, "slave0"), Some("ip=10.0.0.2,port=6379,state=online,offset=93,lag=0"));
    assert_eq!(field(&info, "slave1"), Some("ip=10.0.0.3,port=6379,state=online,offset=100,lag=0"));
    let role =
        "*3['master', :100, *2[*3['10.0.0.2', '6379', '93'], *3['10.0.0.3', '6379', '100']]]";
    assert_eq!(client.call("ROLE").await, role);
}
