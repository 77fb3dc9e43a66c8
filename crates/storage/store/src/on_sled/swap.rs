//! The directories of a store that is replaced by its copy. No contents are read here.
//!
//! ```text
//! store   store.copy   store.old
//!   x         x                      the copy is incomplete, and worthless after a crash
//!             x            x         between the two renames: the copy is the store
//!   x                      x         the old store is being deleted
//! ```
//!
//! A copy is begun only when no old store is left, so both exist only between the renames.
//!
//! Operators give the same names to their own copies. The empty file `store.shrinking` therefore
//! exists from before a copy begins until all is deleted, and nothing is deleted without it.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::make::{beside, is_missing, making, parent};
use crate::durable::sync_dir;
use crate::limits::DELETE_STEP_BYTES;

pub(super) fn copy_of(dir: &Path) -> PathBuf {
    beside(dir, "copy")
}

pub(super) fn old_of(dir: &Path) -> PathBuf {
    beside(dir, "old")
}

/// The path of the marker file which says that `store.copy` and `store.old` belong to the node, and not to an
/// operator.
fn claim_of(dir: &Path) -> PathBuf {
    beside(dir, "shrinking")
}

/// Durably creates the marker file which says that the directories `store.copy` and `store.old` belong
/// to the node, and not to an operator.
pub(super) fn claim_names(dir: &Path) -> io::Result<()> {
    fs::File::create(claim_of(dir))?;
    sync_dir(parent(dir))
}

/// Finds a directory named `<dir>.old` or `<dir>.copy` that the node didn't create. Shrinking needs
/// both names, so no copy can begin while such a directory exists.
pub fn foreign_copy(dir: &Path) -> Option<PathBuf> {
    let found = [old_of(dir), copy_of(dir)].into_iter().find(|it| it.exists());
    found.filter(|_| !claim_of(dir).exists())
}

fn is_between_renames(dir: &Path) -> bool {
    // Versions up to format 11 claim no names.
    let is_own = || claim_of(dir).exists() || is_missing(dir).is_ok_and(|is_missing| is_missing);
    old_of(dir).exists() && copy_of(dir).exists() && is_own()
}

/// The directory that holds the store: `dir`, or `<dir>.copy` if a crash has interrupted the swap of
/// the two. For readers that must change nothing.
pub fn locate(dir: &Path) -> PathBuf {
    if is_between_renames(dir) { copy_of(dir) } else { dir.to_owned() }
}

/// Whether an operator has put the store on another volume. A bind mount of the same volume shows
/// only in [`swap`].
pub(super) fn is_mounted(dir: &Path) -> io::Result<bool> {
    let own = fs::symlink_metadata(dir)?;
    Ok(own.is_symlink() || own.dev() != fs::metadata(parent(dir))?.dev())
}

/// Replaces the store by its copy, which must be complete and durable. Returns false, and changes
/// nothing, if the store is a mount point.
pub(super) fn swap(dir: &Path) -> io::Result<bool> {
    match rename(dir, &old_of(dir)) {
        Err(error) if error.kind() == io::ErrorKind::ResourceBusy && dir.exists() => Ok(false),
        renamed => renamed.and_then(|()| rename(&copy_of(dir), dir)).map(|()| true),
    }
}

/// Completes a swap of the store and its copy that a crash has interrupted. Also syncs the renames,
/// which a killed process may have left unsynced.
pub(crate) fn finish(dir: &Path) -> io::Result<()> {
    if !old_of(dir).exists() {
        return Ok(());
    }
    sync_dir(parent(dir))?;
    if !is_between_renames(dir) {
        return Ok(());
    }
    claim_names(dir)?;
    rename(&copy_of(dir), dir)
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    let renamed = fs::rename(from, to).and_then(|()| sync_dir(parent(to)));
    renamed.map_err(|error| {
        let what = format!("renaming {} to {} and syncing", from.display(), to.display());
        io::Error::new(error.kind(), format!("{what}: {error}"))
    })
}

/// Does one step of deleting an old store or an incomplete copy. Neither may be open. Returns `false` if
/// nothing is left to delete.
pub(super) fn delete_some(dir: &Path) -> io::Result<bool> {
    if !claim_of(dir).exists() {
        return Ok(false);
    }
    let remains = [old_of(dir), copy_of(dir), making(&copy_of(dir))];
    let Some(remains) = remains.iter().find(|it| it.exists()) else {
        // A power cut must not bring back remains without their claim.
        sync_dir(parent(dir))?;
        return fs::remove_file(claim_of(dir)).map(|()| false);
    };
    let named = |error: io::Error| {
        io::Error::new(error.kind(), format!("deleting {}: {error}", remains.display()))
    };
    shorten_or_delete(remains).map_err(named)?;
    Ok(true)
}

fn shorten_or_delete(remains: &Path) -> io::Result<()> {
    let file = remains.join("db");
    let bytes = fs::metadata(&file).map_or(0, |it| it.len());
    match bytes.checked_sub(DELETE_STEP_BYTES) {
        Some(left) => fs::File::options().write(true).open(&file)?.set_len(left),
        None => fs::remove_dir_all(remains),
    }
}
