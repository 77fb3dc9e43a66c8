//! Damage to files of a node's archive.

use std::path::{Path, PathBuf};

use base::{Access, Disk, Entropy, SimDisk};

use crate::cluster::Cluster;

pub(crate) const ARCHIVE_DIR: &str = "/data/archive";

/// What happens to a file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Harm {
    /// The number chooses the byte.
    Flip(u64),
    Cut(u64),
    Remove,
}

/// A file as it was before its damage.
pub(crate) struct Original {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl Harm {
    pub(super) fn draw(entropy: &dyn Entropy) -> Self {
        match entropy.below(3) {
            0 => Self::Flip(entropy.next_u64()),
            1 => Self::Cut(entropy.next_u64()),
            _ => Self::Remove,
        }
    }

    /// Harms a file, unless it is empty or gone.
    pub(crate) fn apply(self, disk: &SimDisk, path: &Path) -> Option<Original> {
        let bytes = disk.bytes(path).ok().filter(|bytes| !bytes.is_empty())?;
        let offset = |number: u64| (number % bytes.len() as u64) as usize;
        let harmed = match self {
            Self::Flip(number) => disk.tamper(path, |bytes| bytes[offset(number)] ^= 4),
            Self::Cut(number) => disk.tamper(path, |bytes| bytes.truncate(offset(number))),
            Self::Remove => disk.remove(path).and_then(|()| disk.sync_dir(Path::new(ARCHIVE_DIR))),
        };
        harmed.ok().map(|()| Original { path: path.to_owned(), bytes })
    }
}

impl Original {
    /// Undoes the damage. Returns false if the disk refuses that now.
    pub(crate) fn put_back(&self, disk: &SimDisk) -> bool {
        let put = || {
            disk.open(&self.path, Access::Create)?;
            disk.sync_dir(Path::new(ARCHIVE_DIR))?;
            disk.tamper(&self.path, |bytes| bytes.clone_from(&self.bytes))
        };
        put().is_ok()
    }
}

pub(crate) fn files(disk: &SimDisk) -> Vec<PathBuf> {
    let dir = Path::new(ARCHIVE_DIR);
    disk.list(dir).unwrap_or_default().iter().map(|name| dir.join(name)).collect()
}

/// Whether no running node knows of damage in its archive.
pub(crate) fn is_repaired(cluster: &Cluster) -> bool {
    cluster.processes().all(|process| process.node.archive_status().damage.is_empty())
}
