//! Reads a checkpoint as if all its parts were in the store. Each part is in exactly one place: in
//! the store, or in an extent.

use std::ops::RangeInclusive;
use std::sync::Arc;

use base::ShardId;
use bytes::Bytes;
use parking_lot::Mutex;
use store::{Error, PART_KEY_BYTES_MAX, Pin, Root};

use super::state::{Archive, Shared};
use crate::catalogue::Catalogue;
use crate::files::about;
use crate::inventory::Hold;
use crate::layout::records::{Extent, RESERVED};
use crate::reader::ReadError;
use crate::series::Series;

/// The cache keeps one extent for each range of this many part numbers in a series. Readers that are this far
/// apart therefore don't replace each other's extent.
const NUMBERS_APART: u64 = 1024;

/// A pinned checkpoint of the wrapped store, with a hold that keeps its archive files from being
/// deleted.
pub(super) struct Pinned {
    shared: Arc<Shared>,
    shard: ShardId,
    pin: Box<dyn Pin>,
    last_extent: Mutex<Option<Arc<Extent>>>,
    _hold: Hold,
}

impl Archive {
    pub(super) fn pin_checkpoint(&self, shard: ShardId) -> Result<Option<Pinned>, Error> {
        let hold = self.shared.inventory.hold(shard);
        let Some(pin) = self.store.pin(shard)? else { return Ok(None) };
        let shared = self.shared.clone();
        Ok(Some(Pinned { shared, shard, pin, last_extent: Mutex::default(), _hold: hold }))
    }

    pub(super) fn read_part(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let Some((series, number)) = Series::of_key(key, self.shared.is_in_series) else {
            return self.store.get(shard, key);
        };
        let hold = self.shared.inventory.hold(shard);
        let nearby = (shard, hold.epoch(), series, number / NUMBERS_APART);
        let recent = self.recent_extents.get(&nearby);
        if let Some(extent) = recent.filter(|extent| extent.live.contains(number)) {
            return self.shared.read(shard, &extent, number).map(Some);
        }
        if let Some(value) = self.store.get(shard, key)? {
            return Ok(Some(value));
        }
        let Some(pin) = self.store.pin(shard)? else { return Ok(None) };
        let catalogue = Catalogue { shard, pin: &*pin };
        // A switch may have put the part back into the store since it was looked for there.
        let Some(extent) = catalogue.extent_of(series, number)? else { return pin.get(key) };
        drop(pin);
        let extent = Arc::new(extent);
        self.recent_extents.insert(nearby, extent.clone(), 1);
        self.shared.read(shard, &extent, number).map(Some)
    }

    /// Lists the keys of a shard's parts, both stored and archived. The wrapped store is listed first,
    /// so that a part that moves to a file meanwhile is seen twice instead of being missed.
    pub(super) fn list_keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        let stored = self.store.keys(shard, prefix, after, limit)?;
        let Some(pin) = self.store.pin(shard)? else { return Ok(stored) };
        with_archived(stored, Catalogue { shard, pin: &*pin }, prefix, after, limit)
    }

    /// If `key` belongs to the archive's own records or to a series of archivable parts, returns the
    /// last possible key of that range; otherwise `None`.
    pub(super) fn end_of_unlisted(&self, key: &[u8]) -> Option<Bytes> {
        if key >= RESERVED {
            return Some(Bytes::from_static(&[u8::MAX; PART_KEY_BYTES_MAX]));
        }
        let (series, _) = Series::of_key(key, self.shared.is_in_series)?;
        Some(series.key(u64::MAX))
    }
}

/// Merges `keys`, which come from the wrapped store, with the keys of archived parts. Returns the first `limit`
/// keys in order.
fn with_archived(
    mut keys: Vec<Bytes>,
    catalogue: Catalogue<'_>,
    prefix: &[u8],
    after: Option<&[u8]>,
    limit: usize,
) -> Result<Vec<Bytes>, Error> {
    keys.retain(|key| **key < *RESERVED);
    let enough = keys.last().filter(|_| keys.len() == limit);
    let archived = catalogue.keys(prefix, after, limit, enough)?;
    keys.extend(archived);
    keys.sort();
    keys.dedup();
    keys.truncate(limit);
    Ok(keys)
}

impl Shared {
    /// Reads the value of a part that the extent lists. The caller must have a `Hold` that keeps the extent's
    /// file from being deleted.
    fn read(&self, shard: ShardId, extent: &Extent, number: u64) -> Result<Bytes, Error> {
        self.reader.read(extent, number).map_err(|error| self.note(shard, extent, number, error))
    }

    pub(super) fn damaged_keys(&self, shard: ShardId) -> Vec<RangeInclusive<Bytes>> {
        let mut keys = Vec::new();
        for parts in self.damage.of(shard).values() {
            for (series, numbers) in parts.iter() {
                let ranges = numbers.ranges().map(RangeInclusive::into_inner);
                keys.extend(ranges.map(|(first, last)| series.key(first)..=series.key(last)));
            }
        }
        keys
    }

    /// Converts a failed read of a part into the error for the caller. If the cause is damage, also adds the
    /// lost parts to the damage list.
    pub(super) fn note(
        &self,
        shard: ShardId,
        extent: &Extent,
        number: u64,
        error: ReadError,
    ) -> Error {
        let file = self.files.path(extent.file());
        let (lost, cause) = match error {
            ReadError::Damaged(lost, cause) => (lost, cause.to_string()),
            ReadError::Refused(error) => return Error::Io(about(&file, &error)),
        };
        // An operator may put a whole copy of the file in its place.
        self.files.close(extent.file());
        let is_first = self.damage.add(shard, extent.file(), (extent.series, &lost), &cause);
        if is_first {
            tracing::warn!(%shard, file = %file.display(), %cause, "a file of the archive is damaged");
        }
        Error::ArchiveDamaged { shard, key: extent.series.key(number), file, detail: cause }
    }
}

impl Pinned {
    pub(super) fn catalogue(&self) -> Catalogue<'_> {
        Catalogue { shard: self.shard, pin: &*self.pin }
    }
}

impl Pin for Pinned {
    fn root(&self) -> Root {
        self.pin.root()
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        with_archived(self.pin.keys(after, limit)?, self.catalogue(), b"", after, limit)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let Some((series, number)) = Series::of_key(key, self.shared.is_in_series) else {
            return self.pin.get(key);
        };
        let last = self.last_extent.lock().clone();
        if let Some(extent) = last.filter(|it| it.series == series && it.live.contains(number)) {
            return self.shared.read(self.shard, &extent, number).map(Some);
        }
        if let Some(value) = self.pin.get(key)? {
            return Ok(Some(value));
        }
        let Some(extent) = self.catalogue().extent_of(series, number)? else { return Ok(None) };
        let extent = Arc::new(extent);
        *self.last_extent.lock() = Some(extent.clone());
        self.shared.read(self.shard, &extent, number).map(Some)
    }

    fn archived_until(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let Some((series, number)) = Series::of_key(key, self.shared.is_in_series) else {
            return Ok(None);
        };
        let extent = self.catalogue().extent_of(series, number)?;
        let last = extent.and_then(|extent| extent.live.end_of_range(number));
        Ok(last.map(|last| series.key(last)))
    }

    fn damaged_keys(&self) -> Vec<RangeInclusive<Bytes>> {
        self.shared.damaged_keys(self.shard)
    }
}
