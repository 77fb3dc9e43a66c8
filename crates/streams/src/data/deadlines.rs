//! When the pending entries of a group with a policy fall due or can be claimed, and whether the
//! group then delivers them again or gives them up.

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::policy::{Due, Fate, Policy};
use crate::api::rules::Rules;

use super::claim_order::{ClaimOrder, ClaimPosition, DeliveryCount, Kind, Tier, merge};

impl Fate {
    /// The fates of the entries that a read delivers again.
    pub(crate) fn delivered(defers_last: bool) -> &'static [Self] {
        if defers_last { &[Self::DeliverAgain] } else { &[Self::DeliverAgain, Self::DeliverLast] }
    }
}

/// The deadlines of a group's pending entries.
#[derive(Clone, Copy)]
pub(crate) struct Deadlines<'a> {
    pub(super) policy: &'a Policy,
    pub(super) order: &'a ClaimOrder,
    pub(super) rules: Rules,
}

impl<'a> Deadlines<'a> {
    /// The entries with one of these fates that are due at `now_ms`, the longest overdue first.
    pub(crate) fn due(
        self,
        fates: &'static [Fate],
        now_ms: u64,
    ) -> impl Iterator<Item = (EntryId, Fate)> + use<'a> {
        let all = merge(self.tiers(fates), move |position| (self.due_ms(position), position));
        let due = all.take_while(move |position| self.due_ms(*position) <= now_ms);
        due.filter_map(move |position| Some((position.id, self.fate(position.count)?)))
    }

    /// The time at which the first entry with one of these fates falls due.
    pub(crate) fn next_ms(self, fates: &'static [Fate]) -> Option<u64> {
        let firsts = self.tiers(fates).filter_map(|mut tier| tier.next().copied());
        firsts.map(|position| self.due_ms(position)).min()
    }

    /// What happens to an entry in this position at `now_ms`; `None` if it isn't due.
    pub(crate) fn fate_at(self, position: ClaimPosition, now_ms: u64) -> Option<Fate> {
        let is_due = self.falls_due(position.kind) && self.due_ms(position) <= now_ms;
        self.fate(position.count).filter(|_| is_due)
    }

    /// The parked entries that no worker may still have at `now_ms`: they were rejected, and no
    /// dead-letter stream takes them. None before rules V12.
    pub(crate) fn parked(self, now_ms: u64) -> impl Iterator<Item = EntryId> + use<'a> {
        let tiers = self.order.tiers().filter(move |tier| self.fate(tier.count).is_none());
        let parked = move |tier: Tier<'a>| tier.take_while(move |it| self.is_parked(**it, now_ms));
        tiers.flat_map(parked).map(|position| position.id)
    }

    /// Whether [`Deadlines::parked`] has an entry in this position.
    pub(crate) fn is_parked(self, position: ClaimPosition, now_ms: u64) -> bool {
        self.rules >= Rules::V12
            && self.fate(position.count).is_none()
            && self.falls_due(position.kind)
            && (position.kind == Kind::Released || self.due_ms(position) <= now_ms)
    }

    /// When an entry in this position falls due; `None` if nothing happens to it by itself.
    pub(crate) fn due_of(self, position: ClaimPosition, now_ms: u64) -> Option<Due> {
        self.wait_ms(position)?;
        let in_ms = self.due_ms(position).saturating_sub(now_ms);
        Some(Due { in_ms, fate: self.fate(position.count)? })
    }

    /// The entries that a read with CLAIM takes or gives up at `now_ms`, in Redis's order.
    pub(crate) fn claimable(
        self,
        min_idle_ms: u64,
        defers_last: bool,
        now_ms: u64,
    ) -> impl Iterator<Item = (EntryId, Fate)> + use<'a> {
        let fate = move |position: ClaimPosition| self.fate_on_claim(position, min_idle_ms, now_ms);
        let tiers = self.claimed_tiers(defers_last);
        let tiers =
            tiers.map(move |tier| tier.take_while(move |position| fate(**position).is_some()));
        merge(tiers, ClaimPosition::rank)
            .filter_map(move |position| Some((position.id, fate(position)?)))
    }

    /// The time from which [`Deadlines::claimable`] has an entry.
    pub(crate) fn next_claim_ms(self, min_idle_ms: u64, defers_last: bool) -> Option<u64> {
        let firsts = self.claimed_tiers(defers_last).filter_map(|mut tier| tier.next().copied());
        firsts.filter_map(|position| self.claim_ms(position, min_idle_ms)).min()
    }

    /// What a claim with this minimum idle time does with an entry at `now_ms`; `None` is nothing.
    pub(super) fn fate_on_claim(
        self,
        position: ClaimPosition,
        min_idle_ms: u64,
        now_ms: u64,
    ) -> Option<Fate> {
        let is_reached = self.claim_ms(position, min_idle_ms)? <= now_ms;
        // An entry that was rejected, and that no dead-letter stream takes, waits for a claim.
        is_reached.then(|| self.fate(position.count).unwrap_or(Fate::DeliverAgain))
    }

    /// The time from which a claim reaches an entry. Its minimum idle time takes the place of
    /// ACKWAIT. `None` for an entry that only waits for the leader to give it up.
    fn claim_ms(self, position: ClaimPosition, min_idle_ms: u64) -> Option<u64> {
        match position.kind {
            Kind::Released if self.fate(position.count) == Some(Fate::GiveUp) => None,
            Kind::Released => Some(position.at),
            Kind::Delivered => {
                Some(position.at.saturating_add(min_idle_ms.max(self.delay_ms(position))))
            }
        }
    }

    fn claimed_tiers(self, defers_last: bool) -> impl Iterator<Item = Tier<'a>> + use<'a> {
        let is_deferred =
            move |tier: &Tier<'a>| defers_last && self.fate(tier.count) == Some(Fate::DeliverLast);
        self.order.tiers().filter(move |tier| !is_deferred(tier))
    }

    fn tiers(self, fates: &'static [Fate]) -> impl Iterator<Item = Tier<'a>> + use<'a> {
        self.order.tiers().filter(move |tier| {
            self.fate(tier.count).is_some_and(|fate| fates.contains(&fate))
                && self.falls_due(tier.kind)
        })
    }

    /// `None` if nothing happens by itself: XNACK FATAL in a group without a dead-letter stream.
    pub(super) fn fate(self, count: DeliveryCount) -> Option<Fate> {
        let Some(deliveries_max) = self.policy.deliveries_max else {
            if count.is_fatal() {
                return self.policy.dead_letter_stream.is_some().then_some(Fate::GiveUp);
            }
            return Some(Fate::DeliverAgain);
        };
        Some(match deliveries_max.saturating_sub(count.deliveries()) {
            0 if !is_planted(Bug::NeverGivenUp) => Fate::GiveUp,
            1 if self.rules >= Rules::V10 && !is_planted(Bug::LastNotAlone) => Fate::DeliverLast,
            _ => Fate::DeliverAgain,
        })
    }

    /// Whether no delay applies to entries with this count, because no retry follows.
    fn skips_delay(self, count: DeliveryCount) -> bool {
        self.rules >= Rules::V10 && self.fate(count) == Some(Fate::GiveUp)
    }

    fn delay_ms(self, position: ClaimPosition) -> u64 {
        let ClaimPosition { count, id, .. } = position;
        if self.skips_delay(count) { 0 } else { self.policy.delay_ms(id, count.deliveries()) }
    }

    /// Whether entries of this kind have a deadline.
    fn falls_due(self, kind: Kind) -> bool {
        kind == Kind::Released || self.policy.ack_wait_ms.is_some()
    }

    /// How long after the time in its position an entry falls due; `None` is never.
    fn wait_ms(self, position: ClaimPosition) -> Option<u64> {
        match position.kind {
            // The turn of a released entry is its deadline.
            Kind::Released => Some(0),
            Kind::Delivered if is_planted(Bug::DueEarly) => {
                self.policy.ack_wait_ms.map(|ms| ms / 2)
            }
            Kind::Delivered => self
                .policy
                .ack_wait_ms
                .map(|wait_ms| wait_ms.saturating_add(self.delay_ms(position))),
        }
    }

    fn due_ms(self, position: ClaimPosition) -> u64 {
        if position.kind == Kind::Released && self.skips_delay(position.count) {
            return 0;
        }
        let wait_ms = self.wait_ms(position);
        position.at.saturating_add(wait_ms.unwrap_or(u64::MAX))
    }
}
