//! A hash, a set, a sorted set or a list. All of it stays in memory.
//!
//! Each element has a number: in a list by its position, otherwise in the order in which it was added.
//! The number is its place in a scan, and decides which part of a checkpoint has it: a change of one
//! element writes one small part.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::api::collection::{CollectionType, Edge, End, MemberRange, Score, Value};
use crate::api::limits::SMALL_COLLECTION_ELEMENTS_MAX;
use crate::data::containers::small_set::SmallSet;
use crate::data::heap::{HeapBytes, SHARING_BYTES};

use super::list;
use crate::data::containers::ranked::Ranked;

/// How many consecutive element numbers share a checkpoint part.
const PART_NUMBERS: u64 = 32;

/// A larger element has a part of its own, so that changes of its neighbours don't write it again.
const SHARED_BYTES_MAX: usize = 1024;

/// The content of a collection's element, apart from its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    /// A member of a set, which has only its name.
    Nothing,
    /// The value of a hash field.
    Text(Bytes),
    /// The score of a member of a sorted set.
    Score(Score),
    /// The value of a list item.
    Item(Bytes),
}

impl Content {
    pub(crate) fn text(&self) -> Option<&Bytes> {
        match self {
            Self::Text(text) | Self::Item(text) => Some(text),
            Self::Nothing | Self::Score(_) => None,
        }
    }

    pub(crate) fn score(&self) -> Option<Score> {
        match self {
            Self::Score(score) => Some(*score),
            Self::Nothing | Self::Text(_) | Self::Item(_) => None,
        }
    }

    pub(crate) fn to_value(&self) -> Value {
        match self {
            Self::Nothing => Value::Nil,
            Self::Text(text) | Self::Item(text) => Value::Text(text.clone()),
            Self::Score(score) => Value::Score(*score),
        }
    }

    /// The size of an element with this content.
    pub(crate) fn bytes_with(&self, name: &[u8]) -> usize {
        match self {
            Self::Nothing | Self::Score(_) => name.len(),
            Self::Text(text) => name.len() + text.len(),
            // An item's name is internal, so it doesn't count against the limit of an element.
            Self::Item(item) => item.len(),
        }
    }

    /// The hash of an element with this content.
    pub(crate) fn hash_with(&self, name: &[u8]) -> u64 {
        let of_content = match self {
            Self::Nothing => 0,
            Self::Text(text) | Self::Item(text) => xxh3_64(text),
            Self::Score(score) => score.get().to_bits(),
        };
        xxh3_64_with_seed(name, of_content)
    }
}

/// An element without its name.
#[derive(Clone, Debug)]
pub(crate) struct Element {
    pub(crate) number: u64,
    pub(crate) content: Content,
}

impl Element {
    /// The number of the checkpoint part that stores the element. Small elements share parts with even
    /// numbers; a large element has a part of its own, with an odd number.
    pub(crate) fn part(&self, name: &[u8]) -> u64 {
        if self.content.bytes_with(name) <= SHARED_BYTES_MAX {
            2 * (self.number / PART_NUMBERS)
        } else {
            2 * self.number + 1
        }
    }

    fn hash(&self, name: &[u8]) -> u64 {
        xxh3_64_with_seed(&self.number.to_le_bytes(), self.content.hash_with(name))
    }
}

/// The state of an element before a change, kept to undo the change. `element` is `None` if the element
/// did not exist.
#[derive(Clone, Debug)]
pub(crate) struct Former {
    name: Bytes,
    element: Option<Element>,
}

/// The elements of one hash, set, sorted set or list. A collection is empty only during a command.
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    pub(crate) of_type: CollectionType,
    by_number: Ranked<(Bytes, Element)>,
    /// The number of each element. Empty in a small collection, which is searched instead.
    by_name: BTreeMap<Bytes, u64>,
    /// Empty unless it is a sorted set.
    by_score: Ranked<(Score, Bytes)>,
    size: Size,
    /// The sum of the hashes of all elements.
    hash: u64,
    /// The parts that have changed since the last checkpoint. `stored_parts` lists the parts that a checkpoint
    /// contains.
    pub(crate) changed_parts: SmallSet<u64>,
    pub(crate) stored_parts: SmallSet<u64>,
}

/// The number of a collection's elements, and the bytes of their names and values.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Size {
    pub(crate) count: usize,
    pub(crate) bytes: usize,
}

impl Size {
    pub(crate) fn with(self, name: &[u8], content: &Content) -> Self {
        Self { count: self.count + 1, bytes: self.bytes + content.bytes_with(name) }
    }

    pub(crate) fn without(self, name: &[u8], content: &Content) -> Self {
        Self { count: self.count - 1, bytes: self.bytes - content.bytes_with(name) }
    }

    pub(crate) fn is_small(self) -> bool {
        self.count <= SMALL_COLLECTION_ELEMENTS_MAX
    }
}

impl Collection {
    pub(crate) fn new(of_type: CollectionType) -> Self {
        Self {
            of_type,
            by_number: Ranked::new(),
            by_name: BTreeMap::new(),
            by_score: Ranked::new(),
            size: Size::default(),
            hash: 0,
            changed_parts: SmallSet::Empty,
            stored_parts: SmallSet::Empty,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.size.count
    }

    pub(crate) fn size(&self) -> Size {
        self.size
    }

    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    pub(crate) fn get(&self, name: &[u8]) -> Option<&Content> {
        self.named(name).map(|(_, element)| &element.content)
    }

    /// Adds an element, or replaces its content.
    pub(crate) fn put(&mut self, name: &[u8], content: &Content) {
        // The arguments are slices of a whole batch, which a stored slice would keep in memory.
        let content = match content {
            Content::Text(text) => Content::Text(Bytes::copy_from_slice(text)),
            Content::Item(item) => Content::Item(Bytes::copy_from_slice(item)),
            Content::Nothing | Content::Score(_) => content.clone(),
        };
        let (name, number) = self
            .take(name)
            .unwrap_or_else(|| (Bytes::copy_from_slice(name), self.number_for_new(name)));
        let element = Element { number, content };
        self.changed_parts.insert(element.part(&name));
        self.insert(name, element);
    }

    fn number_for_new(&self, name: &[u8]) -> u64 {
        match self.of_type {
            CollectionType::Hash | CollectionType::Set | CollectionType::SortedSet => {
                self.by_number.last().map_or(0, |(_, last)| last.number + 1)
            }
            CollectionType::List => list::number_of(name),
        }
    }

    pub(crate) fn remove(&mut self, name: &[u8]) {
        self.take(name);
    }

    /// An element as it is now, for [`Collection::revert`].
    pub(crate) fn former(&self, name: &Bytes) -> Former {
        match self.named(name) {
            Some((name, element)) => Former { name: name.clone(), element: Some(element.clone()) },
            None => Former { name: name.clone(), element: None },
        }
    }

    /// Undoes the change of an element. Later changes must be undone first: they may have reused its number.
    pub(crate) fn revert(&mut self, Former { name, element }: Former) {
        self.take(&name);
        if let Some(element) = element {
            self.changed_parts.insert(element.part(&name));
            self.insert(name, element);
        }
    }

    /// Adds an element of a checkpoint. Returns `false` if its name or its number is taken.
    pub(crate) fn load(&mut self, name: Bytes, element: Element) -> bool {
        let next = self.numbered_from(element.number, 1).next();
        let is_taken = next.is_some_and(|(_, other)| other.number == element.number);
        if is_taken || self.named(&name).is_some() {
            return false;
        }
        self.stored_parts.insert(element.part(&name));
        self.insert(name, element);
        true
    }

    /// Marks every stored part as changed and no longer stored, so that the next checkpoint writes the whole
    /// collection.
    pub(crate) fn mark_unsaved(&mut self) {
        std::mem::take(&mut self.stored_parts)
            .iter()
            .for_each(|part| self.changed_parts.insert(part));
    }

    fn insert(&mut self, name: Bytes, element: Element) {
        self.size = self.size.with(&name, &element.content);
        self.hash = self.hash.wrapping_add(element.hash(&name));
        if let Some(score) = element.content.score() {
            self.by_score.insert((score, name.clone()), PartialOrd::lt);
        }
        if !self.size.is_small() {
            if self.by_name.is_empty() {
                self.by_name
                    .extend(self.by_number.iter().map(|(name, it)| (name.clone(), it.number)));
            }
            self.by_name.insert(name.clone(), element.number);
        }
        self.by_number.insert((name, element), |(_, one), (_, other)| one.number < other.number);
    }

    /// Removes an element, and returns its name and number.
    fn take(&mut self, name: &[u8]) -> Option<(Bytes, u64)> {
        let number = self.named(name)?.1.number;
        let (name, element) = self.by_number.remove(|(_, other)| other.number < number);
        self.size = self.size.without(&name, &element.content);
        if self.size.is_small() {
            self.by_name.clear();
        } else {
            self.by_name.remove(&name);
        }
        self.hash = self.hash.wrapping_sub(element.hash(&name));
        self.changed_parts.insert(element.part(&name));

        if let Some(score) = element.content.score() {
            self.by_score.remove(|(other, member)| (*other, member) < (score, &name));
        }
        Some((name, element.number))
    }

    fn named(&self, name: &[u8]) -> Option<&(Bytes, Element)> {
        if self.size.is_small() {
            return self.by_number.iter().find(|(other, _)| other == name);
        }
        let number = *self.by_name.get(name)?;
        self.by_number.first_from(|(_, other)| other.number < number)
    }

    /// The elements with these ranks, in the order of their numbers.
    pub(crate) fn in_order(
        &self,
        ranks: Range<usize>,
    ) -> impl DoubleEndedIterator<Item = (&Bytes, &Element)> + use<'_> {
        self.by_number.range(ranks).map(|(name, element)| (name, element))
    }

    /// All elements, in the order of their numbers.
    pub(super) fn all_in_order(
        &self,
    ) -> impl DoubleEndedIterator<Item = (&Bytes, &Element)> + use<'_> {
        self.by_number.iter().map(|(name, element)| (name, element))
    }

    /// At most `count` elements, from a number on.
    pub(crate) fn numbered_from(
        &self,
        number: u64,
        count: usize,
    ) -> impl Iterator<Item = (&Bytes, &Element)> + use<'_> {
        let first = self.by_number.rank(|(_, other)| other.number < number);
        self.in_order(first..first.saturating_add(count))
    }

    /// The elements of a part, in the order of their numbers.
    pub(crate) fn part(&self, part: u64) -> Vec<(&Bytes, &Element)> {
        let candidates = if part.is_multiple_of(2) {
            self.numbered_from(part / 2 * PART_NUMBERS, PART_NUMBERS as usize)
        } else {
            self.numbered_from(part / 2, 1)
        };
        candidates.filter(|(name, element)| element.part(name) == part).collect()
    }

    /// The members of a sorted set with these ranks. The ranks count from the end `from`, and the member
    /// nearest to that end comes first.
    pub(crate) fn ranked(
        &self,
        from: End,
        ranks: Range<usize>,
    ) -> impl Iterator<Item = &(Score, Bytes)> + use<'_> {
        beginning_at(from, self.by_score.range(self.turned(from, ranks)))
    }

    /// The rank of a member of a sorted set from an end, and its score.
    pub(crate) fn rank_of(&self, from: End, member: &Bytes) -> Option<(usize, Score)> {
        let score = self.get(member)?.score()?;
        let rank = self.by_score.rank(|(other, name)| (*other, name) < (score, member));
        Some((self.turned(from, rank..rank + 1).start, score))
    }

    /// The ranks of the members in a range, counted from an end.
    pub(crate) fn ranks_of(&self, from: End, range: &MemberRange) -> Range<usize> {
        let ascending = match range {
            MemberRange::Ranks { first, last } => return self.ranks_between(*first, *last),
            MemberRange::Scores { min, max } => {
                self.ranks_within(min, max, |(score, _), edge| score.cmp(edge))
            }
            MemberRange::Names { min, max } => {
                // If scores differ, names are not sorted. Those of the lowest score still are.
                let lowest = self.by_score.range(0..1).next().map(|(score, _)| *score);
                self.ranks_within(min, max, |(score, name), edge| {
                    (Some(*score), name).cmp(&(lowest, edge))
                })
            }
        };
        self.turned(from, ascending)
    }

    /// The ranks of up to `count` members of a range, behind the first `skipped` ones.
    pub(crate) fn page_of(
        &self,
        from: End,
        range: &MemberRange,
        skipped: u64,
        count: u64,
    ) -> Range<usize> {
        let ranks = self.ranks_of(from, range);
        let start = ranks.start.saturating_add(size(skipped)).min(ranks.end);
        start..start.saturating_add(size(count)).min(ranks.end)
    }

    /// The ranks from `first` to `last`, both included. A negative one counts from the other end.
    pub(crate) fn ranks_between(&self, first: i64, last: i64) -> Range<usize> {
        let len = self.len() as i64;
        let absolute = |rank: i64| if rank < 0 { rank + len } else { rank };
        let start = absolute(first).clamp(0, len);
        let end = absolute(last).saturating_add(1).clamp(start, len);
        start as usize..end as usize
    }

    fn ranks_within<T>(
        &self,
        min: &Edge<T>,
        max: &Edge<T>,
        compare: impl Fn(&(Score, Bytes), &T) -> std::cmp::Ordering,
    ) -> Range<usize> {
        let rank = |edge: &Edge<T>, side: End| match (edge, side) {
            (Edge::Beyond(End::Lowest), _) => 0,
            (Edge::Beyond(End::Highest), _) => self.len(),
            (Edge::Included(value), End::Lowest) | (Edge::Excluded(value), End::Highest) => {
                self.by_score.rank(|member| compare(member, value).is_lt())
            }
            (Edge::Excluded(value), End::Lowest) | (Edge::Included(value), End::Highest) => {
                self.by_score.rank(|member| compare(member, value).is_le())
            }
        };
        let start = rank(min, End::Lowest);
        start..rank(max, End::Highest).max(start)
    }

    /// Converts between ranks from an end and ranks from the lowest member.
    fn turned(&self, from: End, ranks: Range<usize>) -> Range<usize> {
        match from {
            End::Lowest => ranks,
            End::Highest => {
                self.len().saturating_sub(ranks.end)..self.len().saturating_sub(ranks.start)
            }
        }
    }

    /// Elements that a seed chooses, each equally likely. Elements may repeat, and the iterator is endless
    /// unless the collection is empty.
    pub(crate) fn draws(&self, seed: u64) -> impl Iterator<Item = (&Bytes, &Element)> + use<'_> {
        let turns = (0..).take_while(|_| self.len() > 0);
        let ranks = turns.map(move |turn| draw(seed, turn, self.len()));
        self.by_number.at(ranks).map(|(name, element)| (name, element))
    }

    /// At most `count` distinct elements that a seed chooses, by Floyd's algorithm.
    pub(crate) fn sample(
        &self,
        seed: u64,
        count: usize,
    ) -> impl Iterator<Item = (&Bytes, &Element)> + use<'_> {
        let mut ranks = BTreeSet::new();
        for top in self.len().saturating_sub(count)..self.len() {
            if !ranks.insert(draw(seed, top, top + 1)) {
                ranks.insert(top);
            }
        }
        self.by_number.at(ranks.into_iter()).map(|(name, element)| (name, element))
    }
}

/// Goes through an ascending sequence from one of its ends.
pub(super) fn beginning_at<T>(
    end: End,
    mut ascending: impl DoubleEndedIterator<Item = T>,
) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || match end {
        End::Lowest => ascending.next(),
        End::Highest => ascending.next_back(),
    })
}

/// A pseudo-random number below `end`, determined by `seed` and `turn`. `end` must not be 0.
fn draw(seed: u64, turn: usize, end: usize) -> usize {
    (xxh3_64_with_seed(&(turn as u64).to_le_bytes(), seed) % end as u64) as usize
}

/// Converts a client's count of elements to `usize`, saturating. The count may exceed the size of any
/// collection.
pub(crate) fn size(count: u64) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

impl HeapBytes for Collection {
    fn heap_bytes(&self) -> usize {
        self.size.bytes
            + self.len() * SHARING_BYTES
            + self.by_number.heap_bytes(self.len())
            + self.by_score.heap_bytes(self.len())
            + self.by_name.heap_bytes()
            + self.changed_parts.heap_bytes()
            + self.stored_parts.heap_bytes()
    }
}
