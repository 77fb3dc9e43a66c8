//! Reads a stream page by page, so that a reader holds the reply to one query at most.

use base::EntryId;
use bytes::Bytes;
use shard_api::{Wait, Wake};
use streams::Texts;
use streams::command::ReadLimits;
use streams::query::{After, Query};
use streams::reply::{Entry, Reply};

use super::backend::Backend;
use super::failure::{CallFailure, Effect};
use super::limits::{PAGE_BYTES, PAGE_ENTRIES_FIRST, PAGE_ENTRIES_MAX};

/// A cursor's next query asks for at most this multiple of the number of entries in its last page.
const PAGE_GROWTH_MAX: u64 = 16;

/// About what an entry takes in a response beside its fields.
const ENTRY_BYTES: usize = 16;

/// A reader's position in a stream.
#[derive(Clone, Debug)]
pub struct Cursor {
    key: Bytes,
    /// The ids still to read, both inclusive; `None` at the end.
    left: Option<(EntryId, EntryId)>,
    /// How many entries may still be read.
    limit: u64,
    reverse: bool,
    /// The number of entries to request in the next query.
    query_count: u64,
}

impl Cursor {
    /// A cursor over the ids from `start` to `end`, both included. Without a `start` there is nothing to
    /// read.
    pub fn new(key: Bytes, start: Option<EntryId>, end: EntryId) -> Self {
        let left = start.filter(|start| *start <= end).map(|start| (start, end));
        Self { key, left, limit: u64::MAX, reverse: false, query_count: PAGE_ENTRIES_FIRST }
    }

    /// A cursor over all entries after `id`, present and future.
    pub fn after(key: Bytes, id: EntryId) -> Self {
        Self::new(key, id.next(), EntryId::MAX)
    }

    /// A cursor that reads backwards to the oldest entry, starting at `from` or else at the newest
    /// entry.
    pub fn back_from(key: Bytes, from: Option<EntryId>) -> Self {
        Self::new(key, Some(EntryId::MIN), from.unwrap_or(EntryId::MAX)).reversed(true)
    }

    pub fn reversed(self, reverse: bool) -> Self {
        Self { reverse, ..self }
    }

    pub fn at_most(self, limit: u64) -> Self {
        Self { limit, ..self }
    }

    /// The next entries; none at the end.
    pub async fn read(&mut self, backend: &Backend) -> Result<Vec<Entry>, CallFailure> {
        let count = self.query_count.min(self.limit);
        let Some((start, end)) = self.left.filter(|_| count > 0) else { return Ok(Vec::new()) };
        let key = self.key.clone();
        let query = Query::Range { key, start, end, count: Some(count), reverse: self.reverse };
        let entries = match backend.read(query).await? {
            Reply::Entries(entries) | Reply::LongRange { entries, .. } => entries,
            Reply::Nil => Vec::new(),
            _ => return Err(CallFailure::unexpected_reply("a range")),
        };
        // A short page may have large entries. Only an empty page is the end.
        if let Some(last) = entries.last() {
            let left = if self.reverse {
                last.id.previous().map(|end| (start, end))
            } else {
                last.id.next().map(|start| (start, end))
            };
            self.left = left.filter(|(start, end)| start <= end);
            self.limit = self.limit.saturating_sub(entries.len() as u64);
            self.query_count = next_count(&entries);
        }
        Ok(entries)
    }

    /// The next entries, however long it takes until there are some; none if no id is left. Fails
    /// when the node stops, or cannot serve the stream.
    pub async fn follow(&mut self, backend: &Backend) -> Result<Vec<Entry>, CallFailure> {
        loop {
            let entries = self.read(backend).await?;
            let Some((start, _)) = self.left.filter(|_| entries.is_empty()) else {
                return Ok(entries);
            };
            let after = After::Id(start.previous().unwrap_or(EntryId::MIN));
            let streams = vec![(self.key.clone(), after)];
            let query = Query::Read { count: 1, limits: ReadLimits::default(), streams };
            let mut subscription = backend.subscribe(Wait::for_hint(query));
            if let Some(Wake::Read(outcome)) = backend.wait(&mut subscription).await? {
                backend.answer(backend.shard_of(Some(&self.key)), Effect::Read, outcome)?;
            }
        }
    }
}

/// About the size of an entry in a response.
pub fn entry_bytes(entry: &Entry) -> usize {
    ENTRY_BYTES + entry.fields.as_ref().map_or(0, Texts::encoded_bytes)
}

/// How many entries to query next, so that the page has about the size of two responses.
fn next_count(page: &[Entry]) -> u64 {
    let bytes: usize = page.iter().map(entry_bytes).sum();
    let count = (2 * PAGE_BYTES / (bytes / page.len())) as u64;
    // The next entries may be larger, so the count grows step by step.
    count.clamp(1, PAGE_ENTRIES_MAX).min(PAGE_GROWTH_MAX * page.len() as u64)
}
