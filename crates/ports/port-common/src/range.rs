//! Reads a stream page by page, so that a reader holds the reply to one query at most.

use base::EntryId;
use bytes::Bytes;
use shard_api::client_memory::{Reservation, SMALL_BYTES};
use shard_api::{ReplyKind, ReplyRoom, Subscription, Wait, Wake};
use streams::Texts;
use streams::command::ReadLimits;
use streams::query::{After, Query};
use streams::reply::{Entry, Reply};

use super::backend::Backend;
use super::failure::{CallFailure, Effect};
use super::limits::{PAGE_BYTES, PAGE_ENTRIES_FIRST, PAGE_ENTRIES_MAX, PAGE_READ_BYTES_MAX};
use crate::shards::Barrier;

/// A cursor's next query asks for at most this multiple of the number of entries in its last page.
const PAGE_GROWTH_MAX: u64 = 16;

/// The approximate size of an entry in a response, excluding its fields.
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
    /// The number of entries to request in the next query; `None` before the first entries.
    query_count: Option<u64>,
    barrier: Barrier,
    /// Set when a page has reached the end of the stream or the range, which saves the next query.
    is_next_page_empty: bool,
    /// Trims up to this id need no further report. `None` before the first read.
    known_trim: Option<EntryId>,
    kind: ReplyKind,
}

/// The result of one read.
#[derive(Debug, Default)]
pub struct Page {
    pub entries: Vec<Entry>,
    /// The stream's greatest trimmed id, if the reader has missed entries.
    pub trimmed_id: Option<EntryId>,
    /// Keeps the entries counted against the node's memory. Drop it before the next read, which may wait for memory.
    pub room: ReplyRoom,
}

impl Page {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.trimmed_id.is_none()
    }
}

impl Cursor {
    /// A cursor over the ids from `start` to `end`, both included. Without a `start` there is nothing to
    /// read.
    pub fn new(key: Bytes, start: Option<EntryId>, end: EntryId) -> Self {
        let left = start.filter(|start| *start <= end).map(|start| (start, end));
        Self {
            key,
            left,
            limit: u64::MAX,
            reverse: false,
            query_count: None,
            barrier: Barrier::Needed,
            is_next_page_empty: false,
            known_trim: None,
            kind: ReplyKind::Page(PAGE_READ_BYTES_MAX),
        }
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

    /// Keeps an entry that was read from counting against the limit.
    pub(crate) fn allow_one_more(&mut self) {
        self.limit = self.limit.saturating_add(1);
    }

    /// Notes that the reader keeps earlier pages for one response. From then on a read fails rather than wait for
    /// memory. Returns whether the response should end here, because others wait.
    pub fn note_kept(&mut self, kept: &Reservation) -> bool {
        if kept.bytes() <= SMALL_BYTES {
            return false;
        }
        self.kind = ReplyKind::Part(PAGE_READ_BYTES_MAX);
        kept.memory().is_full()
    }

    /// The id at which the next read begins; `None` at the end of the range.
    pub fn position(&self) -> Option<EntryId> {
        self.left.map(|(start, end)| if self.reverse { end } else { start })
    }

    /// The next entries; none at the end.
    pub async fn read(&mut self, backend: &Backend) -> Result<Vec<Entry>, CallFailure> {
        Ok(self.read_page(backend).await?.entries)
    }

    pub(crate) async fn read_page(&mut self, backend: &Backend) -> Result<Page, CallFailure> {
        let Some((start, end)) = self.left.filter(|_| self.limit > 0) else {
            return Ok(Page::default());
        };
        let position = start.saturating_previous();
        // A reader from 0-0 asks for whatever the stream has at its first read.
        let ignores_trims = position == EntryId::MIN && (self.reverse || self.known_trim.is_none());
        let condition = Some(position).max(self.known_trim);
        let must_look_for_trims = self.reverse && !ignores_trims;
        if std::mem::take(&mut self.is_next_page_empty) && !must_look_for_trims {
            return Ok(Page::default());
        }
        // Backwards, a reader meets the trimmed entries only at its end.
        let mut page = self.query(backend, start, end, condition.filter(|_| !self.reverse)).await?;
        if page.trimmed_id.is_some() {
            // With the condition again, a stream that is trimmed all the time might never be read.
            page = Page {
                trimmed_id: page.trimmed_id,
                ..self.query(backend, start, end, None).await?
            };
        } else if must_look_for_trims && page.is_empty() {
            page = self.query(backend, start, end, condition).await?;
        }
        self.known_trim = page.trimmed_id.or(condition);
        self.advance(start, end, &page.entries);
        Ok(Page { trimmed_id: page.trimmed_id.filter(|_| !ignores_trims), ..page })
    }

    /// Moves past the entries that were read between `start` and `end`.
    fn advance(&mut self, start: EntryId, end: EntryId, entries: &[Entry]) {
        let Some(last) = entries.last() else { return };
        let left = if self.reverse {
            last.id.previous().map(|end| (start, end))
        } else {
            last.id.next().map(|start| (start, end))
        };
        self.left = left.filter(|(start, end)| start <= end);
        self.limit = self.limit.saturating_sub(entries.len() as u64);
        self.query_count = Some(next_count(entries));
    }

    /// Reads one page from `start` to `end`. If `trimmed_up_to` is given and a greater id has been trimmed, the
    /// page has the greatest trimmed id and no entries.
    async fn query(
        &mut self,
        backend: &Backend,
        start: EntryId,
        end: EntryId,
        trimmed_up_to: Option<EntryId>,
    ) -> Result<Page, CallFailure> {
        let key = self.key.clone();
        let count = self.query_count.unwrap_or(PAGE_ENTRIES_FIRST).min(self.limit);
        let reverse = self.reverse;
        let query = Query::Range { key, start, end, count: Some(count), reverse, trimmed_up_to };
        if self.barrier == Barrier::Passed {
            // The replica may answer at once, and a long search must not keep other tasks from running.
            tokio::task::yield_now().await;
        }
        let (reply, room) = backend.read_and_hold(query, self.kind, self.barrier).await?;
        self.barrier = Barrier::Passed;
        self.is_next_page_empty =
            matches!(&reply, Reply::Entries(entries) if is_last_page(entries, count));
        match reply {
            Reply::Entries(entries) | Reply::LongRange { entries, .. } => {
                Ok(Page { entries, trimmed_id: None, room })
            }
            Reply::Ids(ids) => Ok(Page { trimmed_id: ids.first().copied(), ..Page::default() }),
            Reply::Nil => Ok(Page::default()),
            _ => Err(CallFailure::unexpected_reply("a range")),
        }
    }

    /// The stream's last id; 0-0 if it doesn't exist.
    pub async fn last_id(&mut self, backend: &Backend) -> Result<EntryId, CallFailure> {
        let last_id = backend.last_id_with(&self.key, self.barrier).await?;
        self.barrier = Barrier::Passed;
        Ok(last_id)
    }

    /// Leaves out the entries that are appended from now on. Returns the greatest id that is left to read, or 0-0.
    pub async fn end_at_last(&mut self, backend: &Backend) -> Result<EntryId, CallFailure> {
        let last_id = self.last_id(backend).await?;
        self.left = self
            .left
            .map(|(start, end)| (start, end.min(last_id)))
            .filter(|(start, end)| start <= end);
        Ok(self.left.map_or(EntryId::MIN, |(_, end)| end))
    }

    /// For a cursor whose call has read the stream's last id.
    pub(crate) fn behind_barrier(self) -> Self {
        Self { barrier: Barrier::Passed, ..self }
    }

    /// Asks for a wake-up once there is more to read; `None` if no id is left.
    pub(crate) fn subscribe(&self, backend: &Backend) -> Option<Subscription> {
        let streams = vec![(self.key.clone(), After::Id(self.position()?.saturating_previous()))];
        Some(backend.subscribe(Wait::for_hint_or_removal(Query::Read {
            count: 1,
            limits: ReadLimits::default(),
            streams,
        })))
    }

    /// Waits until the next read is worth trying. Fails when the node stops, or cannot serve the stream.
    pub(crate) async fn wait(
        &mut self,
        backend: &Backend,
        mut subscription: Subscription,
    ) -> Result<(), CallFailure> {
        let wake = backend.wait(&mut subscription).await?;
        if wake != Some(Wake::Applied) {
            self.barrier = Barrier::Needed;
        }
        if let Some(Wake::Read(outcome)) = wake {
            backend.answer(backend.shard_of(Some(&self.key)), Effect::Read, outcome)?;
        }
        Ok(())
    }
}

/// Whether a page has entries, but so few and so small ones that no limit can have ended it.
fn is_last_page(entries: &[Entry], count: u64) -> bool {
    (1..count).contains(&(entries.len() as u64))
        && entries.iter().map(entry_bytes).sum::<usize>() < PAGE_BYTES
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

#[cfg(test)]
mod tests {
    use fake_shards::FakeShards;
    use streams::command::{Add, Command, Keep, References, Trim};

    use super::*;

    #[tokio::test]
    async fn a_reader_learns_once_of_the_trims_that_it_meets() {
        let shards = FakeShards::new(1, base::ManualClock::at(1000).into());
        let backend = Backend::of_fake(std::sync::Arc::new(shards));
        let read = async |cursor: &mut Cursor| {
            let page = cursor.read_page(&backend).await.unwrap();
            (page.entries.len(), page.trimmed_id.is_some())
        };
        let mut early = Cursor::after("s".into(), EntryId::MIN);
        let mut late = early.clone();
        assert_eq!(read(&mut early).await, (0, false));
        let trim = Trim {
            keep: Keep::Newest(1),
            approximate: false,
            limit: None,
            references: References::Keep,
        };
        let add = Add {
            key: "s".into(),
            fields: Texts::of(["f", "v"]),
            trim: Some(trim),
            ..Add::default()
        };
        for _ in 0..3 {
            backend.write(Command::Add(add.clone()), None).await.unwrap();
        }
        assert_eq!(read(&mut early).await, (1, true));
        assert_eq!(read(&mut late).await, (1, false));
        let mut backwards = Cursor::after("s".into(), EntryId::new(0, 1)).reversed(true);
        for expected in [(1, false), (0, true), (0, false)] {
            assert_eq!(read(&mut backwards).await, expected);
        }
    }
}
