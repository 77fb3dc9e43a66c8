//! One pending entry of a group: who has it, since when, and what has happened to it.

use std::num::NonZeroU64;

use base::EntryId;

use crate::api::limits::DELIVERIES_MAX;
use crate::api::read::CallId;

use super::claim_order::{ClaimPosition, DeliveryCount, Kind, PromisedAckWait, RetryTurn};

/// The number of a consumer in its group. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConsumerNumber(pub(crate) u64);

/// The owner of a pending entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Consumer(ConsumerNumber),
    /// The entry was released, so it has no consumer. Lower turns are claimed first. In a group with
    /// a policy the turn is the time from which the entry is delivered again.
    Released {
        turn: u64,
    },
}

/// A flag that a group with a policy sets on a pending entry under rules V14. Checkpoints store the
/// numeric values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// An earlier delivery ended with no answer from its owner, so this entry may be what crashes
    /// workers.
    TimedOut = 1,
    /// The stream no longer has the entry.
    Removed = 2,
    /// This is the last delivery that MAXDELIVER allows, and its `Consume` call holds other entries too.
    /// If the delivery times out, it doesn't count against MAXDELIVER.
    SharedLast = 4,
    /// This delivery has timed out, but its `Consume` call has since settled or extended a delivery. The
    /// timeout therefore no longer makes the call count as stalled.
    Excused = 8,
    /// The entry's retry has already let a new entry be delivered first, which it does only once.
    Yielded = 16,
}

/// A set of [`Mark`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Marks(u8);

impl Marks {
    /// Decodes a set of marks; `None` if a bit is set that stands for no mark.
    pub(crate) fn from_bits(bits: u8) -> Option<Self> {
        (bits < 2 * Mark::Yielded as u8).then_some(Self(bits))
    }

    pub(crate) fn bits(self) -> u8 {
        self.0
    }

    /// The marks that are about the entry, and not about one delivery of it.
    pub(super) fn lasting(self) -> Self {
        Self(self.0 & (Mark::TimedOut as u8 | Mark::Removed as u8))
    }
}

/// A delivery to a call. The deliveries of a call are sorted by their times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallDelivery {
    pub(super) call: CallId,
    pub(super) delivered_ms: u64,
    pub(super) id: EntryId,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) owner: Owner,
    /// The time of the last delivery. Of a released entry it is 0 or, in a group with a policy, the
    /// number of its last consumer plus one.
    pub(crate) delivered_ms: u64,
    pub(crate) deliveries: u64,
    /// Whether a read with CLAIM found that the stream no longer has the entry. It stays pending,
    /// but leaves the claim order.
    pub(crate) entry_deleted: bool,
    /// The number in the token of the last delivery, if that delivery had one. Only that token is valid.
    pub(crate) token: Option<NonZeroU64>,
    /// The `Consume` call that holds the entry, if any.
    pub(crate) call: Option<CallId>,
    pub(crate) marks: Marks,
    pub(crate) turn: RetryTurn,
    pub(crate) promise: PromisedAckWait,
}

impl Pending {
    /// An entry that is pending for a consumer.
    pub(crate) fn of(consumer: ConsumerNumber, delivered_ms: u64, deliveries: u64) -> Self {
        let deliveries = deliveries.min(DELIVERIES_MAX);
        Self::new(Owner::Consumer(consumer), delivered_ms, deliveries)
    }

    pub(crate) fn new(owner: Owner, delivered_ms: u64, deliveries: u64) -> Self {
        Self {
            owner,
            delivered_ms,
            deliveries,
            entry_deleted: false,
            token: None,
            call: None,
            marks: Marks::default(),
            turn: RetryTurn::None,
            promise: PromisedAckWait::NONE,
        }
    }

    pub(crate) fn has(&self, mark: Mark) -> bool {
        self.marks.0 & mark as u8 != 0
    }

    pub(crate) fn with(self, mark: Mark) -> Self {
        Self { marks: Marks(self.marks.0 | mark as u8), ..self }
    }

    /// Whether the entry has state that exists only from rules V14 on: a call, a mark, a turn or a
    /// promise.
    pub(crate) fn needs_rules_14(&self) -> bool {
        self.call.is_some()
            || self.marks != Marks::default()
            || self.turn != RetryTurn::None
            || self.promise != PromisedAckWait::NONE
    }

    /// This pending entry after its owner has asked for more time: its delivery time becomes `now_ms`.
    pub(crate) fn extended(self, now_ms: u64) -> Self {
        let marks = Marks(self.marks.0 & !(Mark::Excused as u8));
        Self { delivered_ms: now_ms, marks, turn: RetryTurn::None, ..self }
    }

    pub(crate) fn is_owned(&self) -> bool {
        matches!(self.owner, Owner::Consumer(_))
    }

    /// Whether a delivery now would be that of a *suspect*: an entry that was taken from an owner that
    /// did not answer, either earlier or by this delivery.
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_owned() || self.has(Mark::TimedOut)
    }

    /// The number of deliveries that count against MAXDELIVER if the current delivery times out.
    pub(crate) fn counted_deliveries(&self) -> u64 {
        self.deliveries.saturating_sub(self.has(Mark::SharedLast).into())
    }

    /// Whether the entry counts against MAXPENDING until it times out: it has an owner, and is not
    /// marked as removed from the stream.
    pub(super) fn takes_place(&self) -> bool {
        self.is_owned() && !self.has(Mark::Removed)
    }

    /// The entry's delivery to a `Consume` call; `None` if no call holds it, or if it is marked
    /// `Excused`.
    pub(super) fn in_call(&self, id: EntryId) -> Option<CallDelivery> {
        let call = self.call.filter(|_| !self.has(Mark::Excused))?;
        Some(CallDelivery { call, delivered_ms: self.delivered_ms, id })
    }

    /// Whether a claim with this minimum idle time takes the entry. Released entries qualify at
    /// once.
    pub(crate) fn is_idle_for(&self, idle_ms: u64, now_ms: u64) -> bool {
        !self.is_owned() || self.idle_ms(now_ms) >= idle_ms
    }

    /// The time of the last delivery; released entries count as delivered at time 0.
    pub(crate) fn delivered_at_ms(&self) -> u64 {
        match self.owner {
            Owner::Consumer(_) => self.delivered_ms,
            Owner::Released { .. } => 0,
        }
    }

    /// The time since the last delivery.
    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.delivered_at_ms())
    }

    /// The consumer that the entry was last delivered to, as far as it is known.
    pub(crate) fn last_consumer(&self) -> Option<ConsumerNumber> {
        match self.owner {
            Owner::Consumer(number) => Some(number),
            Owner::Released { .. } => self.delivered_ms.checked_sub(1).map(ConsumerNumber),
        }
    }

    /// The entry's position in the claim order; `None` if it has left that order because it was deleted.
    pub(crate) fn claim_position(&self, id: EntryId) -> Option<ClaimPosition> {
        (!self.entry_deleted).then(|| self.position(id))
    }

    pub(crate) fn position(&self, id: EntryId) -> ClaimPosition {
        let (kind, at) = match self.owner {
            Owner::Released { turn } => (Kind::Released, turn),
            Owner::Consumer(_) => (Kind::Delivered, self.delivered_ms),
        };
        ClaimPosition {
            kind,
            count: DeliveryCount::of(self.counted_deliveries()),
            is_suspect: self.is_suspect(),
            turn: self.turn,
            promise: self.promise,
            at,
            id,
        }
    }
}
