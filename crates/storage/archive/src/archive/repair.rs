//! Lists the archived parts that are lost on this node, and stores replacement copies. The caller must
//! fetch those copies from a peer.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use base::ShardId;
use bytes::Bytes;
use store::{Error, Part};

use super::state::Archive;
use crate::layout::FileId;
use crate::layout::records::Extent;
use crate::numbers::Numbers;
use crate::series::{Selection, Series};

impl Archive {
    /// Up to `limit` keys, after `after`, of archived parts of the shard's current checkpoint that
    /// reads have found damaged.
    pub fn lost_keys(
        &self,
        shard: ShardId,
        after: &[u8],
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        // Once for each pass through the keys: it reads the records of all damaged extents.
        if after.is_empty() {
            self.drop_outdated_damage(shard)?;
        }
        let mut lost = Selection::default();
        self.shared.damage.of(shard).values().for_each(|parts| lost.add(parts));
        Ok(lost.keys_after(after).take(limit).collect())
    }

    /// The first and the last key of each range of parts that reads have found damaged. Some may be
    /// repaired by now. `None` if the shard has no file. Never waits for the disk.
    pub fn damaged_keys(&self, shard: ShardId) -> Option<Vec<RangeInclusive<Bytes>>> {
        self.shared.inventory.has_files(shard).then(|| self.shared.damaged_keys(shard))
    }

    /// Records every part that the shard has in a missing file as damaged, without waiting for a read.
    pub fn examine_missing(&self, shard: ShardId) -> Result<(), Error> {
        let missing = self.writing.lock().missing.clone();
        self.examine(shard, &missing)
    }

    /// Checks the files that are [marked](crate::mark_suspect) as suspect, and records their damage.
    /// Removes the marks of intact files. Returns whether marks are left.
    pub fn examine_suspects(&self) -> Result<bool, Error> {
        let suspects = self.shared.files.suspects();
        let mut damaged = BTreeSet::new();
        for shard in self.store.shards() {
            // The peer's copy that replaces such a shard needs none of these files.
            if self.check_readable(shard).is_ok() {
                self.examine(shard, &suspects)?;
                damaged.extend(self.shared.damage.of(shard).into_keys());
            }
        }
        suspects.difference(&damaged).try_for_each(|it| self.shared.files.clear_suspect(*it))?;
        Ok(!suspects.is_disjoint(&damaged))
    }

    fn examine(&self, shard: ShardId, files: &BTreeSet<FileId>) -> Result<(), Error> {
        if files.is_empty() {
            return Ok(());
        }
        let Some(pinned) = self.pin_checkpoint(shard)? else {
            return Ok(());
        };
        for extent in pinned.catalogue().extents(b"", b"") {
            let extent = extent?;
            if files.contains(&extent.file())
                && let Err(error) = self.shared.reader.check(&extent)
            {
                match self.shared.note(shard, &extent, *extent.span().start(), error) {
                    Error::ArchiveDamaged { .. } => {}
                    error => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// Reads the damaged extents again, and takes those off the list of damage that are whole: an
    /// operator may have put back a file.
    pub fn recheck(&self, shard: ShardId) -> Result<(), Error> {
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(()) };
        for (file, parts) in self.shared.damage.of(shard) {
            for (series, numbers) in parts.iter() {
                let span = numbers.span().expect("the list has no empty sets");
                let extents = pinned.catalogue().overlapping(series, &span)?;
                for extent in extents.iter().filter(|extent| extent.file() == file) {
                    if self.shared.reader.check(extent).is_ok() {
                        self.shared.damage.remove(shard, file, series, &extent.live);
                    }
                }
            }
        }
        Ok(())
    }

    /// Writes copies of lost parts to a new file, which the shard's next switch lists. Leaves out
    /// those that are no longer lost: they may have been removed or replaced. Returns how many it
    /// has taken.
    pub fn repair(&self, shard: ShardId, parts: &[Part]) -> Result<usize, Error> {
        let mut writing = self.writing.lock();
        let Some(pinned) = self.pin_checkpoint(shard)? else { return Ok(0) };
        let mut extent = None;
        let mut file = None;
        let mut count = 0;
        for part in parts {
            let Some((series, number)) = Series::split(&part.key) else { continue };
            let lists_it = |it: &Extent| it.series == series && it.live.contains(number);
            if !extent.as_ref().is_some_and(lists_it) {
                extent = pinned.catalogue().extent_of(series, number)?;
            }
            let is_lost = |it: &Extent| self.shared.damage.has(shard, it.file(), series, number);
            if !extent.as_ref().is_some_and(is_lost) {
                continue;
            }
            let file = match &mut file {
                Some(file) => file,
                none @ None => none.insert(self.create_job_file(shard)?),
            };
            file.push(series, number, &part.value)?;
            count += 1;
        }
        if let Some(file) = file {
            self.offer(shard, self.work(&mut writing, shard), file)?;
        }
        self.counters.repaired_parts.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    /// Removes from the damage list the parts that the current checkpoint no longer keeps in the damaged file.
    fn drop_outdated_damage(&self, shard: ShardId) -> Result<(), Error> {
        let damage = self.shared.damage.of(shard);
        if damage.is_empty() {
            return Ok(());
        }
        let pinned = self.pin_checkpoint(shard)?;
        for (file, parts) in damage {
            for (series, numbers) in parts.iter() {
                let mut in_file = Numbers::default();
                if let Some((pinned, span)) = pinned.as_ref().zip(numbers.span()) {
                    let extents = pinned.catalogue().overlapping(series, &span)?;
                    let of_file = extents.iter().filter(|extent| extent.file() == file);
                    of_file.for_each(|extent| in_file.insert_all(&extent.live));
                }
                self.shared.damage.remove(shard, file, series, &numbers.without(&in_file));
            }
        }
        Ok(())
    }
}
