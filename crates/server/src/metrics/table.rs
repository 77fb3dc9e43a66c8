//! The table of metrics: for each its name, its help text and its source. `/metrics` and
//! docs/metrics.md are written from this table, so a metric cannot exist without its line on that
//! page. Names are `weir_<noun>_<unit>[_total]`.

use std::sync::atomic::{AtomicU64, Ordering};

use shards::{NodeStatus, ShardStatus};

use super::groups::Backlog;
use super::observations::{
    APPEND_LATENCY, APPENDS, CERTIFICATE_EXPIRY, CONNECTIONS, CONNECTIONS_ACCEPTED,
    CONNECTIONS_REFUSED, Histogram, JOURNAL_SYNCS, LATENCY_BOUNDS, WRITES_REFUSED, WRITES_UNKNOWN,
};
use super::text::{Page, label};

/// A row of the table.
pub(super) struct Metric {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) source: Source,
}

/// Where the values of a metric come from. Decides its type and its labels, too.
pub(super) enum Source {
    Counter(&'static AtomicU64),
    Gauge(&'static AtomicU64),
    /// Seconds.
    Histogram(&'static Histogram),
    Node(fn(&NodeStatus) -> u64),
    NodeCounter(fn(&NodeStatus) -> u64),
    Shard(fn(&ShardStatus) -> u64),
    /// The lag of each follower, known to the leader of a shard.
    Followers,
    Group(fn(&Backlog) -> u64),
}

/// In the order of the page.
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
        help: "Entries in the group's dead-letter stream.",
        source: Source::Group(|group| group.dead_letters),
    },
    Metric {
        name: "weir_group_dead_letter_blocked",
        help: "1 while the dead-letter key is a string or being restored: entries stay pending.",
        source: Source::Group(|group| group.is_blocked.into()),
    },
    Metric {
        name: "weir_group_lost_entries",
        help: "Entries trimmed or deleted before the group, which has a policy, acknowledged them.",
        source: Source::Group(|group| group.lost),
    },
    Metric {
        name: "weir_writes_refused_total",
        help: "Writes that certainly did not happen: no leader, overload, disk full, shutdown.",
        source: Source::Counter(&WRITES_REFUSED),
    },
    Metric {
        name: "weir_writes_unknown_total",
        help: "Writes answered -UNKNOWN: they may have happened.",
        source: Source::Counter(&WRITES_UNKNOWN),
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
        source: Source::Node(|node| node.ready.into()),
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
        source: Source::Node(|node| node.shrinking.to_copy_bytes()),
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
        source: Source::Node(|node| node.archive.damage.iter().map(|it| it.parts_count).sum()),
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
        name: "weir_peers_connected_count",
        help: "Nodes that this node is connected to, itself included.",
        source: Source::Node(|node| node.peers.iter().filter(|it| it.connected).count() as u64),
    },
];

impl Source {
    /// The metric's type, as Prometheus calls it.
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Counter(_) | Self::NodeCounter(_) => "counter",
            Self::Histogram(_) => "histogram",
            _ => "gauge",
        }
    }

    pub(super) fn labels(&self) -> &'static [&'static str] {
        match self {
            Self::Shard(_) => &["shard"],
            Self::Followers => &["shard", "node"],
            Self::Group(_) => &["stream", "group"],
            _ => &[],
        }
    }
}

impl Metric {
    /// Adds the metric's values to `/metrics`. `groups` come with their labels.
    pub(super) fn show(
        &self,
        page: &mut Page,
        status: Option<&NodeStatus>,
        groups: &[(String, Backlog)],
    ) {
        let shards = status.map_or(&[][..], |status| &status.shards);
        let shard_label = |shard: &ShardStatus| label("shard", &shard.shard.to_string());
        let mut add = |labels: &str, value: u64| page.value(self, labels, value);
        match &self.source {
            Source::Counter(value) | Source::Gauge(value) => {
                add("", value.load(Ordering::Relaxed));
            }
            Source::Histogram(histogram) => {
                let (counts, sum) = histogram.read();
                page.histogram(self, &LATENCY_BOUNDS, &counts, sum);
            }
            Source::Node(value) | Source::NodeCounter(value) => {
                status.into_iter().for_each(|status| add("", value(status)));
            }
            Source::Shard(value) => {
                shards.iter().for_each(|shard| add(&shard_label(shard), value(shard)));
            }
            Source::Followers => {
                for shard in shards {
                    for (node, lag) in &shard.lag {
                        let node = label("node", &node.to_string());
                        add(&format!("{},{node}", shard_label(shard)), *lag);
                    }
                }
            }
            Source::Group(value) => {
                groups.iter().for_each(|(labels, group)| add(labels, value(group)));
            }
        }
    }
}
