//! Checks this node's archive in steps that an operator's program asks for, one after the other. The
//! repairer deals with the damage that a step finds.

use std::collections::BTreeSet;

use archive::Archive;
use bytes::Bytes;
use shard_api::{AdminError, ScrubCursor, Scrubbed};
use store::Store;

use crate::local::groups::Groups;

/// A step ends after this many reads of about 1 MiB, so that its call ends within seconds.
const READS_MAX: usize = 32;

pub(crate) async fn step(groups: &Groups, from: ScrubCursor) -> Result<Scrubbed, AdminError> {
    let Some(storage) = groups.storage() else { return Ok(Scrubbed::default()) };
    let archive = storage.archive().clone();
    let checked = storage.offload().bulk().run(move || check(&archive, from)).await;
    checked.map_err(AdminError::refused)
}

fn check(archive: &Archive, from: ScrubCursor) -> Result<Scrubbed, store::Error> {
    let mut bytes = 0;
    let mut damaged_files = BTreeSet::new();
    let mut next = Some(from);
    for _ in 0..READS_MAX {
        let Some(ScrubCursor { shard, after }) = next else { break };
        let checked = archive.check_after(shard, &after)?;
        bytes += checked.bytes;
        damaged_files.extend(checked.damaged_files);
        let later = || archive.shards().into_iter().filter(|other| *other > shard).min();
        next = match checked.next {
            Some(after) => Some(ScrubCursor { shard, after }),
            None => later().map(|shard| ScrubCursor { shard, after: Bytes::new() }),
        };
    }
    Ok(Scrubbed { next, bytes, all_bytes: archive.status().bytes_on_disk, damaged_files })
}
