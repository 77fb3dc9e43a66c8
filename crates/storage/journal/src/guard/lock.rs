//! `data/lock`: allows only one process to use a data directory.

use std::path::Path;
use std::sync::Arc;

use base::{Access, Disk, DiskFile};

use super::GuardError;
use crate::error::IoContext;

const FILE: &str = "lock";

/// Exclusive use of a data directory, until it is dropped or the process ends.
pub struct DataLock {
    _file: Arc<dyn DiskFile>,
}

impl DataLock {
    /// As [`DataLock::take`], but does nothing in a directory that was never locked, such as a
    /// copy, and needs no write access: the file system may have become read-only.
    ///
    /// # Errors
    /// Another process holds the lock, or the operating system reported an error.
    pub fn take_if_used(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, GuardError> {
        disk.exists(&dir.join(FILE)).then(|| Self::lock(disk, dir, Access::Read)).transpose()
    }

    /// Takes the lock without waiting, and creates the directory if it is missing.
    ///
    /// # Errors
    /// Another process holds the lock, or the operating system reported an error.
    pub fn take(disk: &dyn Disk, dir: &Path) -> Result<Self, GuardError> {
        disk.create_dir_all(dir).doing("creating", dir)?;
        Self::lock(disk, dir, Access::Create)
    }

    fn lock(disk: &dyn Disk, dir: &Path, access: Access) -> Result<Self, GuardError> {
        let path = dir.join(FILE);
        let file = disk.open(&path, access).doing("opening", &path)?;
        if file.try_lock().doing("locking", &path)? {
            Ok(Self { _file: file })
        } else {
            Err(GuardError::Locked { file: path })
        }
    }
}
