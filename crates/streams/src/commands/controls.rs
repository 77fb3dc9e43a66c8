//! XGROUP PAUSE and RESUME, and setting a policy for a caller that doesn't know its controls.

use bytes::Bytes;

use crate::api::controls::{Controls, Pause};
use crate::api::event::Event;
use crate::api::policy::Policy;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_policy_keeping_controls(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        policy: &Policy,
    ) -> Outcome {
        let current = self.group_of_key(key, name)?.policy.as_deref();
        let controls = current.map_or_else(Controls::default, |it| it.controls.clone());
        let policy = Policy { controls, ..policy.clone() };
        self.set_policy(key, name, Some(&policy).filter(|it| **it != Policy::default()))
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
    /// controls may not know of them.
    pub(super) fn meets(&self, stated: &Self) -> bool {
        if stated.controls.is_set() {
            self == stated
        } else {
            Self { controls: Controls::default(), ..self.clone() } == *stated
        }
    }
}
