//! The values of the parts that hold a stream's block index, apart from its pages. Numbers are
//! LEB128 unless noted otherwise. `data::blocks::index_entry` has the bytes of an entry.
//!
//! ```text
//! index chunk     1 | count | entry ...
//! summary chunk   1 | count | summary ...
//!   summary       base id | page number | first live id | last live id | greatest id ever
//!                 | blocks | live | bytes | hash u64 LE
//! ```
//! The ids behind the base id have the difference of their milliseconds to its own, which may wrap.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::{BlockNumber, PageNumber};
use crate::api::limits::PAGE_BLOCKS;
use crate::data::blocks::index_entry::{BlockMeta, DeletionsByBlock, IndexEntry};
use crate::data::blocks::index_page::{Folded, PageSummary};
use crate::encoding::primitives::{Decoder, Put};

const VERSION: u8 = 1;

/// The greatest possible total size of the blocks of one index page.
const PAGE_BYTES_MAX: u64 = PAGE_BLOCKS * u32::MAX as u64;

pub(super) fn put_index_chunk(
    chunk: &[(EntryId, BlockMeta)],
    deletions: &DeletionsByBlock,
) -> Bytes {
    let entries = chunk.iter().map(|(base, meta)| IndexEntry::of(*base, *meta, deletions));
    put_index_entries(&Vec::from_iter(entries))
}

pub(super) fn put_index_entries(entries: &[IndexEntry]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(entries, |to, entry| entry.put(to));
    Bytes::from(to)
}

pub(super) fn read_index_chunk(value: &Bytes) -> Result<Vec<IndexEntry>, Fault> {
    Decoder::decode(value, "index chunk", VERSION, |from| from.list(IndexEntry::read))
}

pub(super) fn put_summary_chunk(chunk: &[(EntryId, PageSummary)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (base, summary)| {
        to.put_id(*base);
        to.put_number(summary.number.0);
        for id in [summary.first, summary.last, summary.last_ever] {
            to.put_id(EntryId::new(id.ms.wrapping_sub(base.ms), id.seq));
        }
        to.put_number(summary.blocks.into());
        to.put_number(summary.live.into());
        to.put_number(summary.bytes);
        to.put_u64_le(summary.hash);
    });
    Bytes::from(to)
}

pub(super) fn read_summary_chunk(value: &Bytes) -> Result<Vec<Folded>, Fault> {
    Decoder::decode(value, "summary chunk", VERSION, |from| from.list(read_summary))
}

fn read_summary(from: &mut Decoder) -> Result<Folded, Fault> {
    let base = from.id()?;
    let behind_base = |id: EntryId| EntryId::new(id.ms.wrapping_add(base.ms), id.seq);
    let summary = PageSummary {
        number: PageNumber(from.number()?),
        first: behind_base(from.id()?),
        last: behind_base(from.id()?),
        last_ever: behind_base(from.id()?),
        blocks: from.u16()?,
        live: from.u32()?,
        bytes: from.number()?,
        hash: from.u64_le()?,
    };
    let is_possible = summary.number <= BlockNumber(u64::MAX).page()
        && (1..=PAGE_BLOCKS).contains(&summary.blocks.into())
        && summary.live >= summary.blocks.into()
        && summary.bytes <= PAGE_BYTES_MAX;
    if is_possible { Ok(Folded { base, summary }) } else { Err(from.damaged("counts")) }
}
