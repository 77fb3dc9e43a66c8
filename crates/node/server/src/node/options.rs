//! Converts the configuration into the options of the crate `shards`. Defaults come from there.

use std::collections::BTreeMap;
use std::sync::Arc;

use node_config::Config;
use port_common::metrics::TimedDisk;
use port_common::threads::Threads;
use shard_api::Member;
use shard_api::board::ProblemBoard;
use shards::{ArchiveOptions, Driver, Options, Reads, Unset};
use transport::Link;

use super::World;

/// The store's page cache gets the node's memory divided by this. It only has to hold the pages
/// that checkpoints touch, because blocks have a cache of their own.
const STORE_CACHE_SHARE: u64 = 32;

/// The memory budget for evictable streams is the node's memory divided by this. With the default memory, it
/// holds about 50,000 small streams.
const EVICTABLE_SHARE: u64 = 16;

/// The cache for the tables of archive files gets the node's memory divided by this.
const TABLES_SHARE: u64 = 32;

/// The options for the node's shards. `shards` chooses the sizes that are not configured, because it
/// knows the size of the volume.
pub(super) fn for_shards(config: &Config, problems: ProblemBoard) -> Options {
    let node = &config.node;
    let mut members: BTreeMap<_, _> =
        config.cluster.members.iter().map(|member| (member.id, member_of(member))).collect();
    // A replacement node that is not listed may listen at the address of the lost one. Without this
    // it would connect to itself.
    let here = config.node.listen.peer.to_string();
    if !members.contains_key(&node.id) && members.values().any(|member| member.peer != here) {
        members.retain(|_, member| member.peer != here);
    }
    let defaults = Options::default();
    let disk_free_min = node.limits.disk_free_min;
    let journal = node.journal;
    let unset = Unset {
        disk_free_min: disk_free_min.is_none(),
        segment_bytes: journal.segment_bytes.is_none(),
        ballast_bytes: journal.ballast_bytes.is_none(),
        kept_bytes: journal.kept_bytes.is_none(),
    };
    Options {
        node: node.id,
        zone: node.zone.clone(),
        data_dir: node.data_dir.clone(),
        members,
        shards: config.cluster.shards,
        replicas: config.cluster.replicas,
        move_bytes_per_second: node.limits.move_bytes_per_second,
        cluster_checksum: config.cluster.checksum(),
        related_checksums: config.cluster.related_checksums().collect(),
        heartbeat: config.cluster.heartbeat,
        election: config.cluster.election,
        request_timeout: node.limits.request_timeout,
        memory_bytes: node.limits.memory,
        state_bytes: node.limits.state_memory,
        evictable_bytes: node.limits.memory / EVICTABLE_SHARE,
        disk_free_min: disk_free_min.unwrap_or(defaults.disk_free_min),
        unset,
        segment_bytes: journal.segment_bytes.unwrap_or(defaults.segment_bytes),
        ballast_bytes: journal.ballast_bytes.unwrap_or(defaults.ballast_bytes),
        kept_bytes: journal.kept_bytes.unwrap_or(defaults.kept_bytes),
        checkpoint_dirty_bytes: node.checkpoint_dirty_bytes,
        archive: ArchiveOptions {
            budget_bytes: node.archive_after_bytes,
            cache_bytes: usize::try_from(node.limits.memory / TABLES_SHARE).unwrap_or(usize::MAX),
            ..ArchiveOptions::default()
        },
        reads: match node.reads {
            node_config::Reads::Quorum => Reads::Quorum,
            node_config::Reads::Lease => Reads::Lease,
        },
        problems,
    }
}

fn member_of(member: &node_config::Member) -> Member {
    Member {
        peer: member.peer.clone(),
        resp: member.resp.clone(),
        resp_cluster: member.resp_cluster.clone(),
        grpc: member.grpc.clone(),
    }
}

/// The clock, randomness, disk, network, store and threads for the node's shards.
pub(super) fn world(
    world: &World,
    link: Arc<dyn Link>,
    memory_bytes: u64,
    threads: &Threads,
) -> shards::Environment {
    let options = store::Options { cache_bytes: memory_bytes / STORE_CACHE_SHARE };
    shards::Environment {
        disk: Arc::new(TimedDisk::new(Arc::clone(&world.disk), Arc::clone(&world.clock))),
        clock: Arc::clone(&world.clock),
        entropy: Arc::clone(&world.entropy),
        link,
        stores: Arc::new(store::OnDisk(options)),
        dialect: Some(&dialect::RedisDialect),
        driver: Driver::Thread,
        threads: threads.workers().to_vec(),
    }
}
