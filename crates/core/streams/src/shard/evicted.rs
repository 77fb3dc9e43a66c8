//! The streams that are only in the store: their stubs, by number and by key.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use crate::api::id::StreamNumber;
use crate::data::heap::HeapBytes;

use super::stub::{Outline, Stub};
use super::stubs::Stubs;

/// The most stream numbers in a section. A binary search of a section looks up about six stubs.
const SECTION_NUMBERS_MAX: usize = 64;

/// The stubs of a shard: the compact records that its evicted streams leave in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Evicted {
    stubs: Stubs,
    /// The numbers of the evicted streams in the byte order of their keys, cut into sections, so that the map
    /// needs only one key for each section. That key is a lower bound: the section has the streams from this
    /// key up to that of the next section. No section is empty.
    sections: BTreeMap<Box<[u8]>, Vec<StreamNumber>>,
    /// The [resting](super::resting) streams, by their wake-up times.
    resting: BTreeSet<(u64, StreamNumber)>,
}

impl Evicted {
    /// Builds the index by key for all `stubs` with one sort, which is faster than inserting each. `None` if
    /// two stubs have the same key.
    pub(crate) fn of(stubs: Stubs) -> Option<Self> {
        let mut keys = Vec::with_capacity(stubs.len());
        keys.extend(stubs.iter().map(|stub| (stub.key(), stub.number())));
        keys.sort_unstable();
        if keys.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return None;
        }
        let numbers = |keys: &[(_, StreamNumber)]| keys.iter().map(|it| it.1).collect();
        let sections = keys.chunks(SECTION_NUMBERS_MAX).map(|it| (it[0].0.into(), numbers(it)));
        Some(Self { sections: sections.collect(), ..Self::unsorted(stubs) })
    }

    /// The stubs whose keys meet a condition, and the others.
    pub(crate) fn partition(self, meets: impl Fn(&[u8]) -> bool) -> (Self, Self) {
        let (met, others) = self.stubs.partition(|stub| meets(stub.key()));
        // Searching this list touches far less memory than searching the stubs.
        let numbers: Vec<_> = met.iter().map(Stub::number).collect();
        let mut met = Self::unsorted(met);
        let mut others = Self::unsorted(others);
        for (bound, section) in self.sections {
            let (yes, no) = section.iter().partition(|it| numbers.binary_search(it).is_ok());
            met.add_section(&bound, yes);
            others.add_section(&bound, no);
        }
        (met, others)
    }

    /// Wraps `stubs` without indexing them by key. The caller must fill `sections`.
    fn unsorted(stubs: Stubs) -> Self {
        let resting = stubs.iter().filter_map(Stub::wake_up).collect();
        Self { stubs, sections: BTreeMap::new(), resting }
    }

    fn add_section(&mut self, bound: &[u8], mut numbers: Vec<StreamNumber>) {
        if !numbers.is_empty() {
            numbers.shrink_to_fit();
            self.sections.insert(bound.into(), numbers);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.stubs.len()
    }

    pub(crate) fn has_resting(&self) -> bool {
        !self.resting.is_empty()
    }

    /// The resting streams whose wake-up time has come.
    pub(crate) fn due(&self, now_ms: u64) -> impl Iterator<Item = Stub<'_>> {
        self.resting
            .range(..(now_ms, StreamNumber(0)))
            .map(|(_, number)| listed(&self.stubs, *number))
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Stub<'_>> {
        let section = self.section_of(key)?;
        self.numbered(section[search(&self.stubs, section, key).ok()?])
    }

    pub(crate) fn numbered(&self, number: StreamNumber) -> Option<Stub<'_>> {
        self.stubs.get(number)
    }

    /// The stubs in the byte order of their keys, from the key `from` on.
    pub(crate) fn by_key<'a>(&'a self, from: &[u8]) -> impl Iterator<Item = Stub<'a>> + use<'a> {
        let first = self.section_of(from).unwrap_or_default();
        let (Ok(at) | Err(at)) = search(&self.stubs, first, from);
        let later = self.sections.range::<[u8], _>((Excluded(from), Unbounded));
        let numbers = first[at..].iter().chain(later.flat_map(|(_, section)| section));
        numbers.map(|number| listed(&self.stubs, *number))
    }

    /// The stubs in the order of their numbers, from `first` on.
    pub(crate) fn by_number(&self, first: StreamNumber) -> impl Iterator<Item = Stub<'_>> {
        self.stubs.from(first)
    }

    /// Adds a stub whose key and number are not taken.
    pub(crate) fn insert(&mut self, stub: Stub<'_>) {
        assert!(self.stubs.insert(stub), "a stream is evicted once");
        self.resting.extend(stub.wake_up());
        let key = stub.key();
        let up_to_key = self.sections.range_mut::<[u8], _>((Unbounded, Included(key)));
        let section = match up_to_key.map(|(_, section)| section).next_back() {
            Some(section) => section,
            None => self.sections.entry(Box::default()).or_default(),
        };
        let (Ok(at) | Err(at)) = search(&self.stubs, section, key);
        // A section grows by little at a time: most are never filled.
        section.reserve_exact(1);
        section.insert(at, stub.number());
        if section.len() > SECTION_NUMBERS_MAX {
            let upper = section.split_off(SECTION_NUMBERS_MAX / 2);
            // Frees the room of the upper half. The allocator would not shrink it in place.
            *section = section.to_vec();
            self.sections.insert(listed(&self.stubs, upper[0]).key().into(), upper);
        }
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Option<Outline> {
        let mut up_to_key = self.sections.range_mut::<[u8], _>((Unbounded, Included(key)));
        let (bound, section) = up_to_key.next_back()?;
        let number = section.remove(search(&self.stubs, section, key).ok()?);
        section.shrink_to_fit();
        if section.is_empty() {
            let bound = bound.clone();
            self.sections.remove(&bound);
        }
        let stub = listed(&self.stubs, number);
        let outline = stub.outline();
        if let Some(wake_up) = stub.wake_up() {
            self.resting.remove(&wake_up);
        }
        self.stubs.remove(number);
        Some(outline)
    }

    /// The only section that can have a key.
    fn section_of(&self, key: &[u8]) -> Option<&[StreamNumber]> {
        Some(self.sections.range::<[u8], _>((Unbounded, Included(key))).next_back()?.1)
    }
}

/// The stub of a number from a section.
fn listed(stubs: &Stubs, number: StreamNumber) -> Stub<'_> {
    stubs.get(number).expect("sections list only the numbers of stubs")
}

/// Where a key is in a section, or else where it would be.
fn search(stubs: &Stubs, section: &[StreamNumber], key: &[u8]) -> Result<usize, usize> {
    section.binary_search_by(|number| listed(stubs, *number).key().cmp(key))
}

impl HeapBytes for Evicted {
    fn heap_bytes(&self) -> usize {
        // The key of a section is taken to be as long as the mean stub.
        let keys_bytes = self.stubs.heap_bytes() / self.len().max(1) * self.sections.len();
        self.stubs.heap_bytes()
            + self.sections.heap_bytes()
            + self.resting.heap_bytes()
            + keys_bytes
            + self.len() * size_of::<StreamNumber>()
    }
}

#[cfg(test)]
mod tests;
