//! Reads a whole journal and checks it. Writes nothing.
//!
//! Invalid bytes below the highest position known to be synced are damage. Above it they are the
//! torn end of the last write, which was never acknowledged.

use std::path::Path;

use base::Disk;
use base::planted::{Bug, is_planted};

use crate::error::{Damage, OpenError};
use crate::format::{Seed, SegmentHead};
use crate::guard::Witness;
use crate::replay::Replay;
use crate::scan::{SegmentFiles, batch_at, highest_synced, last_whole, numbers, open_error};
use crate::types::Position;

/// What reading and checking a whole journal has found.
pub(crate) struct Survey {
    /// The shards' logs, replayed up to the position `synced`.
    pub(crate) replay: Replay,
    /// Headers of the segments in use, oldest first.
    pub(crate) heads: Vec<SegmentHead>,
    /// The position up to which the journal is known to be synced. It lies in the newest segment.
    pub(crate) synced: Position,
    /// Valid batches after `synced`, which may never have been synced.
    pub(crate) tail: Vec<TailBatch>,
    /// End of the valid batches in the newest segment.
    pub(crate) end: Position,
    /// Numbers of the segment files that aren't needed.
    pub(crate) spares: Vec<u64>,
}

/// A batch after the synced position.
pub(crate) struct TailBatch {
    pub(crate) at: Position,
    pub(crate) records: u32,
    pub(crate) body: Vec<u8>,
}

/// Reads and checks the whole journal in `dir`; `None` if there is no journal and the witness file
/// expects none.
pub(crate) fn survey(
    disk: &dyn Disk,
    dir: &Path,
    witness: &Witness,
) -> Result<Option<Survey>, OpenError> {
    let numbers = numbers(disk, dir)?;
    let Some(&newest) = numbers.last() else {
        return match witness.synced {
            None => Ok(None),
            Some(synced) => Err(Damage::new(dir, 0, short("it is empty", synced)).into()),
        };
    };
    let files = SegmentFiles::new(disk, dir);
    Surveyor { files, witness, replay: Replay::default() }.run(newest, &numbers).map(Some)
}

fn short(what: &str, synced: Position) -> String {
    format!(
        "{what}, but the witness says that segment {} was synced up to byte {}",
        synced.segment, synced.offset
    )
}

struct Surveyor<'a> {
    files: SegmentFiles<'a>,
    witness: &'a Witness,
    replay: Replay,
}

impl Surveyor<'_> {
    fn run(mut self, newest: u64, numbers: &[u64]) -> Result<Survey, OpenError> {
        if let Some(synced) = self.witness.synced
            && synced.segment > newest
        {
            let path = self.files.path(newest);
            return Err(Damage::new(&path, 0, short("it is the newest", synced)).into());
        }
        let (oldest, spares) = self.extent(newest, numbers)?;
        let mut heads: Vec<SegmentHead> = Vec::new();
        let mut starts = Vec::new();
        for number in oldest..=newest {
            let (head, start) = self.files.head(number)?;
            heads.push(head);
            starts.push(start);
        }
        self.replay.begin(&heads[0].shards);
        for (head, (start, next)) in heads.iter().zip(starts.iter().zip(&heads[1..])) {
            self.closed_segment(head, *start, next.previous_end)?;
        }
        let last = heads.last().expect("at least the newest");
        let start = *starts.last().expect("one for each head");
        let (synced, end, tail) = self.newest_segment(last, start)?;
        Ok(Survey { replay: self.replay, heads, synced, tail, end, spares })
    }

    /// The oldest segment in use, and the files that aren't in use. Fails if a segment in between
    /// is missing.
    fn extent(&mut self, newest: u64, numbers: &[u64]) -> Result<(u64, Vec<u64>), OpenError> {
        let (head, _) = self.files.head(newest)?;
        let (spares, used) = numbers.split_at(numbers.partition_point(|n| *n < head.oldest));
        for number in head.oldest..=newest {
            if used.binary_search(&number).is_err() {
                return Err(
                    Damage::new(&self.files.path(number), 0, "the segment is missing").into()
                );
            }
        }
        Ok((head.oldest, spares.to_vec()))
    }

    /// Replays a segment that has a successor: all of it was synced before the successor began.
    fn closed_segment(
        &mut self,
        head: &SegmentHead,
        start: u64,
        end: u64,
    ) -> Result<(), OpenError> {
        self.files.read(head.number, u64::MAX)?;
        let seed = Seed::new(head.number, head.salt);
        let mut offset = start;
        while offset < end {
            let batch = batch_at(&self.files.bytes, seed, offset);
            let Some((batch, body, next)) = batch.filter(|(_, _, next)| *next <= end) else {
                let what = format!("no valid batch, though everything below {end} was synced");
                return Err(Damage::new(&self.files.path(head.number), offset, what).into());
            };
            let at = Position { segment: head.number, offset };
            self.replay.check_votes(self.witness, at, &self.files.path(head.number))?;
            let replayed = self.replay.batch(at, body, batch.records);
            replayed.map_err(|error| open_error(&self.files.path(head.number), offset, error))?;
            offset = next;
        }
        let at = Position { segment: head.number, offset: end };
        Ok(self.replay.check_votes(self.witness, at, &self.files.path(head.number))?)
    }

    /// Replays the newest segment up to the synced position and collects the valid batches after
    /// it.
    fn newest_segment(
        &mut self,
        head: &SegmentHead,
        start: u64,
    ) -> Result<(Position, Position, Vec<TailBatch>), OpenError> {
        self.files.read(head.number, u64::MAX)?;
        let path = self.files.path(head.number);
        let seed = Seed::new(head.number, head.salt);
        let position = |offset| Position { segment: head.number, offset };
        let end = last_whole(&self.files.bytes, seed, start);
        let mut synced = highest_synced(&self.files.bytes, seed, start).max(position(start));
        synced = synced.max(self.witness.synced.unwrap_or_default());
        if synced > position(end) {
            let what =
                format!("no valid batch, though everything below {} was synced", synced.offset);
            return Err(Damage::new(&path, end, what).into());
        }
        if is_planted(Bug::UnsyncedBelieved) {
            synced = position(end);
        }
        let mut tail = Vec::new();
        let mut offset = start;
        while let Some((batch, body, next)) = batch_at(&self.files.bytes, seed, offset) {
            if offset < synced.offset {
                self.replay.check_votes(self.witness, position(offset), &path)?;
                let replayed = self.replay.batch(position(offset), body, batch.records);
                replayed.map_err(|error| open_error(&path, offset, error))?;
            } else {
                let at = position(offset);
                tail.push(TailBatch { at, records: batch.records, body: body.to_vec() });
            }
            offset = next;
        }
        self.replay.check_votes(self.witness, synced, &path)?;
        Ok((synced, position(end), tail))
    }
}
