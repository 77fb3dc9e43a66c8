//! When the pending entries of a group with a policy fall due or can be claimed, and whether the
//! group then delivers them again or gives them up.

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::policy::{Fate, Policy};
use crate::api::rules::{Behaviour, Rules};

use super::claim_order::{
    ClaimOrder, ClaimPosition, ClaimTier, DeliveryCount, Kind, PromisedAckWait, RetryTurn, merge,
};
use super::grace::Grace;

/// A filter that selects whole tiers of the claim order, given the fate and the position of any one
/// entry of the tier.
pub(crate) trait Choice: Fn(Fate, ClaimPosition) -> bool + Copy {}

impl<T: Fn(Fate, ClaimPosition) -> bool + Copy> Choice for T {}

/// The [`Choice`] of all entries that are delivered again.
pub(crate) fn is_retry(fate: Fate, _: ClaimPosition) -> bool {
    fate != Fate::GiveUp
}

/// The deadlines of a group's pending entries.
#[derive(Clone, Copy)]
pub(crate) struct Deadlines<'a> {
    pub(super) policy: &'a Policy,
    pub(super) order: &'a ClaimOrder,
    pub(super) grace: Option<&'a Grace>,
    pub(super) rules: Rules,
}

impl<'a> Deadlines<'a> {
    /// The entries that `choice` selects and that are due at `now_ms`, the longest overdue first.
    pub(crate) fn due<C: Choice>(
        self,
        choice: C,
        now_ms: u64,
    ) -> impl Iterator<Item = (EntryId, Fate)> + use<'a, C> {
        let all = merge(self.tiers(choice).map(ClaimTier::iter), move |position| {
            (self.due_ms(position), position)
        });
        let due = all.take_while(move |position| self.due_ms(*position) <= now_ms);
        due.filter_map(move |position| Some((position.id, self.fate(position.count)?)))
    }

    /// The earliest time at which an entry that `choice` selects falls due.
    pub(crate) fn next_ms(self, choice: impl Choice) -> Option<u64> {
        self.tiers(choice).map(|tier| self.due_ms(tier.first)).min()
    }

    /// What happens to an entry in this position at `now_ms`; `None` if it isn't due.
    pub(crate) fn fate_at(self, position: ClaimPosition, now_ms: u64) -> Option<Fate> {
        let (due_ms, fate) = self.of(position)?;
        (due_ms <= now_ms).then_some(fate)
    }

    /// Whether a worker holds the entry at `now_ms`: it has an owner, whose time is not up.
    pub(super) fn is_held(self, position: ClaimPosition, now_ms: u64) -> bool {
        position.kind == Kind::Delivered
            && position.turn == RetryTurn::None
            && self.timeout_ms(position).is_none_or(|timeout_ms| now_ms < timeout_ms)
    }

    /// The number of entries in `order` that still have an owner, but whose delivery has timed out by `now_ms`.
    pub(super) fn timed_out_count(self, order: &ClaimOrder, now_ms: u64) -> usize {
        let owned = order.tiers().filter(|tier| tier.first.kind == Kind::Delivered);
        owned.map(|tier| tier.count(|it| !self.is_held(it, now_ms))).sum()
    }

    /// The entries that workers hold at `now_ms`, the one that was delivered or extended longest ago first.
    pub(super) fn held(self, now_ms: u64) -> impl Iterator<Item = EntryId> + use<'a> {
        let tiers =
            self.order.tiers().map(move |tier| tier.behind(move |it| !self.is_held(it, now_ms)));
        merge(tiers, ClaimPosition::rank).map(|position| position.id)
    }

    /// The *parked* entries at `now_ms`: XNACK FATAL rejected them, the group has no dead-letter stream
    /// for them, and no worker may still hold them. Empty before rules V12.
    pub(crate) fn parked(self, now_ms: u64) -> impl Iterator<Item = EntryId> + use<'a> {
        let tiers = self.order.tiers().filter(move |tier| self.fate(tier.first.count).is_none());
        let parked = move |tier: ClaimTier<'a>| {
            tier.iter().take_while(move |it| self.is_parked(*it, now_ms))
        };
        tiers.flat_map(parked).map(|position| position.id)
    }

    /// Whether [`Deadlines::parked`] has an entry in this position.
    pub(crate) fn is_parked(self, position: ClaimPosition, now_ms: u64) -> bool {
        self.rules.has(Behaviour::RemovedRejectsLeave)
            && self.fate(position.count).is_none()
            && self.falls_due(position)
            && (position.kind == Kind::Released || self.due_ms(position) <= now_ms)
    }

    /// When an entry in this position falls due, and what happens then; `None` if nothing happens to it by
    /// itself.
    pub(crate) fn of(self, position: ClaimPosition) -> Option<(u64, Fate)> {
        let fate = self.fate(position.count).filter(|_| self.falls_due(position))?;
        Some((self.due_ms(position), fate))
    }

    /// The earliest time at which a claim can take an entry, and the entry's fate then. `min_idle_ms` replaces
    /// ACKWAIT. `None` for an entry that only waits for the leader to make it a dead letter.
    pub(super) fn of_claim(self, position: ClaimPosition, min_idle_ms: u64) -> Option<(u64, Fate)> {
        // An entry that was rejected, and that no dead-letter stream takes, waits for a claim.
        let fate = self.fate(position.count).unwrap_or(Fate::DeliverAgain);
        let wait_ms = match position.kind {
            Kind::Released if fate == Fate::GiveUp => return None,
            Kind::Released => 0,
            Kind::Delivered => min_idle_ms.max(self.delay_ms(position)),
        };
        Some((position.at.saturating_add(wait_ms), fate))
    }

    fn tiers<C: Choice>(self, choice: C) -> impl Iterator<Item = ClaimTier<'a>> + use<'a, C> {
        self.order.tiers().filter(move |tier| {
            self.fate(tier.first.count).is_some_and(|fate| choice(fate, tier.first))
                && self.falls_due(tier.first)
        })
    }

    /// What the policy does with a due entry that has this delivery count. `None` if nothing happens
    /// automatically: after XNACK FATAL in a group without a dead-letter stream.
    pub(super) fn fate(self, count: DeliveryCount) -> Option<Fate> {
        let Some(deliveries_max) = self.policy.deliveries_max else {
            if count.is_fatal() {
                return self.policy.dead_letter_stream.is_some().then_some(Fate::GiveUp);
            }
            return Some(Fate::DeliverAgain);
        };
        Some(match deliveries_max.saturating_sub(count.deliveries()) {
            0 if !is_planted(Bug::NeverGivenUp) => Fate::GiveUp,
            1 if self.rules.has(Behaviour::LastDeliveryAlone) && !is_planted(Bug::LastNotAlone) => {
                Fate::DeliverLast
            }
            _ => Fate::DeliverAgain,
        })
    }

    /// Whether no delay applies to entries with this count, because no retry follows.
    fn skips_delay(self, count: DeliveryCount) -> bool {
        self.rules.has(Behaviour::GiveUpWithoutDelay) && self.fate(count) == Some(Fate::GiveUp)
    }

    fn delay_ms(self, position: ClaimPosition) -> u64 {
        let ClaimPosition { count, id, .. } = position;
        if self.skips_delay(count) { 0 } else { self.policy.delay_ms(id, count.deliveries()) }
    }

    /// Whether any pending entry has had its last allowed delivery.
    pub(crate) fn has_last_deliveries(self) -> bool {
        self.order.tiers().any(|tier| self.fate(tier.first.count) == Some(Fate::GiveUp))
    }

    /// Whether an entry in this position has a deadline.
    fn falls_due(self, position: ClaimPosition) -> bool {
        position.kind == Kind::Released
            || position.turn != RetryTurn::None
            || self.timeout_ms(position).is_some()
    }

    /// The time at which an entry's delivery times out; `None` if it never does.
    fn timeout_ms(self, position: ClaimPosition) -> Option<u64> {
        let wait_ms =
            self.policy.ack_wait_ms.filter(|_| position.promise != PromisedAckWait::UNLIMITED)?;
        let wait_ms = if is_planted(Bug::DueEarly) { wait_ms / 2 } else { wait_ms };
        let timeout_ms = position.at.saturating_add(wait_ms.max(position.promise.0.into()));
        Some(self.grace.map_or(timeout_ms, |grace| grace.postpone(timeout_ms)))
    }

    fn due_ms(self, position: ClaimPosition) -> u64 {
        match position.kind {
            Kind::Released if self.skips_delay(position.count) => 0,
            Kind::Released => position.at,
            // It was due when it joined the line, and no later policy takes that back.
            Kind::Delivered if position.turn != RetryTurn::None => position.at,
            Kind::Delivered => self
                .timeout_ms(position)
                .map_or(u64::MAX, |timeout_ms| timeout_ms.saturating_add(self.delay_ms(position))),
        }
    }
}
