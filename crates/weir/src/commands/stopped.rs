//! What the commands that read the directories of stopped nodes share.

use std::fs::Permissions;
use std::ops::RangeInclusive;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use base::{ShardId, SlotId};
use dialect::RedisDialect;
use journal::guard::JOURNAL_DIR;
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};
use shard_api::problem::named;
use shards::{Finding, OfflineEnvironment};
use tempfile::TempDir;

use super::backup_files::time;
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;

pub(super) fn environment() -> OfflineEnvironment {
    OfflineEnvironment::real(Some(&RedisDialect))
}

/// Lets root go on as the user who runs a node, so that the node can open the files which the command writes.
/// Linux keeps the user for each thread, so this must happen before any other is started.
pub(super) fn act_as_owner(data_dir: &Path) -> Result<(), CommandError> {
    // The directory itself may be a mount point that belongs to root.
    let Ok(journal) = std::fs::metadata(data_dir.join(JOURNAL_DIR)) else { return Ok(()) };
    let owner = Uid::from_raw(journal.uid());
    if !geteuid().is_root() || owner.is_root() {
        return Ok(());
    }
    let whose = format!("user {}, who owns the node's data", journal.uid());
    out::note(format!("going on as {whose}"));
    set_thread_groups(&[])
        .and_then(|()| set_thread_gid(Gid::from_raw(journal.gid())))
        .and_then(|()| set_thread_uid(owner))
        .map_err(|error| CommandError::machine(format!("cannot become {whose}: {error}")))
}

/// Creates and announces the directory for copies of the stores. `parent` is that of `--scratch`.
pub(super) fn scratch(parent: Option<&Path>) -> Result<TempDir, CommandError> {
    let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
    let scratch = tempfile::Builder::new()
        .prefix("weir-stores-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir_in(&parent)
        .map_err(|error| cannot_write(&parent, &error).with_hint("name another --scratch DIR"))?;
    out::note(format!(
        "reading the logs, with copies of the stores in {}",
        scratch.path().display()
    ));
    Ok(scratch)
}

/// Describes a finding about the stopped nodes' data as one line of the report.
pub(super) fn describe(finding: &Finding) -> String {
    let range =
        |slots: &RangeInclusive<SlotId>| format!("{} to {}", slots.start().0, slots.end().0);
    match finding {
        Finding::Damage { dir, what } => format!("{}: {what}", dir.display()),
        Finding::Source { shard, node, written_ms: 0 } => {
            format!("{}: from node {node}", name(*shard))
        }
        Finding::Source { shard, node, written_ms } => {
            format!("{}: from node {node}, last written at {}", name(*shard), time(*written_ms))
        }
        Finding::NoMajority { shard, absent } => format!(
            "{}: later writes may be missing, if {} acknowledged any",
            name(*shard),
            named("node", absent)
        ),
        Finding::HalfPromoted { dir } => format!(
            "{}: a promotion was interrupted; later writes of the old cluster may be missing",
            dir.display()
        ),
        Finding::SplitMissed { shard } => format!(
            "{}: it is older than a shard that was split from it; a key that was renamed in between may \
             be in both, or in neither",
            name(*shard)
        ),
        Finding::LogLost { shard } => {
            format!("{}: the end of its log is missing, with any writes in it", name(*shard))
        }
        Finding::EntriesLost { shard, entries } => {
            format!("{}: damaged in every directory, and missing: {entries}", name(*shard))
        }
        Finding::Unconfirmed { shard, commands, keys } => {
            let keys: Vec<String> = keys.iter().map(|key| out::word(key)).collect();
            let which = match commands {
                1 => "its last write is".to_owned(),
                _ => format!("its last {commands} writes are"),
            };
            let named = if keys.is_empty() {
                String::new()
            } else {
                format!("; among the keys: {}", keys.join(" "))
            };
            format!(
                "{}: {which} included, but may never have been acknowledged{named}",
                name(*shard)
            )
        }
        Finding::BeforeSplit { shard, slots } => format!(
            "{}: the keys of slots {} are from before they were split off; later writes to them \
             may be missing",
            name(*shard),
            range(slots)
        ),
        Finding::Missing { shard, slots, nodes: holders } => format!(
            "{}: the keys of slots {} are missing; its replicas were on {}",
            name(*shard),
            range(slots),
            named("node", holders)
        ),
    }
}

fn name(shard: ShardId) -> String {
    if shard.is_meta() { "users and settings".to_owned() } else { format!("shard {shard}") }
}
