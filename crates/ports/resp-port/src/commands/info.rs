//! INFO and TIME: a node's state under the names that Redis tools expect. INFO sends nothing to the
//! shards, so it also answers when they don't.

use std::fmt::Write;
use std::time::Duration;

use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;
use port_common::metrics::resident_bytes;
use shard_api::NodeStatus;
use shard_api::{PeerStatus, ShardStatus};
use streams::memory::{MemoryKind, NodeMemory};

use crate::address::host_and_port;
use crate::commands::cluster;
use crate::session::HandlerContext;
use crate::shared::census::{Names, Question};
use crate::shared::options::PortMode;
use crate::shared::port::PortState;
use crate::shared::subscriptions::ChannelKind;

type WriteSection = fn(&mut String, &PortState) -> std::fmt::Result;

/// One section of the reply.
struct Section {
    name: &'static str,
    write: WriteSection,
    /// Whether INFO without arguments includes it.
    by_default: bool,
}

const fn default_section(name: &'static str, write: WriteSection) -> Section {
    Section { name, write, by_default: true }
}

const fn extra_section(name: &'static str, write: WriteSection) -> Section {
    Section { name, write, by_default: false }
}

static SECTIONS: &[Section] = &[
    default_section("Server", server),
    default_section("Clients", clients),
    default_section("Memory", memory),
    default_section("Persistence", persistence),
    default_section("Stats", stats),
    default_section("Replication", replication),
    default_section("CPU", cpu),
    default_section("Modules", |_, _| Ok(())),
    extra_section("Commandstats", command_statistics),
    default_section("Errorstats", error_statistics),
    extra_section("Latencystats", latency_statistics),
    default_section("Cluster", cluster_enabled),
    default_section("Keyspace", keyspace),
    default_section("Weir", weir),
];

pub(crate) fn info(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let wanted = &args[1..];
    let asks =
        |words: &[&str]| wanted.iter().any(|given| words.iter().any(|word| is_word(given, word)));
    let all = asks(&["ALL", "EVERYTHING"]);
    let default = wanted.is_empty() || asks(&["DEFAULT"]);
    let mut text = String::new();
    for Section { name, write, by_default } in SECTIONS {
        let wanted = all || (default && *by_default) || asks(&[*name]);
        if !wanted {
            continue;
        }
        let separator = if text.is_empty() { "" } else { "\r\n" };
        text.push_str(&format!("{separator}# {name}\r\n"));
        write(&mut text, context.port).expect("a string takes what is written to it");
    }
    if context.session.is_with_sentinel() {
        // StackExchange.Redis refuses a sentinel with another mode.
        text = text.replacen("redis_mode:standalone", "redis_mode:sentinel", 1);
    }
    if matches!(wanted, [section] if is_word(section, "REPLICATION")) {
        warn_of_glide(context);
    }
    context.out.verbatim(&text);
    Ok(())
}

/// GLIDE's standalone client asks each of its addresses for its role, and fails if two are masters.
/// A node can't see how many addresses the client has.
fn warn_of_glide(context: &HandlerContext<'_>) {
    let HandlerContext { port, session, .. } = context;
    if port.options.mode == PortMode::Standalone
        && session.client.info().library_name.starts_with("Glide")
        && port.counters.glide_probes.add_and_should_log()
    {
        tracing::warn!(
            client = %session.client.address,
            "GLIDE's standalone client uses one node only, and with several addresses it fails \
             with \"Primary conflict\", since every node is a primary: use GLIDE's cluster client \
             with the ports `resp_cluster`"
        );
    }
}

fn server(text: &mut String, port: &PortState) -> std::fmt::Result {
    let status = port.shards.outline();
    let uptime = port.now_ms().saturating_sub(port.started_ms) / 1000;
    let mode = port.options.mode.name();
    let version = port.redis_version();
    write!(text, "redis_version:{version}\r\nredis_mode:{mode}\r\nserver_name:weir\r\n")?;
    write!(text, "os:{} {}\r\n", std::env::consts::OS, std::env::consts::ARCH)?;
    write!(text, "arch_bits:{}\r\nprocess_id:{}\r\n", usize::BITS, std::process::id())?;
    write!(text, "run_id:{}\r\n", cluster::node_id(status.cluster, port.options.node))?;
    write!(text, "tcp_port:{}\r\n", port.address.port())?;
    write!(text, "uptime_in_seconds:{uptime}\r\nuptime_in_days:{}\r\n", uptime / 86_400)
}

fn clients(text: &mut String, port: &PortState) -> std::fmt::Result {
    write!(text, "connected_clients:{}\r\n", port.clients.count())?;
    write!(text, "maxclients:{}\r\n", port.settings.connections_max.get())?;
    write!(text, "blocked_clients:{}\r\n", port.clients.blocked_count())?;
    let (keys, on_nokey) = port.clients.blocking_keys_count();
    write!(text, "total_blocking_keys:{keys}\r\ntotal_blocking_keys_on_nokey:{on_nokey}\r\n")?;
    text.write_str("tracking_clients:0\r\n")
}

/// Memory that an applied log entry takes until the next checkpoint, beside the data that it
/// changed.
const APPLIED_ENTRY_BYTES: u64 = 128;

/// The part of `limits.memory` that is in use and can't be freed at once: pending requests and
/// replies, and changes since the last checkpoint. Caches shrink on demand and don't count.
///
/// The number must change with every write. Some clients estimate memory between two equal readings
/// by adding up what they sent, until they believe that the memory is full.
fn used_memory(port: &PortState, status: &NodeStatus) -> u64 {
    let unsaved = |it: &ShardStatus| it.applied_index.saturating_sub(it.checkpoint_index);
    let entries: u64 = status.shards.iter().map(unsaved).sum();
    let changed = status.unsaved_bytes + entries * APPLIED_ENTRY_BYTES;
    port.shards.client_memory().used_bytes() as u64 + port.request_memory.bytes() + changed
}

fn memory(text: &mut String, port: &PortState) -> std::fmt::Result {
    let status = port.shards.outline();
    let used = used_memory(port, &status);
    let limit = port.options.memory_bytes;
    write!(text, "used_memory:{used}\r\nused_memory_human:{}\r\n", human(used))?;
    write!(text, "used_memory_rss:{}\r\nused_memory_lua:0\r\n", resident_bytes())?;
    if let Some(bytes) = machine_bytes() {
        write!(text, "total_system_memory:{bytes}\r\n")?;
    }
    write!(text, "maxmemory:{limit}\r\nmaxmemory_human:{}\r\n", human(limit))?;
    let of_clients = port.shards.client_memory().used_bytes() as u64 + port.request_memory.bytes();
    write!(text, "maxmemory_policy:noeviction\r\nmem_clients_normal:{of_clients}\r\n")?;
    let NodeMemory { held_bytes, limit_bytes, .. } = status.memory;
    write!(text, "state_memory:{held_bytes}\r\nstate_memory_human:{}\r\n", human(held_bytes))?;
    write!(
        text,
        "state_memory_limit:{limit_bytes}\r\nstate_memory_limit_human:{}\r\n",
        human(limit_bytes)
    )?;
    let footprint = status.footprint();
    MemoryKind::ALL
        .into_iter()
        .try_for_each(|kind| write!(text, "state_memory_{}:{}\r\n", kind.name(), footprint[kind]))
}

fn human(bytes: u64) -> String {
    format!("{:.2}M", bytes as f64 / f64::from(1 << 20))
}

/// The machine's memory, on Linux.
fn machine_bytes() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok().map(|kib| kib * 1024)
}

/// Every acknowledged write is on disk, and a node stops if its journal or a checkpoint fails. So
/// whenever it answers, everything is saved and every status is "ok". A time of -1 means "never",
/// as in Redis.
fn persistence(text: &mut String, port: &PortState) -> std::fmt::Result {
    text.write_str("loading:0\r\nasync_loading:0\r\n")?;
    write!(text, "rdb_changes_since_last_save:{}\r\n", port.counters.changes.get())?;
    text.write_str("rdb_bgsave_in_progress:0\r\n")?;
    write!(text, "rdb_last_save_time:{}\r\n", port.clock.wall_ms() / 1000)?;
    text.write_str(
        "rdb_last_bgsave_status:ok\r\nrdb_last_bgsave_time_sec:-1\r\n\
         rdb_current_bgsave_time_sec:-1\r\naof_enabled:1\r\naof_rewrite_in_progress:0\r\n\
         aof_rewrite_scheduled:0\r\naof_last_rewrite_time_sec:-1\r\n\
         aof_current_rewrite_time_sec:-1\r\naof_last_bgrewrite_status:ok\r\n\
         aof_last_write_status:ok\r\naof_pending_rewrite:0\r\naof_pending_bio_fsync:0\r\n\
         aof_delayed_fsync:0\r\n",
    )
}

fn stats(text: &mut String, port: &PortState) -> std::fmt::Result {
    let counters = &port.counters;
    let shown = [
        ("total_connections_received", &counters.connections),
        ("total_commands_processed", &counters.commands),
        ("total_net_input_bytes", &counters.input_bytes),
        ("total_net_output_bytes", &counters.output_bytes),
        ("rejected_connections", &counters.connections_refused),
        ("total_error_replies", &counters.errors),
        ("client_output_buffer_limit_disconnections", &counters.output_closed),
    ];
    shown.iter().try_for_each(|(name, counter)| write!(text, "{name}:{}\r\n", counter.get()))?;
    for (name, reason) in
        [("auth", "auth"), ("cmd", "command"), ("key", "key"), ("channel", "channel")]
    {
        write!(text, "acl_access_denied_{name}:{}\r\n", port.options.access.denials.total(reason))?;
    }
    let rate = &counters.command_rate;
    let commands = counters.commands.get();
    write!(text, "instantaneous_ops_per_sec:{}\r\n", rate.update(commands, port.now_ms()))?;
    for (name, rate, bytes) in [
        ("input", &counters.input_rate, &counters.input_bytes),
        ("output", &counters.output_rate, &counters.output_bytes),
    ] {
        let kib_a_second = rate.update(bytes.get(), port.now_ms()) as f64 / 1024.0;
        write!(text, "instantaneous_{name}_kbps:{kib_a_second:.2}\r\n")?;
    }
    let channels = |kind| port.channels.count(&Question(vec![(kind, Names::All)])).len();
    write!(text, "pubsub_channels:{}\r\n", channels(ChannelKind::Channel))?;
    write!(text, "pubsub_patterns:{}\r\n", channels(ChannelKind::Pattern))?;
    write!(text, "pubsubshard_channels:{}\r\n", channels(ChannelKind::Sharded))?;
    let expired: u64 = port.shards.outline().shards.iter().map(|shard| shard.expired_keys).sum();
    write!(text, "expired_keys:{expired}\r\n")?;
    let hits = counters.hits.get();
    let misses = counters.misses.get();
    write!(text, "keyspace_hits:{hits}\r\nkeyspace_misses:{misses}\r\nevicted_keys:0\r\n")?;
    text.write_str("latest_fork_usec:0\r\nmigrate_cached_sockets:0\r\n")
}

/// The CPU time of the process, on Linux.
fn cpu(text: &mut String, _: &PortState) -> std::fmt::Result {
    const TICKS_A_SECOND: f64 = 100.0;
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The fields follow the process name, which may contain spaces; the first of them has number 3.
    let fields = stat.rsplit_once(')').map_or("", |(_, fields)| fields);
    let seconds = |field: usize| {
        let ticks = fields.split_whitespace().nth(field - 3).and_then(|ticks| ticks.parse().ok());
        ticks.unwrap_or(0.0) / TICKS_A_SECOND
    };
    for (name, field) in [("sys", 15), ("user", 14), ("sys_children", 17), ("user_children", 16)] {
        write!(text, "used_cpu_{name}:{:.6}\r\n", seconds(field))?;
    }
    Ok(())
}

fn command_statistics(text: &mut String, port: &PortState) -> std::fmt::Result {
    port.statistics.commands().iter().try_for_each(|(name, seen)| {
        let each = seen.us as f64 / seen.calls.max(1) as f64;
        write!(
            text,
            "cmdstat_{name}:calls={},usec={},usec_per_call={each:.2},rejected_calls={},\
             failed_calls={}\r\n",
            seen.calls, seen.us, seen.rejected, seen.failed
        )
    })
}

fn error_statistics(text: &mut String, port: &PortState) -> std::fmt::Result {
    let errors = port.statistics.errors();
    errors.iter().try_for_each(|(code, count)| write!(text, "errorstat_{code}:count={count}\r\n"))
}

fn latency_statistics(text: &mut String, port: &PortState) -> std::fmt::Result {
    port.statistics.commands().iter().filter(|(_, seen)| seen.calls > 0).try_for_each(
        |(name, seen)| {
            let [p50, p99, p999] = [500, 990, 999].map(|per_mille| seen.percentile(per_mille));
            write!(
                text,
                "latency_percentiles_usec_{name}:p50={p50}.000,p99={p99}.000,p99.9={p999}.000\r\n"
            )
        },
    )
}

fn keyspace(text: &mut String, port: &PortState) -> std::fmt::Result {
    let shards = port.shards.outline().shards;
    let expiring: u64 = shards.iter().map(|shard| shard.expiring_keys).sum();
    match shards.iter().map(|shard| shard.keys).sum() {
        0 => Ok(()),
        keys => write!(text, "db0:keys={keys},expires={expiring},avg_ttl=0,subexpiry=0\r\n"),
    }
}

/// Another node, shown as a replica of this one.
pub(super) struct Replica {
    pub(super) host: String,
    pub(super) port: u16,
    /// How many log entries the replica has, summed over all shards. Its lag is known only for shards
    /// that this node leads.
    pub(super) offset: u64,
    /// Time since its last message.
    silent: Duration,
}

/// The number of log entries that this node has applied, and the other connected nodes.
pub(super) fn replicas(port: &PortState) -> (u64, Vec<Replica>) {
    let status = port.outline_for_clients();
    let offset: u64 = status.shards.iter().map(|shard| shard.applied_index).sum();
    let lags = || status.shards.iter().flat_map(|shard| &shard.lag);
    let others = status.peers.iter().filter(|peer| peer.connected && peer.node != status.node);
    let replica = |peer: &PeerStatus| {
        let lag: u64 = lags().filter(|(node, _)| *node == peer.node).map(|(_, lag)| lag).sum();
        let (host, port) = host_and_port(match port.options.mode {
            PortMode::Standalone => &peer.resp,
            PortMode::Cluster => &peer.resp_cluster,
        });
        Replica {
            host: host.to_owned(),
            port,
            offset: offset.saturating_sub(lag),
            silent: peer.silent,
        }
    };
    (offset, others.map(replica).collect())
}

fn replication(text: &mut String, port: &PortState) -> std::fmt::Result {
    let (offset, replicas) = replicas(port);
    write!(text, "role:master\r\nconnected_slaves:{}\r\n", replicas.len())?;
    for (at, Replica { host, port, offset, silent }) in replicas.iter().enumerate() {
        let lag = silent.as_secs();
        write!(text, "slave{at}:ip={host},port={port},state=online,offset={offset},lag={lag}\r\n")?;
    }
    let cluster = port.shards.outline().cluster;
    write!(
        text,
        "master_failover_state:no-failover\r\nmaster_replid:{:032x}{:08x}\r\n",
        cluster.0, 0
    )?;
    write!(text, "master_repl_offset:{offset}\r\nsecond_repl_offset:-1\r\n")?;
    // Followers are sent entries from the journal: there is no separate backlog.
    text.write_str(
        "repl_backlog_active:0\r\nrepl_backlog_size:0\r\nrepl_backlog_first_byte_offset:0\r\n\
         repl_backlog_histlen:0\r\n",
    )
}

fn cluster_enabled(text: &mut String, port: &PortState) -> std::fmt::Result {
    write!(text, "cluster_enabled:{}\r\n", u8::from(port.options.mode == PortMode::Cluster))
}

fn weir(text: &mut String, port: &PortState) -> std::fmt::Result {
    let status = port.shards.outline();
    let led = status.shards.iter().filter(|shard| shard.leader == Some(status.node)).count();
    write!(text, "weir_version:{}\r\n", env!("CARGO_PKG_VERSION"))?;
    write!(text, "weir_cluster:{}\r\nweir_node:{}\r\n", status.cluster, port.options.node)?;
    write!(text, "weir_shards:{}\r\nweir_groups_led:{led}\r\n", port.shards.shards().len())?;
    write!(text, "weir_ready:{}\r\n", u8::from(status.ready))
}

pub(crate) fn time(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    dialect::protocol::reply::write_time(&mut context.out, context.port.clock.wall_ms());
    Ok(())
}
