//! `weir verify`: checks the data of a stopped node without changing it. The store is opened in a
//! temporary copy, and the archive is read in place. A damaged file of the archive gets a mark for
//! the node's next start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use base::{NodeId, RealDisk, ShardId};
use journal::guard::{self, DataLock, Found, Identity};
use journal::{LogState, OpenError, Witness};
use shard_api::lineage::Lineage;

use super::progress::Progress;
use crate::cli::Verify;
use crate::command_error::CommandError;
use crate::out;

const MIB: u64 = 1 << 20;

/// The state of each shard's log.
type Logs = BTreeMap<ShardId, LogState>;

pub(crate) fn run(args: &Verify) -> Result<(), CommandError> {
    let dir = args.dir.as_path();
    if !dir.is_dir() {
        return Err(CommandError::request(format!("{}: no such directory", dir.display())));
    }
    // A running node would change the data during the check.
    let _lock = DataLock::take_if_used(&RealDisk, dir)?;
    let (node, witness) = witness_of(dir)?;
    let mut damage = Vec::new();
    let logs = check_journal(dir, &witness, &mut damage)?;
    match check_store(dir, args.scratch.as_deref(), &mut damage) {
        Ok(stored) => check_checkpoints(node, &witness, &logs, &stored, &mut damage),
        Err(failed) if damage.is_empty() => return Err(failed),
        // Report the damage found so far, too.
        Err(failed) => damage.push(failed.to_string()),
    }
    let lineage = guard::load_lineage(&RealDisk, dir, Lineage::decode);
    damage.extend(lineage.err().map(|error| error.to_string()));
    let mut noted = guard::damaged_parts(&RealDisk, dir)?;
    // The archive has been read: its files are named above, unless they were put back.
    noted.retain(|note| shards::archived_key_of(note).is_none());
    damage.extend(noted.iter().map(|part| format!("noted while running: {part:?}")));
    match damage.split_first() {
        None => {
            out::print("intact: every checksum and every reference is valid");
            Ok(())
        }
        Some((first, rest)) => {
            rest.iter().for_each(out::print);
            Err(CommandError::data(format!("{}: damaged: {first}", dir.display())))
        }
    }
}

/// Reads the witness of a node's data directory. A missing file is damage, as at a node's start.
fn witness_of(dir: &Path) -> Result<(NodeId, Witness), CommandError> {
    let identity = Identity::load(&RealDisk, dir)?;
    let node = identity.map_or(NodeId(0), |identity| identity.node);
    match guard::inspect(&RealDisk, dir, node)? {
        Found::Data { witness, .. } => Ok((node, witness)),
        Found::Nothing => {
            let dir = dir.display();
            Err(CommandError::request(format!("{dir}: not a node's data directory (no identity)")))
        }
    }
}

/// Checks the journal and returns the state of each shard's log; nothing if the journal is damaged.
fn check_journal(
    dir: &Path,
    witness: &Witness,
    damage: &mut Vec<String>,
) -> Result<Logs, CommandError> {
    match journal::verify(&RealDisk, &dir.join(guard::JOURNAL_DIR), witness) {
        Ok(report) => {
            out::print(format!(
                "journal: {} segments, {} batches, {} records, {} shards, {} batches perhaps \
                 unsynced",
                report.segments,
                report.batches,
                report.records,
                report.shards.len(),
                report.tail_batches,
            ));
            Ok(report.shards)
        }
        Err(error @ OpenError::Newer { .. }) => Err(CommandError::data(error.to_string())),
        Err(error) => {
            damage.push(error.to_string());
            Ok(Logs::new())
        }
    }
}

fn check_store(
    dir: &Path,
    scratch: Option<&Path>,
    damage: &mut Vec<String>,
) -> Result<store::Report, CommandError> {
    let store_dir = dir.join(guard::STORE_DIR);
    if !store::locate(&store_dir).is_dir() {
        out::print("store: none yet");
        skip_archive(dir);
        return Ok(store::Report::default());
    }
    let mut scratch_dir = tempfile::Builder::new();
    scratch_dir.prefix("weir-verify-");
    let made = match scratch {
        Some(scratch) => scratch_dir.tempdir_in(scratch),
        None => scratch_dir.tempdir(),
    };
    let made = made.map_err(|error| {
        CommandError::machine(format!(
            "cannot create a directory for a copy of the store: {error}; name another one with \
             --scratch DIR"
        ))
    })?;
    let (report, copy) = match store::verify(&store_dir, &made.path().join("store")) {
        Ok(verified) => verified,
        Err(error @ store::Error::Newer { .. }) => {
            return Err(CommandError::data(error.to_string()));
        }
        Err(error) => {
            return Err(CommandError::machine(format!(
                "cannot copy {} to {}: {error}; if the disk is full, name another directory with \
                 --scratch DIR",
                store_dir.display(),
                made.path().display()
            )));
        }
    };
    out::print(report.to_string().trim_end());
    for copy in report.shards.iter().filter(|it| is_only_a_fork(it)) {
        out::print(format!(
            "store: shard {} is the unfinished copy of a split; the node does not need it",
            copy.shard
        ));
    }
    if !report.is_whole() {
        damage.push(format!("{}: see the lines above", store_dir.display()));
    }
    match copy {
        Some(copy) => check_archive(dir, copy, damage)?,
        None => skip_archive(dir),
    }
    Ok(report)
}

/// Checks the archive files that `copy`, a copy of the store, refers to.
fn check_archive(
    dir: &Path,
    copy: store::Sled,
    damage: &mut Vec<String>,
) -> Result<(), CommandError> {
    let mut progress = None;
    let report = shards::verify_archive(dir, copy, |checked_bytes, all_bytes| {
        let begin = || Progress::new("checking the archive, MiB:", Some(all_bytes / MIB));
        progress.get_or_insert_with(begin).set(checked_bytes / MIB);
    });
    progress.into_iter().for_each(Progress::clear);
    let report = report.map_err(|error| CommandError::machine(error.to_string()))?;
    if !report.is_empty() {
        out::print(report.to_string().trim_end());
    }
    damage.extend(report.first_damage(report.mark_damaged(&RealDisk)));
    Ok(())
}

fn skip_archive(dir: &Path) {
    if dir.join(guard::ARCHIVE_DIR).exists() {
        out::print("archive: not checked, because only the store knows what its files hold");
    }
}

fn is_only_a_fork(report: &store::ShardReport) -> bool {
    report.root.as_ref().is_some_and(shards::is_unfinished_fork)
}

/// Checks that the store has each shard's newest checkpoint, which an intact store may lack.
/// Damaged shards are skipped, because they have been reported.
fn check_checkpoints(
    node: NodeId,
    witness: &Witness,
    logs: &Logs,
    stored: &store::Report,
    damage: &mut Vec<String>,
) {
    if stored.unreadable.is_some() {
        return;
    }
    let shards: BTreeSet<_> = witness.checkpoints.keys().chain(logs.keys()).collect();
    let meta = stored.shards.iter().find(|it| it.shard.is_meta()).and_then(|it| it.root.as_ref());
    let is_here =
        |shard: &&_| !meta.is_some_and(|meta| shards::is_placed_elsewhere(meta, node, **shard));
    for shard in shards.into_iter().filter(is_here) {
        let report = stored.shards.iter().find(|report| report.shard == *shard);
        if report.is_some_and(|report| report.damage_count > 0) {
            continue;
        }
        let root = report.and_then(|report| report.root.as_ref());
        let witnessed = witness.checkpoints.get(shard).copied();
        // A split prepares the new shard's log, in term 0, before that shard has a checkpoint.
        let purged = logs.get(shard).and_then(|log| log.purged).filter(|it| it.term > 0);
        let short = shards::lost_checkpoint(root, witnessed, purged);
        damage.extend(short.map(|reason| format!("shard {shard}: {reason}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_without_a_nodes_data_is_refused_and_stays_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let args = Verify { dir: dir.path().to_owned(), scratch: None };
        assert_eq!(run(&args).unwrap_err().exit_code(), 1);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    }

    #[test]
    fn a_lost_checkpoint_is_reported_also_if_another_shard_is_damaged() {
        let report = |shard, damage_count| store::ShardReport {
            shard: ShardId(shard),
            root: None,
            parts_count: 0,
            parts_bytes: 0,
            damage: Vec::new(),
            damage_count,
            orphans_count: 0,
        };
        let shards = vec![report(1, 1), report(2, 0)];
        let stored = store::Report { shards, unreadable: None };
        let mut witness = Witness::default();
        for shard in [1, 2] {
            witness.checkpoints.insert(ShardId(shard), journal::LogId { term: 3, index: 40 });
        }
        let mut damage = Vec::new();
        check_checkpoints(NodeId(1), &witness, &Logs::new(), &stored, &mut damage);
        let [one] = damage.as_slice() else { panic!("{damage:?}") };
        assert!(one.starts_with("shard 2: the store was at a checkpoint and lost it"), "{one}");
    }
}
