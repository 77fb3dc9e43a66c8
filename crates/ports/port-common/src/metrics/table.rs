//! The table of metrics: for each its name, its help text and its source. `/metrics` and
//! docs/reference/metrics.md are written from this table, so a metric cannot exist without its line on that
//! page. Names are `weir_<noun>_<unit>[_total]`.

use streams::controls::ObstacleKind;

use super::facts::resident_bytes;
use super::metric::{Metric, Source};
use super::observations::{
    APPEND_LATENCY, APPENDS, ATOMIC_APPENDS, CERTIFICATE_EXPIRY, CONNECTIONS, CONNECTIONS_ACCEPTED,
    DELIVERIES_EXTENDED, JOURNAL_SYNCS, LOG_LINES_DROPPED, SCRIPTS, STARTED_AT,
};
use super::refusals::{CONNECTIONS_REFUSED, EVENTS_DROPPED, WRITES_REFUSED, WRITES_UNKNOWN};
use super::series;

/// All metrics, in the order in which `/metrics` lists them.
pub(super) static METRICS: &[Metric] = &[
    Metric {
        name: "weir_appends_acknowledged_total",
        help: "Entries appended through this node: synced on a majority and acknowledged.",
        source: Source::Counter(&APPENDS),
    },
    Metric {
        name: "weir_append_latency_seconds",
        help: "Time from the arrival of an append at this node to its acknowledgement.",
        source: Source::Histogram(&APPEND_LATENCY),
    },
    Metric {
        name: "weir_atomic_appends_total",
        help: "Atomic appends through this node. Their entries count as appends, too.",
        source: Source::Counter(&ATOMIC_APPENDS),
    },
    Metric {
        name: "weir_leases_extended_total",
        help: "Entries whose ACKWAIT XEXTEND has started anew through this node.",
        source: Source::Counter(&DELIVERIES_EXTENDED),
    },
    Metric {
        name: "weir_scripts_total",
        help: "Scripts that have run through this node, failed ones included.",
        source: Source::Counter(&SCRIPTS),
    },
    Metric {
        name: "weir_journal_sync_seconds",
        help: "Duration of the journal's syncs.",
        source: Source::Histogram(&JOURNAL_SYNCS),
    },
    Metric {
        name: "weir_moving_shards",
        help: "Shards of the cluster whose replicas are moving between nodes.",
        source: Source::Node(|status| {
            status.placements.iter().filter(|it| it.moving_to.is_some()).count() as u64
        }),
    },
    Metric {
        name: "weir_certificate_expiry_timestamp_seconds",
        help: "Unix time at which the first of this node's certificates expires; 0 without TLS.",
        source: Source::Gauge(&CERTIFICATE_EXPIRY),
    },
    Metric {
        name: "weir_group_lag_entries",
        help: "Entries of the stream that the group has not delivered yet.",
        source: Source::Group(|group| group.lag),
    },
    Metric {
        name: "weir_group_oldest_unacknowledged_milliseconds",
        help: "Age of the oldest entry that the group has not acknowledged, delivered or not.",
        source: Source::Group(|group| group.oldest_ms),
    },
    Metric {
        name: "weir_group_dead_letter_entries",
        help: "Entries in the group's dead-letter stream, which other groups may share.",
        source: Source::Group(|group| group.dead_letters),
    },
    Metric {
        name: "weir_group_own_dead_letter_entries",
        help: "Entries in that stream which this group has given up. Missing while the node is still counting them.",
        source: Source::GroupIfKnown(|group| group.own_dead_letters),
    },
    Metric {
        name: "weir_group_dead_letter_blocked",
        help: "1 while the dead-letter key is no stream or being restored: entries stay pending.",
        source: Source::Group(|group| group.is_blocked.into()),
    },
    Metric {
        name: "weir_group_lost_entries",
        help: "Entries trimmed or deleted before the group, which has a policy, acknowledged them.",
        source: Source::Group(|group| group.lost),
    },
    Metric {
        name: "weir_group_pending_entries",
        help: "Entries that the group has delivered, and that are not acknowledged.",
        source: Source::Group(|group| group.pending),
    },
    Metric {
        name: "weir_group_blocked_entries",
        help: "Entries that the group has read past, and that wait for their turn by ORDERBY or FAIRBY.",
        source: Source::Group(|group| group.blocked_count),
    },
    Metric {
        name: "weir_retention_held",
        help: "1 for the first unfinished job of a group that keeps its stream at twice a limit of its retention; up to 100.",
        source: Source::Obstacles(ObstacleKind::HoldsRetention),
    },
    Metric {
        name: "weir_group_full",
        help: "1 while MAXPENDING holds back the new entries of the group.",
        source: Source::Group(|group| group.is_full.into()),
    },
    Metric {
        name: "weir_group_keys_in_line",
        help: "Keys that wait for their turn by FAIRBY.",
        source: Source::Group(|group| group.quotas.keys_in_line),
    },
    Metric {
        name: "weir_group_rate_limited",
        help: "1 while the group has used up its RATE.",
        source: Source::Group(|group| (group.quotas.rate_wait_ms > 0).into()),
    },
    Metric {
        name: "weir_group_backlog_full",
        help: "1 while the group has reached its MAXBACKLOG, and appends to its stream are refused.",
        source: Source::Group(|group| group.quotas.is_full.into()),
    },
    Metric {
        name: "weir_group_appends_refused",
        help: "1 for a group whose MAXBACKLOG has refused an append through this node in the last minute; up to 100.",
        source: Source::RefusingGroups,
    },
    Metric {
        name: "weir_group_entries_with_reason",
        help: "Pending entries that were given back with a reason.",
        source: Source::Group(|group| group.reasons_count),
    },
    Metric {
        name: "weir_group_paused",
        help: "1 while the group is paused.",
        source: Source::Group(|group| group.is_paused.into()),
    },
    Metric {
        name: "weir_group_deliveries_total",
        help: "Entries that the group has delivered, redeliveries included.",
        source: Source::GroupCounter(|group| group.activity.deliveries),
    },
    Metric {
        name: "weir_group_redeliveries_total",
        help: "Entries that the group has delivered again.",
        source: Source::GroupCounter(|group| group.activity.redeliveries),
    },
    Metric {
        name: "weir_group_acknowledgements_total",
        help: "Entries that the group's consumers have acknowledged.",
        source: Source::GroupCounter(|group| group.activity.acknowledgements),
    },
    Metric {
        name: "weir_group_dead_letters_total",
        help: "Entries that the group has given up as dead letters.",
        source: Source::GroupCounter(|group| group.activity.dead_letters),
    },
    Metric {
        name: "weir_group_expired_jobs_total",
        help: "Jobs that the group has cancelled because no worker began them within STARTWITHIN.",
        source: Source::GroupCounter(|group| group.activity.expired),
    },
    Metric {
        name: "weir_group_replaced_jobs_total",
        help: "Jobs that the group has cancelled for a newer one, by NEWESTWINS.",
        source: Source::GroupCounter(|group| group.activity.replaced),
    },
    Metric {
        name: "weir_shard_deliveries_total",
        help: "Deliveries of all the shard's groups, redeliveries included. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::activity(facts, |it| it.deliveries)),
    },
    Metric {
        name: "weir_shard_redeliveries_total",
        help: "Redeliveries of all the shard's groups. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::activity(facts, |it| it.redeliveries)),
    },
    Metric {
        name: "weir_shard_acknowledgements_total",
        help: "Acknowledged entries of all the shard's groups. Shown by the leader.",
        source: Source::Counters("shard", |facts| {
            series::activity(facts, |it| it.acknowledgements)
        }),
    },
    Metric {
        name: "weir_shard_dead_letters_total",
        help: "Dead letters of all the shard's groups. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::activity(facts, |it| it.dead_letters)),
    },
    Metric {
        name: "weir_shard_scheduled_entries",
        help: "Entries that are scheduled in the shard. Shown by the leader.",
        source: Source::Gauges("shard", |facts| series::led(facts, |it| it.scheduled_count)),
    },
    Metric {
        name: "weir_shard_scheduled_overdue_milliseconds",
        help: "How long the shard's first scheduled entry has been due, or 0. Shown by the leader.",
        source: Source::Gauges("shard", |facts| series::led(facts, |it| it.scheduled_overdue_ms)),
    },
    Metric {
        name: "weir_shard_clock_ahead_milliseconds",
        help: "How far the shard's clock is ahead of the nodes' clocks, or 0. Shown by the leader.",
        source: Source::Gauges("shard", |facts| series::led(facts, |it| it.clock_ahead_ms)),
    },
    Metric {
        name: "weir_shard_scheduled_expired_total",
        help: "Scheduled entries that were dropped because their key expired. Shown by the leader.",
        source: Source::Counters("shard", |facts| {
            series::led(facts, |it| it.scheduled_expired_count)
        }),
    },
    Metric {
        name: "weir_shard_idle_streams_deleted_total",
        help: "Streams that were deleted for the IDLE-MS of their prefix. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::led(facts, |it| it.idle_deleted_count)),
    },
    Metric {
        name: "weir_shard_interrupted_total",
        help: "Transactions and scripts that met a limit, and whose earlier changes stay. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::led(facts, |it| it.interrupted_count)),
    },
    Metric {
        name: "weir_shard_repeats_total",
        help: "Entries that were appended by EVERY or CRON. Shown by the leader.",
        source: Source::Counters("shard", |facts| series::led(facts, |it| it.repeated_count)),
    },
    Metric {
        name: "weir_shard_strings_bytes",
        help: "What the shard's strings count against their limit. Shown by the leader.",
        source: Source::Gauges("shard", |facts| series::led(facts, |it| it.strings_bytes)),
    },
    Metric {
        name: "weir_shard_collections_bytes",
        help: "What the shard's collections count against their limit. Shown by the leader.",
        source: Source::Gauges("shard", |facts| series::led(facts, |it| it.collections_bytes)),
    },
    Metric {
        name: "weir_shard_request_id_lifetime_seconds",
        help: "How long request ids really last: the least age at which a stream has dropped one in the last ten minutes, or else stream-idmp-duration. Shown by the leader.",
        source: Source::Gauges("shard", series::request_id_lifetimes),
    },
    Metric {
        name: "weir_state_memory_bytes",
        help: "The memory that this node's shards hold and can't evict.",
        source: Source::Node(|status| status.memory.held_bytes),
    },
    Metric {
        name: "weir_state_memory_limit_bytes",
        help: "The limit of weir_state_memory_bytes. From 80 % of it on, some writes are refused.",
        source: Source::Node(|status| status.memory.limit_bytes),
    },
    Metric {
        name: "weir_state_memory_by_kind_bytes",
        help: "All that this node's shards keep in memory, by kind, with buffers and streams that could be evicted.",
        source: Source::Gauges("kind", series::memory_by_kind),
    },
    Metric {
        name: "weir_writes_refused_total",
        help: "The writes among weir_refusals_total. They certainly did not happen.",
        source: Source::Counter(&WRITES_REFUSED),
    },
    Metric {
        name: "weir_writes_unknown_total",
        help: "Writes answered -UNKNOWN: they may have happened.",
        source: Source::Counter(&WRITES_UNKNOWN),
    },
    Metric {
        name: "weir_refusals_total",
        help: "Refusals on any port that lie with the cluster. Of writes: no_leader, overloaded, disk_full, memory, format, stopping, fenced, backlog_full, shard_full, damaged, clock_ahead. Of clients: connections.",
        source: Source::Counters("reason", series::refusals),
    },
    Metric {
        name: "weir_errors_total",
        help: "All errors that clients have got, by the `reason` of gRPC and HTTP, or by the first word of a RESP error.",
        source: Source::Errors,
    },
    Metric {
        name: "weir_requests_total",
        help: "Requests answered over resp, grpc and http, without HTTP's probes and scrapes. Each batch of a `CallMany` counts, too.",
        source: Source::Counters("port", series::requests),
    },
    Metric {
        name: "weir_request_seconds",
        help: "Time until the reply begins, for requests that cannot wait for entries.",
        source: Source::RequestLatency,
    },
    Metric {
        name: "weir_writes_forwarded_total",
        help: "Writes, deliveries and settlements sent on to a leader on another node, which costs a round trip.",
        source: Source::FactCounter(|facts| facts.forwarded_count),
    },
    Metric {
        name: "weir_logins_failed_total",
        help: "Wrong users or passwords, on any port.",
        source: Source::FactCounter(|facts| facts.logins_failed),
    },
    Metric {
        name: "weir_handshakes_failed_total",
        help: "Connections refused because their TLS handshake failed, or was required and missing.",
        source: Source::FactCounter(|_| tls::failed_handshakes()),
    },
    Metric {
        name: "weir_connections_count",
        help: "Open connections of Redis clients.",
        source: Source::Gauge(&CONNECTIONS),
    },
    Metric {
        name: "weir_connections_total",
        help: "Connections of Redis clients accepted.",
        source: Source::Counter(&CONNECTIONS_ACCEPTED),
    },
    Metric {
        name: "weir_connections_refused_total",
        help: "Connections of Redis clients refused at connections_max.",
        source: Source::Counter(&CONNECTIONS_REFUSED),
    },
    Metric {
        name: "weir_node_ready",
        help: "1 where this node may be sent traffic, as /readyz says.",
        source: Source::Ready,
    },
    Metric {
        name: "weir_start_timestamp_seconds",
        help: "Unix time at which this process was started.",
        source: Source::Gauge(&STARTED_AT),
    },
    Metric {
        name: "weir_debezium_events_dropped_total",
        help: "Errors that no retry mends, and that Debezium's sink has taken for a success.",
        source: Source::Counter(&EVENTS_DROPPED),
    },
    Metric {
        name: "weir_log_lines_dropped_total",
        help: "Lines of the log that were dropped, because standard error was not read. `audit_file` loses none.",
        source: Source::Counter(&LOG_LINES_DROPPED),
    },
    Metric {
        name: "weir_node_sick",
        help: "1 while this node's `disk` hangs, or while it waits far longer for a `processor` than its peers.",
        source: Source::Gauges("cause", series::sickness),
    },
    Metric {
        name: "weir_link_sick",
        help: "1 while a peer runs, but messages between it and this node don't arrive.",
        source: Source::Gauges("node", series::sick_links),
    },
    Metric {
        name: "weir_problems_count",
        help: "Problems that this node sees, by the kinds of `weir status`.",
        source: Source::Gauges("kind", series::problems),
    },
    Metric {
        name: "weir_unsupported_requests_count",
        help: "Requests that this node has refused and Redis would not have, for up to 16 kinds of the last 15 minutes.",
        source: Source::Gauges("request", series::unsupported),
    },
    Metric {
        name: "weir_version_info",
        help: "1, with the program's version.",
        source: Source::Gauges("version", series::version),
    },
    Metric {
        name: "weir_cluster_format",
        help: "The cluster's format.",
        source: Source::Node(|node| node.format.number().into()),
    },
    Metric {
        name: "weir_memory_resident_bytes",
        help: "Resident memory of the process.",
        source: Source::Fact(|_| resident_bytes()),
    },
    Metric {
        name: "weir_disk_free_bytes",
        help: "Free space on the volume of the data directory.",
        source: Source::Fact(|facts| facts.disk.free_bytes),
    },
    Metric {
        name: "weir_disk_size_bytes",
        help: "The size of the volume of the data directory.",
        source: Source::Fact(|facts| facts.disk.size_bytes),
    },
    Metric {
        name: "weir_journal_disk_bytes",
        help: "The size of the journal's files.",
        source: Source::Fact(|facts| facts.disk.journal_bytes),
    },
    Metric {
        name: "weir_store_disk_bytes",
        help: "The size of the store's files, which are sled's.",
        source: Source::Fact(|facts| facts.disk.store_bytes),
    },
    Metric {
        name: "weir_backup_timestamp_seconds",
        help: "Unix time at which this process last sent the whole shard to a backup, or 0.",
        source: Source::Gauges("shard", series::backups),
    },
    Metric {
        name: "weir_backup_success_timestamp_seconds",
        help: "Unix time at which `weir backup` last reported that it has stored all keys, or 0.",
        source: Source::Fact(|facts| facts.status.last_backup_s),
    },
    Metric {
        name: "weir_copy_received_bytes",
        help: "What has arrived of the shards that this node is copying, for moves and repairs.",
        source: Source::Fact(|facts| facts.diagnosis.copies.iter().map(|it| it.bytes).sum()),
    },
    Metric {
        name: "weir_split_copied_bytes",
        help: "What this node has copied for the split that is under way.",
        source: Source::Node(|node| node.split.map_or(0, |split| split.copied_bytes)),
    },
    Metric {
        name: "weir_shard_replicas_wanted_count",
        help: "Replicas that the shard has been given.",
        source: Source::Gauges("shard", series::replicas_wanted),
    },
    Metric {
        name: "weir_shard_replicas_live_count",
        help: "Replicas of the shard that this node is connected to, its own included.",
        source: Source::Gauges("shard", series::replicas_live),
    },
    Metric {
        name: "weir_shard_elections_total",
        help: "Elections that the shard has had: its Raft term, as a counter.",
        source: Source::Counters("shard", series::elections),
    },
    Metric {
        name: "weir_shard_quick_elections_total",
        help: "Elections that this node has started before the lease ended, because the leader was gone.",
        source: Source::Counters("shard", series::quick_elections),
    },
    Metric {
        name: "weir_shard_term",
        help: "Raft term of this node's replica.",
        source: Source::Shard(|shard| shard.term),
    },
    Metric {
        name: "weir_shard_committed_index",
        help: "Last log index that this replica knows to be committed.",
        source: Source::Shard(|shard| shard.committed_index),
    },
    Metric {
        name: "weir_shard_applied_index",
        help: "Last log index applied by this replica.",
        source: Source::Shard(|shard| shard.applied_index),
    },
    Metric {
        name: "weir_shard_synced_index",
        help: "Last log index synced on this node's disk.",
        source: Source::Shard(|shard| shard.synced_index),
    },
    Metric {
        name: "weir_shard_checkpoint_index",
        help: "Log index of the newest checkpoint, from which a restart begins.",
        source: Source::Shard(|shard| shard.checkpoint_index),
    },
    Metric {
        name: "weir_shard_leader",
        help: "Node id of the leader, 0 where none is known.",
        source: Source::Shard(|shard| shard.leader.map_or(0, |leader| leader.0)),
    },
    Metric {
        name: "weir_follower_lag_entries",
        help: "Log entries that a follower is behind its leader. Shown by the leader.",
        source: Source::Followers,
    },
    Metric {
        name: "weir_store_to_copy_bytes",
        help: "What is left to copy, while the store moves into a smaller file.",
        source: Source::Node(|node| node.store_to_copy_bytes),
    },
    Metric {
        name: "weir_archive_files_count",
        help: "Files in this node's archive.",
        source: Source::Node(|node| node.archive.files_count),
    },
    Metric {
        name: "weir_archive_disk_bytes",
        help: "The size of those files.",
        source: Source::Node(|node| node.archive.bytes_on_disk),
    },
    Metric {
        name: "weir_archive_entries_bytes",
        help: "The size of the archived entries before compression.",
        source: Source::Node(|node| node.archive.parts_bytes),
    },
    Metric {
        name: "weir_archive_to_move_bytes",
        help: "What the store has beyond its budget, while it moves to the archive.",
        source: Source::Node(|node| node.archive.to_move_bytes),
    },
    Metric {
        name: "weir_archive_lost_blocks",
        help: "Archived blocks that are damaged, and that no other node has supplied yet.",
        source: Source::Node(|node| node.archive.damaged_parts_count),
    },
    Metric {
        name: "weir_archive_damaged_files_total",
        help: "Files of the archive in which damage was found. Each is a reason to check the disk.",
        source: Source::NodeCounter(|node| node.archive.damaged_files_count),
    },
    Metric {
        name: "weir_archive_reads_total",
        help: "Reads of the archive's files.",
        source: Source::NodeCounter(|node| node.archive.reads_count),
    },
    Metric {
        name: "weir_archive_compacted_bytes_total",
        help: "Entries that compaction has written to new files.",
        source: Source::NodeCounter(|node| node.archive.compacted_bytes),
    },
    Metric {
        name: "weir_archive_scrubbed_bytes_total",
        help: "Bytes of files whose checksums the scrub has verified.",
        source: Source::NodeCounter(|node| node.archive.scrubbed_bytes),
    },
    Metric {
        name: "weir_peer_connected",
        help: "1 while this node is connected to that one.",
        source: Source::Gauges("node", |facts| {
            series::peers(facts, |it| Some(it.connected.into()))
        }),
    },
    Metric {
        name: "weir_peer_clock_offset_milliseconds",
        help: "How far that node's clock is ahead of this one's.",
        source: Source::Gauges("node", |facts| {
            series::peers(facts, |it| it.clock_offset_ms.map(i128::from))
        }),
    },
    Metric {
        name: "weir_standby_lag_seconds",
        help: "That standby has all writes that are older. Grows while it is silent; +Inf if unknown.",
        source: Source::Standbys,
    },
    Metric {
        name: "weir_peers_connected_count",
        help: "Nodes that this node is connected to, itself included.",
        source: Source::Node(|node| node.peers.iter().filter(|it| it.connected).count() as u64),
    },
];
