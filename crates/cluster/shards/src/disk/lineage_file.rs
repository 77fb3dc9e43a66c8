//! Reads and writes the lineage in a data directory, for running and for stopped nodes. Takes no lock.

use std::path::Path;

use base::Disk;
use journal::DiskError;
use journal::guard::{self, GuardError};
use topology::lineage::Lineage;

/// The saved lineage, or an empty one if the directory has none.
pub(crate) fn load(disk: &dyn Disk, dir: &Path) -> Result<Lineage, GuardError> {
    Ok(guard::load_lineage(disk, dir, Lineage::decode)?.unwrap_or_default())
}

pub(crate) fn save(disk: &dyn Disk, dir: &Path, lineage: &Lineage) -> Result<(), DiskError> {
    guard::save_lineage(disk, dir, &lineage.encode())
}
