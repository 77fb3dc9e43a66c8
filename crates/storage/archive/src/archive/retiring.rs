//! Gets rid of all garbage that the archive's files have at one moment. Compaction empties a *retired* file at once if it has
//! any garbage, however little.

use std::collections::BTreeSet;

use base::ShardId;
use store::Error;

use super::state::{Archive, Writing};
use crate::inventory::Usage;
use crate::layout::FileId;

/// The retired files that are still on disk, and that may have garbage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RetiredFiles {
    pub count: usize,
    /// The size of the parts that compaction has yet to move out of them.
    pub live_bytes: u64,
    /// The free disk space that is lacking for that.
    pub lacking_bytes: u64,
}

impl Archive {
    /// Retires all files that exist, also those that are being written. One that somebody has put there since the start is a stray.
    pub fn retire_files(&self) -> Result<(), Error> {
        let mut writing = self.writing.lock();
        let files = self.shared.files.list()?;
        writing
            .strays
            .extend(files.iter().filter(|file| self.shared.inventory.facts(**file).is_none()));
        writing.retired = files;
        Ok(())
    }

    /// What is left of the retired files. A file that checkpoints list with all its parts is no longer retired.
    pub fn retired_files(&self) -> Result<RetiredFiles, Error> {
        let Self { shared, options, .. } = self;
        let mut writing = self.writing.lock();
        let on_disk = shared.files.list()?;
        let is_whole = |file| shared.inventory.usage(file).is_some_and(|it| !it.has_garbage());
        writing.retired.retain(|file| on_disk.contains(file) && !is_whole(*file));
        let usages = writing.retired.iter().filter_map(|file| shared.inventory.usage(*file));
        let live_bytes = usages.map(|it| it.live_bytes).sum();
        let needed_bytes = if live_bytes > 0 { options.free_bytes_min() } else { 0 };
        let lacking_bytes = needed_bytes.saturating_sub(shared.files.free_bytes());
        Ok(RetiredFiles { count: writing.retired.len(), live_bytes, lacking_bytes })
    }

    /// The retired files that a shard must compact now. A damaged one can't be emptied before it is repaired.
    pub(super) fn retired_to_compact(&self, writing: &Writing, shard: ShardId) -> BTreeSet<FileId> {
        if writing.retired.is_empty() {
            return BTreeSet::new();
        }
        let damaged = self.shared.damage.of(shard);
        let mut files = self.shared.inventory.files_of(shard, Usage::has_garbage);
        files.retain(|file| writing.retired.contains(file) && !damaged.contains_key(file));
        files
    }
}
