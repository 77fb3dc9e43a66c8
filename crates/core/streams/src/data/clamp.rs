//! Finds the times of a stream that lie in the future and that no client has seen, and sets them to
//! the present. They are left by a shard clock that was ahead.

use base::EntryId;
use bytes::Bytes;

use crate::api::id::StreamNumber;
use crate::api::limits::{CLOCK_AHEAD_MS_MAX, POLICY_MS_MAX};

use super::groups::claim_order::{ClaimPosition, Kind};
use super::groups::group::Group;
use super::groups::pending::ConsumerNumber;
use super::stream::Stream;

/// Records the last time that the shard clock was set back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lowering {
    /// The shard clock before it was set back.
    pub(crate) from_ms: u64,
    /// The streams from this number on may still have times to clamp; `None` once all streams are
    /// clamped. A copy of an unclamped stream gets a higher number, and a renamed stream keeps its
    /// number.
    pub(crate) unclamped: Option<StreamNumber>,
}

/// The limits beyond which a stored time is clamped, and the present time to which it is then set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clamp {
    now_ms: u64,
    /// The time of a past event, such as a delivery, is clamped if it is later than this.
    past_ms: u64,
    /// The due time of a retry, or the end of a grace period, is clamped if it is later than this.
    retry_ms: u64,
}

/// Where a stream keeps a time.
pub(crate) enum StoredTime {
    Touched,
    /// A request id, by the number of its addition.
    Addition(u64),
    Consumer {
        group: Bytes,
        number: ConsumerNumber,
    },
    Pending {
        group: Bytes,
        id: EntryId,
    },
    /// The end of a group's grace period, or the last settlement of its workers.
    Group {
        group: Bytes,
    },
    /// A delivery that counts against RATE.
    Delivery {
        group: Bytes,
        place: u64,
    },
}

impl Clamp {
    /// The clamp to apply after the shard clock was set back. The intended delay of a retry is not
    /// stored, so all retries become due at once.
    pub(crate) fn after_lowering(now_ms: u64) -> Self {
        Self { now_ms, past_ms: now_ms, retry_ms: now_ms }
    }

    /// The clamp for a key that is restored from a backup. It keeps every time that a correct clock
    /// could have produced.
    pub(crate) fn for_restore(now_ms: u64) -> Self {
        let past_ms = now_ms.saturating_add(CLOCK_AHEAD_MS_MAX);
        Self { now_ms, past_ms, retry_ms: past_ms.saturating_add(POLICY_MS_MAX) }
    }

    fn latest_ms(self, kind: Kind) -> u64 {
        match kind {
            Kind::Released => self.retry_ms,
            Kind::Delivered => self.past_ms,
        }
    }

    fn is_ahead(self, position: ClaimPosition) -> bool {
        position.at > self.latest_ms(position.kind)
    }
}

impl Stream {
    /// The stream's stored times that lie beyond the limits of `clamp`. Pending entries are searched
    /// from the latest end of the claim order, so the cost grows with those that are found.
    pub(crate) fn times_ahead(&self, clamp: Clamp) -> impl Iterator<Item = StoredTime> {
        let touched =
            self.touched_ms.get().filter(|ms| *ms > clamp.past_ms).map(|_| StoredTime::Touched);
        let additions = self.idempotence.times();
        let additions = additions.filter(move |(_, added_ms)| *added_ms > clamp.past_ms);
        let additions = additions.map(|(number, _)| StoredTime::Addition(number));
        let of_groups = self.groups.iter().flat_map(move |(name, it)| it.times_ahead(name, clamp));
        touched.into_iter().chain(additions).chain(of_groups)
    }

    pub(crate) fn clamp(&mut self, time: &StoredTime, Clamp { now_ms, .. }: Clamp) {
        match time {
            StoredTime::Touched => {
                self.touched_ms.set(Some(now_ms));
            }
            StoredTime::Addition(number) => {
                self.idempotence.change().set_added_ms(*number, now_ms);
            }
            StoredTime::Consumer { group, number } => {
                if let Some(group) = self.group_mut(group) {
                    group.consumers.change(number, |consumer| {
                        consumer.seen_ms = consumer.seen_ms.min(now_ms);
                        consumer.active_ms = consumer.active_ms.map(|ms| ms.min(now_ms));
                    });
                }
            }
            StoredTime::Delivery { group, place } => {
                if let Some(times) = self.group_mut(group).and_then(|it| it.delivery_times.as_mut())
                {
                    times.insert(*place, now_ms);
                }
            }
            StoredTime::Group { group } => {
                if let Some(group) = self.group_mut(group) {
                    group.meta.change().grace = None;
                    group
                        .meta
                        .change()
                        .calls
                        .iter_mut()
                        .for_each(|it| it.worked_ms = it.worked_ms.min(now_ms));
                }
            }
            StoredTime::Pending { group, id } => {
                if let Some(group) = self.group_mut(group) {
                    group.change_pending(*id, |pending| pending.clamped(now_ms));
                }
            }
        }
    }

    /// Clears each consumer's `seen_by_leader_ms`, which only the leader knows, if it lies after
    /// `now_ms`.
    pub(crate) fn forget_sightings_after(&mut self, now_ms: u64) {
        for group in self.groups.values_mut() {
            let ahead = group.consumers.iter().filter(|(_, it)| it.seen_by_leader_ms > now_ms);
            for number in Vec::from_iter(ahead.map(|(number, _)| *number)) {
                if let Some(consumer) = group.consumers.get_unstored_mut(&number) {
                    consumer.seen_by_leader_ms = 0;
                }
            }
        }
    }
}

impl Group {
    fn times_ahead(&self, name: &Bytes, clamp: Clamp) -> impl Iterator<Item = StoredTime> {
        let consumers = self.consumers.iter();
        let consumers = consumers
            .filter(move |(_, it)| it.seen_ms.max(it.active_ms.unwrap_or(0)) > clamp.past_ms)
            .map(|(number, _)| StoredTime::Consumer { group: name.clone(), number: *number });
        let pending = self.pending_ahead(clamp);
        let deliveries = self.delivery_times.iter().flat_map(|times| times.iter());
        let deliveries = deliveries
            .filter(move |(_, ms)| **ms > clamp.past_ms)
            .map(|(place, _)| StoredTime::Delivery { group: name.clone(), place: *place });
        let is_ahead =
            self.meta.grace.as_ref().is_some_and(|grace| grace.until_ms > clamp.retry_ms)
                || self.meta.calls.as_ref().is_some_and(|calls| calls.worked_ms > clamp.past_ms);
        consumers
            .chain(is_ahead.then(|| StoredTime::Group { group: name.clone() }))
            .chain(deliveries)
            .chain(pending.map(|id| StoredTime::Pending { group: name.clone(), id }))
    }

    fn pending_ahead(&self, clamp: Clamp) -> impl Iterator<Item = EntryId> {
        let claimable = self.claim_order.tiers().flat_map(move |tier| {
            tier.iter().rev().take_while(move |it| clamp.is_ahead(*it)).map(|it| it.id)
        });
        // These are not in the claim order, but XCLAIM and XPENDING use their times.
        let marked = self.has_marked_deleted().then(|| self.pending.iter()).into_iter().flatten();
        let marked = marked
            .filter(move |(id, it)| it.history.is_unclaimable && clamp.is_ahead(it.position(**id)));
        claimable.chain(marked.map(|(id, _)| *id))
    }
}
