//! Names the parts that are lost on this node, and takes copies of them. Getting those from a peer
//! is up to the caller.

use std::sync::atomic::Ordering;

use base::ShardId;
use bytes::Bytes;
use store::{Error, Part};

use super::state::Archive;
use crate::numbers::Numbers;
use crate::series::{Selection, Series};

impl Archive {
    /// The first keys after `after` of the parts that the shard's current checkpoint has in damaged
    /// places, as far as reads have found them.
    pub fn lost_keys(
        &self,
        shard: ShardId,
        after: &[u8],
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        let lost = self.lost_parts(shard)?;
        let keys = lost.iter().flat_map(|(series, it)| it.iter().map(move |it| series.key(it)));
        Ok(keys.filter(|key| **key > *after).take(limit).collect())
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
    pub fn mend(&self, shard: ShardId, parts: &[Part]) -> Result<usize, Error> {
        let mut writing = self.writing.lock();
        let lost = self.lost_parts(shard)?;
        let mut file = None;
        let mut count = 0;
        for part in parts {
            let place = Series::split(&part.key);
            let Some((series, number)) = place.filter(|(of, it)| lost.contains(*of, *it)) else {
                continue;
            };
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
        self.counters.mended_parts.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    /// Also takes the parts off the list of damage that have left their damaged places.
    pub(super) fn lost_parts(&self, shard: ShardId) -> Result<Selection, Error> {
        let mut lost = Selection::default();
        let damage = self.shared.damage.of(shard);
        if damage.is_empty() {
            return Ok(lost);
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
                lost.insert_all(series, &numbers.within(&in_file));
                self.shared.damage.remove(shard, file, series, &numbers.without(&in_file));
            }
        }
        Ok(lost)
    }
}
