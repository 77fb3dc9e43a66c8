//! Cuts a checkpoint into the items of an incremental backup. They have the same parts as the pieces of
//! `export`, but a span that the receiver has is only named: its parts are neither listed nor read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;

use super::export::stays_behind;
use super::spans::{BackupSpan, Known, PageTotals, Sealed, short_spans};
use super::{index_values, values};
use crate::api::error::Fault;
use crate::api::id::{BlockKey, BlockNumber, PageNumber, StreamNumber};
use crate::api::limits::PIECE_BYTES;
use crate::api::restore::{Fingerprint, Item};
use crate::data::blocks::index_page::IndexPage;
use crate::data::part_key::{
    PartKey, block_part_key, last_block_key, page_part_key, stream_prefix,
};

/// The most part keys in one listing of the store. It is small, because the export discards the listed keys of
/// a stream's blocks.
const LISTED_KEYS: usize = 64;

/// The most keys in one listing of a stream's summary chunks. It is small, because most streams have no such
/// chunks.
const LISTED_SUMMARY_CHUNKS: usize = 4;

/// The most steps of one read, so that its caller can stop a backup that finds little to send.
const STEPS_MAX: usize = 2048;

/// The parts of a checkpoint that does not change while it is read.
pub trait StoredParts {
    type Error: From<Fault>;

    /// At most `limit` keys that sort after `after`, in order.
    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Self::Error>;

    /// The value of a part. Fails if the part is missing.
    fn value(&self, key: &[u8]) -> Result<Bytes, Self::Error>;
}

/// Reads one checkpoint from its first key to its last.
#[derive(Debug)]
pub struct IncrementExporter {
    /// The keys to export. If the set is empty, all keys are exported.
    only: BTreeSet<Bytes>,
    known: Known,
    /// The keys of parts that are listed and not yet examined, and where the next listing begins.
    listed: VecDeque<Bytes>,
    after: Option<Bytes>,
    open: Option<OpenStream>,
}

/// The stream whose parts are being exported.
#[derive(Debug, Default)]
struct OpenStream {
    number: StreamNumber,
    prefix: Bytes,
    loose: BTreeMap<PageNumber, Vec<Sealed>>,
    folded: BTreeMap<PageNumber, PageTotals>,
    /// The pages whose blocks are still to be exported, and the rest of the current page.
    pages_left: BTreeSet<PageNumber>,
    spans_left: VecDeque<BackupSpan>,
}

impl IncrementExporter {
    /// Exports these keys, or all if none are named, for a receiver that has the `known` spans.
    pub fn new(only: BTreeSet<Bytes>, known: Vec<Fingerprint>) -> Self {
        Self { only, known: Known::new(known), listed: VecDeque::new(), after: None, open: None }
    }

    /// The next items, perhaps none; `None` at the end. Fails if a part is damaged.
    pub fn read<S: StoredParts>(&mut self, stored: &S) -> Result<Option<Vec<Item>>, S::Error> {
        let mut items = Vec::new();
        let mut bytes = 0;
        for _ in 0..STEPS_MAX {
            let count = items.len();
            if let Some(open) = &mut self.open
                && let Some(span) = open.next_span(stored, &self.known)?
            {
                let key = |block| block_part_key(BlockKey { stream: open.number, block });
                let keys = span.blocks.into_iter().map(key);
                items.push(open.span(stored, &self.known, span.fingerprint, keys)?);
            } else if let Some(key) = self.next_key(stored)? {
                self.examine(stored, key, &mut items)?;
            } else {
                return Ok((!items.is_empty()).then_some(items));
            }
            bytes += items[count..].iter().map(Item::bytes).sum::<usize>();
            if bytes >= PIECE_BYTES {
                break;
            }
        }
        Ok(Some(items))
    }

    /// The key of the next part to examine. Skips the keys of all blocks of a stream except the first.
    fn next_key<S: StoredParts>(&mut self, stored: &S) -> Result<Option<Bytes>, S::Error> {
        if self.listed.is_empty() {
            self.listed = stored.keys(self.after.as_deref(), LISTED_KEYS)?.into();
            let Some(last) = self.listed.back() else { return Ok(None) };
            self.after = Some(last.clone());
        }
        let key = self.listed.pop_front();
        if let Some(last_block) = key.as_deref().and_then(last_block_key) {
            self.listed.retain(|key| *key > last_block);
            self.after = self.after.take().max(Some(last_block));
        }
        Ok(key)
    }

    fn examine<S: StoredParts>(
        &mut self,
        stored: &S,
        key: Bytes,
        items: &mut Vec<Item>,
    ) -> Result<(), S::Error> {
        let part = PartKey::decode(&key);
        if let Some(PartKey::Stream(number)) = part {
            let value = stored.value(&key)?;
            let name = values::read_key(number, &value)?.name().clone();
            self.open = None;
            if self.only.is_empty() || self.only.contains(&name) {
                let prefix = stream_prefix(number);
                items.extend([Item::Key(name), Item::Part(key.slice(prefix.len()..), value)]);
                self.open = Some(OpenStream { number, prefix, ..OpenStream::default() });
            }
            return Ok(());
        }
        let Some(open) = self.open.as_mut().filter(|open| key.starts_with(&open.prefix)) else {
            return Ok(());
        };
        match part {
            Some(part) if stays_behind(part) => {}
            Some(PartKey::Block(_)) => open.begin_blocks(stored)?,
            Some(PartKey::IndexPage(_, page)) if open.folded.contains_key(&page) => {
                let fingerprint = open.folded[&page].index_fingerprint();
                items.push(open.span(stored, &self.known, fingerprint, [key].into_iter())?);
            }
            _ => {
                let value = stored.value(&key)?;
                if let Some(PartKey::IndexChunk(..)) = part {
                    for block in
                        index_values::read_index_chunk(&value)?.into_iter().map(Sealed::from)
                    {
                        open.loose.entry(block.number.page()).or_default().push(block);
                    }
                }
                items.push(Item::Part(key.slice(open.prefix.len()..), value));
            }
        }
        Ok(())
    }
}

impl OpenStream {
    /// Reads the stream's page summaries, and lists the pages whose blocks must be exported. In a checkpoint
    /// the summaries follow the blocks, while the loose index entries precede them and are already read.
    fn begin_blocks<S: StoredParts>(&mut self, stored: &S) -> Result<(), S::Error> {
        let number = self.number;
        let is_summary = |key: &Bytes| matches!(PartKey::decode(key), Some(PartKey::SummaryChunk(stream, _)) if stream == number);
        // Summaries sort right behind the pages.
        let mut after = Some(page_part_key(number, BlockNumber(u64::MAX).page()));
        while let Some(from) = after {
            let mut keys = stored.keys(Some(&from), LISTED_SUMMARY_CHUNKS)?;
            keys.retain(is_summary);
            for key in &keys {
                let pages = index_values::read_summary_chunk(&stored.value(key)?)?;
                self.folded.extend(pages.iter().map(|it| (it.summary.number, it.summary.into())));
            }
            after = keys.get(LISTED_SUMMARY_CHUNKS - 1).cloned();
        }
        self.pages_left = self.loose.keys().chain(self.folded.keys()).copied().collect();
        Ok(())
    }

    fn next_span<S: StoredParts>(
        &mut self,
        stored: &S,
        known: &Known,
    ) -> Result<Option<BackupSpan>, S::Error> {
        if self.spans_left.is_empty()
            && let Some(page) = self.pages_left.pop_first()
        {
            self.spans_left = self.spans_of(stored, known, page)?.into();
        }
        Ok(self.spans_left.pop_front())
    }

    fn spans_of<S: StoredParts>(
        &mut self,
        stored: &S,
        known: &Known,
        page: PageNumber,
    ) -> Result<Vec<BackupSpan>, S::Error> {
        let mut blocks = self.loose.remove(&page).unwrap_or_default();
        let folded = self.folded.get(&page).copied();
        let totals = folded.unwrap_or_else(|| PageTotals::of_loose(page, &blocks));
        if let Some(whole) = totals.whole_span() {
            return Ok(vec![whole]);
        }
        if folded.is_some() {
            let page = IndexPage::decode(&stored.value(&page_part_key(self.number, page))?)?;
            blocks.extend(page.entries().map(Sealed::from));
        }
        // The index is in the order of ids, which differs from that of numbers if it is irregular.
        blocks.sort_unstable_by_key(|block| block.number);
        Ok(short_spans(&blocks, known))
    }

    /// Builds the `Item::Span` for the parts with these keys. If the receiver already has `fingerprint`, the
    /// parts are not read and the item contains none.
    fn span<S: StoredParts>(
        &self,
        stored: &S,
        known: &Known,
        fingerprint: Fingerprint,
        keys: impl Iterator<Item = Bytes>,
    ) -> Result<Item, S::Error> {
        let mut parts = Vec::new();
        if !known.has(fingerprint) {
            for key in keys {
                parts.push((key.slice(self.prefix.len()..), stored.value(&key)?));
            }
        }
        Ok(Item::Span(fingerprint, parts))
    }
}
