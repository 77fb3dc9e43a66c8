//! Reads a data directory in this process as a node does: every entry, vote, and part of every checkpoint. Opening writes to
//! the directory, so it is always a copy.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use base::{RealDisk, ShardId};
use bytes::Bytes;
use journal::{LogState, Record, guard};
use store::{Root, Sled, Store};

/// Bytes of entries per read.
const READ_BYTES: usize = 8 << 20;

/// The data of one shard.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Shard {
    log: LogState,
    entries: BTreeMap<u64, Record>,
    state: Result<Option<State>, Unreadable>,
}

/// The store does not give a shard's state.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Unreadable;

/// A checkpoint: its root, and its parts.
type State = (Root, BTreeMap<Bytes, Bytes>);

/// The data of a directory.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Dump {
    shards: BTreeMap<ShardId, Shard>,
    /// Whether the store can not be opened, so that no shard has a state.
    is_storeless: bool,
}

/// A damaged directory compared with the intact one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Opened {
    /// There is no difference.
    Same,
    /// It can not be opened or read.
    Refused,
    /// Some shards have no state; the others are unchanged.
    ShardDamaged,
    /// A shard has an older checkpoint.
    Older,
    /// The end of the log is missing.
    Shorter,
    /// It contains data that was never written.
    Wrong,
}

/// Reads a directory. An error means that a node would refuse it.
pub(crate) fn dump(dir: &Path) -> Result<Dump> {
    // sled panics at damage, and the store turns that into errors, so the panic messages are hidden.
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| {}));
    let dump = read(dir);
    std::panic::set_hook(hook);
    dump
}

fn read(dir: &Path) -> Result<Dump> {
    let marks = guard::load_witness(&RealDisk, dir).context("witness")?.unwrap_or_default();
    let options = journal::Options {
        segment_bytes: 1 << 20,
        kept_bytes: 0,
        cache_bytes: 1 << 20,
        ..journal::Options::default()
    };
    let disk = Arc::new(RealDisk);
    let (journal, _committer) =
        journal::open(disk, &dir.join(guard::JOURNAL_DIR), options, &marks).context("journal")?;
    let options = store::Options { cache_bytes: 8 << 20 };
    let store = match Sled::open(&dir.join(guard::STORE_DIR), options) {
        Err(error @ store::Error::Newer { .. }) => return Err(error).context("store"),
        opened => opened,
    };
    // With all the layers of a node's store: a block must look the same in a bundle and in the archive.
    let store =
        store.and_then(|store| shards::open_archive(Arc::new(RealDisk), Arc::new(store), dir));
    let mut dump = Dump { is_storeless: store.is_err(), ..Dump::default() };
    for shard in [ShardId(0), ShardId(1), ShardId(2), ShardId::META] {
        let log = journal.log_state(shard);
        let mut entries = BTreeMap::new();
        let end = log.last.map_or(0, |id| id.index) + 1;
        let mut next = log.purged.map_or(0, |id| id.index) + 1;
        while next < end {
            let records = journal.read(shard, next..end, READ_BYTES).context("reading entries")?;
            next += records.len().max(1) as u64;
            entries.extend(records.into_iter().map(|record| (record.index, record)));
        }
        let state = match &store {
            Ok(store) => state(store, shard).map_err(|_| Unreadable),
            Err(_) => Err(Unreadable),
        };
        dump.shards.insert(shard, Shard { log, entries, state });
    }
    Ok(dump)
}

fn state(store: &dyn Store, shard: ShardId) -> Result<Option<State>, store::Error> {
    let Some(root) = store.root(shard)? else { return Ok(None) };
    let mut parts = BTreeMap::new();
    for key in store.keys(shard, b"", None, usize::MAX)? {
        // A listed part without a value counts as a wrong value.
        let value = store.get(shard, &key)?.unwrap_or_default();
        parts.insert(key, value);
    }
    Ok(Some((root, parts)))
}

/// The comparison of a damaged directory with the intact one.
#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) opened: Opened,
    /// Whether every log can be read and is unchanged.
    pub(crate) is_log_whole: bool,
    /// Shards whose state is damaged or older.
    pub(crate) affected: BTreeSet<ShardId>,
    /// Shards whose state is damaged.
    pub(crate) damaged: BTreeSet<ShardId>,
}

/// Compares `found` with `whole`.
pub(crate) fn compare(whole: &Dump, found: &Result<Dump>) -> Comparison {
    let mut all = Comparison {
        opened: Opened::Same,
        is_log_whole: true,
        affected: BTreeSet::new(),
        damaged: BTreeSet::new(),
    };
    for (shard, whole) in &whole.shards {
        let found = found.as_ref().ok().and_then(|found| found.shards.get(shard));
        let (log, state) = match found {
            Some(found) => (compare_log(whole, found), compare_state(whole, found)),
            None => (Opened::Refused, Opened::Refused),
        };
        all.opened = all.opened.max(log).max(state);
        all.is_log_whole &= log == Opened::Same;
        if state != Opened::Same {
            all.affected.insert(*shard);
        }
        if matches!(state, Opened::Refused | Opened::ShardDamaged) {
            all.damaged.insert(*shard);
        }
    }
    // Wrong data is the worst result, whatever else can not be opened.
    let is_refused = found.as_ref().map_or(true, |found| found.is_storeless);
    if is_refused && all.opened != Opened::Wrong {
        all.opened = Opened::Refused;
    }
    all
}

fn compare_log(whole: &Shard, found: &Shard) -> Opened {
    if found.entries.iter().any(|(index, record)| whole.entries.get(index) != Some(record)) {
        return Opened::Wrong;
    }
    if found.entries.len() == whole.entries.len() && found.log.vote == whole.log.vote {
        Opened::Same
    } else {
        Opened::Shorter
    }
}

fn compare_state(whole: &Shard, found: &Shard) -> Opened {
    match (&whole.state, &found.state) {
        (_, Err(_)) => Opened::ShardDamaged,
        (whole, found) if whole == found => Opened::Same,
        // A checkpoint that only moves parts to the archive has the state of the one before it.
        (Ok(Some((whole, whole_parts))), Ok(Some((found, found_parts))))
            if whole.meta == found.meta && whole_parts == found_parts =>
        {
            Opened::Same
        }
        (Ok(Some((whole, _))), Ok(Some((found, _)))) if found.number < whole.number => {
            Opened::Older
        }
        (_, Ok(None)) => Opened::Older,
        _ => Opened::Wrong,
    }
}
