//! The handle that shards and readers use. Cheap to clone and usable from any thread. Blocks on the
//! disk only to read old entries.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use base::planted::{Bug, is_planted};
use base::{Disk, ShardId};
use bytes::Bytes;

use crate::committer::{Committer, CommitterParts};
use crate::error::{OpenError, ReadError, WriteError};
use crate::format::{Kind, RECORD_HEADER_BYTES, RecordHead};
use crate::guard::Witness;
use crate::index::ShardLog;
use crate::limits::SEGMENT_BYTES_MIN;
use crate::options::Options;
use crate::queue::{Change, Submission};
use crate::read::Reading;
use crate::recovery::recover;
use crate::shared::{Hook, NO_PANIC, Shared};
use crate::types::{Done, LogId, LogState, Pin, Position, Record, Usage};

/// Opens the journal in `dir`, or creates it if the witness knows of none. Afterwards every
/// readable entry is durable.
///
/// # Errors
/// Damage, a newer format or an I/O error. Then nothing may be served from this journal. Its files
/// are unchanged, apart from an unnamed one.
pub fn open(
    disk: Arc<dyn Disk>,
    dir: &Path,
    options: Options,
    witness: &Witness,
) -> Result<(Journal, Committer), OpenError> {
    let segment_bytes = options.segment_bytes.max(SEGMENT_BYTES_MIN);
    let options = Options { segment_bytes, ..options };
    let recovered = recover(&*disk, dir, &options, witness)?;
    let synced = recovered.active.position();
    let (parts, replay, segments) = CommitterParts::split(recovered);
    let shared = Arc::new(Shared::new(options, replay.logs, segments, synced));
    shared.checkpoints.lock().expect(NO_PANIC).clone_from(&witness.checkpoints);
    let committer = Committer::new(Arc::clone(&shared), disk, dir.to_owned(), parts);
    Ok((Journal(Arc::new(Handle(shared))), committer))
}

/// The handle through which shards write and read the journal. [`Committer::run`] returns once the last
/// clone is dropped.
#[derive(Clone)]
pub struct Journal(Arc<Handle>);

struct Handle(Arc<Shared>);

impl Drop for Handle {
    fn drop(&mut self) {
        self.0.queue.close();
    }
}

/// The result of a submission, to be handled after the locks are released.
enum Submitted {
    /// The submission is queued, and the committer need not be woken.
    Queued,
    /// The submission is queued, and the committer must be woken.
    WakeCommitter,
    Failed(WriteError, Option<Done>),
    Rejected(Gap),
}

/// An append whose entries don't continue the log: a defect of the caller.
#[derive(Debug, thiserror::Error)]
#[error("shard {shard}: entry {first} after {last:?}")]
struct Gap {
    shard: ShardId,
    first: u64,
    last: Option<LogId>,
}

impl Journal {
    fn shared(&self) -> &Shared {
        &self.0.0
    }

    /// Changes a shard's log and queues the record of the change under one lock, so that log and
    /// journal agree on the order. Without `done` the committer isn't woken. If `change` refuses,
    /// which it must do before any modification, this panics after the locks are released: they
    /// stay usable for others.
    fn submit(
        &self,
        shard: ShardId,
        done: Option<Done>,
        change: impl FnOnce(&mut ShardLog, &mut Submission<'_>) -> Result<(), Gap>,
    ) {
        let shared = self.shared();
        let submitted = shared.with_log(shard, |mut log| {
            let mut submission = match shared.queue.begin() {
                Ok(submission) => submission,
                Err(failed) => return Submitted::Failed(failed, done),
            };
            if let Err(rejected) = change(&mut log, &mut submission) {
                return Submitted::Rejected(rejected);
            }
            let Some(done) = done else { return Submitted::Queued };
            let first = submission.finish(done);
            let share = shared.cache_share();
            log.shrink_recent(share, shared.written.load(Ordering::Acquire));
            if first { Submitted::WakeCommitter } else { Submitted::Queued }
        });
        match submitted {
            Submitted::Queued => {}
            Submitted::WakeCommitter => shared.call_waker(),
            Submitted::Failed(failed, Some(done)) => done(Err(failed)),
            Submitted::Failed(_, None) => {}
            Submitted::Rejected(rejected) => panic!("{rejected}"),
        }
    }

    /// The state of a shard's log.
    pub fn log_state(&self, shard: ShardId) -> LogState {
        self.shared().with_log(shard, |log| log.log_state())
    }

    /// The shards that the journal knows, sorted.
    pub fn shards(&self) -> Vec<ShardId> {
        self.shared().map_logs(|shard, _| shard)
    }

    /// Appends entries. They can be read at once; `done` is called when they are durable. Callbacks
    /// run in the order of the calls.
    ///
    /// # Panics
    /// If an entry's index doesn't follow the previous one; in an empty log it must be above the
    /// purged ones. Nothing is changed then.
    pub fn append<R>(&self, shard: ShardId, records: R, done: Done)
    where
        R: AsRef<[Record]> + IntoIterator<Item = Record>,
    {
        self.submit(shard, Some(done), |log, submission| {
            let all = records.as_ref();
            let first = all.first().map_or(0, |first| first.index);
            let whole = (first..).zip(all).all(|(index, record)| record.index == index);
            if !(whole && (all.is_empty() || log.accepts(first))) {
                return Err(Gap { shard, first, last: log.last() });
            }
            for record in records {
                let head = RecordHead {
                    shard,
                    kind: Kind::Entry,
                    entry_kind: record.kind,
                    term: record.term,
                    index: record.index,
                };
                let at = submission.add_record(head, &record.payload);
                log.push_recent(record, at);
            }
            Ok(())
        });
    }

    /// Saves a vote. `done` is called when it is durable.
    pub fn save_vote(&self, shard: ShardId, vote: Bytes, done: Done) {
        self.submit(shard, Some(done), |log, submission| {
            submission.add_record(marker(shard, Kind::Vote, LogId::default()), &vote);
            submission.change(shard, Change::Vote(vote.clone()));
            submission.require_witness();
            log.state.vote = Some(vote);
            Ok(())
        });
    }

    /// Saves the commit position. It becomes durable with the next sync that another call needs.
    pub fn save_committed(&self, shard: ShardId, committed: LogId) {
        self.submit(shard, None, |log, submission| {
            submission.add_record(marker(shard, Kind::Committed, committed), &[]);
            submission.change(shard, Change::Committed(committed));
            log.state.committed = Some(committed);
            Ok(())
        });
    }

    /// Removes the entries after `index`, or all entries if it is `None`. `done` is called when
    /// that is durable.
    pub fn truncate_after(&self, shard: ShardId, index: Option<u64>, done: Done) {
        let from = LogId { term: 0, index: index.map_or(0, |index| index.saturating_add(1)) };
        self.submit(shard, Some(done), |log, submission| {
            if !is_planted(Bug::TruncationForgotten) {
                submission.add_record(marker(shard, Kind::Truncate, from), &[]);
            }
            log.truncate(from.index);
            submission.set_end(shard, log.log_state().last);
            Ok(())
        });
    }

    /// Discards every entry, for example to install a snapshot of `position`: the log continues
    /// after it. `done` is called when that is durable. A crash applies all of it or nothing.
    pub fn begin_after(&self, shard: ShardId, position: LogId, done: Done) {
        self.submit(shard, Some(done), |log, submission| {
            submission.keep_together(2 * RECORD_HEADER_BYTES);
            let first = log.state.purged.map_or(0, |purged| purged.index.saturating_add(1));
            submission
                .add_record(marker(shard, Kind::Truncate, LogId { term: 0, index: first }), &[]);
            log.truncate(first);
            submission.add_record(marker(shard, Kind::Purge, position), &[]);
            submission.change(shard, Change::Purged(position));
            log.purge(position);
            submission.set_end(shard, log.log_state().last);
            Ok(())
        });
    }

    /// Removes the entries up to and including `upto`; does nothing if they were purged before.
    /// This becomes durable with the next sync that another call needs, or after a second. Segments
    /// that no shard needs are recycled when the next one begins, which happens at once if there
    /// are many.
    pub fn purge(&self, shard: ShardId, upto: LogId) {
        self.submit(shard, None, |log, submission| {
            if log.state.purged.is_some_and(|purged| purged.index >= upto.index) {
                return Ok(());
            }
            submission.add_record(marker(shard, Kind::Purge, upto), &[]);
            submission.change(shard, Change::Purged(upto));
            log.purge(upto);
            Ok(())
        });
    }

    /// Reads the present entries of `range` without a gap from its start, up to `bytes_max` of
    /// payload but at least one.
    ///
    /// # Errors
    /// Entries removed during the read, damage, or an I/O error.
    pub fn read(
        &self,
        shard: ShardId,
        range: Range<u64>,
        bytes_max: usize,
    ) -> Result<Vec<Record>, ReadError> {
        Reading::begin(self.shared(), shard, range, bytes_max).finish()
    }

    /// The first entry of each term present, then the last entry.
    pub fn term_starts(&self, shard: ShardId) -> Vec<LogId> {
        self.shared().with_log(shard, |log| log.term_starts())
    }

    /// The term of an entry, if it is present.
    pub fn term_of(&self, shard: ShardId, index: u64) -> Option<u64> {
        self.shared().with_log(shard, |log| {
            let (first, _) = log.first()?;
            (first..log.end()).contains(&index).then(|| log.term(index))
        })
    }

    /// Calls `done` when everything submitted before is durable.
    pub fn sync(&self, done: Done) {
        self.wait_for(done, |_| ());
    }

    /// Calls `done` when everything submitted before is durable and the witness records it,
    /// together with each shard's last checkpoint. A node calls this before it stops.
    pub fn sync_witness(&self, done: Done) {
        self.wait_for(done, |submission| submission.require_witness());
    }

    /// Continues in a new file, and *retires* the segments with everything submitted before. Until the process ends, such a
    /// segment is deleted as soon as no shard needs it, and never recycled. `done` is called when the new file is in use.
    pub fn retire_segments(&self, done: Done) {
        self.wait_for(done, |submission| submission.retire_segments());
    }

    /// Whether a retired segment is still on disk.
    pub fn has_retired_segments(&self) -> bool {
        self.shared().segments.read().expect(NO_PANIC).has_retired
    }

    fn wait_for(&self, done: Done, how: impl FnOnce(&mut Submission<'_>)) {
        let shared = self.shared();
        match shared.queue.begin() {
            Ok(mut submission) => {
                how(&mut submission);
                if submission.finish(done) {
                    shared.call_waker();
                }
            }
            Err(failed) => done(Err(failed)),
        }
    }

    /// The error of a failed write or sync. The journal then refuses all further writes.
    pub fn failure(&self) -> Option<WriteError> {
        self.shared().queue.failure()
    }

    /// Everything before this position is durable.
    pub fn synced_position(&self) -> Position {
        self.shared().synced()
    }

    /// A number that rises with each batch that is written; `None` while nothing waits for the disk.
    pub fn progress(&self) -> Option<u64> {
        let shared = self.shared();
        let has_work = shared.queue.is_awaited() || shared.in_flight.load(Ordering::Relaxed) > 0;
        has_work.then(|| shared.written.load(Ordering::Relaxed))
    }

    /// Whether an entry is durable. True for purged entries, false after the last one.
    pub fn is_synced(&self, shard: ShardId, index: u64) -> bool {
        let shared = self.shared();
        let synced = shared.synced();
        shared.with_log(shard, |log| {
            let Some((first, _)) = log.first() else { return true };
            if !(first..log.end()).contains(&index) {
                return index < first;
            }
            let segments = shared.segments.read().expect(NO_PANIC);
            // A batch is synced as a whole.
            segments
                .try_batch_position(log.entry(index).at().batch)
                .is_some_and(|position| position < synced)
        })
    }

    /// Notes a shard's last checkpoint for the witness file, the separate record of the journal's
    /// progress.
    pub fn note_checkpoint(&self, shard: ShardId, id: LogId) {
        self.shared().checkpoints.lock().expect(NO_PANIC).insert(shard, id);
    }

    /// Sets a hook that is called when a callback starts to wait for the committer;
    /// [`Committer::step`] must then be called. [`Committer::run`] needs no hook.
    pub fn set_waker(&self, hook: Hook) {
        *self.shared().on_work.write().expect(NO_PANIC) = Some(hook);
    }

    /// The journal's size, and the shards that keep old segments from being recycled.
    pub fn usage(&self) -> Usage {
        let shared = self.shared();
        let unsynced_bytes = shared.unsynced_bytes();
        let firsts = shared.map_logs(|shard, log| Some((shard, log.first()?.1.at().batch)));
        let segments = shared.segments.read().expect(NO_PANIC);
        let newest = segments.live.keys().next_back().copied().unwrap_or_default();
        let mut pins: Vec<Pin> = firsts
            .into_iter()
            .flatten()
            .map(|(shard, batch)| {
                let segment =
                    segments.try_batch_position(batch).map_or(newest, |position| position.segment);
                Pin { shard, segment, bytes: segments.bytes_from(segment) }
            })
            .collect();
        pins.sort_by_key(|pin| (pin.segment, pin.shard));
        Usage {
            bytes: segments.bytes_from(0) + segments.spare_bytes,
            segments: segments.live.len() as u64,
            unsynced_bytes,
            pins,
        }
    }

    /// A shard's first entry within the newest [`Options::kept_bytes`] of the journal, or `None` if
    /// it has no entry there. Followers that were away briefly need no earlier entries, so those
    /// may be purged.
    pub fn kept_from(&self, shard: ShardId) -> Option<u64> {
        let shared = self.shared();
        shared.with_log(shard, |log| {
            let (first, _) = log.first()?;
            let segments = shared.segments.read().expect(NO_PANIC);
            let kept = segments.newest_within(shared.options.kept_bytes);
            let in_kept = |index: u64| {
                let position = segments.try_batch_position(log.entry(index).at().batch);
                position.is_none_or(|position| position.segment >= kept)
            };
            let mut low = first;
            let mut high = log.end();
            while low < high {
                let middle = low + (high - low) / 2;
                if in_kept(middle) {
                    high = middle;
                } else {
                    low = middle + 1;
                }
            }
            (low < log.end()).then_some(low)
        })
    }
}

fn marker(shard: ShardId, kind: Kind, id: LogId) -> RecordHead {
    RecordHead { shard, kind, entry_kind: 0, term: id.term, index: id.index }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::queue::WriteQueue;

    /// The truncation and the purge of a reset must be in one batch, or a crash could apply only
    /// one.
    #[test]
    fn records_kept_together_are_in_one_batch() {
        let queue = WriteQueue::new(1000, 1);
        let head = |kind| RecordHead { shard: ShardId(0), kind, entry_kind: 0, term: 1, index: 1 };
        for length in 0..1200 {
            let mut submission = queue.begin().unwrap();
            submission.add_record(head(Kind::Entry), &vec![0; length]);
            submission.keep_together(2 * RECORD_HEADER_BYTES);
            let first = submission.add_record(head(Kind::Truncate), &[]);
            let second = submission.add_record(head(Kind::Purge), &[]);
            assert_eq!(first.batch, second.batch, "after {length} bytes");
            drop(submission);
            queue.take(&mut VecDeque::new(), None);
        }
    }
}
