//! The order in which a group's pending entries can be claimed.
//!
//! ```text
//! released   delivered once    by due time, then id
//!            delivered twice   ...
//! delivered  once              by delivery time, then id
//!            twice             ...
//! ```
//! The entries of each line, a *tier*, agree in all of their [`ClaimPosition`] but the time and the id.
//! All of them wait for equally long under a policy, so a tier is sorted by deadline, too: deadlines need no index of their own,
//! and a new policy changes nothing here. Readers merge the tiers.
//!
//! With JITTER, each tier of delivered entries is divided by their [lanes](super::jitter).

use std::cmp::Reverse;
use std::collections::btree_set::Range;
use std::collections::{BTreeSet, BinaryHeap};
use std::ops::Bound;

use base::EntryId;

use crate::api::limits::{DELIVERIES_MAX, POLICY_DELIVERIES_MAX, POLICY_MS_MAX};
use crate::data::heap::{HeapBytes, free_if_empty};

use super::jitter;

/// How often an entry was delivered, in one byte. Counts above the greatest that a policy can name are
/// equal, except the count that XNACK FATAL sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeliveryCount(u8);

impl DeliveryCount {
    const MAX: Self = Self(u8::MAX);

    pub(crate) fn of(deliveries: u64) -> Self {
        const _: () = assert!(POLICY_DELIVERIES_MAX < u8::MAX as u64 - 1);
        match deliveries {
            DELIVERIES_MAX.. => Self::MAX,
            _ => Self(deliveries.min(POLICY_DELIVERIES_MAX + 1) as u8),
        }
    }

    /// The number of deliveries; greater ones than a policy can name count as equal.
    pub(crate) fn deliveries(self) -> u64 {
        u64::from(self.0)
    }

    /// Whether XNACK FATAL released the entry: further deliveries are pointless.
    pub(crate) fn is_fatal(self) -> bool {
        self == Self::MAX
    }
}

/// Whether a consumer owns a pending entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Released,
    Delivered,
}

/// Whether a retry in a group with FAIRBY waits for its key's turn, or has got it: see
/// [`super::retry_line`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RetryTurn {
    #[default]
    None,
    /// The entry is due, and waits for the turn of its key.
    Awaited,
    /// The entry's key has spent a turn on this retry, but the reader couldn't take the entry. The next
    /// reader that can take it gets it. A key has at most one such retry.
    Granted,
    /// The reader couldn't take the entry, and its key had a granted retry already. The entry needs a new
    /// turn, and rejoins the queue of its key later.
    SetAside,
}

impl RetryTurn {
    /// In the order of the numbers by which they are encoded.
    pub(crate) const ALL: [Self; 4] = [Self::None, Self::Awaited, Self::Granted, Self::SetAside];
}

/// The ACKWAIT, in milliseconds, that an entry's owner had before the group's ACKWAIT was shortened. The
/// current delivery keeps this longer timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PromisedAckWait(pub(crate) u32);

impl PromisedAckWait {
    pub(crate) const NONE: Self = Self(0);
    /// The owner was told that the group has no ACKWAIT.
    pub(super) const UNLIMITED: Self = Self(u32::MAX);

    pub(super) fn of(ack_wait_ms: u64) -> Self {
        const _: () = assert!(POLICY_MS_MAX < u32::MAX as u64);
        u32::try_from(ack_wait_ms).map_or(Self::UNLIMITED, Self)
    }
}

/// The sort key of a pending entry in its group's claim order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimPosition {
    pub(crate) kind: Kind,
    pub(crate) count: DeliveryCount,
    /// See [`Pending::is_suspect`](super::pending::Pending::is_suspect).
    pub(crate) is_suspect: bool,
    pub(crate) turn: RetryTurn,
    pub(crate) promise: PromisedAckWait,
    /// For a released entry, the time at which it falls due; for an owned entry, its delivery time.
    pub(crate) at: u64,
    pub(crate) id: EntryId,
}

impl ClaimPosition {
    /// The time from which a claim with this minimum idle time takes the entry.
    pub(crate) fn claimable_ms(self, min_idle_ms: u64) -> u64 {
        match self.kind {
            Kind::Released => 0,
            Kind::Delivered => self.at.saturating_add(min_idle_ms),
        }
    }

    /// Redis's order: released entries first, by due time, then delivered ones, by delivery time.
    pub(super) fn rank(self) -> (Kind, u64, EntryId) {
        (self.kind, self.at, self.id)
    }
}

/// A group's pending entries, sorted in the order in which they can be claimed.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClaimOrder {
    /// The only lane without JITTER. It has all released entries, whose due times include their jitter.
    first_lane: Lane,
    further_lanes: Vec<Lane>,
}

type Lane = BTreeSet<ClaimPosition>;

impl ClaimOrder {
    pub(crate) fn free_empty_trees(&mut self) {
        free_if_empty(&mut self.first_lane);
        self.further_lanes.iter_mut().for_each(free_if_empty::<Lane>);
    }

    pub(crate) fn insert(&mut self, position: ClaimPosition) {
        self.lane_of(position).insert(position);
    }

    pub(crate) fn remove(&mut self, position: ClaimPosition) {
        self.lane_of(position).remove(&position);
    }

    pub(crate) fn len(&self) -> usize {
        self.lanes().map(Lane::len).sum()
    }

    /// Divides the positions among this many lanes. Does nothing if that is their number already.
    pub(super) fn set_lanes(&mut self, count: usize) {
        if self.lanes().count() == count {
            return;
        }
        let divided = Self { first_lane: Lane::new(), further_lanes: vec![Lane::new(); count - 1] };
        let before = std::mem::replace(self, divided);
        before.lanes().flatten().for_each(|position| self.insert(*position));
    }

    fn lanes(&self) -> impl Iterator<Item = &Lane> {
        std::iter::once(&self.first_lane).chain(&self.further_lanes)
    }

    fn lane_of(&mut self, position: ClaimPosition) -> &mut Lane {
        if self.further_lanes.is_empty() || position.kind == Kind::Released {
            return &mut self.first_lane;
        }
        match jitter::lane(position.id, position.count).checked_sub(1) {
            Some(further) => &mut self.further_lanes[further as usize],
            None => &mut self.first_lane,
        }
    }

    /// The tiers of released and of delivered entries, each in ascending order. No tier is empty, and
    /// the tiers of released entries come first.
    pub(crate) fn tiers(&self) -> impl Iterator<Item = Tier<'_>> {
        self.lanes().flat_map(Self::tiers_of)
    }

    fn tiers_of(lane: &Lane) -> impl Iterator<Item = Tier<'_>> {
        let mut from = Bound::Unbounded;
        std::iter::from_fn(move || {
            let first = *lane.range((from, Bound::Unbounded)).next()?;
            let end = ClaimPosition { at: u64::MAX, id: EntryId::MAX, ..first };
            from = Bound::Excluded(end);
            Some(Tier { first, positions: lane.range(first..=end) })
        })
    }

    /// The latest due time of a released entry.
    pub(crate) fn last_due_ms(&self) -> Option<u64> {
        let released = self.tiers().take_while(|tier| tier.first.kind == Kind::Released);
        released.filter_map(|mut tier| tier.next_back()).map(|position| position.at).max()
    }
}

/// The positions that differ only in their times and ids.
pub(crate) struct Tier<'a> {
    pub(crate) first: ClaimPosition,
    positions: Range<'a, ClaimPosition>,
}

impl Iterator for Tier<'_> {
    type Item = ClaimPosition;

    fn next(&mut self) -> Option<Self::Item> {
        self.positions.next().copied()
    }
}

impl DoubleEndedIterator for Tier<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.positions.next_back().copied()
    }
}

/// Merges tiers by a key that ascends in each of them. Computes each key once: with JITTER there can
/// be more than a thousand tiers, and a key costs a hash.
pub(crate) fn merge<R: Iterator<Item = ClaimPosition>, K: Ord>(
    tiers: impl Iterator<Item = R>,
    key: impl Fn(ClaimPosition) -> K,
) -> impl Iterator<Item = ClaimPosition> {
    let mut tiers: Vec<R> = tiers.collect();
    let next_head = move |at: usize, tier: &mut R| {
        let position = tier.next()?;
        Some(Reverse((key(position), at, position)))
    };
    let firsts = tiers.iter_mut().enumerate().filter_map(|(at, tier)| next_head(at, tier));
    let mut heads: BinaryHeap<_> = firsts.collect();
    std::iter::from_fn(move || {
        let Reverse((_, at, position)) = heads.pop()?;
        heads.extend(next_head(at, &mut tiers[at]));
        Some(position)
    })
}

impl HeapBytes for ClaimOrder {
    fn heap_bytes(&self) -> usize {
        let further: usize = self.further_lanes.iter().map(Lane::heap_bytes).sum();
        self.first_lane.heap_bytes() + self.further_lanes.heap_bytes() + further
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use base::{Entropy, SeededEntropy};

    use super::*;

    fn position(kind: Kind, deliveries: u64, at: u64, ms: u64) -> ClaimPosition {
        ClaimPosition {
            kind,
            count: DeliveryCount::of(deliveries),
            is_suspect: false,
            turn: RetryTurn::None,
            promise: PromisedAckWait::NONE,
            at,
            id: EntryId::new(ms, 0),
        }
    }

    #[test]
    fn the_order_is_that_of_redis_whatever_the_delivery_counts() {
        let random = SeededEntropy::new(1);
        let mut order = ClaimOrder::default();
        let mut plain = BTreeSet::new();
        for ms in 0..2_000 {
            let kind = if random.below(3) == 0 { Kind::Released } else { Kind::Delivered };
            let deliveries = [0, 1, 2, 5, 300, DELIVERIES_MAX][random.below(6) as usize];
            let position = position(kind, deliveries, random.below(50), ms);
            order.insert(position);
            plain.insert((position.rank(), deliveries.min(POLICY_DELIVERIES_MAX + 1)));
        }
        assert!(
            merge(order.tiers(), ClaimPosition::rank)
                .map(ClaimPosition::rank)
                .eq(plain.iter().map(|(rank, _)| *rank))
        );
        assert_eq!(order.tiers().map(Iterator::count).sum::<usize>(), order.len());
        assert_eq!(order.tiers().count(), 12);
        assert_eq!(order.last_due_ms(), Some(49));
    }

    #[test]
    fn the_work_of_a_merge_does_not_multiply_with_the_lanes() {
        let mut order = ClaimOrder::default();
        order.set_lanes(16);
        for ms in 0..2_000 {
            order.insert(position(Kind::Delivered, ms % 10, ms, ms));
        }
        let keys_computed = Cell::new(0);
        let counted_rank = |position: ClaimPosition| {
            keys_computed.set(keys_computed.get() + 1);
            position.rank()
        };
        assert!(merge(order.tiers(), counted_rank).map(|position| position.at).eq(0..2_000));
        assert_eq!(keys_computed.get(), order.len());
    }

    #[test]
    fn a_position_takes_32_bytes() {
        assert_eq!(size_of::<ClaimPosition>(), 32);
    }
}
