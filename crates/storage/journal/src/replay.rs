//! Rebuilds the shards' logs from the journal's records. Performs no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

use base::ShardId;
use bytes::Bytes;

use crate::error::Damage;
use crate::format::{self, BATCH_HEADER_BYTES, FormatError, Kind, RecordHead, ShardStates};
use crate::guard::Witness;
use crate::index::{EntryInfo, ShardLog};
use crate::queue::RecordPosition;
use crate::types::{LogEnds, LogId, Position};

/// For each segment, the last index of each shard in it.
pub(crate) type LastIndexes = BTreeMap<u64, BTreeMap<ShardId, u64>>;

/// The shards' logs after the last batch replayed.
#[derive(Default)]
pub(crate) struct Replay {
    pub(crate) logs: BTreeMap<ShardId, ShardLog>,
    pub(crate) last_indexes: LastIndexes,
    /// Position of each batch.
    pub(crate) positions: VecDeque<Position>,
    pub(crate) records: u64,
}

impl Replay {
    /// The shard states for a segment header written now.
    pub(crate) fn states(&self) -> ShardStates {
        self.logs.iter().map(|(shard, log)| (*shard, log.state.clone())).collect()
    }

    /// The last entry of each shard.
    pub(crate) fn ends(&self) -> LogEnds {
        let end = |(shard, log): (&ShardId, &ShardLog)| Some((*shard, log.log_state().last?));
        self.logs.iter().filter_map(end).collect()
    }

    /// Starts from the states in the oldest segment's header.
    pub(crate) fn begin(&mut self, states: &ShardStates) {
        for (shard, state) in states {
            self.logs.entry(*shard).or_default().state = state.clone();
        }
    }

    /// Replays the records of the batch at `at`.
    pub(crate) fn batch(
        &mut self,
        at: Position,
        body: &[u8],
        records: u32,
    ) -> Result<(), FormatError> {
        let batch = self.positions.len() as u64;
        for record in format::records(body, records) {
            let (from, head, payload) = record?;
            let offset = u32::try_from(BATCH_HEADER_BYTES + from)
                .map_err(|_| FormatError::Invalid("a batch is too long"))?;
            self.record(at.segment, head, payload, RecordPosition { batch, offset })?;
        }
        self.positions.push_back(at);
        self.records += u64::from(records);
        Ok(())
    }

    /// Compares the replayed votes with those in the witness, the small file that records how far the
    /// journal was synced. Does nothing until the replay has reached that position.
    pub(crate) fn check_votes(
        &self,
        witness: &Witness,
        at: Position,
        file: &Path,
    ) -> Result<(), Damage> {
        if witness.synced != Some(at) {
            return Ok(());
        }
        for (shard, vote) in &witness.votes {
            let found = self.logs.get(shard).and_then(|log| log.state.vote.as_ref());
            if found != Some(vote) {
                let what = format!("the vote of shard {shard} isn't the one in the witness");
                return Err(Damage::new(file, at.offset, what));
            }
        }
        Ok(())
    }

    fn record(
        &mut self,
        segment: u64,
        head: RecordHead,
        payload: &[u8],
        at: RecordPosition,
    ) -> Result<(), FormatError> {
        let log = self.logs.entry(head.shard).or_default();
        let id = LogId { term: head.term, index: head.index };
        match head.kind {
            Kind::Entry => {
                if !log.accepts(head.index) {
                    return Err(FormatError::Invalid("an entry doesn't follow the one before"));
                }
                log.push(id, EntryInfo::new(at, payload.len(), head.entry_kind));
                self.last_indexes.entry(segment).or_default().insert(head.shard, head.index);
            }
            Kind::Vote => log.state.vote = Some(Bytes::copy_from_slice(payload)),
            Kind::Truncate => log.truncate(head.index),
            Kind::Purge => log.purge(id),
            Kind::Committed => log.state.committed = Some(id),
        }
        Ok(())
    }
}
