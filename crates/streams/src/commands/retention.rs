//! XCFGSET with KEEP-MS, KEEP-BYTES or KEEP-LEN, and the trimming that the leader then proposes.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::policy::Retention;
use crate::api::reply::Reply;

use super::context::{ApplyContext, Outcome};

/// How far the last id of a stream may be from the clock if it is a time.
const AGE_MS_MAX: u64 = 20 * 365 * 86_400_000;
const AHEAD_MS_MAX: u64 = 86_400_000;

impl ApplyContext<'_> {
    pub(super) fn set_retention(
        &mut self,
        key: &Bytes,
        changes: Retention,
        duration_ms: Option<u64>,
        ids_max: Option<u64>,
    ) -> Outcome {
        let now_ms = self.now_ms;
        let stream = self.state.stream_mut(key).ok_or(Refusal::NoKey)?;
        let times = now_ms.saturating_sub(AGE_MS_MAX)..=now_ms.saturating_add(AHEAD_MS_MAX);
        let has_times = stream.last_id == EntryId::MIN || times.contains(&stream.last_id.ms);
        if changes.age_ms.is_some_and(|age_ms| age_ms > 0) && !has_times {
            return Err(Refusal::IdsAreNoTimes.into());
        }
        stream.retention = stream.retention.changed_by(changes);
        stream.changed.meta = true;
        self.state.dirty.bytes += 64;
        self.state.update_upkeep(key);
        match duration_ms.or(ids_max) {
            Some(_) => self.configure(key, duration_ms, ids_max),
            None => Ok(Reply::Ok),
        }
    }

    /// Removes the blocks below `from`, except what a group with PROTECT still needs. Does nothing
    /// if the stream's retention has changed since the leader chose `from`.
    pub(super) fn retain(&mut self, key: &Bytes, retention: Retention, from: EntryId) -> Outcome {
        let Some(stream) = self.state.stream_mut(key) else { return Ok(Reply::Count(0)) };
        if stream.retention != retention {
            return Ok(Reply::Count(0));
        }
        let (from, before) = (from.min(stream.protected_from()), stream.length);
        loop {
            let Some(head) = stream.spans_from(EntryId::MIN).next() else { break };
            if head.last_ever >= from {
                break;
            }
            let (sealed, base) = (head.sealed, head.base);
            stream.drop_span(sealed, base);
        }
        let removed = before - stream.length;
        if removed > 0 {
            self.state.dirty.bytes += 64;
            self.events.push(Event::Trimmed { key: key.clone() });
        }
        Ok(Reply::Count(removed))
    }
}
