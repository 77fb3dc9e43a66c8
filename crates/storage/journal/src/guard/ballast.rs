//! `data/ballast`: a file of zeros that is deleted when the disk is full, to free space for the
//! node to act.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Access, Disk, is_full};

use crate::error::{DiskError, IoContext};

const FILE: &str = "ballast";
static SLICE: [u8; 64 * 1024] = [0; 64 * 1024];

/// Written to test whether there is space, then deleted.
const TRIAL_FILE: &str = "ballast.trial";
/// The most bytes that the test for free space writes. Opening a node's data writes at most this much before it
/// can free anything: a journal header, the zeros after it, and a few segments of the store.
const TRIAL_BYTES_MAX: u64 = 8 << 20;

/// A file that only occupies disk space.
#[derive(Clone)]
pub struct Ballast {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    bytes: u64,
}

impl Ballast {
    /// The ballast of a data directory, `bytes` long once it is allocated.
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, bytes: u64) -> Self {
        Self { disk, dir: dir.to_owned(), bytes }
    }

    fn path(&self) -> PathBuf {
        self.dir.join(FILE)
    }

    /// Whether the file has its full length.
    pub fn is_allocated(&self) -> bool {
        let file = self.disk.open(&self.path(), Access::Read);
        file.and_then(|file| file.len()).is_ok_and(|length| length >= self.bytes)
    }

    /// Writes the file, with real bytes and not as a sparse file, if at least twice its length is
    /// free. False if there is too little space or a quota is used up: the node then runs without
    /// ballast, which deserves a warning.
    ///
    /// # Errors
    /// The operating system reported an error.
    pub fn allocate(&self) -> Result<bool, DiskError> {
        if self.is_allocated() {
            return Ok(true);
        }
        let path = self.path();
        let free = self.disk.free_bytes(&self.dir).doing("measuring", &self.dir)?;
        if free / 2 < self.bytes {
            return Ok(false);
        }
        match self.fill(&path, self.bytes, true) {
            // The file holds only zeros, so even a failed sync has lost nothing.
            Err(error) if is_full(&error.source) => self.release().map(|_| false),
            filled => {
                filled?;
                self.disk.sync_dir(&self.dir).syncing(&self.dir)?;
                Ok(true)
            }
        }
    }

    fn fill(&self, path: &Path, bytes: u64, durably: bool) -> Result<(), DiskError> {
        let file = self.disk.open(path, Access::Create).doing("creating", path)?;
        let mut filled = 0;
        while filled < bytes {
            let length = (bytes - filled).min(SLICE.len() as u64);
            let zeros = &SLICE[..usize::try_from(length).expect("at most the slice")];
            file.write_at(zeros, filled).doing("writing to", path)?;
            filled += length;
        }
        if durably {
            file.set_len(bytes).doing("writing to", path)?;
            file.sync().syncing(path)?;
        }
        Ok(())
    }

    /// [`Ballast::release_if_low`], but also tests whether data can really be written: a quota may
    /// be used up although the file system reports free space. To be called before a node's data is
    /// opened, which needs space.
    ///
    /// # Errors
    /// The operating system reported an error.
    pub fn release_before_opening(&self) -> Result<bool, DiskError> {
        let trial = self.dir.join(TRIAL_FILE);
        let remove_trial = || {
            if self.disk.exists(&trial) {
                self.disk.remove(&trial).doing("removing", &trial)
            } else {
                Ok(())
            }
        };
        // A killed process may have left the trial file.
        remove_trial()?;
        if self.release_if_low()? {
            return Ok(true);
        }
        if !self.is_allocated() {
            return Ok(false);
        }
        let tried = self.fill(&trial, self.bytes.min(TRIAL_BYTES_MAX), false);
        remove_trial()?;
        match tried {
            Err(error) if is_full(&error.source) => self.release(),
            tried => tried.map(|()| false),
        }
    }

    /// Deletes the file if less than its length is free beside it. The journal asks for space when
    /// a write fails, but other users of the disk, such as the store, can't. False if the file
    /// stays or there was none.
    ///
    /// # Errors
    /// The operating system reported an error.
    pub fn release_if_low(&self) -> Result<bool, DiskError> {
        let free = self.disk.free_bytes(&self.dir).doing("measuring", &self.dir)?;
        if free < self.bytes { self.release() } else { Ok(false) }
    }

    /// Deletes the file. False if there was none.
    ///
    /// # Errors
    /// The operating system reported an error.
    pub fn release(&self) -> Result<bool, DiskError> {
        let path = self.path();
        if !self.disk.exists(&path) {
            return Ok(false);
        }
        self.disk.remove(&path).doing("removing", &path)?;
        self.disk.sync_dir(&self.dir).syncing(&self.dir)?;
        Ok(true)
    }
}
