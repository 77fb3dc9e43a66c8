//! `data/damaged`: values of the store that failed their checksum while the node ran. The file is
//! written before the process ends, so that the next start treats the stores of those shards as
//! damaged.
//!
//! ```text
//! parts 4 | each: shard 2, length 4, key
//! ```

use std::path::Path;
use std::sync::{Mutex, PoisonError};

use base::{Disk, ShardId};
use bytes::Bytes;

use super::GuardError;
use super::sealed::{Kind, fields, load, put_bytes, replace};
use crate::error::{DiskError, IoContext};

const FILE: &str = "damaged";
const KIND: Kind = Kind { magic: *b"WEIRDAMG", version: 1 };

/// Several threads may find the same damage at once. They would overwrite each other's temporary file.
static WRITING: Mutex<()> = Mutex::new(());

/// A value that differs from what was written.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DamagedPart {
    pub shard: ShardId,
    /// Its key in the shard's store.
    pub key: Bytes,
}

/// The store's damaged values that are recorded in `data/damaged`; empty if there is no such file.
///
/// # Errors
/// The file is damaged or can't be read.
pub fn damaged_parts(disk: &dyn Disk, dir: &Path) -> Result<Vec<DamagedPart>, GuardError> {
    let path = dir.join(FILE);
    let Some(body) = load(disk, dir, FILE, &KIND)? else { return Ok(Vec::new()) };
    let mut body = fields(&path, &body);
    let mut parts = Vec::new();
    for _ in 0..body.u32()? {
        let shard = ShardId(body.u16()?);
        parts.push(DamagedPart { shard, key: Bytes::copy_from_slice(body.bytes()?) });
    }
    Ok(parts)
}

/// Adds a damaged value to `data/damaged`, durably. The process must end afterwards.
///
/// # Errors
/// As [`damaged_parts`], or the file can't be written.
pub fn note_damaged(disk: &dyn Disk, dir: &Path, part: DamagedPart) -> Result<(), GuardError> {
    let _writing = WRITING.lock().unwrap_or_else(PoisonError::into_inner);
    let mut parts = damaged_parts(disk, dir)?;
    if parts.contains(&part) {
        return Ok(());
    }
    parts.push(part);
    let count = u32::try_from(parts.len()).expect("the process ends after each one");
    let mut body = count.to_le_bytes().to_vec();
    for part in &parts {
        body.extend_from_slice(&part.shard.0.to_le_bytes());
        put_bytes(&mut body, &part.key);
    }
    Ok(replace(disk, dir, FILE, &KIND, &body)?)
}

/// Deletes the file, once every damaged shard has been restored.
///
/// # Errors
/// The operating system reported an error.
pub fn forget_damaged(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(FILE);
    if disk.exists(&path) {
        disk.remove(&path).doing("removing", &path)?;
        disk.sync_dir(dir).syncing(dir)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use base::RealDisk;

    use super::*;

    #[test]
    fn damage_that_several_threads_find_at_once_is_all_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let part = |shard| DamagedPart { shard: ShardId(shard), key: "key".into() };
        let all: Vec<_> = (0..8).map(part).collect();
        std::thread::scope(|scope| {
            for part in &all {
                scope.spawn(|| note_damaged(&RealDisk, dir.path(), part.clone()).unwrap());
            }
        });
        let mut recorded = damaged_parts(&RealDisk, dir.path()).unwrap();
        recorded.sort();
        assert_eq!(recorded, all);
    }
}
