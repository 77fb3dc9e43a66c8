//! A list is a [`Collection`] whose items are ordered by their numbers. The name of an item is its
//! number, as 8 big-endian bytes. A push takes the number next to that of the outermost item, and a
//! removal leaves a gap. So no item is ever renumbered, and checkpoints and rollbacks treat lists as they
//! treat hashes.

use std::ops::Range;

use bytes::Bytes;

use crate::api::collection::End;

use super::collection::{Collection, Element, beginning_at, size};

/// The first item of a list gets a number beside this one, which leaves room in both directions.
const MIDDLE: u64 = 1 << 60;

/// The lowest valid number of a list item. A checkpoint or backup with a lower number is damaged: no
/// list gets that many pushes. Refusing it keeps later pushes from going below 0.
pub(crate) const NUMBER_MIN: u64 = MIDDLE / 2;

/// An item of a list, with the name by which its collection knows it.
pub(crate) struct Item<'a> {
    pub(crate) name: &'a Bytes,
    pub(crate) value: &'a Bytes,
}

pub(crate) fn name_of(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

pub(super) fn number_of(name: &[u8]) -> u64 {
    u64::from_be_bytes(name.try_into().expect("`name_of` has made the name"))
}

fn item_of<'a>((name, element): (&'a Bytes, &'a Element)) -> Option<Item<'a>> {
    element.content.text().map(|value| Item { name, value })
}

impl Collection {
    /// The items with these ranks, from left to right.
    pub(crate) fn items(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = Item<'_>> {
        self.in_order(ranks).filter_map(item_of)
    }

    /// All items, beginning at one end.
    pub(crate) fn items_from(&self, end: End) -> impl Iterator<Item = Item<'_>> {
        beginning_at(end, self.all_in_order().filter_map(item_of))
    }

    /// The item at this index of the list. A negative index counts from the right.
    pub(crate) fn item_at(&self, index: i64) -> Option<Item<'_>> {
        self.items(self.ranks_between(index, index)).next()
    }

    /// The items that [`ListChange::Remove`](crate::list::ListChange::Remove) removes.
    pub(crate) fn items_equal_to(
        &self,
        value: &[u8],
        count: i64,
    ) -> impl Iterator<Item = Item<'_>> {
        let end = if count < 0 { End::Highest } else { End::Lowest };
        let count = if count == 0 { usize::MAX } else { size(count.unsigned_abs()) };
        self.items_from(end).filter(move |item| item.value == value).take(count)
    }

    /// The names for new items that are pushed at one end, in the order of the pushes.
    pub(crate) fn names_beyond(&self, end: End) -> impl Iterator<Item = Bytes> + use<> {
        let outermost = self.items_from(end).next().map_or(MIDDLE, |item| number_of(item.name));
        (1..).map(move |distance| match end {
            End::Lowest => name_of(outermost - distance),
            End::Highest => name_of(outermost + distance),
        })
    }
}
