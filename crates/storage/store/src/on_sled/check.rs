//! Checks whether a shard's tree is complete. Repairs nothing.

use std::collections::{BTreeMap, BTreeSet};

use base::ShardId;
use bytes::Bytes;

use super::error::{damaged, read_error};
use super::scan;
use crate::api::{Error, Store};
use crate::layout::catalogue::ShardRecord;
use crate::layout::entry::{self, Entry};
use crate::layout::root::{self, RootRecord};
use crate::layout::sum::{self, Sum};
use crate::layout::{FormatError, Version, change, chunk, dropped, unframe};

/// The contents of a tree's small records.
#[derive(Debug, Default)]
pub(super) struct Checked {
    pub(super) sum: Sum,
    pub(super) root: Option<RootRecord>,
    pub(super) drops: BTreeMap<(Version, u32), Bytes>,
    /// The checkpoint numbers under which the tree may still have records, because the background
    /// removal of outdated records has not finished with them.
    pub(super) versions: BTreeSet<Version>,
    /// Bytes of the chunks that entries refer to.
    pub(super) chunks_bytes: u64,
    /// The sum that the tree states.
    promised: Option<Sum>,
}

/// Reads every record except chunks and compares them with the sum. This detects any missing
/// record, except when the newest batches are missing as a whole; the node's witness detects that.
pub(super) fn shallow(
    id: ShardId,
    tree: &sled::Tree,
    listed: ShardRecord,
) -> Result<Checked, Error> {
    let take = |checked: &mut Checked, key: &[u8], value: &[u8]| {
        checked.take(key, value).map_err(|error| damaged(id, key, error))
    };
    let pieces = scan::fold(tree, vec![]..vec![chunk::KIND], *scan::THREADS_COUNT, take)?;
    let checked = pieces.into_iter().fold(Checked::default(), Checked::merge);
    let promised = checked.promised.unwrap_or_default();
    if promised != checked.sum {
        let there = checked.sum.count;
        let should = promised.count;
        let detail = format!("records are missing: {there} of {should}, or others");
        return Err(damaged(id, sum::KEY, detail));
    }
    if listed.has_checkpoint && checked.root.is_none() {
        return Err(damaged(id, root::KEY, "the checkpoint is missing"));
    }
    Ok(checked)
}

impl Checked {
    fn merge(mut self, other: Self) -> Self {
        self.sum.merge(other.sum);
        self.root = self.root.or(other.root);
        self.drops.extend(other.drops);
        self.versions.extend(other.versions);
        self.chunks_bytes += other.chunks_bytes;
        self.promised = self.promised.or(other.promised);
        self
    }

    fn take(&mut self, key: &[u8], value: &[u8]) -> Result<(), FormatError> {
        let payload = unframe(key, value)?;
        if Sum::counts(key) {
            self.sum.add(key);
        }
        match key.first() {
            _ if key == sum::KEY => self.promised = Some(Sum::decode(payload)?),
            _ if key == root::KEY => self.root = Some(RootRecord::decode(payload)?),
            Some(&change::KIND) => {
                self.versions.insert(change::decode_key(key)?);
            }
            Some(&dropped::KIND) => {
                self.drops.insert(dropped::decode_key(key)?, Bytes::copy_from_slice(payload));
            }
            Some(&entry::KIND) => {
                entry::decode_key(key)?;
                if let Entry::Chunks { bytes, .. } = Entry::decode(payload)? {
                    self.chunks_bytes += u64::from(bytes);
                }
            }
            _ => return Err(FormatError("unknown kind of record")),
        }
        Ok(())
    }
}

/// Counts chunks that no entry refers to.
pub(super) fn orphans(id: ShardId, tree: &sled::Tree) -> Result<usize, Error> {
    let mut counted: BTreeMap<(Version, u32), u32> = BTreeMap::new();
    for record in tree.scan_prefix([entry::KIND]) {
        let (key, value) = record.map_err(read_error)?;
        let bad = |error| damaged(id, &key, error);
        let (_, version) = entry::decode_key(&key).map_err(bad)?;
        let entry = unframe(&key, &value).and_then(Entry::decode).map_err(bad)?;
        if let Entry::Chunks { sequence, chunks, .. } = entry {
            counted.insert((version, sequence), chunks);
        }
    }
    let mut orphans = 0;
    for key in tree.scan_prefix([chunk::KIND]).keys() {
        let key = key.map_err(read_error)?;
        let (version, sequence, number) =
            chunk::decode_key(&key).map_err(|error| damaged(id, &key, error))?;
        orphans += usize::from(counted.get(&(version, sequence)).is_none_or(|all| number >= *all));
    }
    Ok(orphans)
}

/// Reads every part of a shard's checkpoint. Returns their number and bytes, and adds damage found.
pub(crate) fn deep(store: &dyn Store, shard: ShardId, damage: &mut Vec<Error>) -> (u64, u64) {
    let mut parts = 0;
    let mut bytes = 0;
    let mut after: Option<Bytes> = None;
    loop {
        let keys = match store.keys(shard, &[], after.as_deref(), 1_000) {
            Ok(keys) => keys,
            Err(error) => {
                damage.push(error);
                return (parts, bytes);
            }
        };
        let Some(last) = keys.last() else { return (parts, bytes) };
        after = Some(last.clone());
        for key in &keys {
            match store.get(shard, key) {
                Ok(Some(value)) => {
                    parts += 1;
                    bytes += value.len() as u64;
                }
                Ok(None) => damage.push(damaged(shard, &entry::part_name(key), "it is missing")),
                Err(error) => damage.push(error),
            }
        }
    }
}
