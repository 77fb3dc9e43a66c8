//! What holds for the groups of a stream between any two commands. Tests check it after each one.

use std::collections::BTreeSet;

use base::EntryId;

use super::claim_order::{ClaimOrder, ClaimTier, RetryTurn};
use super::group::{Group, GroupMeta};
use super::group_index::Criterion;
use crate::data::by_key::order::{Key, Stage};
use crate::data::stream::Stream;
use crate::data::tracked::Tracked;

impl Stream {
    /// Panics if an invariant is broken. Visits every pending and blocked entry.
    pub(crate) fn assert_invariants(&self) {
        for group in self.groups.values() {
            group.assert_indexed();
            group.assert_owned();
            group.assert_ordered();
            assert!(group.fits_cancelled(), "a cancelled job is pending, or is not where it was");
            assert!(group.fits_marks(), "a mark outlives its job");
            self.assert_saved(group);
        }
        for criterion in [
            Criterion::Position,
            Criterion::Unfinished,
            Criterion::Protecting,
            Criterion::WithProtect,
            Criterion::Busy,
        ] {
            let least = self.groups.values().filter_map(|it| criterion.of(it, EntryId::MIN)).min();
            assert_eq!(self.least(criterion), least, "the index of groups, by {criterion:?}");
        }
    }

    /// The list of a group's saved values has as many as its marks name.
    fn assert_saved(&self, group: &Group) {
        let list = self.timetable.as_ref().zip(group.meta.saved_values);
        let stored_count = list.map_or(0, |(timetable, list)| timetable.outcomes.count_in(list));
        assert_eq!(stored_count, group.saved_count() + group.stale_values().count() as u64);
    }
}

impl Group {
    /// The state that is updated with each change equals the state derived anew from the pending entries.
    fn assert_indexed(&self) {
        let mut anew = Self {
            pending: self.pending.copy(),
            meta: Tracked::saved(GroupMeta {
                policy: self.meta.policy.clone(),
                ..GroupMeta::default()
            }),
            ..Self::default()
        };
        anew.index_pending();
        let listed = |order: &ClaimOrder| Vec::from_iter(order.tiers().flat_map(ClaimTier::iter));
        let of_calls = |group: &Self| {
            Vec::from_iter(group.meta.calls.iter().flat_map(|it| it.deliveries.iter()).copied())
        };
        assert_eq!(listed(&self.claim_order), listed(&anew.claim_order));
        assert_eq!(listed(&self.removed_order), listed(&anew.removed_order));
        assert_eq!(of_calls(self), of_calls(&anew));
        assert_eq!(self.counts, anew.counts);
        assert_eq!(self.pending.checksum(), anew.pending.checksum());
        assert_eq!(self.consumers.checksum(), self.consumers.copy().checksum());
    }

    /// Each delivered entry is listed by its owner and by nobody else, and no two share a token.
    fn assert_owned(&self) {
        let owned = BTreeSet::from_iter(
            self.pending.iter().filter_map(|(id, it)| Some((it.owner()?, *id))),
        );
        let listed = self
            .consumers
            .iter()
            .flat_map(|(number, it)| it.pending.iter().map(|id| (*number, *id)));
        assert_eq!(BTreeSet::from_iter(listed), owned);
        assert_eq!(self.owners, owned.iter().map(|(owner, _)| *owner).collect());
        assert_eq!(self.names.len() + self.meta.leaving.len(), self.consumers.len());

        let mut tokens = BTreeSet::new();
        assert!(
            self.pending.iter().filter_map(|(_, it)| it.token()).all(|token| tokens.insert(token))
        );
        let mut reasons = self.reasons.iter().flat_map(|it| it.texts.iter());
        assert!(
            reasons.all(|(id, _)| self.pending.get(id).is_some()),
            "a reason outlives its entry"
        );
    }

    /// The order has only entries that the group has passed, and the key of each retry that is in line.
    fn assert_ordered(&self) {
        let ids = || self.order.iter().flat_map(|it| it.keys.iter()).map(|(id, _)| id);
        assert!(ids().all(|id| *id <= self.meta.last_id));
        assert_eq!(
            ids().filter(|id| self.stage_of(**id) == Stage::Blocked).count() as u64,
            self.blocked_count()
        );
        for (id, _) in self.pending.iter().filter(|(_, it)| it.queueing.turn != RetryTurn::None) {
            assert!(
                self.is_fair() && matches!(self.key_in_order(*id), Some(Key::Hash(_))),
                "{id} is in no line"
            );
        }
    }
}
