//! The directory that a backup is written to. A file gets its name only when it is complete and
//! synced.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use backup_format::Manifest;
use backup_repository::Repository;
use base::{Disk, RealDisk};

use super::backup_files::{MANIFEST_FILE, repository_without_url};
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;

const PARTIAL_FILE: &str = "partial";

/// A backup leaves this many bytes free, or an eighth of its volume if that is less. This is more than a node
/// on the same volume needs by default.
const RESERVE_BYTES: u64 = 3 << 30;
const RESERVE_DIVISOR: u64 = 8;

/// A directory that no other backup writes to.
pub(super) struct BackupDir {
    path: PathBuf,
    _lock: File,
}

impl BackupDir {
    /// Creates the directory if it is missing.
    pub(super) fn lock(path: &Path) -> Result<Self, CommandError> {
        if Repository::is_in(path) {
            return Err(repository_without_url(path));
        }
        let cannot = |error| cannot_write(path, &error);
        RealDisk.create_dir_all(path).map_err(cannot)?;
        let lock = File::open(path).map_err(cannot)?;
        if let Err(std::fs::TryLockError::WouldBlock) = lock.try_lock() {
            return Err(CommandError::machine(format!(
                "another backup is writing to {}",
                path.display()
            )));
        }
        Ok(Self { path: path.to_owned(), _lock: lock })
    }

    /// Tells the user if a new backup shares its directory.
    pub(super) fn note_other_files(&self) -> Result<(), CommandError> {
        let names = RealDisk.list(&self.path).map_err(|error| cannot_write(&self.path, &error))?;
        if names.iter().any(|name| name != PARTIAL_FILE && name != "lost+found") {
            let dir = self.path.display();
            out::note(format!("{dir} has other files, which are no part of the backup"));
        }
        Ok(())
    }

    /// Creates the backup's next file under a temporary name. Only the owner may read it, because a backup has
    /// the data of all users and the hashes of their passwords.
    pub(super) fn create(&self) -> io::Result<File> {
        File::options().write(true).create(true).truncate(true).mode(0o600).open(self.partial())
    }

    /// Syncs the temporary file from [`BackupDir::create`], and durably renames it to `name`.
    pub(super) fn keep(&self, name: &Path) -> Result<(), CommandError> {
        let keep = || {
            File::open(self.partial())?.sync_all()?;
            std::fs::rename(self.partial(), name)?;
            RealDisk.sync_dir(&self.path)
        };
        keep().map_err(|error| cannot_write(&self.path, &error))
    }

    /// Deletes the file of [`BackupDir::create`].
    pub(super) fn discard(&self) {
        drop(std::fs::remove_file(self.partial()));
    }

    pub(super) fn write_manifest(&self, manifest: &Manifest) -> Result<(), CommandError> {
        let written = self.create().and_then(|file| backup_format::write_manifest(file, manifest));
        written.map_err(|error| cannot_write(&self.path, &error))?;
        self.keep(&self.path.join(MANIFEST_FILE))
    }

    fn partial(&self) -> PathBuf {
        self.path.join(PARTIAL_FILE)
    }
}

/// Fails before the volume of a directory is full.
pub(super) fn check_room(dir: &Path) -> io::Result<()> {
    let reserve = RESERVE_BYTES.min(RealDisk.total_bytes(dir)? / RESERVE_DIVISOR);
    if RealDisk.free_bytes(dir)? < reserve {
        return Err(io::Error::new(ErrorKind::StorageFull, "disk space is running short"));
    }
    Ok(())
}
