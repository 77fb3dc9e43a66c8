//! The problems of this node's archive and store.

use std::collections::BTreeMap;
use std::path::Path;

use base::{NodeId, ShardId};
use journal::guard::STORE_DIR;
use shard_api::ArchiveStatus;
use shard_api::problem::{Cause, Problem, ProblemKind, named};

use crate::disk::gauge::DiskGauge;
use crate::local::storage::Storage;
use crate::repair::unrepaired::Unrepaired;

/// The most ranges of lost entries that a problem's text lists. The remaining entries are only counted.
const RANGES_NAMED_MAX: usize = 3;

const REPAIR_OR_WRITE_OFF: &str = "start all nodes, and check its disk. If no replica has the entries, \
                                 put back a copy of the file, or remove them with `weir archive \
                                 write-off`. Lost results of jobs go when they expire, or when \
                                 their group's KEEPOUTCOMES is removed";

pub(super) fn archive_status(storage: &Storage) -> ArchiveStatus {
    let status = storage.archive().status();
    ArchiveStatus {
        files_count: status.files_count,
        bytes_on_disk: status.bytes_on_disk,
        parts_bytes: status.parts_bytes,
        to_move_bytes: status.to_move_bytes,
        lacking_bytes: status.lacking_bytes,
        damaged_parts_count: status.damage.iter().map(|it| it.parts_count).sum(),
        damaged_files_count: status.damaged_files_count,
        reads_count: status.reads_count,
        compacted_bytes: status.compacted_bytes,
        scrubbed_bytes: status.scrubbed_bytes,
    }
}

/// Archived blocks that this node can't read. They are listed until a peer has supplied them.
pub(super) fn archive_damage(
    node: NodeId,
    storage: &Storage,
    unrepaired: &BTreeMap<ShardId, Unrepaired>,
) -> Option<Problem> {
    let damage = storage.archive().status().damage;
    let first = damage.first()?;
    let blocks: u64 = damage.iter().map(|it| it.parts_count).sum();
    let mut cause = format!(
        "its archive has lost {blocks} blocks, and no other node has supplied them yet: {}: {}",
        first.file.display(),
        first.cause
    );
    if damage.len() > 1 {
        cause = format!("{cause}, and {} more files", damage.len() - 1);
    }
    let mut entries = unrepaired.values().flat_map(|it| &it.entries);
    let mut cause = Cause::from(cause);
    let named = entries
        .by_ref()
        .take(RANGES_NAMED_MAX)
        .map(|it| Cause::subject(Some(&it.key), it.to_string()));
    if let Some(named) = Cause::joined(named, "; ") {
        cause = cause + ". They have " + named;
    }
    if let more @ 1.. = entries.map(|it| it.count).sum::<u64>() {
        cause = cause + format!("; and {more} more entries");
    }
    Some(ProblemKind::ArchiveDamage.at(node, cause, REPAIR_OR_WRITE_OFF))
}

/// The problem to report if replicas on this node are stopped because a write in their log needs a lost
/// block.
pub(super) fn stuck_shards(
    me: NodeId,
    unrepaired: &BTreeMap<ShardId, Unrepaired>,
) -> Option<Problem> {
    let stuck = unrepaired.iter().filter(|(_, it)| it.stuck_after.is_some());
    let stuck: Vec<ShardId> = stuck.map(|(shard, _)| *shard).collect();
    (!stuck.is_empty()).then(|| {
        let cause = format!("it has stopped {}: a write needs a lost block", named("shard", stuck));
        ProblemKind::Damage.at(me, cause, REPAIR_OR_WRITE_OFF)
    })
}

pub(super) fn full_archive(me: NodeId, gauge: &DiskGauge) -> Option<Problem> {
    let dir = gauge.full_archive_volume()?;
    let cause = format!(
        "the volume of {} is full: new history stays in the store, which makes starts slow",
        dir.display()
    );
    Some(ProblemKind::DiskFull.at(
        me,
        cause,
        "enlarge that volume, or delete data with XTRIM or DEL",
    ))
}

/// The problem to report if a directory that the node didn't create has the name that the store needs
/// for shrinking its file.
pub(super) fn foreign_copy(me: NodeId, data_dir: &Path) -> Option<Problem> {
    let dir = store::foreign_copy(&data_dir.join(STORE_DIR))?;
    let cause = format!(
        "{} is not the node's own, and is kept. The node needs that name to make its store's file \
         small",
        dir.display()
    );
    Some(ProblemKind::DiskShort.at(me, cause, "rename that directory, or delete it"))
}
