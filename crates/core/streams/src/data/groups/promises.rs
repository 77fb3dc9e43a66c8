//! The time that owners keep although their group's ACKWAIT says otherwise: after an outage, and after
//! ACKWAIT was shortened.

use base::planted::{Bug, is_planted};

use crate::api::clock::Outage;

use super::grace::OUTAGES_MAX;
use super::group::Group;

impl Group {
    /// Whether an outage can make a delivery time out.
    pub(crate) fn needs_grace(&self) -> bool {
        let has_deliveries = self.pending.len() > 0 || self.has_cancelled_runs();
        self.ack_wait_ms().is_some() && has_deliveries && !is_planted(Bug::NoGrace)
    }

    /// Lets no delivery time out until the outage has been over for as long as it lasted, or for one
    /// ACKWAIT if that is shorter.
    pub(crate) fn grant_grace(&mut self, outage: Outage) {
        let length_ms = outage.length_ms().min(self.ack_wait_ms().unwrap_or(0));
        let grace = self.meta.change().grace.get_or_insert_default();
        if grace.until_ms < outage.from_ms {
            grace.outages_from_ms.clear();
        } else if grace.outages_from_ms.len() == OUTAGES_MAX {
            grace.outages_from_ms.remove(0);
        }
        grace.outages_from_ms.push(outage.from_ms);
        grace.until_ms = grace.until_ms.max(outage.until_ms.saturating_add(length_ms));
    }

    /// Lets current deliveries keep the timeout that their owners were given. Called before ACKWAIT
    /// changes to `new_wait_ms`. Returns the number of pending entries that were examined.
    pub(crate) fn keep_promises(&mut self, new_wait_ms: Option<u64>) -> usize {
        let wait_ms = self.ack_wait_ms();
        let is_extended = wait_ms.is_some() && new_wait_ms > wait_ms;
        if new_wait_ms == wait_ms || is_extended || is_planted(Bug::PromiseBroken) {
            return 0;
        }
        self.reposition_pending(|pending| pending.promised(wait_ms));
        self.pending.len()
    }

    pub(crate) fn ack_wait_ms(&self) -> Option<u64> {
        self.meta.policy.as_ref()?.ack_wait_ms
    }
}
