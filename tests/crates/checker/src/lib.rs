//! Checks whether a recorded history is possible for streams that never lose, duplicate, reorder or
//! resurrect entries. The history may come from real processes or from a simulation.
//!
//! ```text
//! 1 agreement              5 no duplicate           9 at least once
//! 2 order                  6 reads                 10 no double delivery
//! 3 no loss                7 linearizability       11 acknowledged stays, pending stays
//! 4 no phantom             8 blocked readers       12 groups never go back
//! ```
//!
//! An operation with an unknown outcome may or may not have happened. Some features have histories of
//! their own: see [`queue`], [`justice`], [`counter`], [`collection`], [`schedule`], [`ordered`], [`pipelines`],
//! [`contents`] and [`atomic`].

pub mod atomic;
mod clock_order;
pub mod collection;
pub mod contents;
pub mod counter;
mod follow;
mod groups;
pub mod history;
pub mod justice;
pub mod ledger;
mod length;
mod linear;
pub mod ordered;
pub mod pipelines;
pub mod queue;
pub mod quotas;
pub mod remains;
mod removals;
pub mod repeats;
pub mod replies;
pub mod schedule;
mod streams;
#[cfg(test)]
mod tests;
mod violations;

use std::collections::BTreeMap;

use history::{Final, Op};
pub use linear::Windows;
use removals::Removals;
use violations::Violations;
pub use violations::{SHOWN_MAX, Violation};

/// The result of checking a history.
#[derive(Debug, Default)]
pub struct Verdict {
    /// At most [`SHOWN_MAX`] of each check.
    pub violations: Vec<Violation>,
    /// Number of violations of each check.
    pub counts: BTreeMap<u8, usize>,
    /// How much of the history was searched for one consistent order.
    pub windows: Windows,
}

/// Checks a history.
pub fn check(ops: &[Op], end: &Final) -> Verdict {
    let mut found = Violations::default();
    let mut windows = Windows::default();
    let streams = end.entries.first().map_or(0, Vec::len);
    if streams == 0 {
        found.add(1, || "the final state wasn't read".to_owned());
    }
    agreement(end, &mut found);
    for stream in 0..streams {
        let ops: Vec<&Op> = ops.iter().filter(|op| op.stream == stream).collect();
        let last: &[_] = &end.entries[0][stream];
        let removals = Removals::of(&ops);
        streams::check(stream, &ops, last, &removals, &mut found);
        windows.add(linear::check(stream, &ops, last, &mut found));
        follow::check(stream, &ops, last, &removals, &mut found);
        if let Some(pending) = &end.pending[stream] {
            groups::check(stream, &ops, last, pending, &removals, &mut found);
            let descriptions: Vec<_> = end.groups.iter().map(|streams| streams[stream]).collect();
            groups::at_the_end(stream, &descriptions, last, pending, &removals, &mut found);
        }
    }
    Verdict { violations: found.violations, counts: found.counts, windows }
}

/// 1: every node returns the same entries, and all replicas have the same state hash.
fn agreement(end: &Final, found: &mut Violations) {
    for (node, streams) in end.entries.iter().enumerate().skip(1) {
        for (stream, entries) in streams.iter().enumerate() {
            if *entries != end.entries[0][stream] {
                found.add(1, || format!("stream {stream}: node {node} returns different entries"));
            }
        }
    }
    for (shard, hashes) in &end.hashes {
        if hashes.iter().any(|hash| *hash != hashes[0]) {
            found.add(1, || format!("shard {shard}: replicas differ: {hashes:?}"));
        }
    }
}
