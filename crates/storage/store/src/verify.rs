//! Checks every checksum and every reference of a store. Works on a copy, because sled writes when
//! it opens a store.

use std::fmt;
use std::fs;
use std::path::Path;

use base::ShardId;

use crate::api::{Error, Root, Store};
use crate::on_sled::{Options, Sled, check_deep, check_format, locate};

/// Damaged values that a report lists for each shard. The rest is only counted.
const DAMAGE_NAMED_MAX: usize = 20;

/// The result of [`verify`].
#[derive(Debug, Default)]
pub struct Report {
    pub shards: Vec<ShardReport>,
    /// Why the whole store is unreadable, if it is.
    pub unreadable: Option<Error>,
}

/// The result of [`verify`] for one shard.
#[derive(Debug)]
pub struct ShardReport {
    pub shard: ShardId,
    /// The current checkpoint.
    pub root: Option<Root>,
    pub parts_count: u64,
    pub parts_bytes: u64,
    /// The first damaged values.
    pub damage: Vec<Error>,
    pub damage_count: usize,
    /// Chunks that nothing refers to after sweeping: wasted space, no lost data.
    pub orphans_count: usize,
}

impl Report {
    /// Whether nothing is damaged.
    pub fn is_whole(&self) -> bool {
        self.unreadable.is_none() && self.shards.iter().all(|shard| shard.damage_count == 0)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(why) = &self.unreadable {
            writeln!(f, "store: unreadable: {why}")?;
        }
        for report in &self.shards {
            let ShardReport {
                shard,
                root,
                parts_count,
                parts_bytes,
                damage_count,
                orphans_count,
                ..
            } = report;
            let number = root.as_ref().map(|root| root.number.0.to_string());
            let number = number.as_deref().unwrap_or("none");
            writeln!(
                f,
                "store: shard {shard}: checkpoint {number}, {parts_count} parts, \
                 {parts_bytes} bytes, {damage_count} damaged, {orphans_count} orphans"
            )?;
            for damage in &report.damage {
                writeln!(f, "  {damage}")?;
            }
        }
        Ok(())
    }
}

/// Reads everything in the store in `dir`, which no process may have open. `scratch` is an empty or
/// missing directory on a disk with room for a copy, which the caller removes. Returns that copy, too,
/// unless it is unreadable.
///
/// # Errors
/// A store that a newer program wrote, or an error of the operating system. Damage is part of the
/// report.
pub fn verify(dir: &Path, scratch: &Path) -> Result<(Report, Option<Sled>), Error> {
    let dir = &locate(dir);
    if let Err(error @ Error::Newer { .. }) = check_format(dir) {
        return Err(error);
    }
    copy_dir(dir, scratch)?;
    Ok(verify_copy(scratch))
}

/// Copies the store in `dir`, which no process may have open, to the missing directory `copy`, and
/// opens it there.
///
/// # Errors
/// As [`Sled::open`], or the copy fails.
pub fn open_copy(dir: &Path, copy: &Path) -> Result<Sled, Error> {
    let dir = &locate(dir);
    check_format(dir)?;
    copy_dir(dir, copy)?;
    Sled::open(copy, Options::default())
}

fn verify_copy(dir: &Path) -> (Report, Option<Sled>) {
    let store = match Sled::open(dir, Options::default()) {
        Ok(store) => store,
        Err(error) => {
            return (Report { shards: Vec::new(), unreadable: Some(error) }, None);
        }
    };
    let shards = store.shards().into_iter().map(|(shard, _)| verify_shard(&store, shard)).collect();
    (Report { shards, unreadable: None }, Some(store))
}

fn verify_shard(store: &Sled, shard: ShardId) -> ShardReport {
    let mut damage = Vec::new();
    let root = store.root(shard).unwrap_or_else(|error| {
        damage.push(error);
        None
    });
    let mut parts_count = 0;
    let mut parts_bytes = 0;
    let mut orphans_count = 0;
    if damage.is_empty() {
        (parts_count, parts_bytes) = check_deep(store, shard, &mut damage);
        orphans_count = count_orphans(store, shard).unwrap_or_else(|error| {
            damage.push(error);
            0
        });
    }
    ShardReport {
        shard,
        root,
        parts_count,
        parts_bytes,
        damage_count: damage.len(),
        damage: damage.into_iter().take(DAMAGE_NAMED_MAX).collect(),
        orphans_count,
    }
}

fn count_orphans(store: &Sled, shard: ShardId) -> Result<usize, Error> {
    while store.sweep(shard)? {}
    store.orphans_count(shard)
}

pub(crate) fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            // Not `fs::copy`: the copy of a read-only file must be writable.
            std::io::copy(&mut fs::File::open(entry.path())?, &mut fs::File::create(target)?)?;
        }
    }
    Ok(())
}
