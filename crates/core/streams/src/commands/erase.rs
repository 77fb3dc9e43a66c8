//! Carries out one step of an erasure. It is never refused for a limit, and keeps the stream's request ids.

use bytes::Bytes;

use super::context::{ApplyContext, Outcome};
use crate::api::erasure::{Erasable, Erased, Erasure};
use crate::api::error::Stop;
use crate::api::reply::Reply;
use crate::data::erasure::{GroupPlan, Plan};
use crate::data::groups::ending::{Effects, Ending};
use crate::shard::dirty;

impl ApplyContext<'_> {
    pub(super) fn erase(&mut self, erasure: &Erasure) -> Outcome {
        let key = &erasure.key;
        let Some(stream) = self.state.stream(key)? else {
            return Ok(Reply::Erased(Erased::default().into()));
        };
        let Plan { erased, groups, scheduled } = stream.plan_erasure(self.blocks, erasure)?;
        self.state.running.handled_items += (groups.len() * erasure.ids.len()) as u64;
        groups.into_iter().try_for_each(|plan| self.erase_in_group(key, plan))?;
        scheduled.iter().try_for_each(|record| self.withdraw_scheduled(key, record))?;
        // Only then does the deletion tell the groups, which forget the jobs that they have just cancelled.
        self.state.update_upkeep(key);
        if erasure.of == Erasable::Entries && !erased.ids.is_empty() {
            self.delete_entries(key, &erased.ids)?;
        }
        Ok(Reply::Erased(erased.into()))
    }

    fn erase_in_group(&mut self, key: &Bytes, plan: GroupPlan) -> Result<(), Stop> {
        let GroupPlan { name, outcomes, reasons, saved, open } = plan;
        self.remove_outcomes(key, &name, &Vec::from_iter(outcomes))?;
        if reasons.is_empty() && saved.is_empty() && open.is_empty() {
            return Ok(());
        }
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let mut effects = Effects::default();
        let group = self.group_of_key(key, &name)?;
        reasons.iter().for_each(|id| group.drop_reason(*id));
        saved.iter().for_each(|id| group.discard_value(*id));
        for &(id, is_ahead) in &open {
            let remembered = group.to_remember(rules, now_ms, id, is_ahead);
            let ending = Ending::Cancelled { reason: Bytes::new(), remembered };
            group.end_job(rules, now_ms, id, ending, &mut effects);
        }
        self.state.note_dirty_bytes(dirty::SETTLED_ENTRY_BYTES * (reasons.len() + open.len()));
        self.remove_values(key, &name, &saved)?;
        Ok(self.carry_out(key, &name, effects)?)
    }
}
