//! Collects the intact records of a damaged journal, including those after the damage. Writes
//! nothing.
//!
//! Raft guarantees that two logs with the same entry have the same entries before it. So each entry
//! is kept with the term of the one before it, if both were adjacent in some journal. After a gap
//! that term is unknown.

use std::collections::BTreeMap;
use std::path::Path;

use base::{Disk, ShardId};
use bytes::Bytes;

use crate::error::{Damage, OpenError};
use crate::format::{
    BATCH_HEADER_BYTES, FormatError, Kind, RECORD_HEADER_BYTES, RecordHead, Seed, SegmentHead,
    record_sum, records,
};
use crate::guard::Witness;
use crate::scan::{SegmentFiles, batch_at, highest_synced, next_whole, numbers, open_error};
use crate::types::{LogId, Position};

/// An intact entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    /// The term of the entry before it, if known.
    pub(super) previous_term: Option<u64>,
    /// Position of its record.
    pub(super) at: Position,
    /// Length of its record.
    pub(super) length: usize,
    /// Checksum of its record: the same on every node.
    pub(super) sum: u32,
}

/// The intact part of a shard's log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ShardRemains {
    pub(super) entries: BTreeMap<LogId, Entry>,
    pub(super) vote: Option<Bytes>,
    pub(super) purged: Option<LogId>,
    /// The last entry, if known.
    pub(super) end: Option<LogId>,
}

impl ShardRemains {
    fn entry(&mut self, id: LogId, entry: Entry) {
        let follows = |end: &LogId| end.index.checked_add(1) == Some(id.index);
        let previous_term = self.end.filter(follows).map(|end| end.term);
        let entry = self.entries.entry(id).or_insert(entry);
        entry.previous_term = entry.previous_term.or(previous_term);
        self.end = Some(id);
    }

    /// Removes the entries at `from` and above from the log. They stay in `entries`.
    fn truncate(&mut self, from: u64) {
        while let Some(end) = self.end.filter(|end| end.index >= from) {
            let previous_term = self.entries.get(&end).and_then(|entry| entry.previous_term);
            let index = end.index.checked_sub(1);
            self.end = previous_term.zip(index).map(|(term, index)| LogId { term, index });
        }
    }

    fn purge(&mut self, upto: LogId) {
        if self.purged.is_none_or(|purged| purged.index < upto.index) {
            self.purged = Some(upto);
        }
        // Installing a snapshot discards a log that ended before it.
        if self.end.is_some_and(|end| end.index < upto.index) {
            self.end = Some(upto);
        }
    }
}

/// The intact part of a journal.
#[derive(Default)]
pub(crate) struct JournalRemains {
    pub(super) shards: BTreeMap<ShardId, ShardRemains>,
    /// The damage that was found in the journal.
    pub(crate) damage: Vec<Damage>,
    /// The highest segment number that existed.
    pub(super) newest: u64,
}

/// Collects the intact records of the journal in `dir`, which has this witness.
pub(crate) fn collect(
    disk: &dyn Disk,
    dir: &Path,
    witness: &Witness,
) -> Result<JournalRemains, OpenError> {
    collect_from(disk, dir, witness, false)
}

/// Collects the intact records of the journal in `dir`. Unlike [`collect`], it also reads the files that the
/// journal no longer needs, which a repair leaves in place.
pub(super) fn collect_all(
    disk: &dyn Disk,
    dir: &Path,
    witness: &Witness,
) -> Result<JournalRemains, OpenError> {
    collect_from(disk, dir, witness, true)
}

fn collect_from(
    disk: &dyn Disk,
    dir: &Path,
    witness: &Witness,
    everywhere: bool,
) -> Result<JournalRemains, OpenError> {
    let mut heads = BTreeMap::new();
    let mut files = SegmentFiles::lenient(disk, dir);
    let mut found = JournalRemains::default();
    let numbers = numbers(disk, dir)?;
    if numbers.is_empty() && witness.synced.is_none() {
        return Ok(found);
    }
    for number in &numbers {
        match files.head(*number) {
            Ok(head) => drop(heads.insert(*number, head)),
            Err(OpenError::Damaged(damage)) => found.damage.push(damage),
            Err(error) => return Err(error),
        }
    }
    let witnessed = witness.synced.map_or(0, |synced| synced.segment);
    found.newest = numbers.last().copied().unwrap_or(0).max(witnessed);
    for (shard, vote) in &witness.votes {
        found.shards.entry(*shard).or_default().vote = Some(vote.clone());
    }
    let oldest = heads.values().map(|(head, _)| head.oldest).max().filter(|_| !everywhere);
    let oldest = oldest.or(numbers.first().copied()).unwrap_or(found.newest);
    // Damage to an unneeded file doesn't count.
    let needed = |damage: &Damage| (oldest..=found.newest).any(|it| files.path(it) == damage.file);
    found.damage.retain(needed);
    let newest = found.newest;
    let mut collector = Collector { files, witness, found, is_past_witness: false };
    for number in oldest..=newest {
        let end = heads.get(&(number + 1)).map(|(head, _)| head.previous_end);
        if let Some((head, start)) = heads.get(&number) {
            collector.segment(head, *start, end)?;
            continue;
        }
        if numbers.binary_search(&number).is_err() {
            let path = collector.files.path(number);
            collector.found.damage.push(Damage::new(&path, 0, "the segment is missing"));
        }
        collector.forget_ends();
    }
    Ok(collector.found)
}

struct Collector<'a> {
    files: SegmentFiles<'a>,
    witness: &'a Witness,
    found: JournalRemains,
    is_past_witness: bool,
}

impl Collector<'_> {
    /// Collects from one segment, up to `end` if the next segment's header states it, else up to
    /// the torn end.
    fn segment(
        &mut self,
        head: &SegmentHead,
        start: u64,
        end: Option<u64>,
    ) -> Result<(), OpenError> {
        for (shard, state) in &head.shards {
            let shard = self.found.shards.entry(*shard).or_default();
            state.purged.into_iter().for_each(|purged| shard.purge(purged));
        }
        self.files.read(head.number, u64::MAX)?;
        let bytes = std::mem::take(&mut self.files.bytes);
        let path = self.files.path(head.number);
        let seed = Seed::new(head.number, head.salt);
        let synced = end.unwrap_or_else(|| self.synced(&bytes, seed, head.number, start));
        // If the file was truncated, more may have followed its end.
        let is_known = |offset| end.is_some() || offset < bytes.len() as u64;
        let mut offset = start;
        while end.is_none_or(|end| offset < end) {
            self.apply_witness(Position { segment: head.number, offset }, is_known(offset));
            if let Some((batch, body, next)) = batch_at(&bytes, seed, offset) {
                let taken =
                    self.batch(Position { segment: head.number, offset }, body, batch.records);
                taken.map_err(|error| open_error(&path, offset, error))?;
                offset = next;
            } else if offset >= synced {
                break;
            } else {
                let what = format!("no valid batch, though everything below {synced} was synced");
                self.found.damage.push(Damage::new(&path, offset, what));
                self.forget_ends();
                offset = next_whole(&bytes, seed, offset).map_or(synced, |next| next.min(synced));
            }
        }
        self.apply_witness(Position { segment: head.number, offset }, is_known(offset));
        Ok(())
    }

    /// The offset up to which a segment without a successor is known to be synced.
    fn synced(&self, bytes: &[u8], seed: Seed, number: u64, start: u64) -> u64 {
        let positions = [Some(highest_synced(bytes, seed, start)), self.witness.synced];
        let here = positions.into_iter().flatten().filter(|synced| synced.segment == number);
        here.map(|synced| synced.offset).fold(start, u64::max)
    }

    /// Marks every log's end as unknown after a damaged range. Later records don't reveal which records the
    /// range held.
    fn forget_ends(&mut self) {
        self.found.shards.values_mut().for_each(|shard| shard.end = None);
    }

    /// If `at` is the synced position that the witness records, fills in the unknown log ends from the witness.
    /// Does nothing unless `is_known`.
    fn apply_witness(&mut self, at: Position, is_known: bool) {
        if self.witness.synced != Some(at) || !is_known {
            return;
        }
        self.is_past_witness = true;
        for (shard, end) in &self.witness.ends {
            self.found.shards.entry(*shard).or_default().end.get_or_insert(*end);
        }
    }

    fn batch(&mut self, at: Position, body: &[u8], count: u32) -> Result<(), FormatError> {
        for record in records(body, count) {
            let (from, head, payload) = record?;
            let offset = at.offset + (BATCH_HEADER_BYTES + from) as u64;
            let at = Position { offset, ..at };
            let length = RECORD_HEADER_BYTES + payload.len();
            let sum = record_sum(&body[from..]);
            self.record(Entry { previous_term: None, at, length, sum }, head, payload);
        }
        Ok(())
    }

    fn record(&mut self, entry: Entry, head: RecordHead, payload: &[u8]) {
        let shard = self.found.shards.entry(head.shard).or_default();
        let id = LogId { term: head.term, index: head.index };
        match head.kind {
            Kind::Entry => shard.entry(id, entry),
            // The witness has every acknowledged vote, so only later ones count.
            Kind::Vote if self.is_past_witness => {
                shard.vote = Some(Bytes::copy_from_slice(payload))
            }
            Kind::Truncate => shard.truncate(head.index),
            Kind::Purge => shard.purge(id),
            Kind::Vote | Kind::Committed => {}
        }
    }
}
