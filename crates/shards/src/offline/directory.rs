//! The data directory of one stopped node: locked, its journal and archive open for reading, and its
//! store copied. A damaged part is reported and left out, because the rest may be all that is left.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::Archive;
use base::{ClusterId, Disk, NodeId, RealDisk, ShardId};
use journal::guard::{ARCHIVE_DIR, DataLock, Identity, JOURNAL_DIR, STORE_DIR, load_witness};
use journal::{OpenError, ReadOnlyJournal, Witness};
use replica::bundles::Bundled;
use replica::machine::Broken;
use replica::parts::is_archivable;
use shard_api::NodeError;
use shard_api::format::InUse;
use store::Sled;

use super::finding::Finding;

pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    pub(super) witness: Witness,
    /// Empty if it is damaged.
    pub(super) journal: ReadOnlyJournal,
    /// Whether the journal is known to have every log entry that the node has acknowledged.
    pub(super) is_journal_whole: bool,
    /// A copy, with the archive; empty if the store is unreadable. A promotion puts the original here.
    pub(super) store: Arc<Archive>,
    _lock: Option<DataLock>,
}

/// Opens the directories of different nodes of one cluster. Checks and locks all of them before it
/// copies any store.
pub(super) fn open_all(
    disk: &dyn Disk,
    dirs: &[PathBuf],
    scratch: &Path,
    findings: &mut Vec<Finding>,
) -> Result<Vec<Directory>, NodeError> {
    let mut locked: Vec<(&PathBuf, Identity, Option<DataLock>)> = Vec::new();
    for dir in dirs {
        let identity = identity_of(disk, dir)?;
        for (other, theirs, _) in &locked {
            let clash = if theirs.cluster != identity.cluster {
                "belong to different clusters".to_owned()
            } else if theirs.node == identity.node {
                format!("both are node {}", theirs.node)
            } else {
                continue;
            };
            return Err(NodeError::Config(format!(
                "{} and {} {clash}: leave one out",
                other.display(),
                dir.display()
            )));
        }
        locked.push((dir, identity, DataLock::take_if_used(disk, dir)?));
    }
    let open = |(dir, identity, lock): (&PathBuf, Identity, _)| {
        let mut report = |what| findings.push(Finding::Damage { dir: dir.clone(), what });
        let witness = read_witness(disk, dir, &mut report);
        let journal = open_journal(disk, dir, &witness.clone().unwrap_or_default(), &mut report)?;
        let copy = scratch.join(identity.node.to_string());
        Ok(Directory {
            path: dir.clone(),
            cluster: identity.cluster,
            node: identity.node,
            is_journal_whole: witness.is_some() && journal.is_some(),
            witness: witness.unwrap_or_default(),
            journal: journal.unwrap_or_default(),
            store: copy_store(disk, dir, &copy, &mut report)?,
            _lock: lock,
        })
    };
    locked.into_iter().map(open).collect()
}

pub(super) fn identity_of(disk: &dyn Disk, dir: &Path) -> Result<Identity, NodeError> {
    let refused = |why: String| NodeError::Config(format!("{}: {why}", dir.display()));
    let mut names = disk.list(dir).map_err(|error| refused(error.to_string()))?;
    Identity::load_offline(disk, dir)?.ok_or_else(|| {
        names.sort();
        let mut inner = names.iter().map(|name| dir.join(name));
        let meant = inner.find(|it| matches!(Identity::load_offline(disk, it), Ok(Some(_))));
        let hint = meant.map(|it| format!("; {} is one", it.display())).unwrap_or_default();
        refused(format!("not a node's data directory (no identity){hint}"))
    })
}

fn read_witness(disk: &dyn Disk, dir: &Path, report: &mut impl FnMut(String)) -> Option<Witness> {
    let why = match load_witness(disk, dir) {
        Ok(Some(witness)) => return Some(witness),
        Ok(None) => "is missing",
        Err(_) => "cannot be read",
    };
    report(format!("the witness {why}, so a lost end of the journal would not be noticed"));
    None
}

/// `None` if the journal is damaged.
fn open_journal(
    disk: &dyn Disk,
    dir: &Path,
    witness: &Witness,
    report: &mut impl FnMut(String),
) -> Result<Option<ReadOnlyJournal>, NodeError> {
    let why = match ReadOnlyJournal::open(disk, &dir.join(JOURNAL_DIR), witness) {
        Ok(journal) => return Ok(Some(journal)),
        Err(error @ OpenError::Newer { .. }) => {
            return Err(NodeError::Untrusted(error.to_string()));
        }
        Err(OpenError::Damaged(damage)) => damage.to_string(),
        Err(OpenError::Disk(error)) => error.to_string(),
    };
    report(format!("the journal is not used: {why}"));
    Ok(None)
}

fn copy_store(
    disk: &dyn Disk,
    dir: &Path,
    copy: &Path,
    report: &mut impl FnMut(String),
) -> Result<Arc<Archive>, NodeError> {
    let original = dir.join(STORE_DIR);
    let empty = || Sled::open(&copy.with_extension("empty"), store::Options::default());
    let copied = disk.exists(&store::locate(&original)).then(|| store::open_copy(&original, copy));
    let opened = match copied {
        None => empty(),
        Some(Err(store::Error::Unreadable(why))) => {
            report(format!("the store is not used: {why}"));
            empty()
        }
        Some(opened) => opened,
    };
    match opened {
        Ok(store) => match open_archive(Arc::new(store), dir) {
            Ok(archive) => Ok(Arc::new(archive)),
            Err(error) => Err(NodeError::Refused(error.to_string())),
        },
        Err(error @ store::Error::Newer { .. }) => Err(NodeError::Untrusted(error.to_string())),
        Err(error) => Err(NodeError::Refused(format!(
            "cannot copy {} to {}: {error}; {FULL_DISK_HINT}",
            original.display(),
            copy.display()
        ))),
    }
}

/// The archive of a data directory, over a copy of its store. Like sled's files, it is on the real disk.
///
/// # Errors
/// The archive's directory or the store cannot be read.
pub fn open_archive(copy: Arc<Sled>, dir: &Path) -> Result<Archive, store::Error> {
    let store = Arc::new(Bundled::new(copy, InUse::default()));
    Archive::open_read_only(store, Arc::new(RealDisk), &dir.join(ARCHIVE_DIR), is_archivable)
}

const FULL_DISK_HINT: &str = "if the disk is full, name another directory with --scratch DIR";

impl Directory {
    /// The failure with which reading ends after an error in one of this node's shards.
    pub(super) fn failure(&self, shard: ShardId, broken: &Broken) -> NodeError {
        let text = format!("{}: shard {shard}: {broken}", self.path.display());
        match broken {
            Broken::Store(store::Error::Io(_)) => {
                NodeError::Refused(format!("{text}; {FULL_DISK_HINT}"))
            }
            _ => NodeError::Untrusted(format!(
                "{text}; use the directory of another node instead, or name intact keys with --stream"
            )),
        }
    }
}
