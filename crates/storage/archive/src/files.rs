//! The archive's directory: creates, reads and deletes files, with few of them open.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use base::{Access, Disk, DiskFile};

use crate::layout::FileId;
use crate::layout::stripe::FileOffset;
use crate::recent::Recent;

/// Files that stay open for reading. Opening one costs far less than reading it from the disk.
const OPEN_FILES_MAX: usize = 32;

/// Ends the name of an empty file that marks another as suspect.
const SUSPECT: &str = ".suspect";

/// Marks an archive file as suspect, so that the node checks it at once at its next start. Earlier
/// versions ignore the mark.
///
/// # Errors
/// The directory can't be written.
pub fn mark_suspect(disk: &dyn Disk, file: &Path) -> io::Result<()> {
    disk.open(&mark_of(file), Access::Create)?;
    disk.sync_dir(file.parent().unwrap_or(Path::new(".")))
}

fn mark_of(file: &Path) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(SUSPECT);
    name.into()
}

pub(crate) struct Files {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Whether this process has made the directory durable. A node that never needs the archive
    /// has none.
    has_dir: AtomicBool,
    open: Recent<FileId, Arc<dyn DiskFile>>,
    reads_count: AtomicU64,
}

impl Files {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: &Path) -> Self {
        Self {
            disk,
            dir: dir.to_owned(),
            has_dir: AtomicBool::new(false),
            open: Recent::new(OPEN_FILES_MAX),
            reads_count: AtomicU64::new(0),
        }
    }

    pub(crate) fn path(&self, file: FileId) -> PathBuf {
        self.dir.join(file.to_string())
    }

    /// The archive files in the directory. Files with other names are ignored.
    pub(crate) fn list(&self) -> io::Result<BTreeSet<FileId>> {
        match self.disk.list(&self.dir) {
            Ok(names) => Ok(names.iter().filter_map(|name| FileId::of_name(name)).collect()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
            Err(error) => Err(about(&self.dir, &error)),
        }
    }

    /// The files that are marked as suspect.
    pub(crate) fn suspects(&self) -> BTreeSet<FileId> {
        let names = self.disk.list(&self.dir).unwrap_or_default();
        names.iter().filter_map(|name| FileId::of_name(name.strip_suffix(SUSPECT)?)).collect()
    }

    /// Removes a file's suspect mark. Needs no sync: a mark that reappears only costs one more check.
    pub(crate) fn clear_suspect(&self, file: FileId) -> io::Result<()> {
        self.disk.remove(&mark_of(&self.path(file)))
    }

    pub(crate) fn create(&self, file: FileId) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.path(file);
        let create = || {
            self.make_dir()?;
            self.disk.open(&path, Access::Create)
        };
        create().map_err(|error| about(&path, &error))
    }

    fn make_dir(&self) -> io::Result<()> {
        // An operator may have deleted the directory with the files that are to be repaired.
        if self.has_dir.load(Ordering::Relaxed) && self.disk.exists(&self.dir) {
            return Ok(());
        }
        self.disk.create_dir_all(&self.dir)?;
        // A process that was killed may have created it without a sync.
        let parent = self.dir.parent().filter(|parent| !parent.as_os_str().is_empty());
        self.disk.sync_dir(parent.unwrap_or(Path::new(".")))?;
        self.has_dir.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Makes the names of new files durable.
    pub(crate) fn sync_dir(&self) -> io::Result<()> {
        self.disk.sync_dir(&self.dir).map_err(|error| about(&self.dir, &error))
    }

    pub(crate) fn read(&self, place: FileOffset, bytes: u64) -> io::Result<Vec<u8>> {
        let file = self.opened(place.file)?;
        self.reads_count.fetch_add(1, Ordering::Relaxed);
        let mut buffer = vec![0; usize::try_from(bytes).map_err(io::Error::other)?];
        file.read_exact_at(&mut buffer, place.offset)?;
        Ok(buffer)
    }

    /// Evicts these bytes from the page cache, so that the next read goes to the device. Errors are
    /// ignored here; they show at that read.
    pub(crate) fn uncache(&self, place: FileOffset, bytes: u64) {
        self.close(place.file);
        if let Ok(file) = self.opened(place.file) {
            drop(file.uncache(place.offset..place.offset + bytes));
        }
    }

    fn opened(&self, file: FileId) -> io::Result<Arc<dyn DiskFile>> {
        if let Some(opened) = self.open.get(&file) {
            return Ok(opened);
        }
        let opened = self.disk.open(&self.path(file), Access::Read)?;
        self.open.insert(file, opened.clone(), 1);
        Ok(opened)
    }

    /// The length of a file.
    pub(crate) fn bytes(&self, file: FileId) -> io::Result<u64> {
        self.disk.open(&self.path(file), Access::Read)?.len()
    }

    /// How often [`Files::read`] has read.
    pub(crate) fn reads_count(&self) -> u64 {
        self.reads_count.load(Ordering::Relaxed)
    }

    /// Closes a file's cached handle, so that the next read opens whichever file has that name by then.
    pub(crate) fn close(&self, file: FileId) {
        self.open.remove(&file);
    }

    /// Deletes a file. Needs no sync: a file that reappears after a power cut is a stray, which no
    /// checkpoint lists.
    pub(crate) fn delete(&self, file: FileId) -> io::Result<()> {
        self.close(file);
        let path = self.path(file);
        match self.disk.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(about(&path, &error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Free bytes on the archive's volume; `u64::MAX` if they can't be determined.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.dir.ancestors().find_map(|dir| self.disk.free_bytes(dir).ok()).unwrap_or(u64::MAX)
    }
}

/// A copy of `error`, of the same kind, whose message begins with `path`.
pub(crate) fn about(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
