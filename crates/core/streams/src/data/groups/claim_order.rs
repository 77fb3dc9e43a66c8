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
use std::collections::{BTreeMap, BinaryHeap};

use base::EntryId;

use crate::api::limits::{DELIVERIES_MAX, POLICY_DELIVERIES_MAX, POLICY_MS_MAX};
use crate::data::containers::ranked::Ranked;
use crate::data::heap::HeapBytes;

use super::jitter;

/// An entry's delivery count, in one byte. All counts too high for a policy to specify share one value, except
/// the count that XNACK FATAL sets.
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

    /// The number of deliveries. All counts too high for a policy to specify are treated as equal.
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
    /// The tiers, sorted by name. No tier is empty.
    tiers: Vec<(TierName, Ranked<Item>)>,
    len: usize,
    has_lanes: bool,
}

/// The lane of a tier, and the fields of [`ClaimPosition`] in which its entries agree.
type TierName = (u8, Kind, DeliveryCount, bool, RetryTurn, PromisedAckWait);

/// The fields of a position that are not in its `TierName`: its time and its id.
type Item = (u64, EntryId);

impl ClaimOrder {
    /// Builds the claim order by sorting `positions`, which is several times faster than inserting them one by
    /// one.
    pub(super) fn of(positions: impl Iterator<Item = ClaimPosition>, has_lanes: bool) -> Self {
        let mut order = Self { has_lanes, ..Self::default() };
        let mut tiers = BTreeMap::<TierName, Vec<Item>>::new();
        for position in positions {
            tiers.entry(order.tier_name(position)).or_default().push((position.at, position.id));
        }
        for (name, mut items) in tiers {
            items.sort();
            order.len += items.len();
            order.tiers.push((name, Ranked::of_sorted(&items)));
        }
        order
    }

    /// Moves an entry. `None` stands for an entry that is not in the order.
    pub(super) fn replace(&mut self, before: Option<ClaimPosition>, after: Option<ClaimPosition>) {
        if before != after {
            after.into_iter().for_each(|position| self.insert(position));
            before.into_iter().for_each(|position| self.remove(position));
        }
    }

    fn insert(&mut self, position: ClaimPosition) {
        let at = self.find_tier(position).unwrap_or_else(|at| {
            self.tiers.insert(at, (self.tier_name(position), Ranked::new()));
            at
        });
        self.tiers[at].1.insert((position.at, position.id), Item::lt);
        self.len += 1;
    }

    fn remove(&mut self, position: ClaimPosition) {
        let at = self.find_tier(position).expect("the position was inserted");
        let items = &mut self.tiers[at].1;
        items.remove(|item| *item < (position.at, position.id));
        self.len -= 1;
        if items.last().is_none() {
            self.tiers.remove(at);
            self.tiers.shrink_to(2 * self.tiers.len());
        }
    }

    fn find_tier(&self, position: ClaimPosition) -> Result<usize, usize> {
        self.tiers.binary_search_by_key(&self.tier_name(position), |(name, _)| *name)
    }

    /// The tier to which a position belongs. Released entries all use lane 0, because their due times already
    /// include their jitter.
    fn tier_name(&self, position: ClaimPosition) -> TierName {
        let ClaimPosition { kind, count, is_suspect, turn, promise, id, .. } = position;
        let lane =
            if self.has_lanes && kind == Kind::Delivered { jitter::lane(id, count) } else { 0 };
        (lane as u8, kind, count, is_suspect, turn, promise)
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// The tiers, those of released entries first.
    pub(crate) fn tiers(&self) -> impl Iterator<Item = ClaimTier<'_>> {
        self.tiers.iter().filter_map(|&((_, kind, count, is_suspect, turn, promise), ref items)| {
            let (at, id) = *items.iter().next()?;
            Some(ClaimTier {
                first: ClaimPosition { kind, count, is_suspect, turn, promise, at, id },
                items,
            })
        })
    }

    /// The latest due time of a released entry.
    pub(crate) fn last_due_ms(&self) -> Option<u64> {
        let released = self.tiers().take_while(|tier| tier.first.kind == Kind::Released);
        released.filter_map(|tier| tier.items.last()).map(|(at, _)| *at).max()
    }
}

/// The positions that differ only in their times and ids, in ascending order.
#[derive(Clone, Copy)]
pub(crate) struct ClaimTier<'a> {
    pub(crate) first: ClaimPosition,
    items: &'a Ranked<Item>,
}

impl<'a> ClaimTier<'a> {
    pub(crate) fn iter(self) -> impl DoubleEndedIterator<Item = ClaimPosition> + use<'a> {
        self.items.iter().map(move |item| self.position(item))
    }

    /// The positions from the first one for which `is_before` is false. Skips the earlier positions without
    /// iterating over them.
    pub(crate) fn behind<F: Fn(ClaimPosition) -> bool>(
        self,
        is_before: F,
    ) -> impl Iterator<Item = ClaimPosition> + use<'a, F> {
        self.items
            .from(move |item| is_before(self.position(item)))
            .map(move |item| self.position(item))
    }

    /// The number of leading positions for which `is_before` holds. They are not visited.
    pub(crate) fn count(self, is_before: impl Fn(ClaimPosition) -> bool) -> usize {
        self.items.rank(|item| is_before(self.position(item)))
    }

    fn position(self, &(at, id): &Item) -> ClaimPosition {
        ClaimPosition { at, id, ..self.first }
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
        // The chunks of a tier are about three quarters full, and the header of the first is as large as an item.
        self.tiers.heap_bytes() + (self.len + self.tiers.len()) * size_of::<Item>() * 4 / 3
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeSet;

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
            merge(order.tiers().map(ClaimTier::iter), ClaimPosition::rank)
                .map(ClaimPosition::rank)
                .eq(plain.iter().map(|(rank, _)| *rank))
        );
        assert_eq!(order.tiers().map(|tier| tier.count(|_| true)).sum::<usize>(), order.len());
        assert_eq!(order.tiers().count(), 12);
        assert_eq!(order.last_due_ms(), Some(49));
    }

    #[test]
    fn the_work_of_a_merge_does_not_multiply_with_the_lanes() {
        let order =
            ClaimOrder::of((0..2_000).map(|ms| position(Kind::Delivered, ms % 10, ms, ms)), true);
        let keys_computed = Cell::new(0);
        let counted_rank = |position: ClaimPosition| {
            keys_computed.set(keys_computed.get() + 1);
            position.rank()
        };
        assert!(
            merge(order.tiers().map(ClaimTier::iter), counted_rank)
                .map(|position| position.at)
                .eq(0..2_000)
        );
        assert_eq!(keys_computed.get(), order.len());
    }
}
