//! Computes how a switch to a new checkpoint changes the extents of a series. No I/O.

use std::ops::RangeInclusive;

use crate::layout::records::Extent;
use crate::numbers::Numbers;

/// The extents of a series after `removed` have gone and `added` have come.
///
/// `before` must have every extent that overlaps `removed` or lies within the span of an added one.
/// Where several extents have a part, the first added one gets it. No two of the results overlap: an
/// extent is cut wherever another has a part between two of its own.
pub(crate) fn apply(before: &[Extent], removed: &Numbers, added: &[Extent]) -> Vec<Extent> {
    let sources: Vec<&Extent> = added.iter().chain(before).collect();
    let mut pieces: Vec<(RangeInclusive<u64>, usize)> = Vec::new();
    let mut taken = Numbers::default();
    for (source, extent) in sources.iter().enumerate() {
        let mut live = extent.live.without(&taken);
        if source < added.len() {
            taken.insert_all(&live);
        } else {
            live = live.without(removed);
        }
        pieces.extend(live.ranges().map(|range| (range, source)));
    }
    pieces.sort_unstable_by_key(|(range, _)| *range.start());

    let of_one_source = pieces.chunk_by(|(_, one), (_, next)| one == next);
    let extent_of = |pieces: &[(RangeInclusive<u64>, usize)]| {
        let Extent { series, stripe, .. } = *sources[pieces[0].1];
        let mut live = Numbers::default();
        pieces.iter().for_each(|(range, _)| live.insert(range.clone()));
        Extent { series, stripe, live }
    };
    of_one_source.map(extent_of).collect()
}
