//! A page of a timetable: consecutive items of one of its maps. It is used as it is stored.
//!
//! ```text
//! page   version 1 u8 | kind u8 | item ...       kind 1: entries, 2: names, 4: outcomes, 5: their ages
//! item   length | key | length | value           lengths LEB128; the keys ascend
//! ```
//! A page is never empty. Kind 3 is no page, but the long fields of one entry: see `record`. Kind 6 is the long
//! text of one outcome: see `outcome`.

use bytes::Bytes;

use crate::api::number::number_len;
use crate::api::texts::each_text;
use crate::encoding::primitives::Put;

pub(super) const VERSION: u8 = 1;

/// The version and the kind.
const HEADER_BYTES: usize = 2;

/// What a part of a timetable contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Kind {
    Entries = 1,
    Names = 2,
    Fields = 3,
    Outcomes = 4,
    Ages = 5,
    Text = 6,
}

impl Kind {
    /// The kind of a part; `None` if the part has an unknown one, or an unknown version.
    pub(crate) fn of(part: &[u8]) -> Option<Self> {
        let all =
            [Self::Entries, Self::Names, Self::Fields, Self::Outcomes, Self::Ages, Self::Text];
        all.into_iter().find(|kind| part.starts_with(&[VERSION, *kind as u8]))
    }
}

/// A key and its value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Item<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl Item<'_> {
    /// The size of the item in a page.
    pub(super) fn bytes(&self) -> usize {
        let with_length = |text: &[u8]| number_len(text.len() as u64) + text.len();
        with_length(self.key) + with_length(self.value)
    }
}

/// The size of a page with these items.
pub(super) fn bytes_of(items: &[Item<'_>]) -> usize {
    HEADER_BYTES + items.iter().map(Item::bytes).sum::<usize>()
}

/// Cuts items into pages of at most `bytes_max` bytes.
pub(super) fn cut<'a, 'b>(
    mut items: &'a [Item<'b>],
    bytes_max: usize,
) -> impl Iterator<Item = &'a [Item<'b>]> {
    std::iter::from_fn(move || {
        let mut bytes = HEADER_BYTES;
        let fitting = items.iter().take_while(|item| {
            bytes += item.bytes();
            bytes <= bytes_max
        });
        items.split_off(..fitting.count().max(1))
    })
}

pub(crate) fn encode(kind: Kind, items: &[Item<'_>]) -> Bytes {
    let mut to = Vec::with_capacity(bytes_of(items));
    to.put_raw(&[VERSION, kind as u8]);
    for item in items {
        to.put_bytes(item.key);
        to.put_bytes(item.value);
    }
    Bytes::from(to)
}

/// The items of a page. Ends early if the page is damaged.
pub(crate) fn items(page: &[u8]) -> impl Iterator<Item = Item<'_>> {
    let mut texts = each_text(page.get(HEADER_BYTES..).unwrap_or_default());
    std::iter::from_fn(move || Some(Item { key: texts.next()?, value: texts.next()? }))
}
