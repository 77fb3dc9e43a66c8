//! What the commands that read the directories of stopped nodes share.

use std::fs::Permissions;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use base::{ShardId, SlotId};
use dialect::RedisDialect;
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
