//! The in-memory index of one shard's log: the position of each entry, the first entry of each
//! term, and the payloads of the newest entries. Performs no I/O.
//!
//! Invariants: `entries` covers the indexes `first..first + entries.len()`, in the order of their
//! positions in the journal; `recent` holds the newest payloads without a gap; every entry that
//! isn't in a segment yet is in `recent`.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::format::ShardState;
use crate::limits::COMMITTED_CACHE_BYTES;
use crate::queue::RecordPosition;
use crate::types::{LogId, LogState, Record};

/// Position, kind and length of an entry. 16 bytes, because a node keeps one for each journal
/// entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryInfo {
    /// The batch's number, with the entry's kind in the top byte.
    batch: u64,
    offset: u32,
    /// Bytes of the payload.
    pub(crate) length: u32,
}

const _: () = assert!(size_of::<EntryInfo>() == 16);

/// Bits of a batch's number: enough for a million batches a second for two thousand years.
const BATCH_BITS: u32 = 56;

impl EntryInfo {
    pub(crate) fn new(at: RecordPosition, length: usize, kind: u8) -> Self {
        let length = u32::try_from(length).expect("a record is far below 4 GiB");
        let batch = u64::from(kind) << BATCH_BITS | at.batch;
        Self { batch, offset: at.offset, length }
    }

    /// Position of the entry's record.
    pub(crate) fn at(self) -> RecordPosition {
        RecordPosition { batch: self.batch & ((1 << BATCH_BITS) - 1), offset: self.offset }
    }

    /// Raft's kind of the entry.
    pub(crate) fn kind(self) -> u8 {
        u8::try_from(self.batch >> BATCH_BITS).expect("eight bits are left")
    }
}

/// One shard's log.
#[derive(Debug, Default)]
pub(crate) struct ShardLog {
    pub(crate) state: ShardState,
    first: u64,
    entries: VecDeque<EntryInfo>,
    /// The first entry of each term present, oldest first.
    terms: VecDeque<LogId>,
    /// Payloads of the newest entries.
    recent: VecDeque<Bytes>,
    recent_bytes: usize,
    /// The batches that were not yet in a segment at the last `shrink_recent`, and all later ones, as (batch
    /// number, log index of its first entry). Their payloads must stay in `recent`.
    unwritten: VecDeque<(u64, u64)>,
}

impl ShardLog {
    /// The shard's state and the ends of its log.
    pub(crate) fn log_state(&self) -> LogState {
        LogState {
            vote: self.state.vote.clone(),
            committed: self.state.committed,
            purged: self.state.purged,
            last: self.last().or(self.state.purged),
            first_index: (!self.entries.is_empty()).then_some(self.first),
        }
    }

    /// The last entry.
    pub(crate) fn last(&self) -> Option<LogId> {
        let term = self.terms.back()?.term;
        Some(LogId { term, index: self.end() - 1 })
    }

    /// The index after the last entry.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// The first entry and its index.
    pub(crate) fn first(&self) -> Option<(u64, EntryInfo)> {
        self.entries.front().map(|entry| (self.first, *entry))
    }

    /// The first entry of each term, then the last entry.
    pub(crate) fn term_starts(&self) -> Vec<LogId> {
        let mut starts: Vec<LogId> = self.terms.iter().copied().collect();
        if let Some(last) = self.last()
            && starts.last() != Some(&last)
        {
            starts.push(last);
        }
        starts
    }

    /// The term of an entry, which must be present.
    pub(crate) fn term(&self, index: u64) -> u64 {
        let after = self.terms.partition_point(|start| start.index <= index);
        self.terms[after - 1].term
    }

    /// An entry, which must be present.
    pub(crate) fn entry(&self, index: u64) -> EntryInfo {
        let at = usize::try_from(index - self.first).expect("slots are in memory");
        self.entries[at]
    }

    /// The payload of an entry, if it is among the newest.
    pub(crate) fn recent(&self, index: u64) -> Option<&Bytes> {
        let from_end = usize::try_from(self.end().checked_sub(index)?).ok()?;
        self.recent.get(self.recent.len().checked_sub(from_end)?)
    }

    /// Whether an entry with this index may be appended. `u64::MAX` is never accepted, because the
    /// log's end, the index after the last entry, would overflow.
    pub(crate) fn accepts(&self, index: u64) -> bool {
        if index == u64::MAX {
            false
        } else if self.entries.is_empty() {
            self.state.purged.is_none_or(|purged| index > purged.index)
        } else {
            index == self.end()
        }
    }

    /// Adds an entry from a segment, without its payload. Its index must be acceptable.
    pub(crate) fn push(&mut self, id: LogId, entry: EntryInfo) {
        self.push_entry(id, entry);
        self.forget_recent(0);
    }

    fn push_entry(&mut self, id: LogId, entry: EntryInfo) {
        if self.entries.is_empty() {
            self.first = id.index;
        }
        if self.terms.back().is_none_or(|start| start.term != id.term) {
            self.terms.push_back(id);
        }
        self.entries.push_back(entry);
    }

    /// Adds an entry that was just submitted, with its payload.
    pub(crate) fn push_recent(&mut self, record: Record, at: RecordPosition) {
        let id = LogId { term: record.term, index: record.index };
        self.push_entry(id, EntryInfo::new(at, record.payload.len(), record.kind));
        self.recent_bytes += record.payload.len();
        self.recent.push_back(record.payload);
        if self.unwritten.back().is_none_or(|(batch, _)| *batch != at.batch) {
            self.unwritten.push_back((at.batch, id.index));
        }
    }

    /// Drops the oldest payloads until at most `bytes` are left, and committed ones until at most
    /// [`COMMITTED_CACHE_BYTES`] are. Drops none that isn't in a segment yet: those are in batches
    /// from `unwritten` on.
    pub(crate) fn shrink_recent(&mut self, bytes: usize, unwritten: u64) {
        while self.unwritten.front().is_some_and(|(batch, _)| *batch < unwritten) {
            self.unwritten.pop_front();
        }
        let written = self.unwritten.front().map_or(u64::MAX, |(_, first)| *first);
        let mut oldest = self.end() - self.recent.len() as u64;
        let committed = self.state.committed.map(|id| id.index);
        let bytes_max =
            |index| if Some(index) <= committed { bytes.min(COMMITTED_CACHE_BYTES) } else { bytes };
        while self.recent_bytes > bytes_max(oldest) && oldest < written {
            let payload = self.recent.pop_front().expect("its bytes are counted");
            self.recent_bytes -= payload.len();
            oldest += 1;
        }
    }

    fn forget_recent(&mut self, keep: usize) {
        while self.recent.len() > keep {
            let oldest = self.recent.pop_front().expect("it isn't empty");
            self.recent_bytes -= oldest.len();
        }
    }

    /// Removes the entries at `from` and above.
    pub(crate) fn truncate(&mut self, from: u64) {
        for (_, first) in &mut self.unwritten {
            *first = from.min(*first);
        }
        while !self.entries.is_empty() && self.end() > from {
            self.entries.pop_back();
            if let Some(payload) = self.recent.pop_back() {
                self.recent_bytes -= payload.len();
            }
        }
        while self.terms.back().is_some_and(|start| start.index >= from) {
            self.terms.pop_back();
        }
    }

    /// Removes the entries up to and including `upto`. Does nothing if they were purged before.
    pub(crate) fn purge(&mut self, upto: LogId) {
        if self.state.purged.is_some_and(|purged| purged.index >= upto.index) {
            return;
        }
        self.state.purged = Some(upto);
        while !self.entries.is_empty() && self.first <= upto.index {
            self.entries.pop_front();
            self.first += 1;
        }
        self.forget_recent(self.entries.len());
        if self.entries.is_empty() {
            self.terms.clear();
            return;
        }
        while self.terms.get(1).is_some_and(|next| next.index <= self.first) {
            self.terms.pop_front();
        }
        let oldest = self.terms.front_mut().expect("a slot has a term");
        oldest.index = oldest.index.max(self.first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_entries_leave_memory_early_but_only_once_they_are_written() {
        let mut log = ShardLog::default();
        let payload = Bytes::from(vec![0; COMMITTED_CACHE_BYTES / 2]);
        for index in 0..10 {
            let record = Record { term: 1, index, kind: 0, payload: payload.clone() };
            log.push_recent(record, RecordPosition { batch: index, offset: 0 });
        }
        let mut oldest_cached = |committed: Option<u64>, unwritten| {
            log.state.committed = committed.map(|index| LogId { term: 1, index });
            log.shrink_recent(usize::MAX, unwritten);
            (0..10).find(|index| log.recent(*index).is_some())
        };
        assert_eq!(oldest_cached(None, 2), Some(0));
        assert_eq!(oldest_cached(Some(4), 3), Some(3));
        assert_eq!(oldest_cached(Some(4), 10), Some(5));
        assert_eq!(oldest_cached(Some(9), 10), Some(8));
    }
}
