//! XCFGSET, which sets how long a stream remembers request ids and how many, and the upkeep that forgets
//! expired ones.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::limits::EXPIRED_IDS_MAX;
use crate::api::reply::Reply;
use crate::shard::dirty;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies XCFGSET: sets how long the stream remembers producers' ids, and how many. Ids within the new
    /// limits are kept.
    pub(super) fn configure_producers(
        &mut self,
        key: &Bytes,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    ) -> Outcome {
        let number = self.state.stream(key)?.ok_or(Refusal::NoKey)?.number;
        self.state.change_ids(number, |change| {
            change.ids.duration_ms = duration_ms.or(change.ids.duration_ms);
            change.ids.ids_max = ids_max.or(change.ids.ids_max);
            change.expire(EXPIRED_IDS_MAX);
            change.fit();
        });
        self.state.note_dirty_bytes(dirty::RECORD_BYTES);
        Ok(Reply::Ok)
    }

    /// Replies with the number of ids that were forgotten, or replaced by their fingerprints.
    pub(super) fn expire_ids(&mut self, key: &Bytes) -> Outcome {
        let Some(stream) = self.state.stream(key)? else { return Ok(Reply::Count(0)) };
        let count_before = stream.idempotence.len();
        let had_texts = stream.idempotence.texts().is_some();
        let count_after = self.state.change_ids(stream.number, |change| {
            change.expire(EXPIRED_IDS_MAX);
            change.ids.len()
        });
        // No client can see the change, so it must not abort a transaction.
        self.state.keep_watched();
        let changed_count = if had_texts { count_before } else { count_before - count_after };
        self.state.note_dirty_bytes(changed_count * dirty::PRODUCER_ID_BYTES);
        Ok(Reply::Count(changed_count as u64))
    }
}
