//! Stubs by the numbers of their streams. Those of neighbouring numbers share one allocation: an
//! allocation and a place in a tree for each would add more than half to their size.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Range;

use crate::api::id::StreamNumber;
use crate::api::number::number_len;
use crate::api::texts::each_text;
use crate::data::heap::HeapBytes;
use crate::encoding::primitives::Put;

use super::stub::Stub;

/// How many consecutive stream numbers share a page. A lookup scans the page up to the wanted stub, and a
/// change copies the whole page.
const PAGE_NUMBERS: u64 = 16;

/// A set of stubs, the compact records of evicted streams, with at most one for each stream number.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stubs {
    /// The size and the bytes of each stub, in the order of their numbers. No page is empty.
    pages: BTreeMap<u64, Box<[u8]>>,
    count: usize,
    /// The size of all pages.
    bytes: usize,
}

impl Stubs {
    pub(crate) fn len(&self) -> usize {
        self.count
    }

    pub(crate) fn get(&self, number: StreamNumber) -> Option<Stub<'_>> {
        each(self.pages.get(&page_of(number))?).find(|stub| stub.number() == number)
    }

    /// The stubs in the order of their numbers.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Stub<'_>> {
        self.pages.values().flat_map(|page| each(page))
    }

    /// The stubs in the order of their stream numbers, starting at `first`.
    pub(crate) fn from(&self, first: StreamNumber) -> impl Iterator<Item = Stub<'_>> {
        let stubs = self.pages.range(page_of(first)..).flat_map(|(_, page)| each(page));
        stubs.skip_while(move |stub| stub.number() < first)
    }

    /// Adds a stub. Returns false, and does nothing, if its number is taken.
    pub(crate) fn insert(&mut self, stub: Stub<'_>) -> bool {
        let page = self.pages.entry(page_of(stub.number())).or_default();
        let place = place_in(page, stub.number());
        if place.is_empty() {
            let mut size = Vec::new();
            size.put_size(stub.0.len());
            *page = [&page[..place.start], &size, stub.0, &page[place.end..]].concat().into();
            self.count += 1;
            self.bytes += size.len() + stub.0.len();
        }
        place.is_empty()
    }

    pub(crate) fn remove(&mut self, number: StreamNumber) {
        let Some(page) = self.pages.get_mut(&page_of(number)) else { return };
        let place = place_in(page, number);
        self.bytes -= place.len();
        self.count -= usize::from(!place.is_empty());
        *page = [&page[..place.start], &page[place.end..]].concat().into();
        if page.is_empty() {
            self.pages.remove(&page_of(number));
        }
    }

    /// The stubs that meet a condition, and the others.
    pub(crate) fn partition(self, meets: impl Fn(Stub<'_>) -> bool) -> (Self, Self) {
        let mut met = Self::default();
        let mut others = Self::default();
        for (at, page) in self.pages {
            let (yes, no): (Vec<_>, Vec<_>) = each(&page).partition(|stub| meets(*stub));
            met.add_page(at, &yes);
            others.add_page(at, &no);
        }
        (met, others)
    }

    fn add_page(&mut self, at: u64, stubs: &[Stub<'_>]) {
        if !stubs.is_empty() {
            // A size takes one byte or two, unless the stub is very long.
            let mut page = Vec::with_capacity(stubs.iter().map(|stub| stub.0.len() + 2).sum());
            stubs.iter().for_each(|stub| page.put_bytes(stub.0));
            self.bytes += page.len();
            self.pages.insert(at, page.into());
            self.count += stubs.len();
        }
    }
}

fn page_of(number: StreamNumber) -> u64 {
    number.0 / PAGE_NUMBERS
}

fn each(page: &[u8]) -> impl Iterator<Item = Stub<'_>> {
    each_text(page).map(Stub)
}

/// The bytes of a page that hold the stub with a number. If it has none, the empty range where it
/// would be.
fn place_in(page: &[u8], number: StreamNumber) -> Range<usize> {
    let mut start = 0;
    for stub in each(page) {
        let end = start + number_len(stub.0.len() as u64) + stub.0.len();
        match stub.number().cmp(&number) {
            Ordering::Less => start = end,
            Ordering::Equal => return start..end,
            Ordering::Greater => break,
        }
    }
    start..start
}

impl HeapBytes for Stubs {
    fn heap_bytes(&self) -> usize {
        self.pages.heap_bytes() + self.bytes
    }
}
