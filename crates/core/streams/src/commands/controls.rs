//! XGROUP PAUSE and RESUME, and waking the readers of a group.

use bytes::Bytes;

use crate::api::controls::Pause;
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn pause(&mut self, key: &Bytes, name: &Bytes, pause: Pause) -> Outcome {
        let now_ms = self.now_ms;
        let group = self.group_of_key(key, name)?;
        let had_pause = group.meta.paused_until_ms.is_some();
        group.set_pause(pause, now_ms);
        if had_pause && pause == Pause::None {
            self.state.touch_resumed(key);
        }
        self.state.note_dirty_bytes(dirty::RECORD_BYTES);
        self.state.update_upkeep(key);
        self.events.push(Event::PolicySet { key: key.clone(), group: name.clone() });
        Ok(Reply::Ok)
    }

    /// Tells the leader to look for blocked readers of a group, because it may have more to deliver.
    pub(super) fn wake_readers(&mut self, key: &Bytes, name: &Bytes) {
        self.events.push(Event::Released { key: key.clone(), group: name.clone() });
    }
}
