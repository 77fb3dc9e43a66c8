//! Reads the archive's records from one checkpoint of a shard.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use base::ShardId;
use bytes::Bytes;
use store::{Error, Pin, Store};

use crate::layout::records::{EXTENTS, Extent, FILES, Listing, SCRUB, ScrubPosition};
use crate::layout::{FileId, Malformed};
use crate::series::{Series, before_prefix};

/// The most keys that an iteration over extents lists at once. Most iterations need only one extent, so the
/// batch starts small and doubles up to this limit.
const KEYS_MAX: usize = 256;

/// The records of a pinned checkpoint of the wrapped store.
#[derive(Clone, Copy)]
pub(crate) struct Catalogue<'a> {
    pub(crate) shard: ShardId,
    pub(crate) pin: &'a dyn Pin,
}

/// Visits extents in the order of their keys.
pub(crate) struct Extents<'a> {
    catalogue: Catalogue<'a>,
    /// The prefix of the records' keys.
    prefix: Vec<u8>,
    /// `None` once all keys are listed.
    after: Option<Bytes>,
    listed: std::vec::IntoIter<Bytes>,
    keys_next: usize,
}

impl<'a> Catalogue<'a> {
    /// The extents whose last part has a key that starts with `prefix` and sorts after `after`.
    pub(crate) fn extents(self, prefix: &[u8], after: &[u8]) -> Extents<'a> {
        let after = after.max(before_prefix(prefix));
        Extents {
            catalogue: self,
            prefix: [EXTENTS, prefix].concat(),
            after: Some([EXTENTS, after].concat().into()),
            listed: Vec::new().into_iter(),
            keys_next: 1,
        }
    }

    /// The extent that lists a part.
    pub(crate) fn extent_of(self, series: Series, number: u64) -> Result<Option<Extent>, Error> {
        let next = self.extents(&series.0, &series.before(number)).next().transpose()?;
        Ok(next.filter(|extent| extent.live.contains(number)))
    }

    /// The extents that have a part in a range, or parts on both sides of it.
    pub(crate) fn overlapping(
        self,
        series: Series,
        range: &RangeInclusive<u64>,
    ) -> Result<Vec<Extent>, Error> {
        let mut found = Vec::new();
        for extent in self.extents(&series.0, &series.before(*range.start())) {
            let extent = extent?;
            let span = extent.span();
            if span.start() <= range.end() {
                found.push(extent);
            }
            if span.end() >= range.end() {
                break;
            }
        }
        Ok(found)
    }

    /// Up to `limit` keys of archived parts that start with `prefix` and sort after `after`, in order.
    /// Stops early at the first key above `enough`.
    pub(crate) fn keys(
        self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
        enough: Option<&Bytes>,
    ) -> Result<Vec<Bytes>, Error> {
        let after = after.unwrap_or_default();
        // An extent with such parts may end behind a prefix that reaches into the numbers.
        let of_series = &prefix[..prefix.len().min(size_of::<Series>())];
        let mut keys = Vec::new();
        for extent in self.extents(of_series, after.max(before_prefix(prefix))) {
            let extent = extent?;
            let passed = Series::split(after).filter(|(series, _)| *series == extent.series);
            let from = passed.map_or(0, |(_, number)| number);
            let numbers = extent.live.ranges().flat_map(|it| from.max(*it.start())..=*it.end());
            for key in numbers.map(|number| extent.series.key(number)) {
                if *key <= *after || *key < *prefix {
                    continue;
                }
                let is_beyond = !key.starts_with(prefix) || enough.is_some_and(|it| key > it);
                if is_beyond || keys.len() == limit {
                    return Ok(keys);
                }
                keys.push(key);
            }
        }
        Ok(keys)
    }

    fn extent(self, key: &[u8]) -> Result<Extent, Error> {
        let value = self.pin.get(key)?.ok_or(Malformed::PartMissing);
        let extent = value.and_then(|value| Extent::decode(key, &value));
        extent.map_err(|malformed| damaged(self.shard, key, malformed))
    }
}

impl Extents<'_> {
    fn next_key(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(key) = self.listed.find(|key| key.starts_with(&self.prefix)) {
                return Ok(Some(key));
            }
            let Some(after) = self.after.take() else { return Ok(None) };
            let keys = self.catalogue.pin.keys(Some(&after), self.keys_next)?;
            let is_all = keys.len() < self.keys_next;
            let goes_on = |last: &&Bytes| last.starts_with(&self.prefix) || **last < self.prefix;
            self.after = keys.last().filter(|last| !is_all && goes_on(last)).cloned();
            self.keys_next = KEYS_MAX.min(2 * self.keys_next);
            self.listed = keys.into_iter();
        }
    }
}

impl Iterator for Extents<'_> {
    type Item = Result<Extent, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let key = self.next_key().transpose()?;
        Some(key.and_then(|key| self.catalogue.extent(&key)))
    }
}

/// The files that a shard's current checkpoint lists.
pub(crate) fn listings(
    store: &dyn Store,
    shard: ShardId,
) -> Result<BTreeMap<FileId, Listing>, Error> {
    let mut listings = BTreeMap::new();
    let mut after = None;
    loop {
        let page = store.parts(shard, FILES, after.as_deref(), &|_| None)?;
        for part in page.parts {
            let decoded = Listing::decode(&part.key, &part.value);
            let (file, listing) = decoded.map_err(|it| damaged(shard, &part.key, it))?;
            listings.insert(file, listing);
        }
        let Some(next) = page.next else { return Ok(listings) };
        after = Some(next);
    }
}

pub(crate) fn scrub_position(store: &dyn Store, shard: ShardId) -> Result<ScrubPosition, Error> {
    let Some(value) = store.get(shard, SCRUB)? else { return Ok(ScrubPosition::default()) };
    ScrubPosition::decode(&value).map_err(|malformed| damaged(shard, SCRUB, malformed))
}

fn damaged(shard: ShardId, key: &[u8], malformed: Malformed) -> Error {
    Error::Damaged { shard, key: key.escape_ascii().to_string(), detail: malformed.to_string() }
}
