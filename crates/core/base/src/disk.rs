//! The file system, as a trait. `journal` and `store` decide what is synced and when.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reading only. The file must exist.
    Read,
    /// Reading and writing. The file must exist.
    Write,
    /// Reading and writing. The file is created if it doesn't exist.
    Create,
}

/// A file system. Only what was synced is certain to survive a crash: [`DiskFile::sync`] makes the
/// contents and length of a file durable, [`Disk::sync_dir`] makes names durable (creation,
/// renaming, removal).
pub trait Disk: Send + Sync + 'static {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>>;
    /// Creates a directory and its parents, and makes their names durable. Succeeds if the
    /// directory exists.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Makes the names in a directory durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;
    /// The names in a directory, sorted.
    fn list(&self, path: &Path) -> io::Result<Vec<String>>;
    /// Renames a file, and replaces any file with the new name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Whether a name exists.
    fn exists(&self, path: &Path) -> bool;
    /// The bytes that this process can still write to the file system of `path`.
    fn free_bytes(&self, path: &Path) -> io::Result<u64>;
    /// The size of the file system of `path` in bytes.
    fn total_bytes(&self, path: &Path) -> io::Result<u64>;
}

/// An open file. Reads and writes give their offset, so that readers share no cursor.
pub trait DiskFile: Send + Sync + 'static {
    /// The length in bytes.
    fn len(&self) -> io::Result<u64>;
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }
    /// Reads up to `buffer.len()` bytes at `offset`; 0 at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of `bytes` at `offset`.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// Truncates the file, or extends it with zeros.
    fn set_len(&self, bytes: u64) -> io::Result<()>;
    /// Makes contents and length durable (`fdatasync`). After an error nothing about the file is
    /// certain, and the process must end.
    fn sync(&self) -> io::Result<()>;
    /// Takes the exclusive lock of the file without waiting. Returns `false` if another process has
    /// it. The lock is released when the file is dropped.
    fn try_lock(&self) -> io::Result<bool>;
    /// Drops a range from the page cache, so that the next read of it goes to the device. Unsynced
    /// bytes stay cached.
    fn uncache(&self, _range: Range<u64>) -> io::Result<()> {
        Ok(())
    }

    /// Reads exactly `buffer.len()` bytes at `offset`.
    fn read_exact_at(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match self.read_at(buffer, offset)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => {
                    buffer = &mut buffer[read..];
                    offset += read as u64;
                }
            }
        }
        Ok(())
    }
}

/// Whether an error means that there is no space left: the file system is full, or the quota is
/// used up.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// The machine's file system. It creates files with mode 0600 and directories with mode 0700.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

impl Disk for RealDisk {
    fn open(&self, path: &Path, access: Access) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new()
            .read(true)
            .write(access != Access::Read)
            .create(access == Access::Create)
            .truncate(false)
            .mode(0o600)
            .open(path)?;
        Ok(Arc::new(RealFile(file)))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        use std::os::unix::fs::DirBuilderExt;
        let missing: Vec<&Path> = path
            .ancestors()
            .take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists())
            .collect();
        for dir in missing.into_iter().rev() {
            match std::fs::DirBuilder::new().mode(0o700).create(dir) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
                made => made?,
            }
            let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
            let parent = parent.unwrap_or(Path::new("."));
            self.sync_dir(parent).map_err(|error| {
                io::Error::new(error.kind(), format!("syncing {}: {error}", parent.display()))
            })?;
        }
        // Fails if `path` is something other than a directory.
        std::fs::read_dir(path).map(drop)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        File::open(path)?.sync_all()
    }

    fn list(&self, path: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in std::fs::read_dir(path)? {
            names.push(entry?.file_name().to_string_lossy().into_owned());
        }
        names.sort();
        Ok(names)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        std::fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }

    fn exists(&self, path: &Path) -> bool {
        path.exists()
    }

    fn free_bytes(&self, path: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn total_bytes(&self, path: &Path) -> io::Result<u64> {
        let stat = rustix::fs::statvfs(path)?;
        Ok(stat.f_blocks.saturating_mul(stat.f_frsize))
    }
}

#[derive(Debug)]
struct RealFile(File);

impl DiskFile for RealFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.0.read_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn set_len(&self, bytes: u64) -> io::Result<()> {
        self.0.set_len(bytes)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn try_lock(&self) -> io::Result<bool> {
        match rustix::fs::flock(&self.0, rustix::fs::FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(true),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    #[cfg(target_os = "linux")]
    fn uncache(&self, range: Range<u64>) -> io::Result<()> {
        // Linux keeps a piece of the cache that lies partly outside the range, and one may be this large.
        const FOLIO_BYTES_MAX: u64 = 2 << 20;
        let start = range.start - range.start % FOLIO_BYTES_MAX;
        let bytes = std::num::NonZeroU64::new(range.end.next_multiple_of(FOLIO_BYTES_MAX) - start);
        Ok(rustix::fs::fadvise(&self.0, start, bytes, rustix::fs::Advice::DontNeed)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quota_that_is_used_up_counts_as_a_full_disk() {
        use rustix::io::Errno;
        let is_full = |errno: Errno| is_full(&errno.into());
        assert!(is_full(Errno::NOSPC) && is_full(Errno::DQUOT));
        assert!(!is_full(Errno::IO) && !is_full(Errno::ROFS) && !is_full(Errno::FBIG));
    }

    #[test]
    fn directories_are_created_with_their_parents_and_files_are_refused() {
        let name = format!("weir-base-disk-{}", std::process::id());
        let top = std::env::temp_dir().join(name);
        let dir = top.join("a/b");
        for _ in 0..2 {
            RealDisk.create_dir_all(&dir).unwrap();
            assert_eq!(RealDisk.list(&top.join("a")).unwrap(), ["b"]);
        }
        let file = dir.join("file");
        RealDisk.open(&file, Access::Create).unwrap();
        for file in [&file, &file.join("below")] {
            assert!(RealDisk.create_dir_all(file).is_err(), "{}", file.display());
        }
        std::fs::remove_dir_all(&top).unwrap();
    }
}
