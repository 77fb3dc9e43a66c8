//! `data/lineage`: the clusters from which this node's cluster was promoted, and the fences on it. Only
//! the nodes of a cluster that a promotion has touched have this file. The crate `topology` encodes its body.

use std::path::Path;

use base::Disk;

use super::GuardError;
use super::sealed::{Kind, load, replace};
use crate::error::{Damage, DiskError, IoContext};

const FILE: &str = "lineage";
const KIND: Kind = Kind { magic: *b"WEIRLINE", version: 1 };

/// Reads the lineage file in `dir` and decodes its body; `None` if there is no such file.
///
/// # Errors
/// The file is damaged or can't be read. The node must not guess whether it is fenced.
pub fn load_lineage<T, E>(
    disk: &dyn Disk,
    dir: &Path,
    decode: fn(&[u8]) -> Result<T, E>,
) -> Result<Option<T>, GuardError> {
    let Some(body) = load(disk, dir, FILE, &KIND)? else { return Ok(None) };
    let malformed = |_| Damage::new(&dir.join(FILE), 0, "its body is malformed");
    Ok(Some(decode(&body).map_err(malformed)?))
}

/// Writes the lineage file durably.
///
/// # Errors
/// The operating system reported an error. The file is the old one or this one.
pub fn save_lineage(disk: &dyn Disk, dir: &Path, body: &[u8]) -> Result<(), DiskError> {
    replace(disk, dir, FILE, &KIND, body)
}

/// Deletes the lineage file if there is one. The next sync of the directory makes that durable.
///
/// # Errors
/// The operating system reported an error.
pub fn forget_lineage(disk: &dyn Disk, dir: &Path) -> Result<(), DiskError> {
    let path = dir.join(FILE);
    if disk.exists(&path) { disk.remove(&path).doing("removing", &path) } else { Ok(()) }
}
