//! Damages a file and restores it. No process may have the file open.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use base::{Entropy, SeededEntropy};

/// A kind of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    /// One bit is flipped.
    Flip,
    /// The end is cut off.
    Truncate,
    /// The file is an older copy.
    Old,
    /// The file is deleted.
    Gone,
}

pub(crate) const DAMAGES: [Damage; 4] = [Damage::Flip, Damage::Truncate, Damage::Old, Damage::Gone];

/// The kind of the archive's files.
pub(crate) const ARCHIVE_FILE: &str = "archive file";

/// A file of a data directory.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) path: PathBuf,
    /// Kind of file, as named in the table.
    pub(crate) kind: String,
}

/// A damaged file with its original bytes.
pub(crate) struct DamagedFile {
    pub(crate) target: Target,
    pub(crate) damage: Damage,
    whole: Vec<u8>,
    at: u64,
}

impl fmt::Display for DamagedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { target, damage, whole, at } = self;
        write!(f, "{damage:?} at {at} of {} in {}", whole.len(), target.path.display())
    }
}

impl DamagedFile {
    /// A damaged file of this kind, for tests that need nothing else.
    #[cfg(test)]
    pub(crate) fn of_kind(kind: &str) -> Self {
        let target = Target { path: PathBuf::from(kind), kind: kind.to_owned() };
        Self { target, damage: Damage::Flip, whole: Vec::new(), at: 0 }
    }

    /// Restores the file.
    pub(crate) fn undo(&self) -> Result<()> {
        fs::write(&self.target.path, &self.whole).context("a damaged file that is put back")
    }
}

/// Every file below a data directory, in order, except the lock.
pub(crate) fn targets(dir: &Path) -> Result<Vec<Target>> {
    let mut paths = Vec::new();
    list(dir, &mut paths)?;
    paths.sort();
    let target = |path: PathBuf| {
        let kind = kind(path.strip_prefix(dir).unwrap_or(&path));
        Target { path, kind }
    };
    Ok(paths.into_iter().map(target).filter(|target| target.kind != "lock").collect())
}

fn list(dir: &Path, paths: &mut Vec<PathBuf>) -> Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            list(&entry.path(), paths)?;
        } else {
            paths.push(entry.path());
        }
    }
    Ok(())
}

fn kind(within: &Path) -> String {
    let text = within.display().to_string();
    match text.split('/').collect::<Vec<_>>().as_slice() {
        ["journal", _] => "journal segment".to_owned(),
        ["archive", _] => ARCHIVE_FILE.to_owned(),
        ["store", file] if file.starts_with("snap.") => "store/snap".to_owned(),
        ["store", "blobs", _] => "store/blob".to_owned(),
        _ => text,
    }
}

/// Chooses a file. All kinds are equally likely, except for journal segments, the store's database and the archive, which are chosen more
/// often since they hold nearly all data.
pub(crate) fn choose<'a>(files: &'a [Target], entropy: &SeededEntropy) -> Option<&'a Target> {
    if files.is_empty() {
        return None;
    }
    let wanted = match entropy.below(10) {
        0..=2 => Some("journal segment"),
        3..=5 => Some("store/db"),
        6..=7 => Some(ARCHIVE_FILE),
        _ => None,
    };
    let of_kind = |kind: &str| files.iter().filter(|it| it.kind == kind).collect::<Vec<_>>();
    let mut some = wanted.map(of_kind).unwrap_or_default();
    if some.is_empty() {
        let mut kinds: Vec<&str> = files.iter().map(|file| file.kind.as_str()).collect();
        kinds.dedup();
        some = of_kind(kinds[below(entropy, kinds.len())]);
    }
    some.get(below(entropy, some.len())).copied()
}

/// Damages a file. Returns none if that would change nothing. `old` is its older copy.
pub(crate) fn damage(
    target: &Target,
    damage: Damage,
    old: Option<&Path>,
    entropy: &SeededEntropy,
) -> Result<Option<DamagedFile>> {
    let whole = fs::read(&target.path)?;
    let mut at = 0;
    let bytes = match damage {
        Damage::Gone => None,
        Damage::Old => match old.map(fs::read) {
            Some(Ok(old)) => Some(old),
            _ => return Ok(None),
        },
        Damage::Flip | Damage::Truncate => {
            // Only up to the last byte that is not zero: files are filled with zeros ahead of writes.
            let used = whole.iter().rposition(|byte| *byte != 0).map_or(whole.len(), |at| at + 1);
            at = below(entropy, used);
            let mut bytes = whole.clone();
            match (damage, bytes.get_mut(at)) {
                (Damage::Truncate, _) => bytes.truncate(at),
                (_, Some(byte)) => *byte ^= 1 << entropy.below(8),
                (_, None) => return Ok(None),
            }
            Some(bytes)
        }
    };
    if bytes.as_ref() == Some(&whole) {
        return Ok(None);
    }
    match bytes {
        Some(bytes) => fs::write(&target.path, bytes)?,
        None => fs::remove_file(&target.path)?,
    }
    Ok(Some(DamagedFile { target: target.clone(), damage, whole, at: at as u64 }))
}

/// Flips a bit in all files of a kind, taken as one sequence of bytes, within part `part` of `parts` equal ones. Returns none
/// without such files.
pub(crate) fn flip_in_part(
    files: &[Target],
    kind: &str,
    (part, parts): (usize, usize),
    entropy: &SeededEntropy,
) -> Result<Option<DamagedFile>> {
    let mut used = Vec::new();
    for target in files.iter().filter(|target| target.kind == kind) {
        let whole = fs::read(&target.path)?;
        let bytes = whole.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
        used.push((target, whole, bytes));
    }
    let length = used.iter().map(|(_, _, bytes)| bytes).sum::<usize>() / parts;
    if length == 0 {
        return Ok(None);
    }
    let mut at = part * length + below(entropy, length);
    for (target, whole, bytes) in used {
        if at < bytes {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << entropy.below(8);
            fs::write(&target.path, flipped)?;
            let target = target.clone();
            let damage = Damage::Flip;
            let at = at as u64;
            return Ok(Some(DamagedFile { target, damage, whole, at }));
        }
        at -= bytes;
    }
    Ok(None)
}

/// Replaces a directory by a copy of another one.
pub(crate) fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

fn below(entropy: &SeededEntropy, bound: usize) -> usize {
    usize::try_from(entropy.below(bound as u64)).expect("it is below a usize")
}
