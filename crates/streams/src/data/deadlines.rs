//! When the pending entries of a group with a policy fall due, and whether the group then delivers
//! them again or gives them up.

use base::EntryId;
use base::planted::{Bug, is_planted};

use crate::api::policy::Policy;

use super::claim_order::{ClaimOrder, ClaimPosition, DeliveryCount, Kind, Run, merge};

/// What happens to an entry once it is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    DeliverAgain,
    /// It moves to the dead-letter stream.
    GiveUp,
}

/// The deadlines of a group's pending entries.
#[derive(Clone, Copy)]
pub(crate) struct Deadlines<'a> {
    pub(super) policy: &'a Policy,
    pub(super) order: &'a ClaimOrder,
}

impl<'a> Deadlines<'a> {
    /// The entries with this fate that are due at `now_ms`, the longest overdue first.
    pub(crate) fn due(self, fate: Fate, now_ms: u64) -> impl Iterator<Item = EntryId> + use<'a> {
        let due = merge(self.runs(fate), move |position| self.due_ms(position));
        due.take_while(move |position| self.due_ms(*position) <= now_ms).map(|position| position.id)
    }

    /// The time at which the first entry with this fate falls due.
    pub(crate) fn next_ms(self, fate: Fate) -> Option<u64> {
        let firsts = self.runs(fate).filter_map(|mut run| run.next().copied());
        firsts.map(|position| self.due_ms(position)).min()
    }

    /// What happens to an entry in this position at `now_ms`; `None` if it isn't due.
    pub(crate) fn fate_at(self, position: ClaimPosition, now_ms: u64) -> Option<Fate> {
        let ClaimPosition { kind, count, .. } = position;
        let is_due = self.wait_ms(kind, count).is_some() && self.due_ms(position) <= now_ms;
        self.fate(count).filter(|_| is_due)
    }

    fn runs(self, fate: Fate) -> impl Iterator<Item = Run<'a>> + use<'a> {
        self.order.runs().filter(move |run| {
            self.fate(run.count) == Some(fate) && self.wait_ms(run.kind, run.count).is_some()
        })
    }

    /// `None` if nothing happens by itself: XNACK FATAL in a group without a dead-letter stream.
    fn fate(self, count: DeliveryCount) -> Option<Fate> {
        let is_given_up =
            |deliveries_max| count.deliveries() >= deliveries_max && !is_planted(Bug::NeverGivenUp);
        match &self.policy.dead_letter {
            Some(dead_letter) if is_given_up(dead_letter.deliveries_max) => Some(Fate::GiveUp),
            None if count.is_fatal() => None,
            _ => Some(Fate::DeliverAgain),
        }
    }

    /// How long after the time in its position an entry falls due; `None` is never.
    fn wait_ms(self, kind: Kind, count: DeliveryCount) -> Option<u64> {
        match kind {
            // The turn of a released entry is its deadline.
            Kind::Released => Some(0),
            Kind::Delivered if is_planted(Bug::DueEarly) => {
                self.policy.ack_wait_ms.map(|ms| ms / 2)
            }
            Kind::Delivered => {
                let backoff_ms = self.policy.backoff_ms(count.deliveries());
                self.policy.ack_wait_ms.map(|wait_ms| wait_ms.saturating_add(backoff_ms))
            }
        }
    }

    fn due_ms(self, position: ClaimPosition) -> u64 {
        let wait_ms = self.wait_ms(position.kind, position.count);
        position.at.saturating_add(wait_ms.unwrap_or(u64::MAX))
    }
}
