//! The queue between shards and committer: one lock and two buffers that take turns. Records are
//! encoded directly into the bytes that will be written. Performs no I/O.
//!
//! `shuttle_tests` compiles this file a second time, with shuttle's locks in `super::primitives`.

use std::collections::VecDeque;
use std::time::Duration;

use base::ShardId;
use bytes::Bytes;

use super::primitives::{Condvar, Mutex, MutexGuard};
use crate::error::WriteError;
use crate::format::{BATCH_HEADER_BYTES, Kind, RecordHead, put_record};
use crate::limits::END_SEARCH_MAX;
use crate::types::{Done, LogId};

/// A change of a shard's state, for the next segment's header.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Vote(Bytes),
    Committed(LogId),
    Purged(LogId),
}

/// Records that are written to disk as one batch.
#[derive(Default)]
pub(crate) struct Batch {
    /// Space for the batch's header, then records. Empty if there are no records.
    pub(crate) bytes: Vec<u8>,
    pub(crate) records: u32,
    /// Last entry of each shard, if its log has one. A shard may occur twice; the later item
    /// counts.
    pub(crate) ends: Vec<(ShardId, Option<LogId>)>,
    /// Index in `ends` where the next shard is expected.
    next_end: usize,
    pub(crate) changes: Vec<(ShardId, Change)>,
    /// Whether the witness file, the separate record of the journal's progress, must be written before
    /// this batch's callbacks run.
    pub(crate) needs_witness: bool,
    /// Whether all segments that exist once this batch is written are retired before its callbacks run.
    pub(crate) retires_segments: bool,
    pub(crate) callbacks: Vec<Done>,
}

impl Batch {
    fn is_empty(&self) -> bool {
        self.bytes.is_empty() && self.callbacks.is_empty()
    }

    /// Records a shard's last entry in `ends`. Shards often submit in turn, so the index `next_end` is tried
    /// first. Otherwise the last `END_SEARCH_MAX` items are searched, to avoid a duplicate item.
    fn set_end(&mut self, shard: ShardId, id: Option<LogId>) {
        let is = |at: &usize| self.ends.get(*at).is_some_and(|(known, _)| *known == shard);
        let end = self.ends.len();
        let searched = || (end.saturating_sub(END_SEARCH_MAX)..end).rev().find(is);
        // An item further back may be followed by a later one of the same shard.
        let near = |at: &usize| at + END_SEARCH_MAX >= end;
        let at = Some(self.next_end).filter(near).filter(is).or_else(searched).unwrap_or(end);
        match self.ends.get_mut(at) {
            Some((_, last)) => *last = id,
            None => self.ends.push((shard, id)),
        }
        self.next_end = if at + 1 < self.ends.len() { at + 1 } else { 0 };
    }

    /// Empties the batch for reuse, and frees a buffer that has grown far beyond the usual size.
    pub(crate) fn clear(&mut self, bytes_max: usize) {
        debug_assert!(self.callbacks.is_empty(), "every callback has run");
        self.bytes.clear();
        self.bytes.shrink_to(bytes_max.saturating_mul(2));
        self.records = 0;
        self.ends.clear();
        self.changes.clear();
        self.needs_witness = false;
        self.retires_segments = false;
    }
}

/// Position of a record: the number of its batch and its offset in the batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RecordPosition {
    pub(crate) batch: u64,
    pub(crate) offset: u32,
}

/// Why [`WriteQueue::wait`] returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wake {
    /// A callback waits for queued records.
    Work,
    /// The queue was closed.
    Closed,
    /// The timeout expired.
    Time,
}

struct State {
    /// Full batches, oldest first.
    sealed: VecDeque<Batch>,
    open: Batch,
    /// The number of `open`.
    number: u64,
    /// A callback waits for queued records.
    urgent: bool,
    /// The committer sleeps. Only then is waking it worth a system call.
    sleeps: bool,
    closed: bool,
    failed: Option<WriteError>,
    bytes: u64,
}

/// The queue between shards and committer.
pub(crate) struct WriteQueue {
    state: Mutex<State>,
    wake: Condvar,
    batch_bytes: usize,
}

impl WriteQueue {
    /// A batch is closed when it exceeds `batch_bytes`. The first one gets the number `first`.
    pub(crate) fn new(batch_bytes: usize, first: u64) -> Self {
        let state = State {
            sealed: VecDeque::new(),
            open: Batch::default(),
            number: first,
            urgent: false,
            sleeps: false,
            closed: false,
            failed: None,
            bytes: 0,
        };
        Self { state: Mutex::new(state), wake: Condvar::new(), batch_bytes }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread panics while it holds the queue's lock")
    }

    /// Starts a submission. Others block until the [`Submission`] is finished or dropped.
    pub(crate) fn begin(&self) -> Result<Submission<'_>, WriteError> {
        let state = self.state();
        match &state.failed {
            Some(failed) => Err(failed.clone()),
            None => Ok(Submission { queue: self, state }),
        }
    }

    /// Takes all queued batches, in order, and leaves `spare` for reuse. Returns the number of the
    /// first batch taken.
    pub(crate) fn take(&self, taken: &mut VecDeque<Batch>, spare: Option<Batch>) -> u64 {
        let mut state = self.state();
        let first = state.number - state.sealed.len() as u64;
        std::mem::swap(taken, &mut state.sealed);
        if !state.open.is_empty() {
            let open = std::mem::replace(&mut state.open, spare.unwrap_or_default());
            taken.push_back(open);
            state.number += 1;
        }
        state.urgent = false;
        state.bytes = 0;
        first
    }

    /// Hands a written batch's buffer back to the queue before the batch's callbacks run: the records
    /// that they submit then go to memory that is still in the processor's caches. Returns a spare
    /// buffer for the next call of `take`.
    pub(crate) fn recycle(&self, batch: Batch) -> Batch {
        let mut state = self.state();
        if state.open.is_empty() { std::mem::replace(&mut state.open, batch) } else { batch }
    }

    /// Blocks until a callback waits for queued records, at most for `timeout`.
    pub(crate) fn wait(&self, timeout: Duration) -> Wake {
        let mut state = self.state();
        loop {
            if state.urgent {
                return Wake::Work;
            }
            if state.closed {
                return Wake::Closed;
            }
            state.sleeps = true;
            let (next, waited) = self
                .wake
                .wait_timeout(state, timeout)
                .expect("no thread panics while it holds the queue's lock");
            state = next;
            state.sleeps = false;
            if waited.timed_out() && !state.urgent && !state.closed {
                return Wake::Time;
            }
        }
    }

    /// Closes the queue: nothing more will be submitted.
    pub(crate) fn close(&self) {
        self.state().closed = true;
        self.wake.notify_all();
    }

    /// Refuses all later submissions. Returns the callbacks that must receive the error.
    pub(crate) fn fail(&self, failed: &WriteError) -> Vec<Done> {
        let mut state = self.state();
        state.failed = Some(failed.clone());
        let mut callbacks: Vec<Done> =
            state.sealed.drain(..).flat_map(|batch| batch.callbacks).collect();
        callbacks.append(&mut state.open.callbacks);
        state.open = Batch::default();
        state.urgent = false;
        drop(state);
        self.wake.notify_all();
        callbacks
    }

    /// Why all submissions are refused; `None` if they aren't.
    pub(crate) fn failure(&self) -> Option<WriteError> {
        self.state().failed.clone()
    }

    /// Whether a callback waits for queued records.
    pub(crate) fn is_awaited(&self) -> bool {
        self.state().urgent
    }

    /// Bytes queued.
    pub(crate) fn bytes(&self) -> u64 {
        self.state().bytes
    }
}

/// Exclusive access to the queue, until it is finished or dropped.
pub(crate) struct Submission<'a> {
    queue: &'a WriteQueue,
    state: MutexGuard<'a, State>,
}

impl Submission<'_> {
    /// Keeps the next `bytes` bytes of records in one batch, so that all of them become durable or
    /// none.
    pub(crate) fn keep_together(&mut self, bytes: usize) {
        let state = &mut *self.state;
        let fill = state.open.bytes.len();
        if fill > BATCH_HEADER_BYTES && fill + bytes > self.queue.batch_bytes {
            state.sealed.push_back(std::mem::take(&mut state.open));
            state.number += 1;
        }
    }

    /// Adds a record and returns its position.
    pub(crate) fn add_record(&mut self, head: RecordHead, payload: &[u8]) -> RecordPosition {
        self.keep_together(payload.len());
        let state = &mut *self.state;
        let open = &mut state.open;
        if open.bytes.is_empty() {
            open.bytes.resize(BATCH_HEADER_BYTES, 0);
        }
        let before = open.bytes.len();
        let offset = put_record(&mut open.bytes, head, payload);
        state.bytes += (open.bytes.len() - before) as u64;
        open.records += 1;
        if head.kind == Kind::Entry {
            open.set_end(head.shard, Some(LogId { term: head.term, index: head.index }));
        }
        let offset = u32::try_from(offset).expect("a batch is far below 4 GiB");
        RecordPosition { batch: state.number, offset }
    }

    /// Records a shard's last entry after a truncation.
    pub(crate) fn set_end(&mut self, shard: ShardId, id: Option<LogId>) {
        self.state.open.set_end(shard, id);
    }

    /// Records a change for the next segment's header, to be applied once the batch is written.
    pub(crate) fn change(&mut self, shard: ShardId, change: Change) {
        self.state.open.changes.push((shard, change));
    }

    /// Requires the witness file, the separate record of the journal's progress, to be written before
    /// the callbacks of this submission run.
    pub(crate) fn require_witness(&mut self) {
        self.state.open.needs_witness = true;
    }

    pub(crate) fn retire_segments(&mut self) {
        self.state.open.retires_segments = true;
    }

    /// Ends the submission. `done` is called when everything submitted so far is durable. True if
    /// the committer may have to be woken.
    pub(crate) fn finish(mut self, done: Done) -> bool {
        self.state.open.callbacks.push(done);
        let first = !self.state.urgent;
        self.state.urgent = true;
        let queue = self.queue;
        let sleeps = self.state.sleeps;
        drop(self.state);
        if first && sleeps {
            queue.wake.notify_one();
        }
        first
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use base::{Entropy, SeededEntropy};

    use super::*;

    /// With 17 groups a later item could precede an earlier one of the same shard.
    #[test]
    fn a_batch_knows_each_shards_last_entry_for_any_number_of_shards() {
        for seed in 0..200 {
            let entropy = SeededEntropy::new(seed);
            let mut batch = Batch::default();
            let shards = 1 + entropy.below(40);
            let mut ends = BTreeMap::new();
            for index in 0..300 {
                let in_turn = entropy.below(3) > 0;
                let shard = if in_turn { index % shards } else { entropy.below(shards) };
                let shard = ShardId(shard as u16);
                let id = Some(LogId { term: 1, index });
                batch.set_end(shard, id);
                ends.insert(shard, id);
            }
            let found: BTreeMap<ShardId, Option<LogId>> = batch.ends.into_iter().collect();
            assert_eq!(found, ends, "seed {seed}, {shards} shards");
        }
    }
}
