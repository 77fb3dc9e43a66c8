//! An ordered map of byte strings whose items are in pages. Only a summary of each page is in
//! memory. The same changes give the same pages on every replica.
//!
//! ```text
//! first key of a page ──> slot ──> summary ──> part
//! ```
//! A page keeps its *slot* when it changes, so a checkpoint writes one chunk of summaries for it.

use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::limits::SCHEDULED_PAGE_BYTES_MAX;
use crate::data::blocks::block::Blocks;
use crate::data::containers::chunks::ChunkMap;
use crate::data::containers::shared_map::SharedMap;
use crate::data::heap::{HeapBytes, SHARING_BYTES, free_if_empty};

use super::page::{self, Item, Kind};
use super::parts::{PartRef, Parts, damaged};

/// The most page summaries in one chunk. A chunk is smaller than a page, since most changes write both a page
/// and a chunk.
const CHUNK_SUMMARIES: usize = 32;

/// Two neighbouring pages are merged if together they have at most this many bytes. Pages therefore stay a
/// quarter full on average, whichever items are removed.
const MERGED_BYTES_MAX: usize = SCHEDULED_PAGE_BYTES_MAX / 2;

/// The size to which a page is filled when it has overflowed, unless only ascending keys were added. The rest is room
/// for the keys that come late.
const DIVIDED_BYTES_MAX: usize = SCHEDULED_PAGE_BYTES_MAX * 2 / 3;

/// A key with its new value, or with `None` to remove it.
pub(super) type Change<'a> = (&'a [u8], Option<&'a [u8]>);

/// What is known of a page without fetching it.
#[derive(Clone, Debug)]
pub(crate) struct Summary {
    pub(crate) first: Arc<[u8]>,
    pub(crate) count: usize,
    pub(crate) part: PartRef,
}

/// An ordered map whose items are stored in pages. A timetable has several.
#[derive(Clone, Debug)]
pub(crate) struct PagedMap {
    kind: Kind,
    /// The slot of each page, by its first key.
    slots: SharedMap<Arc<[u8]>, u64>,
    /// The memory of the keys in `slots`.
    keys_bytes: usize,
    pub(crate) summaries: ChunkMap<u64, Summary, CHUNK_SUMMARIES>,
    len: u64,
    /// The wrapping sum of the hashes of all pages.
    hash: u64,
}

impl PagedMap {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            slots: SharedMap::default(),
            keys_bytes: 0,
            summaries: ChunkMap::default(),
            len: 0,
            hash: 0,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// The pages in order, from the one that could contain a key.
    pub(crate) fn pages_from(&self, key: &[u8]) -> impl Iterator<Item = &Summary> + use<'_> {
        let start = self.at_or_before(key).map_or(Unbounded, |(first, _)| Included(&first[..]));
        self.slots.range::<[u8], _>((start, Unbounded)).map(|(_, slot)| self.summary(*slot))
    }

    pub(super) fn get(
        &self,
        parts: &Parts,
        blocks: &dyn Blocks,
        key: &[u8],
    ) -> Result<Option<Bytes>, Fault> {
        let Some((_, slot)) = self.at_or_before(key) else { return Ok(None) };
        let page = parts.get(blocks, self.summary(*slot).part)?;
        let found = page::items(&page).find(|item| item.key == key);
        Ok(found.map(|item| page.slice_ref(item.value)))
    }

    /// Adds an item whose key is new.
    pub(super) fn insert(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        item: Item<'_>,
    ) -> Result<(), Fault> {
        let place = self.at_or_before(item.key).or_else(|| self.slots.first_key_value());
        let Some((_, &slot)) = place else {
            self.add_page(parts, &[item]);
            return Ok(());
        };
        let page = parts.get(blocks, self.summary(slot).part)?;
        let mut items: Vec<_> = page::items(&page).collect();
        let at = items.partition_point(|other| other.key < item.key);
        let is_greatest = at == items.len() && self.slot_after(slot).is_none();
        items.insert(at, item);
        if page.len() + item.bytes() <= SCHEDULED_PAGE_BYTES_MAX {
            self.put_page(parts, slot, &items);
        } else if is_greatest {
            // Ascending keys, as equal delays give them, leave full pages behind.
            self.add_page(parts, &[item]);
        } else {
            let (lower, upper) = halves(&items);
            self.put_page(parts, slot, lower);
            self.add_page(parts, upper);
        }
        Ok(())
    }

    /// Removes an item that exists.
    pub(super) fn remove(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        key: &[u8],
    ) -> Result<(), Fault> {
        let missing = || damaged("an entry and its name disagree");
        let (_, &slot) = self.at_or_before(key).ok_or_else(missing)?;
        let page = parts.get(blocks, self.summary(slot).part)?;
        let mut items: Vec<_> = page::items(&page).collect();
        let at = items.binary_search_by_key(&key, |item| item.key).map_err(|_| missing())?;
        items.remove(at);
        if items.is_empty() {
            self.drop_page(parts, slot);
            return Ok(());
        }
        self.put_page(parts, slot, &items);
        self.merge_around(parts, blocks, slot)
    }

    /// Applies changes whose keys ascend, and writes each page once. Returns copies of the items that were replaced or
    /// removed, which keep no page in memory.
    pub(super) fn change_all(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        mut changes: &[Change<'_>],
    ) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let mut former = Vec::new();
        while let Some((key, _)) = changes.first() {
            let slot =
                self.at_or_before(key).or_else(|| self.slots.first_key_value()).map(|(_, it)| *it);
            let next =
                slot.and_then(|it| self.slot_after(it)).map(|it| &self.summary(it).first[..]);
            let own_count = changes.partition_point(|(key, _)| next.is_none_or(|next| *key < next));
            let page = slot
                .map(|it| parts.get(blocks, self.summary(it).part))
                .transpose()?
                .unwrap_or_default();
            let is_appended = next.is_none() && page::items(&page).all(|item| item.key < *key);
            let items = merged(&page, &changes[..own_count], &mut former);
            changes = &changes[own_count..];

            let bytes = page::bytes_of(&items);
            let is_divided = bytes > SCHEDULED_PAGE_BYTES_MAX && !is_appended;
            let mut pages = page::cut(
                &items,
                if is_divided { DIVIDED_BYTES_MAX } else { SCHEDULED_PAGE_BYTES_MAX },
            );
            let Some(slot) = slot else {
                pages.for_each(|items| self.add_page(parts, items));
                continue;
            };
            let Some(first) = pages.next() else {
                self.drop_page(parts, slot);
                continue;
            };
            self.put_page(parts, slot, first);
            pages.for_each(|items| self.add_page(parts, items));
            if bytes < page.len() {
                self.merge_around(parts, blocks, slot)?;
            }
        }
        Ok(former)
    }

    /// Removes the first `count` items. Reads only the page in which they end.
    pub(super) fn remove_first(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        mut count: usize,
    ) -> Result<(), Fault> {
        while count > 0
            && let Some((_, &slot)) = self.slots.first_key_value()
        {
            let summary = self.summary(slot);
            if summary.count > count {
                let page = parts.get(blocks, summary.part)?;
                let rest: Vec<_> = page::items(&page).skip(count).collect();
                self.put_page(parts, slot, &rest);
                break;
            }
            count -= summary.count;
            self.drop_page(parts, slot);
        }
        Ok(())
    }

    /// Merges a page with a neighbour if both are small.
    fn merge_around(
        &mut self,
        parts: &mut Parts,
        blocks: &dyn Blocks,
        slot: u64,
    ) -> Result<(), Fault> {
        let with_next = self.slot_after(slot).map(|next| (slot, next));
        let with_previous = self.slot_before(slot).map(|previous| (previous, slot));
        let are_small = |(lower, upper): &(u64, u64)| {
            self.summary(*lower).part.bytes + self.summary(*upper).part.bytes <= MERGED_BYTES_MAX
        };
        let Some((lower, upper)) = with_next.filter(are_small).or(with_previous.filter(are_small))
        else {
            return Ok(());
        };
        let lower_page = parts.get(blocks, self.summary(lower).part)?;
        let upper_page = parts.get(blocks, self.summary(upper).part)?;
        let items: Vec<_> = page::items(&lower_page).chain(page::items(&upper_page)).collect();
        self.drop_page(parts, upper);
        self.put_page(parts, lower, &items);
        Ok(())
    }

    fn summary(&self, slot: u64) -> &Summary {
        self.summaries.get(&slot).expect("every slot that is listed has a summary")
    }

    /// The last page whose first key is at most `key`.
    fn at_or_before(&self, key: &[u8]) -> Option<(&Arc<[u8]>, &u64)> {
        self.slots.range::<[u8], _>((Unbounded, Included(key))).next_back()
    }

    fn slot_before(&self, slot: u64) -> Option<u64> {
        let first = &self.summary(slot).first[..];
        Some(*self.slots.range::<[u8], _>((Unbounded, Excluded(first))).next_back()?.1)
    }

    fn slot_after(&self, slot: u64) -> Option<u64> {
        let first = &self.summary(slot).first[..];
        Some(*self.slots.range::<[u8], _>((Excluded(first), Unbounded)).next()?.1)
    }

    /// Adds a page. Its slot is the number of its first part, which no other page has had.
    fn add_page(&mut self, parts: &mut Parts, items: &[Item<'_>]) {
        self.put_page(parts, parts.number_next, items);
    }

    /// Sets the items of a page. There must be some.
    fn put_page(&mut self, parts: &mut Parts, slot: u64, items: &[Item<'_>]) {
        let part = parts.add(page::encode(self.kind, items));
        let summary = Summary { first: items[0].key.into(), count: items.len(), part };
        if let Some(old) = self.summaries.insert(slot, summary.clone()) {
            parts.rewritten.push(old.part);
            self.unlist(parts, &old);
        }
        self.list(slot, summary);
    }

    fn drop_page(&mut self, parts: &mut Parts, slot: u64) {
        if let Some(old) = self.summaries.remove(&slot) {
            self.unlist(parts, &old);
        }
    }

    /// Adds a page to `slots` and to the map's totals. The caller stores its summary under `slot`. Returns
    /// whether the page's first key is new.
    fn list(&mut self, slot: u64, summary: Summary) -> bool {
        self.len += summary.count as u64;
        self.hash = self.hash.wrapping_add(summary.part.hash());
        self.keys_bytes += SHARING_BYTES + summary.first.len();
        self.slots.insert(summary.first, slot).is_none()
    }

    fn unlist(&mut self, parts: &mut Parts, summary: &Summary) {
        self.len -= summary.count as u64;
        self.hash = self.hash.wrapping_sub(summary.part.hash());
        self.slots.remove(&summary.first);
        free_if_empty(&mut self.slots);
        self.keys_bytes -= SHARING_BYTES + summary.first.len();
        parts.remove(summary.part);
    }

    /// Adds a chunk of summaries from a checkpoint. Returns `false` if it contradicts the others.
    pub(crate) fn load(&mut self, chunk: u64, summaries: Vec<(u64, Summary)>) -> bool {
        let are_new = summaries.iter().all(|(slot, summary)| self.list(*slot, summary.clone()));
        are_new && self.summaries.load(chunk, summaries)
    }

    /// Adds a page of a backup, which must not overlap another one.
    pub(crate) fn restore(&mut self, summary: Summary) {
        let slot = summary.part.number;
        self.summaries.insert(slot, summary.clone());
        self.list(slot, summary);
    }
}

/// The items of a page after some changes. Adds those that the changes replace or remove to `former`.
fn merged<'a>(
    page: &'a Bytes,
    changes: &[Change<'a>],
    former: &mut Vec<(Bytes, Bytes)>,
) -> Vec<Item<'a>> {
    let mut old = page::items(page).peekable();
    let mut items = Vec::new();
    for &(key, value) in changes {
        items.extend(std::iter::from_fn(|| old.next_if(|item| item.key < key)));
        let replaced = old.next_if(|item| item.key == key);
        former.extend(replaced.map(|item| (item.key.to_vec().into(), item.value.to_vec().into())));
        items.extend(value.map(|value| Item { key, value }));
    }
    items.extend(old);
    items
}

/// Divides the items of a page that is too large. Neither half is empty, because a single item takes
/// far less than half a page.
fn halves<'a, 'b>(items: &'a [Item<'b>]) -> (&'a [Item<'b>], &'a [Item<'b>]) {
    let half_bytes = page::bytes_of(items) / 2;
    let mut lower_bytes = 0;
    let lower = items.iter().take_while(|item| {
        lower_bytes += item.bytes();
        lower_bytes <= half_bytes
    });
    items.split_at(lower.count())
}

impl HeapBytes for PagedMap {
    fn heap_bytes(&self) -> usize {
        self.slots.heap_bytes() + self.summaries.heap_bytes() + self.keys_bytes
    }
}
