//! Makes a journal writable after it has been read and checked, always with a new segment. Batches
//! after the synced position may only be in the page cache, so they are copied to the new segment and
//! synced before anyone relies on them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use base::Disk;

use crate::error::{Damage, DiskError, IoContext, OpenError};
use crate::format::{BATCH_HEADER_BYTES, FormatError, SegmentHead, ShardStates, seal_batch};
use crate::guard::Witness;
use crate::options::Options;
use crate::replay::{LastIndexes, Replay};
use crate::segment::{ActiveSegment, Segment, Segments, file_name};
use crate::survey::{Survey, TailBatch, survey};
use crate::types::{LogEnds, Position};

/// A journal that is ready for use.
pub(crate) struct Recovered {
    pub(crate) replay: Replay,
    pub(crate) active: ActiveSegment,
    pub(crate) segments: Segments,
    pub(crate) spares: Vec<Arc<Segment>>,
}

/// Opens the journal in `dir`, or creates it.
pub(crate) fn recover(
    disk: &dyn Disk,
    dir: &Path,
    options: &Options,
    witness: &Witness,
) -> Result<Recovered, OpenError> {
    match survey(disk, dir, witness)? {
        Some(found) => reopen(disk, dir, options, found),
        None => Ok(create(disk, dir, options)?),
    }
}

fn create(disk: &dyn Disk, dir: &Path, options: &Options) -> Result<Recovered, DiskError> {
    disk.create_dir_all(dir).doing("creating", dir)?;
    let head = SegmentHead {
        number: 1,
        salt: options.salt,
        previous_end: 0,
        oldest: 1,
        shards: BTreeMap::new(),
    };
    let mut active = ActiveSegment::prepare(disk, dir, &head, None)?;
    active.fill_ahead(options)?;
    active.publish(disk, dir)?;
    let mut segments = Segments::default();
    segments.live.insert(1, Arc::clone(&active.segment));
    Ok(Recovered { replay: Replay::default(), active, segments, spares: Vec::new() })
}

fn reopen(
    disk: &dyn Disk,
    dir: &Path,
    options: &Options,
    found: Survey,
) -> Result<Recovered, OpenError> {
    let Survey { mut replay, heads, synced, tail, spares, .. } = found;
    // The newest segment's name may be visible but not durable. Until it is, a crash makes the
    // previous segment the newest again, and that one may need files that count as recycled now.
    disk.sync_dir(dir).syncing(dir)?;
    let mut live = BTreeMap::new();
    for head in &heads {
        live.insert(head.number, Arc::new(Segment::open(disk, dir, head.number)?));
    }
    let mut spares = open_spares(disk, dir, &spares)?;
    let states = replay.states();
    let head = SegmentHead {
        number: synced.segment + 1,
        salt: options.salt,
        previous_end: synced.offset,
        oldest: oldest_needed(
            &replay.last_indexes,
            (&states, &replay.ends()),
            heads[0].number,
            synced.segment + 1,
        ),
        shards: states,
    };
    let mut active = ActiveSegment::prepare(disk, dir, &head, spares.pop())?;
    rewrite(dir, &mut active, &mut replay, synced, tail)?;
    active.fill_ahead(options)?;
    active.publish(disk, dir)?;
    live.insert(head.number, Arc::clone(&active.segment));
    let positions = std::mem::take(&mut replay.positions);
    let segments = Segments::new(live, positions);
    Ok(Recovered { replay, active, segments, spares })
}

fn open_spares(
    disk: &dyn Disk,
    dir: &Path,
    numbers: &[u64],
) -> Result<Vec<Arc<Segment>>, DiskError> {
    let open = |number: &u64| Ok(Arc::new(Segment::open(disk, dir, *number)?));
    numbers.iter().map(open).collect()
}

/// Copies the tail's batches to the new segment. They still count as unsynced there.
fn rewrite(
    dir: &Path,
    active: &mut ActiveSegment,
    replay: &mut Replay,
    synced: Position,
    tail: Vec<TailBatch>,
) -> Result<(), OpenError> {
    for batch in tail {
        let mut bytes = vec![0; BATCH_HEADER_BYTES];
        bytes.extend_from_slice(&batch.body);
        let at = active.position();
        seal_batch(&mut bytes, batch.records, synced, active.seed, at.offset);
        active.write(&bytes)?;
        let replayed = replay.batch(at, &batch.body, batch.records);
        replayed.map_err(|error| damaged(dir, &batch, &error))?;
    }
    Ok(())
}

fn damaged(dir: &Path, batch: &TailBatch, error: &FormatError) -> Damage {
    Damage::new(&dir.join(file_name(batch.at.segment)), batch.at.offset, error)
}

/// The oldest segment in `oldest..active` with an entry that is neither purged nor truncated.
pub(crate) fn oldest_needed(
    last_indexes: &LastIndexes,
    (states, ends): (&ShardStates, &LogEnds),
    oldest: u64,
    active: u64,
) -> u64 {
    let needed = |(shard, last): (&base::ShardId, &u64)| {
        let Some(end) = ends.get(shard) else { return false };
        let purged = states.get(shard).and_then(|state| state.purged);
        purged.is_none_or(|purged| purged.index < end.index.min(*last))
    };
    let found = last_indexes.range(oldest..active).find(|(_, shards)| shards.iter().any(needed));
    found.map_or(active, |(number, _)| *number)
}

#[cfg(test)]
mod tests {
    use base::ShardId;

    use super::*;
    use crate::format::ShardState;
    use crate::types::LogId;

    /// Only one leader ever had entries 8 to 10. They were truncated, and then the shard was idle.
    #[test]
    fn a_segment_whose_last_entries_were_truncated_is_recycled() {
        let shard = ShardId(1);
        let id = |index| LogId { term: 2, index };
        let last_indexes = LastIndexes::from([(4, BTreeMap::from([(shard, 10)]))]);
        let purged = |index| {
            let state = ShardState { purged: Some(id(index)), ..ShardState::default() };
            ShardStates::from([(shard, state)])
        };
        let ends = LogEnds::from([(shard, id(8))]);
        assert_eq!(oldest_needed(&last_indexes, (&purged(7), &ends), 4, 6), 4);
        assert_eq!(oldest_needed(&last_indexes, (&purged(8), &ends), 4, 6), 6);
        assert_eq!(oldest_needed(&last_indexes, (&purged(7), &LogEnds::new()), 4, 6), 6);
    }
}
