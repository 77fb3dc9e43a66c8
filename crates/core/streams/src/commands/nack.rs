//! XNACK: pending entries are released, so that any consumer can claim them. A group with a policy
//! delivers them again by itself, or gives them up after FATAL and after their last delivery.

use crate::api::command::{Nack, NackMode};
use crate::api::delivery::cut_reason;
use crate::api::error::Refusal;
use crate::api::limits::DELIVERIES_MAX;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};
use super::dead_letter::{Cause, GivenUp};

impl ApplyContext<'_> {
    pub(super) fn nack(&mut self, nack: &Nack) -> Outcome {
        let blocks = self.blocks;
        let now_ms = self.now_ms;
        let rules = self.state.rules;
        let refusal = || Refusal::no_group(&nack.key, &nack.group);
        let stream = self.state.stream_mut(&nack.key)?.ok_or_else(refusal)?;
        let group = stream.groups.get(&nack.group).ok_or_else(refusal)?;
        let policy = group.meta.policy.clone();
        if policy.is_none() && nack.delay_ms.is_some() {
            return Err(Refusal::NoPolicy.into());
        }
        let gives_up = group.dead_letter_key().is_some();
        let mut group = stream.take_group(&nack.group).ok_or_else(refusal)?;
        let reason = cut_reason(&nack.reason);
        let mut released = 0;
        let mut given_up = Vec::new();
        let mut frees_key = false;
        let mut forced = Vec::new();
        for id in &nack.ids {
            frees_key |= group.end_cancelled_run(*id);
            let before = match group.pending.get(id) {
                Some(pending) => pending.deliveries(),
                None if nack.force && stream.contains(blocks, *id)? => {
                    forced.push(*id);
                    0
                }
                None => continue,
            };
            let deliveries = deliveries_after(nack, before);
            group.note_settlement(rules, *id, now_ms);
            match &policy {
                None => group.release(*id, deliveries),
                Some(policy) => {
                    let step_ms = match nack.mode {
                        NackMode::Fail => policy.delay_ms(*id, deliveries),
                        NackMode::Silent | NackMode::Fatal => 0,
                    };
                    let due_ms = now_ms.saturating_add(nack.delay_ms.unwrap_or(step_ms));
                    if nack.mode == NackMode::Silent || deliveries < before {
                        group.release_uncounted(rules, now_ms, due_ms, *id, deliveries);
                    } else {
                        group.release_until(due_ms, *id, deliveries);
                    }
                }
            }
            group.set_reason(*id, &reason);
            let reason = reason.clone();
            if gives_up && nack.mode == NackMode::Fatal {
                let deliveries = nack.deliveries.unwrap_or(before);
                given_up.push(GivenUp { id: *id, deliveries, cause: Cause::Rejected, reason });
            } else if group.is_exhausted(rules, deliveries) {
                given_up.push(GivenUp { reason, ..GivenUp::by_count(*id, deliveries) });
            }
            released += 1;
        }
        stream.put_group(&nack.group, group);
        self.note_changed(&nack.key, &nack.group, nack.ids.iter().copied());
        self.remove_outcomes(&nack.key, &nack.group, &forced)?;
        self.give_up(&nack.key, &nack.group, &given_up)?;
        if released > 0 || frees_key {
            self.wake_readers(&nack.key, &nack.group);
            self.state
                .note_dirty_bytes((dirty::PENDING_ENTRY_BYTES + reason.len()) * nack.ids.len());
        }
        Ok(Reply::Count(released))
    }
}

/// The delivery count of an entry that is given back.
fn deliveries_after(nack: &Nack, before: u64) -> u64 {
    nack.deliveries.unwrap_or(match nack.mode {
        NackMode::Silent => before.saturating_sub(1),
        NackMode::Fail => before,
        NackMode::Fatal => DELIVERIES_MAX,
    })
}
