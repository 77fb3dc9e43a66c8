//! Rebuilds a shard's log from the intact entries of several nodes. Performs no I/O.
//!
//! Works backwards from the last entry. Raft guarantees that nodes with the same entry have the
//! same entries before it, so any node that has an entry can tell which one precedes it.

use super::remains::ShardRemains;
use crate::types::LogId;

/// A complete log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RebuiltLog {
    /// Entries up to and including this one are in a checkpoint, of this node or of another.
    pub(super) purged: Option<LogId>,
    /// The entries after `purged`, oldest first, each with the index of the node that has an intact copy.
    pub(super) entries: Vec<(usize, LogId)>,
}

/// Why a log can't be rebuilt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RebuildError {
    /// The last entry is unknown.
    UnknownEnd,
    /// No node has an intact copy of this entry.
    MissingEntry(u64),
    /// Two nodes have different entries of the same term and index: they belong to different
    /// clusters.
    DifferentEntry(u64),
}

/// Rebuilds the log of the first node in `all` from after its `checkpoint`.
pub(super) fn rebuild(
    all: &[&ShardRemains],
    checkpoint: Option<LogId>,
) -> Result<RebuiltLog, RebuildError> {
    let kept = [all[0].purged, checkpoint].into_iter().flatten().max_by_key(|id| id.index);
    let Some(mut next) = all[0].end else {
        let is_empty = all[0].entries.is_empty() && all[0].vote.is_none() && kept.is_none();
        return if is_empty { Ok(RebuiltLog::default()) } else { Err(RebuildError::UnknownEnd) };
    };
    let mut entries = Vec::new();
    let purged = loop {
        if let Some(kept) = kept.filter(|kept| next.index <= kept.index) {
            break Some(kept);
        }
        let Some(whose) = holder(all, next)? else {
            break Some(purged_by_another(all, next.index, Some(next), &mut entries)?);
        };
        entries.push((whose, next));
        let Some(index) = next.index.checked_sub(1) else { break None };
        let Some(term) = term_before(all, kept, next) else {
            break Some(purged_by_another(all, index, None, &mut entries)?);
        };
        next = LogId { term, index };
    };
    entries.reverse();
    Ok(RebuiltLog { purged, entries })
}

/// The index in `all` of the first node that has the entry `id`. Fails if the nodes' copies of the entry
/// differ.
fn holder(all: &[&ShardRemains], id: LogId) -> Result<Option<usize>, RebuildError> {
    let mut sums = all.iter().filter_map(|one| one.entries.get(&id)).map(|entry| entry.sum);
    let first = sums.next();
    if sums.any(|sum| Some(sum) != first) {
        return Err(RebuildError::DifferentEntry(id.index));
    }
    Ok(all.iter().position(|one| one.entries.contains_key(&id)))
}

/// The term of the entry before `next`, if any node knows it.
fn term_before(all: &[&ShardRemains], kept: Option<LogId>, next: LogId) -> Option<u64> {
    let known = all.iter().find_map(|one| one.entries.get(&next)?.previous_term);
    // Another node's purged entry precedes `next` if that node has `next`, too, or if both are of
    // one term.
    let theirs = all.iter().filter_map(|one| {
        one.purged.filter(|id| id.term == next.term || one.entries.contains_key(&next))
    });
    let mut purged = kept.into_iter().chain(theirs);
    known.or_else(|| purged.find(|id| id.index + 1 == next.index).map(|id| id.term))
}

/// The start of a log whose entry at `index` (which was `id`, if known) no node has any more. The
/// node that purged it has a checkpoint, which this node must fetch. `entries` are the later ones,
/// newest first; only those after the returned entry are kept.
fn purged_by_another(
    all: &[&ShardRemains],
    index: u64,
    id: Option<LogId>,
    entries: &mut Vec<(usize, LogId)>,
) -> Result<LogId, RebuildError> {
    let there = |at: u64| {
        let above = || entries.iter().map(|(_, id)| *id).find(|id| id.index == at);
        if at == index { id } else { above() }
    };
    let purged = || all.iter().filter_map(|one| one.purged).filter(|id| id.index >= index);
    let passed = purged().find(|id| there(id.index) == Some(*id));
    // There the committed entry is a different one, or lies after this whole log. So nothing of
    // this log counts any more. Terms never decrease within a log.
    let end = entries.first().map_or(index, |(_, id)| id.index);
    let is_newer = |new: &LogId| entries.last().is_some_and(|(_, id)| id.term < new.term);
    let replaces = |id: &LogId| id.index > end || there(id.index).is_some() || is_newer(id);
    let replaced = purged().filter(replaces).max_by_key(|id| id.index);
    if let Some(passed) = passed {
        entries.retain(|(_, id)| id.index > passed.index);
        return Ok(passed);
    }
    entries.clear();
    replaced.ok_or(RebuildError::MissingEntry(index))
}

#[cfg(test)]
mod tests {
    use super::super::remains::Entry;
    use super::*;
    use crate::types::Position;

    fn id(term: u64, index: u64) -> LogId {
        LogId { term, index }
    }

    /// Builds remains from runs of adjacent entries. The last one is the log's end.
    fn remains(runs: &[&[(u64, u64)]]) -> ShardRemains {
        let mut remains = ShardRemains::default();
        for run in runs {
            let mut previous_term = None;
            for (term, index) in *run {
                let entry = Entry { previous_term, at: Position::default(), length: 0, sum: 0 };
                remains.entries.insert(id(*term, *index), entry);
                previous_term = Some(*term);
                remains.end = Some(id(*term, *index));
            }
        }
        remains
    }

    fn ids(log: &RebuiltLog) -> Vec<(usize, u64, u64)> {
        log.entries.iter().map(|(whose, id)| (*whose, id.term, id.index)).collect()
    }

    #[test]
    fn a_gap_is_filled_by_a_node_that_has_the_next_entry() {
        let own = remains(&[&[(1, 0), (1, 1)], &[(2, 4), (2, 5)]]);
        let other = remains(&[&[(1, 1), (2, 2), (2, 3), (2, 4)]]);
        let log = rebuild(&[&own, &other], None).unwrap();
        let all = [(0, 1, 0), (0, 1, 1), (1, 2, 2), (1, 2, 3), (0, 2, 4), (0, 2, 5)];
        assert_eq!((ids(&log), log.purged), (all.to_vec(), None));
        // A different log of the same length doesn't help.
        let stranger = remains(&[&[(1, 1), (1, 2), (1, 3), (1, 4), (1, 5)]]);
        assert_eq!(rebuild(&[&own, &stranger], None), Err(RebuildError::MissingEntry(3)));
    }

    #[test]
    fn entries_truncated_inside_the_gap_do_not_come_back() {
        // Entries 2 and 3 of term 1 were truncated inside the gap, where entry 2 of term 2 was.
        let own = remains(&[&[(1, 0), (1, 1), (1, 2), (1, 3)], &[(2, 3)]]);
        let other = remains(&[&[(1, 0), (1, 1), (2, 2), (2, 3)]]);
        let log = rebuild(&[&own, &other], None).unwrap();
        assert_eq!(ids(&log), [(0, 1, 0), (0, 1, 1), (1, 2, 2), (0, 2, 3)]);
    }

    #[test]
    fn a_log_begins_after_its_checkpoint_or_after_entries_that_another_node_purged() {
        let own = remains(&[&[(1, 5), (1, 6)], &[(1, 9)]]);
        let other = remains(&[&[(1, 7), (1, 8), (1, 9)]]);
        let log = rebuild(&[&own, &other], Some(id(1, 7))).unwrap();
        assert_eq!((ids(&log), log.purged), (vec![(1, 1, 8), (0, 1, 9)], Some(id(1, 7))));

        assert_eq!(rebuild(&[&own, &other], None), Err(RebuildError::MissingEntry(6)));
        let purged = ShardRemains { purged: Some(id(1, 6)), ..other };
        let lone = remains(&[&[(1, 9)]]);
        let log = rebuild(&[&lone, &purged], Some(id(1, 2))).unwrap();
        assert_eq!((ids(&log).len(), log.purged), (3, Some(id(1, 6))));
    }

    #[test]
    fn uncommitted_entries_give_way_to_a_committed_entry_that_another_node_purged() {
        // Only this node had entries 10 and 11 of term 1. Entry 10 of term 2 was committed and is
        // in a checkpoint.
        let mut other = remains(&[&[(2, 11), (2, 12)]]);
        other.purged = Some(id(2, 10));
        for own in [remains(&[&[(1, 9)], &[(1, 11)]]), remains(&[&[(1, 9)], &[(1, 10), (1, 11)]])] {
            let log = rebuild(&[&own, &other], None).unwrap();
            assert_eq!(log, RebuiltLog { purged: Some(id(2, 10)), entries: Vec::new() });
        }
        // It is unknown whether this one came after it.
        let own = remains(&[&[(1, 9)], &[(3, 11)]]);
        assert_eq!(rebuild(&[&own, &other], None), Err(RebuildError::MissingEntry(10)));
        // The first entry of the next term after a purged one: the node that purged has both.
        let mut other = remains(&[&[(3, 11), (3, 12)]]);
        other.purged = Some(id(2, 10));
        let own = remains(&[&[(2, 9)], &[(3, 11)]]);
        let log = rebuild(&[&own, &other], None).unwrap();
        assert_eq!((ids(&log), log.purged), (vec![(0, 3, 11)], Some(id(2, 10))));
    }

    #[test]
    fn different_entries_belong_to_different_clusters() {
        let own = remains(&[&[(1, 0), (1, 1)], &[(1, 3)]]);
        let mut other = remains(&[&[(1, 0), (1, 1), (1, 2), (1, 3)]]);
        assert!(rebuild(&[&own, &other], None).is_ok());
        other.entries.get_mut(&id(1, 1)).unwrap().sum = 7;
        assert_eq!(rebuild(&[&own, &other], None), Err(RebuildError::DifferentEntry(1)));
    }

    #[test]
    fn a_log_with_an_unknown_end_is_not_rebuilt() {
        let mut own = remains(&[&[(1, 0)]]);
        own.end = None;
        assert_eq!(rebuild(&[&own], None), Err(RebuildError::UnknownEnd));
        assert_eq!(rebuild(&[&ShardRemains::default()], None), Ok(RebuiltLog::default()));
    }
}
