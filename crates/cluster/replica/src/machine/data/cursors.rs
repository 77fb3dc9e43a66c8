//! Tracks the consumer groups, trims and replays that move through the stored part of a shard's streams,
//! and decides when and how far to read ahead for them. Each such *cursor* has a window of values in the
//! cache, which is renewed when the cursor has passed half of it. Nothing here reads the store, and no
//! reply depends on read-ahead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use streams::command::{Add, Command, DeliveryCommand, GroupCommand, Step, StreamCommand};
use streams::id::StreamNumber;
use streams::query::{After, Query};
use streams::reply::{Entry, Reply};
use streams::{FetchForecast, Need, Released, State, Stretch};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::reader::{BlockReader, PagesInMemory};
use crate::cache::WindowNumber;

/// The most cursors of a shard. Beyond that, the one that was renewed longest ago is dropped.
const CURSORS_MAX: usize = 1024;

/// The bounds of a read-ahead window's size. The minimum is for a new or slow cursor, the maximum for the
/// fastest cursors.
const WINDOW_BYTES_MIN: u64 = 256 << 10;
const WINDOW_BYTES_MAX: u64 = 16 << 20;

/// A read-ahead window is sized for this many reads as large as the cursor's last read. It is renewed when half
/// of it remains.
const WINDOW_READS: u64 = 8;

/// A read-ahead window doubles in size if its cursor has passed half of it within this time. A slow disk may
/// need this long to read the next half.
const FAST: Duration = Duration::from_millis(100);

/// The cursors that were renewed within this time share the memory for windows.
const ACTIVE: Duration = Duration::from_secs(10);

/// The number of blocks at the head of a trimmed stream whose pages are read ahead. It is twice the number that
/// one retention step removes.
const HEAD_BLOCKS: usize = 2048;

/// The ends of this many ranges are remembered, to recognise a range that continues one.
const RANGE_ENDS_MAX: usize = 64;

/// The most evicted streams with consumer groups that are loaded in advance after a state is loaded. A stream
/// must be loaded to tell whether its groups lag. Streams smaller than `WINDOW_BYTES_MIN` are skipped.
const LOADED_AHEAD_MAX: usize = 64;

/// Identifies a read-ahead cursor: its stream, and the group, trim or replay that moves it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CursorName {
    stream: StreamNumber,
    mover: Mover,
}

/// What moves a cursor.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mover {
    Group(Bytes),
    /// Any trim. It needs the page in which it ends.
    Trim,
    /// A trim of single entries. It needs the block in which it ends.
    ExactTrim,
    /// Queries that each continue where the last one has ended, with the number of their
    /// [`RangeEnd`].
    Replay(u64),
}

/// A cursor's window.
struct Cursor {
    window: WindowNumber,
    from: EntryId,
    stretch: Stretch,
    bytes: u64,
    renewed_at: Instant,
}

/// The position at which a range query stopped, with more entries left in the store. A query that starts there
/// is recognised as a sequential read.
struct RangeEnd {
    stream: StreamNumber,
    next: EntryId,
    number: u64,
}

/// A cursor's next read-ahead window: the entry id at which it begins, and its size in bytes.
#[derive(Clone, Debug)]
pub(crate) struct Renewal {
    name: CursorName,
    from: EntryId,
    bytes: u64,
}

/// The cursors of one shard.
#[derive(Default)]
pub(super) struct Cursors {
    cursors: BTreeMap<CursorName, Cursor>,
    /// The cursors that the current log entry has moved, as (stream key, mover, size of the replies in bytes).
    moved: Vec<(Bytes, Mover, u64)>,
    /// The cursors that need a new window, with the bytes of their last read.
    due: BTreeMap<CursorName, u64>,
    /// The keys of evicted streams that may have lagging groups.
    to_load: Vec<Bytes>,
    /// The newest first.
    range_ends: VecDeque<RangeEnd>,
    range_ends_count: u64,
    /// Notified when a cursor becomes due.
    pub(super) wake: Arc<Notify>,
}

impl Cursors {
    /// Records which read-ahead cursors a command of the current log entry moves. `bytes` is the size of
    /// the command's reply.
    pub(super) fn note_command(&mut self, command: &Command, bytes: u64) {
        match command {
            Command::Delivery(DeliveryCommand::Read(read)) => {
                let each = bytes / read.streams.len().max(1) as u64;
                for (key, _) in &read.streams {
                    self.note_moved(key, Mover::Group(read.group.clone()), each);
                }
            }
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => {
                self.note_moved(&fetch.key, Mover::Group(fetch.group.clone()), bytes);
            }
            Command::Group(
                GroupCommand::Create { key, group, .. }
                | GroupCommand::Ensure { key, group, .. }
                | GroupCommand::SetId { key, group, .. }
                | GroupCommand::Destroy { key, group },
            ) => {
                self.note_moved(key, Mover::Group(group.clone()), 0);
            }
            Command::Add(Add { key, trim: Some(trim), .. })
            | Command::Stream(StreamCommand::Trim { key, trim }) => {
                self.note_trimmed(key, !trim.approximate)
            }
            Command::AddEach(appends) => {
                appends
                    .trims()
                    .for_each(|(_, key, trim)| self.note_trimmed(key, !trim.approximate));
            }
            Command::Stream(StreamCommand::Retain { key, retention, .. }) => {
                self.note_trimmed(key, retention.age_ms.is_some());
            }
            Command::Transaction(transaction) => {
                for step in &transaction.steps {
                    if let Step::Command(command) = step {
                        self.note_command(command, bytes);
                    }
                }
            }
            _ => {}
        }
    }

    fn note_trimmed(&mut self, key: &Bytes, is_exact: bool) {
        self.note_moved(key, if is_exact { Mover::ExactTrim } else { Mover::Trim }, 0);
    }

    fn note_moved(&mut self, key: &Bytes, mover: Mover, bytes: u64) {
        match self.moved.last_mut() {
            Some((last_key, last_mover, sum)) if last_key == key && *last_mover == mover => {
                *sum += bytes;
            }
            Some(_) | None => self.moved.push((key.clone(), mover, bytes)),
        }
    }

    /// After a log entry is applied, checks whether the read-ahead cursors that it moved need new
    /// windows.
    pub(super) fn applied(&mut self, state: &State, reader: &BlockReader) {
        let mut moved = std::mem::take(&mut self.moved);
        for (key, mover, bytes) in moved.drain(..) {
            let Some(stream) = state.loaded_number(&key) else { continue };
            if mover == Mover::ExactTrim {
                self.check(state, reader, &CursorName { stream, mover: Mover::Trim }, 0);
            }
            self.check(state, reader, &CursorName { stream, mover }, bytes);
        }
        self.moved = moved;
    }

    /// Inspects an answered query, to detect a client that reads a stream sequentially and to read ahead
    /// for that client.
    pub(super) fn answered(
        &mut self,
        state: &State,
        reader: &BlockReader,
        query: &Query,
        reply: &Reply<Entry>,
    ) {
        let (key, start, entries) = match (query, reply) {
            (Query::Range { key, start, end, reverse: false, .. }, Reply::Entries(entries))
                if entries.last().is_some_and(|last| last.id < *end) =>
            {
                (key, Some(*start), entries)
            }
            (Query::RangeRest(rest), Reply::Entries(entries)) if !rest.reverse => {
                (&rest.key, Some(rest.start), entries)
            }
            (Query::Read { streams, .. }, Reply::Streams(found)) => {
                let ([(key, After::Id(after))], [(_, entries)]) = (&streams[..], &found[..]) else {
                    return;
                };
                (key, after.next(), entries)
            }
            _ => return,
        };
        let next = entries.last().and_then(|last| last.id.next());
        let Some((stream, next)) = state.loaded_number(key).zip(next) else { return };
        let is_continued = |end: &RangeEnd| Some(end.next) == start && end.stream == stream;
        let continued = self.range_ends.iter().position(is_continued);
        match continued.and_then(|at| self.range_ends.remove(at)) {
            Some(end) => {
                let name = end.name();
                self.range_ends.push_front(RangeEnd { next, ..end });
                self.check(state, reader, &name, reply.approximate_bytes() as u64);
            }
            None if state.is_stored_from(stream, next) => self.add_range_end(reader, stream, next),
            None => {}
        }
    }

    fn add_range_end(&mut self, reader: &BlockReader, stream: StreamNumber, next: EntryId) {
        self.range_ends_count += 1;
        self.range_ends.push_front(RangeEnd { stream, next, number: self.range_ends_count });
        if self.range_ends.len() > RANGE_ENDS_MAX
            && let Some(oldest) = self.range_ends.pop_back()
        {
            self.close(reader, &oldest.name());
        }
    }

    /// After a checkpoint, requests new read-ahead windows for the cursors that need the blocks which
    /// the checkpoint released from the state. Those blocks are still in the cache.
    pub(super) fn switched(&mut self, state: &State, released: &Released) {
        for (stream, group) in state.groups_within(released) {
            self.make_due(&CursorName { stream, mover: Mover::Group(group) }, 0);
        }
        let streams: BTreeSet<_> = released.blocks.iter().map(|(key, _)| key.stream).collect();
        let short = self.cursors.iter().filter(|(_, cursor)| cursor.stretch.is_short);
        let grown = short.filter(|(name, _)| streams.contains(&name.stream));
        let grown: Vec<CursorName> = grown.map(|(name, _)| name.clone()).collect();
        grown.iter().for_each(|name| self.make_due(name, 0));
    }

    /// Drops all read-ahead cursors after a new state was loaded, and requests windows for that state's
    /// lagging consumer groups.
    pub(super) fn loaded(&mut self, state: &State, reader: &BlockReader) {
        for cursor in std::mem::take(&mut self.cursors).into_values() {
            reader.cache.close_window(cursor.window);
        }
        self.due.clear();
        for (stream, group) in state.lagging_groups().take(CURSORS_MAX) {
            self.make_due(&CursorName { stream, mover: Mover::Group(group.clone()) }, 0);
        }
        self.to_load = state.evicted_with_groups(WINDOW_BYTES_MIN).take(LOADED_AHEAD_MAX).collect();
        self.wake.notify_one();
    }

    pub(super) fn take_streams_to_load(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.to_load)
    }

    /// Requests read-ahead windows for the lagging consumer groups of a stream that was just loaded.
    pub(super) fn stream_loaded(&mut self, state: &State, key: &[u8]) {
        let Some(stream) = state.loaded_number(key) else { return };
        for group in state.lagging_groups_of(stream) {
            self.make_due(&CursorName { stream, mover: Mover::Group(group.clone()) }, 0);
        }
    }

    /// The id that a cursor needs next; `None` if it needs nothing of the store.
    fn position(&self, state: &State, name: &CursorName) -> Option<EntryId> {
        let stream = name.stream;
        match &name.mover {
            Mover::Group(group) => state.stored_position(stream, group),
            Mover::Trim if !state.has_folded_pages(stream) => None,
            Mover::Trim | Mover::ExactTrim => state.stored_head(stream),
            Mover::Replay(number) => {
                let end = self.range_ends.iter().find(|end| end.number == *number)?;
                state.is_stored_from(stream, end.next).then_some(end.next)
            }
        }
    }

    fn check(&mut self, state: &State, reader: &BlockReader, name: &CursorName, bytes: u64) {
        let Some(position) = self.position(state, name) else { return self.close(reader, name) };
        if !self.cursors.get(name).is_some_and(|cursor| cursor.is_in_first_half(position)) {
            self.make_due(name, bytes);
        }
    }

    fn make_due(&mut self, name: &CursorName, bytes: u64) {
        if let Some(known) = self.due.get_mut(name) {
            *known = bytes.max(*known);
        } else if self.due.len() < CURSORS_MAX {
            self.due.insert(name.to_detached(), bytes);
            self.wake.notify_one();
        }
    }

    fn close(&mut self, reader: &BlockReader, name: &CursorName) {
        if let Some(cursor) = self.cursors.remove(name) {
            reader.cache.close_window(cursor.window);
        }
    }

    /// Takes the cursors that need a new read-ahead window, each with the size in bytes of its last
    /// read.
    pub(super) fn take_due(&mut self) -> BTreeMap<CursorName, u64> {
        std::mem::take(&mut self.due)
    }

    /// Chooses the start and the size of a cursor's next read-ahead window; `None` if the cursor no
    /// longer needs a new window.
    pub(super) fn begin_renewal(
        &mut self,
        state: &State,
        reader: &BlockReader,
        name: CursorName,
        read_bytes: u64,
    ) -> Option<Renewal> {
        let Some(from) = self.position(state, &name) else {
            self.close(reader, &name);
            return None;
        };
        let cursor = self.cursors.get(&name);
        if cursor.is_some_and(|it| it.is_in_first_half(from) && !it.stretch.is_short) {
            return None;
        }
        let by_speed = cursor.map_or(0, |cursor| cursor.next_bytes(from));
        let wanted = by_speed.max(read_bytes.saturating_mul(WINDOW_READS));
        let bytes = wanted.clamp(WINDOW_BYTES_MIN, WINDOW_BYTES_MAX).min(self.share(reader, &name));
        Some(Renewal { name, from, bytes })
    }

    /// The most bytes for the window of one cursor. Half of the memory stays for idle cursors and
    /// for other shards.
    fn share(&self, reader: &BlockReader, of: &CursorName) -> u64 {
        let now = Instant::now();
        let others = self.cursors.iter().filter(|(name, _)| *name != of);
        let active = others.filter(|(_, cursor)| now - cursor.renewed_at < ACTIVE).count();
        (reader.cache.windows_bytes_max() / 2 / (active + 1)) as u64
    }

    /// Replaces a cursor's read-ahead window by the one that `renewal` describes. The new window gets
    /// only the values that are in memory now.
    pub(super) fn end_renewal(&mut self, state: &State, reader: &BlockReader, renewal: Renewal) {
        let Some((stretch, needs)) = renewal.forecast(state, reader) else {
            return self.close(reader, &renewal.name);
        };
        let Renewal { name, from, bytes } = renewal;
        let in_memory = |(need, _): (Need, u64)| {
            let value = reader.peek(need)?;
            let bytes = value.bytes();
            Some((need, value, bytes))
        };
        let values = needs.into_iter().filter_map(in_memory).collect();
        let replaced = self.cursors.get(&name).map(|cursor| cursor.window);
        let window = reader.cache.open_window(reader.source.shard, values, replaced);
        let renewed_at = Instant::now();
        self.cursors.insert(name, Cursor { window, from, stretch, bytes, renewed_at });
        if self.cursors.len() > CURSORS_MAX
            && let Some((oldest, _)) = self.cursors.iter().min_by_key(|(_, cursor)| cursor.window)
        {
            self.close(reader, &oldest.clone());
        }
    }
}

impl CursorName {
    /// A copy that doesn't keep the log entry in memory from which a group's name was sliced.
    fn to_detached(&self) -> Self {
        let mover = match &self.mover {
            Mover::Group(group) => Mover::Group(Bytes::copy_from_slice(group)),
            other @ (Mover::Trim | Mover::ExactTrim | Mover::Replay(_)) => other.clone(),
        };
        Self { stream: self.stream, mover }
    }
}

impl RangeEnd {
    fn name(&self) -> CursorName {
        CursorName { stream: self.stream, mover: Mover::Replay(self.number) }
    }
}

impl Cursor {
    fn is_in_first_half(&self, position: EntryId) -> bool {
        (self.from..self.stretch.middle).contains(&position)
    }

    /// The size of the next read-ahead window, chosen from the cursor's speed. Returns 0 if `position` is
    /// outside the current window.
    fn next_bytes(&self, position: EntryId) -> u64 {
        let has_advanced = (self.stretch.middle..=self.stretch.last).contains(&position);
        if self.is_in_first_half(position) {
            self.bytes
        } else if !has_advanced {
            0
        } else if self.renewed_at.elapsed() < FAST {
            self.bytes * 2
        } else {
            self.bytes / 2
        }
    }
}

impl Renewal {
    /// Returns the range of the stream that this read-ahead window covers, and the stored values that
    /// the window needs, as far as the pages in memory reveal them. `None` if the stream is gone.
    pub(super) fn forecast(
        &self,
        state: &State,
        reader: &BlockReader,
    ) -> Option<(Stretch, Vec<(Need, u64)>)> {
        let pages = PagesInMemory(reader);
        let mut forecast = FetchForecast::new(&pages);
        let stream = self.name.stream;
        let stretch = match self.name.mover {
            Mover::Trim => forecast.add_head_pages(state, stream, HEAD_BLOCKS),
            Mover::Group(_) | Mover::ExactTrim | Mover::Replay(_) => {
                forecast.add_blocks_from(state, stream, self.from, self.bytes)
            }
        };
        Some((stretch?, forecast.needs))
    }
}
