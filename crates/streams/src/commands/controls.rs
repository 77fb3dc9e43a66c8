//! XGROUP PAUSE and RESUME, and setting a policy for a caller that doesn't know all its options.

use bytes::Bytes;

use crate::api::controls::Pause;
use crate::api::event::Event;
use crate::api::policy::{Policy, Unstated};
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn update_policy(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        policy: &Policy,
        unstated: Unstated,
    ) -> Outcome {
        let present = self.group_of_key(key, name)?.policy.clone().unwrap_or_default();
        let policy = policy.completed(Some(unstated), &present);
        // For a caller that states controls or quotas, an empty policy is still one.
        let removes = unstated == Unstated::Both && policy == Policy::default();
        self.set_policy(key, name, (!removes).then_some(&policy))
    }

    pub(super) fn pause(&mut self, key: &Bytes, name: &Bytes, pause: Pause) -> Outcome {
        let now_ms = self.now_ms;
        let group = self.group_of_key(key, name)?;
        let had_pause = group.paused_until_ms.is_some();
        group.set_pause(pause, now_ms);
        if had_pause && pause == Pause::None {
            self.state.touch_resumed(key);
        }
        self.state.dirty.bytes += dirty::RECORD_BYTES;
        self.state.update_upkeep(key);
        self.events.push(Event::PolicySet { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    /// Has the leader look for blocked readers of a group that may have more to deliver.
    pub(super) fn wake_readers(&mut self, key: &Bytes, name: &Bytes) {
        self.events.push(Event::Released { key: key.clone(), group: name.clone() });
    }
}

impl Policy {
    /// Whether a group with this policy has the one that a worker states. A worker that states no
    /// controls or no quotas may not know of them.
    pub(super) fn meets(&self, stated: &Self) -> bool {
        *self
            == stated
                .completed(Unstated::of(stated.controls.is_set(), stated.quotas.is_set()), self)
    }
}
