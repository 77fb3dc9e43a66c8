//! XCFGSET: how long a stream remembers producers' ids, and how many. Ids that fit the new bounds
//! stay.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn configure_producers(
        &mut self,
        key: &Bytes,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    ) -> Outcome {
        let now_ms = self.now_ms;
        let settings = self.state.settings;
        let stream = self.state.stream_mut(key).ok_or(Refusal::NoKey)?;
        let idempotence = &mut stream.idempotence;
        idempotence.duration_ms = duration_ms.or(idempotence.duration_ms);
        idempotence.ids_max = ids_max.or(idempotence.ids_max);
        let window = idempotence.window(&settings);
        idempotence.expire(now_ms, window);
        idempotence.forget_all_excess(window);
        stream.changed.meta = true;
        self.state.dirty.bytes += dirty::RECORD_BYTES;
        Ok(Reply::Ok)
    }
}
