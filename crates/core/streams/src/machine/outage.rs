//! Tells a shard's consumer groups that the shard was out of service, so that no delivery times out
//! because of the outage.

use bytes::Bytes;

use crate::api::clock::Outage;
use crate::api::rules::Behaviour;
use crate::shard::dirty;
use crate::shard::state::State;

impl State {
    /// The part of an outage that lies after the shard clock, at whose time the shard was still in
    /// service. `None` if that part is shorter than `Outage::MS_MIN`, or if no stream has a retention
    /// or a group with a policy.
    pub fn unknown_part(&self, outage: Outage) -> Option<Outage> {
        let outage = Outage { from_ms: outage.from_ms.max(self.clock.now_ms), ..outage };
        (outage.length_ms() >= Outage::MS_MIN && self.has_upkeep()).then_some(outage)
    }

    /// Grants the owners of pending entries a grace period. A repeated call changes nothing. The cost is
    /// proportional to the streams that have a policy or a retention, and their groups with pending entries.
    pub fn note_outage(&mut self, outage: Outage) {
        let Some(outage) =
            self.unknown_part(outage).filter(|_| self.rules.has(Behaviour::GraceAfterOutage))
        else {
            return;
        };
        self.clock.now_ms = outage.until_ms;
        for number in Vec::from_iter(self.loaded_with_upkeep().iter().copied()) {
            let groups = self
                .loaded_as(number)
                .into_iter()
                .flat_map(|stream| stream.busy_groups_behind(None));
            let needing = groups.filter(|(_, group)| group.needs_grace());
            let names: Vec<Bytes> = needing.map(|(name, _)| name.clone()).collect();
            self.note_dirty_bytes(dirty::RECORD_BYTES * names.len());
            for name in names {
                if let Some(group) = self.numbered_mut(number).and_then(|it| it.group_mut(&name)) {
                    group.grant_grace(outage);
                }
            }
        }
        if self.rules.has(Behaviour::OutageKeepsWatches) {
            self.keep_watched();
        }
        self.recount();
    }
}
