//! The data directory of one stopped node: locked, its journal and archive open for reading, and its
//! store copied. A damaged part is reported and left out, because the rest may be all that is left.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use archive::Archive;
use base::{ClusterId, Disk, Format, NodeId, RealDisk, ShardId};
use journal::guard::{
    ARCHIVE_DIR, DataLock, GuardError, Identity, JOURNAL_DIR, STORE_DIR, load_witness,
};
use journal::{OpenError, ReadOnlyJournal, Witness};
use replica::bundles::Bundled;
use replica::machine::Broken;
use replica::parts::is_archivable;
use shard_api::NodeError;
use shard_api::format::InUse;
use store::{OnDisk, Store, Stores};
use streams::Dialect;

use super::finding::Finding;

/// The dependencies of operations on the data directories of stopped nodes. Simulations supply their own.
#[derive(Clone)]
pub struct OfflineEnvironment {
    pub disk: Arc<dyn Disk>,
    pub stores: Arc<dyn Stores>,
    /// The syntax in which scripts call commands. `None` only in tests without scripts.
    pub dialect: Option<&'static dyn Dialect>,
}

impl OfflineEnvironment {
    /// This machine's disk, with stores in sled.
    pub fn real(dialect: Option<&'static dyn Dialect>) -> Self {
        Self { disk: Arc::new(RealDisk), stores: Arc::new(OnDisk::default()), dialect }
    }
}

/// Why the data directories of stopped nodes are read: for a backup, or for a promotion.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// For a backup. The directories may be on read-only disks. Archives are read completely, and damage
    /// is repaired or written off.
    Backup,
    /// For a promotion, which will change the directory. Only the archived parts that the log needs are
    /// read, and they must be intact.
    Promotion,
}

pub(super) struct Directory {
    pub(super) path: PathBuf,
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    pub(super) witness: Witness,
    /// The directory's journal, opened read-only. Empty if the journal is damaged.
    pub(super) journal: ReadOnlyJournal,
    /// Whether the journal is known to have every log entry that the node has acknowledged.
    pub(super) is_journal_whole: bool,
    /// The directory's store, together with its archive. It is a copy of the store until
    /// [`Directory::into_original`] is called, and empty if the store is unreadable.
    pub(super) store: Arc<Archive>,
    _lock: Option<DataLock>,
}

/// Opens the directories of different nodes of one cluster. Checks and locks all of them before it
/// copies any store.
pub(super) fn open_all(
    environment: &OfflineEnvironment,
    purpose: Purpose,
    dirs: &[PathBuf],
    scratch: &Path,
    findings: &mut Vec<Finding>,
) -> Result<Vec<Directory>, NodeError> {
    let disk = &*environment.disk;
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
        let lock = match purpose {
            Purpose::Backup => DataLock::take_if_used(disk, dir)?,
            Purpose::Promotion => Some(DataLock::take(disk, dir)?),
        };
        locked.push((dir, identity, lock));
    }
    let open = |(dir, identity, lock): (&PathBuf, Identity, _)| {
        let is_half_promoted =
            matches!(Identity::load(disk, dir), Err(GuardError::HalfPromoted { .. }));
        if is_half_promoted {
            findings.push(Finding::HalfPromoted { dir: dir.clone() });
        }
        let mut report = |what| findings.push(Finding::Damage { dir: dir.clone(), what });
        let witness = read_witness(disk, dir, &mut report);
        // A promotion empties the witness once the checkpoints have everything, and replaces the journal.
        let journal = if is_half_promoted && witness == Some(Witness::default()) {
            Some(ReadOnlyJournal::default())
        } else {
            open_journal(disk, dir, &witness.clone().unwrap_or_default(), &mut report)?
        };
        let copy = scratch.join(identity.node.to_string());
        Ok(Directory {
            path: dir.clone(),
            cluster: identity.cluster,
            node: identity.node,
            is_journal_whole: witness.is_some() && journal.is_some(),
            witness: witness.unwrap_or_default(),
            journal: journal.unwrap_or_default(),
            store: copy_store(environment, dir, &copy, &mut report)?,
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
    environment: &OfflineEnvironment,
    dir: &Path,
    copy: &Path,
    report: &mut impl FnMut(String),
) -> Result<Arc<Archive>, NodeError> {
    let original = dir.join(STORE_DIR);
    let opened = match environment.stores.open_copy(&original, copy) {
        Err(store::Error::Unreadable(why)) => {
            report(format!("the store is not used: {why}"));
            environment.stores.open(&copy.with_extension("empty"))
        }
        opened => opened,
    };
    match opened {
        Ok(store) => match open_archive(environment.disk.clone(), store, dir) {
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

/// The archive of a data directory, over its store or a copy of that. It changes no archived file.
///
/// # Errors
/// The archive's directory or the store cannot be read.
pub fn open_archive(
    disk: Arc<dyn Disk>,
    store: Arc<dyn Store>,
    dir: &Path,
) -> Result<Archive, store::Error> {
    let store = Arc::new(Bundled::new(store, InUse::confirmed_as(Format::OLDEST)));
    Archive::open_read_only(store, disk, &dir.join(ARCHIVE_DIR), is_archivable)
}

const FULL_DISK_HINT: &str = "if the disk is full, name another directory with --scratch DIR";

impl Directory {
    /// Opens the directory's original store, and uses it instead of the copy.
    pub(super) fn into_original(
        self,
        environment: &OfflineEnvironment,
    ) -> Result<Self, store::Error> {
        let store = environment.stores.open(&self.path.join(STORE_DIR))?;
        let store = Arc::new(open_archive(environment.disk.clone(), store, &self.path)?);
        Ok(Self { store, ..self })
    }

    /// Turns an error in one of this directory's shards into the error for the operator, with advice.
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
