//! Creates and opens the store's directory. A new store gets its name only when it is complete and
//! synced, so a half-created one is never opened.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use base::ShardId;

use super::error::{catching_panic, read_error, write_error};
use super::file::SledFile;
use super::swap;
use crate::api::Error;
use crate::durable::{self, Synced};
use crate::layout::catalogue::{self, ShardRecord};
use crate::layout::{format, frame, unframe};
use crate::limits::{LOCK_TRIES, LOCK_WAIT, SEGMENT_BYTES};

/// Options for opening a store.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Bytes of pages that sled may cache, spread over 256 lists. Much below 16 MiB a list can't
    /// hold one page of blocks, and each page is read again and again. Resident memory of the whole
    /// program while 160 MB of blocks are written, replaced and dropped: 65 to 125 MB with 16 MiB,
    /// 75 to 130 MB with 32 MiB, 130 to 170 MB with 64 MiB.
    pub cache_bytes: u64,
}

impl Default for Options {
    fn default() -> Self {
        Self { cache_bytes: 32 << 20 }
    }
}

/// Opens the store in `dir`, after creating it if need be.
pub(super) fn open(dir: &Path, options: Options) -> Result<SledFile, Error> {
    if !durable::is_in_effect() {
        return Err(Error::Misuse(
            "this binary lacks the store's own sync_file_range, which sled needs to sync",
        ));
    }
    swap::finish(dir)?;
    if is_missing(dir)? {
        make(dir, options).map_err(|error| creation_error(dir, error))?;
    }
    check_format(dir)?;
    remove_half_snapshots(dir)?;
    let bytes = fs::metadata(dir.join("db")).map_or(0, |file| file.len());
    tracing::info!(dir = %dir.display(), bytes, "opening the store, which may take a while");
    open_made(dir, options)
}

/// Creates a store in the missing directory `dir`, and opens it.
pub(super) fn create(dir: &Path, options: Options) -> Result<SledFile, Error> {
    let created = make(dir, options).and_then(|()| open_made(dir, options));
    created.map_err(|error| creation_error(dir, error))
}

fn open_made(dir: &Path, options: Options) -> Result<SledFile, Error> {
    let db = catching_panic(|| open_db(dir, options))?;
    if !db.was_recovered() {
        return Err(Error::Unreadable(
            "the store is empty, although it was created before".to_owned(),
        ));
    }
    let synced = Synced::open(dir)?;
    // Sled may have read data that is only in the page cache.
    synced.sync()?;
    match synced.blobs_count()? {
        0 => Ok(SledFile { db, synced }),
        _ => Err(Error::Unreadable("there are blob files, which sled never syncs".to_owned())),
    }
}

/// Names the directory in an error met while creating a store. Such an error is never damage: there
/// was no data yet.
fn creation_error(dir: &Path, error: Error) -> Error {
    let (kind, why) = match error {
        Error::Io(error) => (error.kind(), error.to_string()),
        Error::Unreadable(why) => (io::ErrorKind::Other, why),
        error => return error,
    };
    Error::Io(io::Error::new(kind, format!("creating and syncing {}: {why}", dir.display())))
}

pub(super) fn is_missing(dir: &Path) -> io::Result<bool> {
    match fs::read_dir(dir) {
        Ok(mut entries) => Ok(entries.next().is_none()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(error) => Err(error),
    }
}

/// Whether this program knows the store's format. A missing file is no error: each value states its
/// format, too.
pub(crate) fn check_format(dir: &Path) -> Result<(), Error> {
    let file = dir.join(format::FILE);
    let bytes = match fs::read(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        read => read?,
    };
    match format::newer(&bytes) {
        Ok(None) => Ok(()),
        Ok(Some(version)) => Err(Error::Newer { file, version }),
        Err(bad) => Err(Error::Unreadable(format!("{} {bad}", file.display()))),
    }
}

/// Raises the store's format to a version, atomically and durably, unless it has a later one.
pub(super) fn raise_format(dir: &Path, version: u8) -> io::Result<()> {
    let file = dir.join(format::FILE);
    let suffices =
        |bytes: Vec<u8>| (version..=format::NEWEST).any(|it| bytes == format::encode(it));
    if !fs::read(&file).is_ok_and(suffices) {
        let making = beside(&file, "making");
        fs::write(&making, format::encode(version))?;
        fs::File::open(&making)?.sync_all()?;
        fs::rename(&making, &file)?;
    }
    durable::sync_dir(dir)
}

/// Opens sled, and retries while its threads still hold the lock of a store that was just dropped.
pub(super) fn open_db(dir: &Path, options: Options) -> Result<sled::Db, Error> {
    for _ in 1..LOCK_TRIES {
        match try_open_db(dir, options) {
            Err(Error::Io(error)) if error.kind() == io::ErrorKind::WouldBlock => {
                std::thread::sleep(LOCK_WAIT);
            }
            other => return other,
        }
    }
    try_open_db(dir, options)
}

/// Closes the directory to other accounts, since sled lets everybody read its files.
fn make_private(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    match fs::set_permissions(dir, fs::Permissions::from_mode(0o700)) {
        // The directory belongs to another account, which has shared it on purpose.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        changed => changed,
    }
}

fn try_open_db(dir: &Path, options: Options) -> Result<sled::Db, Error> {
    make_private(dir)?;
    sled::Config::new()
        .path(dir)
        .cache_capacity(options.cache_bytes)
        .segment_size(SEGMENT_BYTES)
        .flush_every_ms(None)
        .open()
        .map_err(|error| {
            if is_locked(&error) {
                Error::Io(io::Error::new(io::ErrorKind::WouldBlock, error.to_string()))
            } else {
                read_error(error)
            }
        })
}

/// Whether another process has the store open. sled reports that with the kind `Other` and without
/// a source, so only the text identifies it.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(io) if io.to_string().starts_with("could not acquire lock"))
}

/// Creates a store under a temporary name, syncs it and renames it.
fn make(dir: &Path, options: Options) -> Result<(), Error> {
    let making = making(dir);
    if making.exists() {
        fs::remove_dir_all(&making)?;
    }
    let parent = parent(dir);
    fs::create_dir_all(parent)?;
    catching_panic(|| {
        let db = open_db(&making, options)?;
        let catalogue = db.open_tree(catalogue::TREE).map_err(write_error)?;
        let made = frame(catalogue::MADE_KEY, catalogue::MADE);
        catalogue.insert(catalogue::MADE_KEY, made).map_err(write_error)?;
        db.flush().map_err(write_error)?;
        Ok(())
    })?;
    fs::write(making.join(format::FILE), format::encode(format::FIRST))?;
    durable::sync_made(&making)?;
    fs::rename(&making, dir)?;
    durable::sync_dir(parent)?;
    Ok(())
}

/// The temporary directory in which the store for `dir` is built until it is complete.
pub(super) fn making(dir: &Path) -> PathBuf {
    beside(dir, "making")
}

/// `dir` with a suffix to its name.
pub(crate) fn beside(dir: &Path, ending: &str) -> PathBuf {
    let mut name = dir.file_name().map_or_else(OsString::new, OsString::from);
    name.push(".");
    name.push(ending);
    dir.with_file_name(name)
}

pub(crate) fn parent(dir: &Path) -> &Path {
    dir.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Removes `snap.*.generating`, which a crash leaves while sled writes a snapshot. Sled would take
/// it for a complete one; the previous snapshot still exists.
fn remove_half_snapshots(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let text = name.to_string_lossy();
        if text.starts_with("snap.") && text.ends_with(".generating") {
            fs::remove_file(dir.join(&name))?;
        }
    }
    Ok(())
}

/// Reads how many bytes of orphans the sweep has left.
pub(super) fn read_orphans_bytes(catalogue: &sled::Tree) -> Result<u64, Error> {
    let Some(value) = catalogue.get(catalogue::ORPHANS_KEY).map_err(read_error)? else {
        return Ok(0);
    };
    let bytes = unframe(catalogue::ORPHANS_KEY, &value).and_then(catalogue::decode_orphans);
    bytes.map_err(|error| Error::Unreadable(format!("the catalogue {error}")))
}

/// Reads which shards the store holds.
pub(super) fn read_catalogue(
    db: &sled::Db,
    catalogue: &sled::Tree,
) -> Result<BTreeMap<ShardId, ShardRecord>, Error> {
    let bad = |detail: &str| Error::Unreadable(format!("the catalogue {detail}"));
    let made = catalogue.get(catalogue::MADE_KEY).map_err(read_error)?;
    let made = made.ok_or_else(|| bad("is empty, although the store was created before"))?;
    if unframe(catalogue::MADE_KEY, &made).map_err(|error| bad(error.0))? != catalogue::MADE {
        return Err(bad("was not written by Weir"));
    }
    let mut shards = BTreeMap::new();
    for record in catalogue.scan_prefix([catalogue::SHARD]) {
        let (key, value) = record.map_err(read_error)?;
        let shard = unframe(&key, &value).and_then(ShardRecord::decode);
        let id = catalogue::decode_key(&key).map_err(|error| bad(error.0))?;
        shards.insert(id, shard.map_err(|error| bad(error.0))?);
    }
    for name in db.tree_names() {
        let tree = catalogue::decode_tree_name(&name);
        let known = |(id, generation)| {
            shards.get(&id).is_some_and(|shard: &ShardRecord| shard.generation >= generation)
        };
        if !tree.is_none_or(known) {
            return Err(bad("lacks a shard whose tree exists"));
        }
    }
    Ok(shards)
}
