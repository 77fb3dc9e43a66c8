//! The problems of memory and of request ids, in words.

use base::NodeId;
use bytesize::ByteSize;
use shard_api::problem::{Cause, Problem, ProblemKind};
use shard_api::{NodeStatus, PeerStatus};
use streams::memory::{LargeKey, MemoryKind, MemoryLevel, NodeMemory};

use crate::local::memory::MemorySurvey;

/// The problem to report if the memory of `peer` is low. `survey` always describes the local node, and supplies
/// the names of the largest keys.
pub(super) fn of_node(
    status: &NodeStatus,
    peer: &PeerStatus,
    memory: NodeMemory,
    survey: &MemorySurvey,
) -> Problem {
    let level = memory.level();
    let effect = match level {
        _ if peer.is_standby => {
            "nothing is refused for a standby, so it may run out of memory".to_owned()
        }
        MemoryLevel::Ample | MemoryLevel::Low => {
            format!("from {} % on, some writes get -OOM", MemoryLevel::Short.percent())
        }
        MemoryLevel::Short | MemoryLevel::HalfReserve => {
            "new keys and groups, and growth of the largest keys, get -OOM".to_owned()
        }
        MemoryLevel::Full | MemoryLevel::Overdrawn => "all growth gets -OOM".to_owned(),
    };
    let main_kind =
        if peer.node == status.node { survey.footprint.main_kind() } else { memory.main_kind };
    let cause = format!(
        "its shards hold {} % of their {} MiB of memory, most of it for {}: {effect}",
        memory.percent(),
        memory.limit_bytes >> 20,
        main_kind.phrase(),
    );
    let cause = Cause::from(cause) + largest_keys(status.node, &survey.largest_keys);
    let kind =
        if level >= MemoryLevel::Short { ProblemKind::MemoryFull } else { ProblemKind::MemoryLow };
    kind.at(peer.node, cause, way_out(main_kind))
}

fn way_out(main_kind: MemoryKind) -> String {
    let remedy = match main_kind {
        MemoryKind::Pending => "let workers claim and acknowledge the pending entries",
        MemoryKind::Blocked => "start more workers",
        MemoryKind::RequestIds => {
            "keep request ids less long, with IDMP-DURATION or stream-idmp-duration"
        }
        MemoryKind::Consumers => "delete the consumers that are gone",
        MemoryKind::Restores => "finish the restore",
        MemoryKind::Keys
        | MemoryKind::Blocks
        | MemoryKind::Groups
        | MemoryKind::Schedules
        | MemoryKind::Strings
        | MemoryKind::Collections
        | MemoryKind::Buffers => "delete what is not needed",
    };
    format!(
        "{remedy}, or give the node more memory: see \"Free memory\" in docs/operations/recovery.md"
    )
}

fn largest_keys(node: NodeId, keys: &[LargeKey]) -> Cause {
    let describe = |it: &LargeKey| {
        Cause::key(&it.key)
            + format!(" ({}, mostly {})", ByteSize(it.bytes as u64), it.kind.phrase())
    };
    let list = Cause::joined(keys.iter().map(describe), ", ");
    list.map(|list| Cause::from(format!(". The largest keys at node {node}: ")) + list)
        .unwrap_or_default()
}

/// Reports the streams that forget request ids sooner than their users may expect. Covers only the shards that
/// this node leads, so that each stream is reported once.
pub(super) fn of_dropped_ids(status: &NodeStatus) -> impl Iterator<Item = Problem> {
    let next_step = "spread its appends over more streams. If retries always come sooner, say so with IDMP-DURATION of XCFGSET";
    let led = status.shards.iter().filter(|it| it.leader == Some(status.node));
    led.flat_map(|it| &it.early_drops).filter(|it| !it.is_expected).map(move |drop| {
        let cause = Cause::from("the stream ")
            + Cause::key(&drop.key)
            + format!(" has room for the request ids of only {} s", drop.age_ms / 1000)
            + ": a later retry is stored twice";
        ProblemKind::RequestIdsDropped.at(None, cause, next_step)
    })
}
