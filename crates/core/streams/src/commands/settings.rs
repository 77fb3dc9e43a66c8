//! Takes over the cluster's settings. Existing blocks and producers' ids stay as they are until
//! something is added to them.

use crate::api::reply::Reply;
use crate::api::settings::ShardSettings;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn set_settings(&mut self, settings: ShardSettings) -> Outcome {
        if settings.revision > self.state.settings.revision {
            self.state.settings = settings;
            self.state.note_dirty_bytes(dirty::RECORD_BYTES);
            self.state.note_dirty_parts(1);
        }
        Ok(Reply::Ok)
    }
}
