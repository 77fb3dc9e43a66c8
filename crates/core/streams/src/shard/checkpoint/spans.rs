//! Cuts the sealed blocks of a stream into *spans*, and gives each its fingerprint. It uses the index
//! alone, and never reads a block.
//!
//! | span | its fingerprint is XXH3-128 of these numbers, each a u64 LE |
//! |---|---|
//! | all 256 blocks of a page | 1, number of the page, size of its blocks, its hash |
//! | a page of the index | 2, and the same three numbers |
//! | some blocks of a page | 3, and for each its number and the hash of its entry |
//!
//! An entry of the index has the checksum, the ids, the size and the deletions of its block. Equal fingerprints
//! therefore mean equal live entries, whatever happened to the stream, whichever cluster has it, and whatever a vacuum
//! has blanked.

use xxhash_rust::xxh3::xxh3_128;

use crate::api::id::{BlockNumber, PageNumber};
use crate::api::limits::{PAGE_BLOCKS, SHORT_SPAN_BLOCKS, SPAN_BYTES_MAX};
use crate::api::restore::Fingerprint;
use crate::data::blocks::index_entry::IndexEntry;
use crate::data::blocks::index_page::PageSummary;

const WHOLE_PAGE: u64 = 1;
const INDEX_PAGE: u64 = 2;
const SOME_BLOCKS: u64 = 3;

/// The fingerprints of the spans that the receiver of a backup has.
#[derive(Debug)]
pub(super) struct Known(Vec<Fingerprint>);

impl Known {
    pub(super) fn new(mut fingerprints: Vec<Fingerprint>) -> Self {
        fingerprints.sort_unstable();
        Self(fingerprints)
    }

    pub(super) fn has(&self, fingerprint: Fingerprint) -> bool {
        self.0.binary_search(&fingerprint).is_ok()
    }
}

/// Blocks of one page, in ascending order.
#[derive(Debug)]
pub(super) struct BackupSpan {
    pub(super) fingerprint: Fingerprint,
    pub(super) blocks: Vec<BlockNumber>,
}

/// The number, size and hashes of one sealed block, taken from its index entry. Blocks are cut into the
/// spans of a backup by these values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sealed {
    pub(super) number: BlockNumber,
    bytes: u64,
    hash: u64,
}

impl From<IndexEntry> for Sealed {
    fn from(entry: IndexEntry) -> Self {
        Self { number: entry.meta.number, bytes: entry.meta.bytes.into(), hash: entry.hash() }
    }
}

/// The totals of one index page, from which the fingerprints of its backup spans are computed. They are
/// the same whether the page's entries are in memory (loose) or folded.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageTotals {
    number: PageNumber,
    blocks: u64,
    bytes: u64,
    hash: u64,
}

impl From<PageSummary> for PageTotals {
    fn from(PageSummary { number, blocks, bytes, hash, .. }: PageSummary) -> Self {
        Self { number, blocks: blocks.into(), bytes, hash }
    }
}

impl PageTotals {
    pub(super) fn of_loose(number: PageNumber, blocks: &[Sealed]) -> Self {
        Self {
            number,
            blocks: blocks.len() as u64,
            bytes: blocks.iter().map(|block| block.bytes).sum(),
            hash: blocks.iter().map(|block| block.hash).fold(0, u64::wrapping_add),
        }
    }

    /// All blocks of the page as one span; `None` if the page lacks some, or is too large.
    pub(super) fn whole_span(&self) -> Option<BackupSpan> {
        let (first, last) = self.number.blocks().into_inner();
        (self.blocks == PAGE_BLOCKS && self.bytes <= SPAN_BYTES_MAX).then(|| BackupSpan {
            fingerprint: self.fingerprint(WHOLE_PAGE),
            blocks: (first.0..=last.0).map(BlockNumber).collect(),
        })
    }

    /// The fingerprint of the part that stores the index page, as opposed to the page's blocks.
    pub(super) fn index_fingerprint(&self) -> Fingerprint {
        self.fingerprint(INDEX_PAGE)
    }

    fn fingerprint(&self, kind: u64) -> Fingerprint {
        fingerprint([kind, self.number.0, self.bytes, self.hash])
    }
}

/// Cuts the blocks of a page into short spans. Blocks that follow a known span begin a new one, so an
/// append leaves the earlier spans as they are.
pub(super) fn short_spans(blocks: &[Sealed], known: &Known) -> Vec<BackupSpan> {
    let mut spans = Vec::new();
    let section = |block: &Sealed| block.number.0 / SHORT_SPAN_BLOCKS;
    for mut rest in blocks.chunk_by(|one, next| section(one) == section(next)) {
        while !rest.is_empty() {
            let count = known_count(rest, known).unwrap_or_else(|| new_count(rest, known));
            let (span, behind) = rest.split_at(count);
            let blocks = span.iter().map(|block| block.number).collect();
            spans.push(BackupSpan { fingerprint: fingerprint_of(span), blocks });
            rest = behind;
        }
    }
    spans
}

/// The length of the longest known span that `blocks` begin with.
fn known_count(blocks: &[Sealed], known: &Known) -> Option<usize> {
    if known.0.is_empty() {
        return None;
    }
    (1..=blocks.len()).rev().find(|count| known.has(fingerprint_of(&blocks[..*count])))
}

/// The length of a new span at the start of `blocks`. It ends where a known one begins.
fn new_count(blocks: &[Sealed], known: &Known) -> usize {
    let mut bytes = blocks[0].bytes;
    let ends_before = |at: &usize| {
        bytes += blocks[*at].bytes;
        bytes > SPAN_BYTES_MAX || known_count(&blocks[*at..], known).is_some()
    };
    (1..blocks.len()).find(ends_before).unwrap_or(blocks.len())
}

fn fingerprint_of(blocks: &[Sealed]) -> Fingerprint {
    let numbers = blocks.iter().flat_map(|block| [block.number.0, block.hash]);
    fingerprint(std::iter::once(SOME_BLOCKS).chain(numbers))
}

fn fingerprint(numbers: impl IntoIterator<Item = u64>) -> Fingerprint {
    let mut bytes = Vec::new();
    numbers.into_iter().for_each(|number| bytes.extend_from_slice(&number.to_le_bytes()));
    Fingerprint(xxh3_128(&bytes).to_le_bytes())
}
