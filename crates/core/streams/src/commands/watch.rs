//! WATCH gives a stream a number, and any later change of the stream takes it away again, so a
//! stream that still has its number is unchanged. Numbers come from the counter of stream numbers
//! and are never reused. They are part of the state, so a new leader and a restarted node know
//! them, too.

use bytes::Bytes;

use crate::api::reply::Reply;
use crate::shard::dirty;
use crate::shard::state::State;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn watch(&mut self, keys: &[Bytes]) -> Outcome {
        Ok(Reply::Watched(keys.iter().map(|key| self.state.watch(key)).collect()))
    }
}

impl State {
    /// The WATCH number of a key. Assigns a new number if the key has none. `None` if the key doesn't exist.
    fn watch(&mut self, key: &Bytes) -> Option<u64> {
        self.key(key)?.watched.get().or_else(|| {
            let number = Some(self.take_number().0);
            self.key_mut(key)?.watched.set(number);
            self.note_dirty_bytes(dirty::KEY_BYTES);
            number
        })
    }
}
