//! The letters of one dead-letter stream, counted by group in *spans* of about one page.
//!
//! Below its last id, a stream only loses entries. So a span that still has as many entries is unchanged, and the stream's
//! index can count them without reading any. Spans that have changed are found by halving.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use base::EntryId;
use bytes::Bytes;
use streams::DeadLetterMetadata;
use streams::letters::Renamings;
use streams::reply::Entry;

use crate::backend::Backend;
use crate::failure::CallFailure;
use crate::limits::PAGE_BYTES;
use crate::range::{Cursor, entry_bytes};
use crate::shards::Barrier;

/// A stream whose tally takes more memory is not counted any further.
const MEMORY_BYTES_MAX: usize = 8 << 20;

/// The memory for the count of one group in one span.
const COUNT_BYTES: usize = 32;

/// The reads that a request has left.
#[derive(Debug)]
pub(super) struct Budget(AtomicU64);

impl Budget {
    pub(super) fn of(reads: u64) -> Self {
        Self(AtomicU64::new(reads))
    }

    /// Returns whether a read was left.
    fn take(&self) -> bool {
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |it| it.checked_sub(1)).is_ok()
    }
}

#[derive(Debug, Default)]
pub(super) struct Tally {
    /// Each begins behind the one before it. Entries behind the last are not counted yet.
    spans: Vec<Span>,
    /// Those by which the letters were counted.
    renamings: Renamings,
}

#[derive(Debug)]
struct Span {
    last_id: EntryId,
    entries_count: u64,
    bytes: usize,
    /// By [`hash_of`] a stream and a group.
    by_group: BTreeMap<u64, u64>,
}

impl Span {
    fn ending_at(last_id: EntryId) -> Self {
        Self { last_id, entries_count: 0, bytes: 0, by_group: BTreeMap::new() }
    }

    fn add(&mut self, entries: &[Entry], renamings: &Renamings) {
        for entry in entries {
            self.last_id = self.last_id.max(entry.id);
            self.entries_count += 1;
            self.bytes += entry_bytes(entry);
            if let Some(metadata) = entry.fields.as_ref().and_then(DeadLetterMetadata::of) {
                let stream = renamings.present_name(entry.id, metadata.stream);
                *self.by_group.entry(hash_of(&stream, &metadata.group)).or_default() += 1;
            }
        }
    }
}

fn hash_of(key: &[u8], group: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (key, group).hash(&mut hasher);
    hasher.finish()
}

impl Tally {
    /// Begins anew if a stream whose letters these are was renamed.
    pub(super) fn follow(&mut self, renamings: Renamings) {
        if renamings != self.renamings {
            *self = Self { spans: Vec::new(), renamings };
        }
    }

    pub(super) fn count_of(&self, key: &[u8], group: &[u8]) -> u64 {
        let hash = hash_of(key, group);
        self.spans.iter().filter_map(|it| it.by_group.get(&hash)).sum()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.spans.iter().map(|it| size_of::<Span>() + it.by_group.len() * COUNT_BYTES).sum()
    }

    /// Catches up with the stream. Returns whether the budget was enough. If not, the next update goes on.
    pub(super) async fn update(
        &mut self,
        backend: &Backend,
        key: &Bytes,
        budget: &Budget,
    ) -> Result<bool, CallFailure> {
        let is_checked = self.recount_changed(backend, key, budget).await?;
        // The next span then begins earlier, where the stream has no entry.
        self.spans.retain(|it| it.entries_count > 0);
        Ok(is_checked && self.count_new(backend, key, budget).await?)
    }

    fn first_id_of(&self, index: usize) -> Option<EntryId> {
        index.checked_sub(1).map_or(Some(EntryId::MIN), |before| self.spans[before].last_id.next())
    }

    async fn recount_changed(
        &mut self,
        backend: &Backend,
        key: &Bytes,
        budget: &Budget,
    ) -> Result<bool, CallFailure> {
        let mut unchecked = Vec::from_iter(Some(0..self.spans.len()).filter(|it| !it.is_empty()));
        while let Some(Range { start, end }) = unchecked.pop() {
            let first_id = self.first_id_of(start).expect("a span follows");
            let last_id = self.spans[end - 1].last_id;
            let count =
                backend.count_range(key.clone(), first_id, last_id, Barrier::Passed).await?;
            let spans = &mut self.spans[start..end];
            let known_count = spans.iter().map(|it| it.entries_count).sum();
            if count > known_count {
                // Another stream has taken the key.
                self.spans.clear();
                break;
            } else if count == 0 {
                spans.iter_mut().for_each(|it| *it = Span::ending_at(it.last_id));
            } else if count == known_count {
                continue;
            } else if !budget.take() {
                return Ok(false);
            } else if let [span] = spans {
                *span = read_span(backend, key, first_id, last_id, &self.renamings).await?;
            } else {
                let middle = start.midpoint(end);
                unchecked.extend([middle..end, start..middle]);
            }
        }
        Ok(true)
    }

    async fn count_new(
        &mut self,
        backend: &Backend,
        key: &Bytes,
        budget: &Budget,
    ) -> Result<bool, CallFailure> {
        let first_id = self.first_id_of(self.spans.len());
        let mut cursor = Cursor::new(key.clone(), first_id, EntryId::MAX).behind_barrier();
        while self.memory_bytes() < MEMORY_BYTES_MAX {
            let entries = cursor.read(backend).await?;
            if entries.is_empty() {
                return Ok(true);
            }
            let with_room = self.spans.pop_if(|it| it.bytes < PAGE_BYTES);
            let mut span = with_room.unwrap_or(Span::ending_at(EntryId::MIN));
            span.add(&entries, &self.renamings);
            self.spans.push(span);
            if !budget.take() {
                break;
            }
        }
        Ok(false)
    }
}

async fn read_span(
    backend: &Backend,
    key: &Bytes,
    first_id: EntryId,
    last_id: EntryId,
    renamings: &Renamings,
) -> Result<Span, CallFailure> {
    let mut cursor = Cursor::new(key.clone(), Some(first_id), last_id).behind_barrier();
    let mut span = Span::ending_at(last_id);
    loop {
        match &cursor.read(backend).await?[..] {
            [] => return Ok(span),
            entries => span.add(entries, renamings),
        }
    }
}
