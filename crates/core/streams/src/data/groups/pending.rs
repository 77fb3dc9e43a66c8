//! One pending entry of a group: the state that it is in, and what the group remembers of its past.
//! [`transitions`] has every change of it.

mod transitions;

use std::num::NonZeroU64;

use base::EntryId;

use crate::api::limits::DELIVERIES_MAX;
use crate::api::read::CallId;
use crate::data::containers::checksum::{Summand, hash_of};

use super::claim_order::{ClaimPosition, DeliveryCount, Kind, PromisedAckWait, RetryTurn};

/// The number of a consumer in its group. Never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConsumerNumber(pub(crate) u64);

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pending {
    pub(crate) state: PendingState,
    pub(crate) queueing: Queueing,
    pub(crate) history: History,
}

/// Only commands change the state. Whether a delivery has timed out, or a delay is over, follows from the
/// state, the policy and the time: see [`super::deadlines`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PendingState {
    /// A consumer owns the entry.
    Delivered(Ownership),
    /// The entry was given back, and waits for its next delivery.
    Released { release: Release, deliveries: u64 },
    /// The entry was given back for a time, or repeatedly, without having failed. It takes no place under MAXPENDING.
    Snoozed { release: Release, deliveries: u64 },
    /// A worker has said that further deliveries are pointless. The entry waits for a dead-letter stream,
    /// or for a claim.
    Rejected(Release),
}

/// The current delivery of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ownership {
    pub(crate) consumer: ConsumerNumber,
    /// When the entry was delivered, or its time was last extended.
    pub(crate) since_ms: u64,
    /// The delivery count, this delivery included.
    pub(crate) deliveries: u64,
    /// The number in the only valid token, if the delivery has one.
    pub(crate) token: Option<NonZeroU64>,
    /// The `Consume` call that holds the entry, if any.
    pub(crate) call: Option<CallId>,
    pub(crate) promise: PromisedAckWait,
    /// Whether this is the last delivery that MAXDELIVER allows, and its call holds other entries too. If
    /// it times out, it doesn't count.
    pub(crate) is_shared_last: bool,
    /// Whether the delivery has timed out, and its call has settled or extended another one since. The
    /// timeout then no longer makes the call count as stalled.
    pub(crate) is_excused: bool,
}

/// What an entry without an owner keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Release {
    /// When the entry falls due. A group without a policy counts these times up from 0, so that they have
    /// all passed, and claims take its entries in the order of their release.
    pub(crate) due_ms: u64,
    /// Only a group with a policy remembers the consumer, for the dead letter.
    pub(crate) last_consumer: Option<ConsumerNumber>,
}

/// How far the next delivery of an entry has come in its competition with other entries: see
/// [`super::retry_line`]. Each delivery and each release resets it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Queueing {
    pub(crate) turn: RetryTurn,
    /// Whether the retry has let a new entry go first, which it does only once.
    pub(crate) has_yielded: bool,
}

/// What has happened to an entry, whatever its state is now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// An earlier delivery ended with no answer from its owner, so this entry may be what crashes workers.
    pub(crate) has_timed_out: bool,
    /// The entry left its stream while the group had a policy. It counts against no bound.
    pub(crate) is_removed: bool,
    /// A read with CLAIM in a group without a policy found that the stream no longer has the entry. As in
    /// Redis it stays pending, but it leaves the claim order.
    pub(crate) is_unclaimable: bool,
    /// How many deliveries were given back without counting.
    pub(crate) uncounted_deliveries: u8,
    /// STARTWITHIN applied to the job when it was delivered, and that delivery is still open or was never sent.
    pub(crate) is_under_start_within: bool,
}

/// A delivery to a call. The deliveries of a call are sorted by their times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallDelivery {
    pub(super) call: CallId,
    pub(super) delivered_ms: u64,
    pub(super) id: EntryId,
}

const _: () = assert!(size_of::<Pending>() == 56, "a group may have millions");

impl Pending {
    pub(crate) fn ownership(&self) -> Option<&Ownership> {
        match &self.state {
            PendingState::Delivered(ownership) => Some(ownership),
            PendingState::Released { .. }
            | PendingState::Snoozed { .. }
            | PendingState::Rejected(_) => None,
        }
    }

    pub(crate) fn owner(&self) -> Option<ConsumerNumber> {
        self.ownership().map(|it| it.consumer)
    }

    pub(crate) fn is_owned(&self) -> bool {
        self.ownership().is_some()
    }

    /// Whether the job is subject to STARTWITHIN again, since its only deliveries have reached no worker.
    pub(crate) fn is_unsent(&self) -> bool {
        self.history.is_under_start_within && !self.is_owned()
    }

    pub(crate) fn is_snoozed(&self) -> bool {
        matches!(self.state, PendingState::Snoozed { .. })
    }

    pub(crate) fn token(&self) -> Option<NonZeroU64> {
        self.ownership()?.token
    }

    pub(crate) fn call(&self) -> Option<CallId> {
        self.ownership()?.call
    }

    pub(crate) fn promise(&self) -> PromisedAckWait {
        self.ownership().map_or(PromisedAckWait::NONE, |it| it.promise)
    }

    /// The delivery count as Redis shows it: that of a rejected entry is the greatest possible.
    pub(crate) fn deliveries(&self) -> u64 {
        match self.state {
            PendingState::Delivered(Ownership { deliveries, .. })
            | PendingState::Released { deliveries, .. }
            | PendingState::Snoozed { deliveries, .. } => deliveries,
            PendingState::Rejected(_) => DELIVERIES_MAX,
        }
    }

    /// The number of deliveries that count against MAXDELIVER if the current delivery times out.
    pub(crate) fn counted_deliveries(&self) -> u64 {
        self.deliveries()
            .saturating_sub(self.ownership().is_some_and(|it| it.is_shared_last).into())
    }

    /// Whether a delivery now would be that of a *suspect*: an entry that was taken from an owner that
    /// did not answer, either earlier or by this delivery.
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_owned() || self.history.has_timed_out
    }

    /// The entry's delivery to a `Consume` call; `None` if no call holds it, or if it is excused.
    pub(super) fn in_call(&self, id: EntryId) -> Option<CallDelivery> {
        let ownership = self.ownership().filter(|it| !it.is_excused)?;
        Some(CallDelivery { call: ownership.call?, delivered_ms: ownership.since_ms, id })
    }

    /// Whether a claim with this minimum idle time takes the entry. One without an owner qualifies at once.
    pub(crate) fn is_idle_for(&self, idle_ms: u64, now_ms: u64) -> bool {
        !self.is_owned() || self.idle_ms(now_ms) >= idle_ms
    }

    /// The time of the last delivery. As in Redis, that of an entry without an owner is 0.
    pub(crate) fn delivered_at_ms(&self) -> u64 {
        self.ownership().map_or(0, |it| it.since_ms)
    }

    /// The time since the last delivery.
    pub(crate) fn idle_ms(&self, now_ms: u64) -> u64 {
        now_ms.saturating_sub(self.delivered_at_ms())
    }

    /// The consumer that the entry was last delivered to, as far as it is known.
    pub(crate) fn last_consumer(&self) -> Option<ConsumerNumber> {
        match self.state {
            PendingState::Delivered(ownership) => Some(ownership.consumer),
            PendingState::Released { release, .. }
            | PendingState::Snoozed { release, .. }
            | PendingState::Rejected(release) => release.last_consumer,
        }
    }

    /// The entry's position in the claim order; `None` if it has left that order.
    pub(crate) fn claim_position(&self, id: EntryId) -> Option<ClaimPosition> {
        (!self.history.is_unclaimable).then(|| self.position(id))
    }

    pub(crate) fn position(&self, id: EntryId) -> ClaimPosition {
        let (kind, at) = match self.state {
            PendingState::Delivered(ownership) => (Kind::Delivered, ownership.since_ms),
            PendingState::Released { release, .. }
            | PendingState::Snoozed { release, .. }
            | PendingState::Rejected(release) => (Kind::Released, release.due_ms),
        };
        ClaimPosition {
            kind,
            count: DeliveryCount::of(self.counted_deliveries()),
            is_suspect: self.is_suspect(),
            turn: self.queueing.turn,
            promise: self.promise(),
            at,
            id,
        }
    }
}

impl Summand<EntryId> for Pending {
    fn hash_with(&self, id: &EntryId) -> u64 {
        let Queueing { turn, has_yielded } = self.queueing;
        let History {
            has_timed_out,
            is_removed,
            is_unclaimable,
            uncounted_deliveries,
            is_under_start_within,
        } = self.history;
        let (time_ms, of_state) = match self.state {
            PendingState::Delivered(it) => (it.since_ms, [true, it.is_shared_last, it.is_excused]),
            PendingState::Released { release, .. }
            | PendingState::Snoozed { release, .. }
            | PendingState::Rejected(release) => {
                (release.due_ms, [false, self.is_snoozed(), false])
            }
        };
        let flags =
            of_state.into_iter().chain([has_yielded, has_timed_out, is_removed, is_unclaimable]);
        hash_of([
            id.ms,
            id.seq,
            time_ms,
            self.deliveries(),
            self.last_consumer().map_or(u64::MAX, |it| it.0),
            self.token().map_or(0, NonZeroU64::get),
            CallId::number(self.call()),
            self.promise().0.into(),
            // One more bit among the flags would change the hashes of released formats.
            u64::from(is_under_start_within) << u8::BITS | u64::from(uncounted_deliveries),
            flags.fold(turn as u64, |bits, flag| bits << 1 | u64::from(flag)),
        ])
    }
}
