//! Makes sled's syncs durable.
//!
//! On Linux sled 0.34.7 follows each write to its file with `sync_file_range`. That call neither
//! commits the file's size and extents nor flushes the disk's write cache, yet sled relies on it
//! when it reuses a freed segment. Power cuts then lose or empty whole stores, even if the file is
//! synced after each flush. When the call fails with ENOSYS, sled falls back to `File::sync_all` on
//! every write, and nothing is lost. So this crate defines the symbol itself: the linker prefers it
//! to libc's, in dynamic and static binaries alike.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::layout::format;

static AFTER_EACH_WRITE: OnceLock<fn()> = OnceLock::new();

/// Makes sled's own threads call `hook` after each of their writes. Sled has no such option, but it calls
/// `sync_file_range` at that point. A process has one hook: later calls change nothing.
pub fn call_after_each_write(hook: fn()) {
    AFTER_EACH_WRITE.get_or_init(|| hook);
}

/// Replaces libc's `sync_file_range` in the whole program and always fails with ENOSYS, which every
/// caller must handle: some kernels lack the call.
#[expect(unsafe_code, reason = "sled syncs properly only if this symbol fails")]
#[unsafe(no_mangle)]
extern "C" fn sync_file_range(
    fd: libc::c_int,
    _offset: libc::off64_t,
    _bytes: libc::off64_t,
    _flags: libc::c_uint,
) -> libc::c_int {
    #[cfg(not(test))]
    let _ = fd;
    #[cfg(test)]
    tests::note_sync(fd);
    if let Some(hook) = AFTER_EACH_WRITE.get() {
        hook();
    }
    // SAFETY: libc gives each thread its own errno, valid for the thread's life.
    unsafe { *libc::__errno_location() = libc::ENOSYS };
    -1
}

/// Whether this crate's `sync_file_range` has replaced libc's. Calls the function by the name that sled
/// uses; the real system call would answer EBADF. [`crate::Sled::open`] refuses to work without the
/// replacement, and this use also keeps the linker from dropping the symbol.
#[expect(unsafe_code, reason = "calls the symbol that sled calls")]
pub fn is_in_effect() -> bool {
    // SAFETY: no pointer is passed, and -1 is never an open file.
    let answer = unsafe { libc::sync_file_range(-1, 0, 0, 0) };
    answer == -1 && io::Error::last_os_error().raw_os_error() == Some(libc::ENOSYS)
}

/// This crate's own handle of sled's file. `Db::flush` writes everything to the file and
/// [`Synced::sync`] makes it durable: both handles share one inode, so one sync covers both.
#[derive(Debug)]
pub(crate) struct Synced {
    file: File,
    blobs: PathBuf,
}

impl Synced {
    /// Opens the file of the store in `dir`.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let file = File::options().read(true).write(true).open(dir.join("db"))?;
        Ok(Self { file, blobs: dir.join("blobs") })
    }

    /// Makes flushed data durable. After an error it is unknown what is on disk.
    pub(crate) fn sync(&self) -> io::Result<()> {
        let named =
            |error: io::Error| io::Error::new(error.kind(), format!("syncing the store: {error}"));
        self.file.sync_data().map_err(named)
    }

    /// The file's length.
    pub(crate) fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// Counts blob files: values too large for a page, which sled never syncs. There must be none.
    pub(crate) fn blobs_count(&self) -> io::Result<usize> {
        match std::fs::read_dir(&self.blobs) {
            Ok(entries) => Ok(entries.count()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
            Err(error) => Err(error),
        }
    }
}

/// Syncs what is written only at creation: the directory's names and the files beside `db`.
pub(crate) fn sync_made(dir: &Path) -> io::Result<()> {
    for name in ["conf", "db", "blobs", format::FILE] {
        File::open(dir.join(name))?.sync_all()?;
    }
    sync_dir(dir)
}

/// Makes the names in a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

#[cfg(test)]
pub(crate) mod tests {
    use std::path::PathBuf;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use parking_lot::Mutex;

    /// The file whose syncs are slowed down and counted. One test at a time sets it.
    pub(crate) static SLOWED_FILE: Mutex<Option<PathBuf>> = Mutex::new(None);
    static IN_PROGRESS: AtomicUsize = AtomicUsize::new(0);
    /// The highest number of syncs of that file in progress at once.
    pub(crate) static MOST_IN_PROGRESS: AtomicUsize = AtomicUsize::new(0);

    pub(super) fn note_sync(fd: libc::c_int) {
        let slowed = SLOWED_FILE.lock().clone();
        let file = std::fs::read_link(format!("/proc/self/fd/{fd}")).ok();
        if slowed.is_some() && slowed == file {
            let now = IN_PROGRESS.fetch_add(1, Ordering::SeqCst) + 1;
            MOST_IN_PROGRESS.fetch_max(now, Ordering::SeqCst);
            std::thread::sleep(Duration::from_millis(20));
            IN_PROGRESS.fetch_sub(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn sled_calls_our_sync_file_range() {
        assert!(super::is_in_effect());
    }

    #[test]
    fn the_threads_of_sled_call_the_hook_when_they_have_written() {
        static CALLS_BY_SLED: AtomicUsize = AtomicUsize::new(0);
        super::call_after_each_write(|| {
            if std::thread::current().name().is_some_and(|name| name.starts_with("sled-io")) {
                CALLS_BY_SLED.fetch_add(1, Ordering::SeqCst);
            }
        });
        let dir = tempfile::tempdir().unwrap();
        let db = sled::Config::new().path(dir.path()).flush_every_ms(None).open().unwrap();
        db.insert("key", "value").unwrap();
        db.flush().unwrap();
        assert!(CALLS_BY_SLED.load(Ordering::SeqCst) > 0);
    }
}
