//! What a stub keeps so that the leader can tell, for any defaults, when they will remove something
//! from its stream.
//!
//! ```text
//! aging  flags | last id ms − first id ms | touched ms if flagged | length, bytes if flagged
//! flags  1: touched; 2: there are blocks behind the first one; 4: it has work
//! ```

use base::EntryId;

use crate::api::policy::Retention;
use crate::data::blocks::section::Section;
use crate::data::groups::group_index::Criterion;
use crate::data::retention::{overdue_ms, times_around};
use crate::data::stream::Stream;
use crate::encoding::primitives::Put;

use super::defaults::Covering;
use super::stub::{Outline, take_number};

const TOUCHED: u64 = 1;
const SEVERAL_BLOCKS: u64 = 2;
const HAS_WORK: u64 = 4;

/// The data of an evicted stream that, together with its [`Outline`], tells when the defaults of its key
/// prefix will trim or delete the stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Aging {
    /// The `ms` part of the stream's first id, or of its last id if the stream is empty.
    first_ms: u64,
    /// Without the first block, at most this many entries and bytes would be left.
    rest_length: u64,
    rest_bytes: u64,
    touched_ms: Option<u64>,
    /// Whether the stream has scheduled or unacknowledged entries ([`Stream::has_work`]). IDLE-MS does not
    /// delete such a stream.
    has_work: bool,
}

impl Aging {
    pub(crate) fn of(stream: &Stream) -> Self {
        let head = stream.head();
        let (head_length, head_bytes) = match head {
            Some(Section::Block(span)) => (span.live.into(), span.bytes),
            Some(Section::Page(_)) => (1, 1),
            None => (0, 0),
        };
        Self {
            first_ms: head.map_or(stream.meta.last_id, |head| head.first()).ms,
            rest_length: stream.meta.length.saturating_sub(head_length),
            rest_bytes: stream.blocks_bytes().saturating_sub(head_bytes),
            touched_ms: stream.touched_ms.get(),
            has_work: stream.has_work(),
        }
    }

    pub(crate) fn put(self, to: &mut Vec<u8>, last_id: EntryId) {
        let has_rest = self.rest_length > 0;
        let flags = u64::from(self.touched_ms.is_some()) * TOUCHED
            + u64::from(has_rest) * SEVERAL_BLOCKS
            + u64::from(self.has_work) * HAS_WORK;
        to.put_number(flags);
        to.put_number(last_id.ms.wrapping_sub(self.first_ms));
        if let Some(touched_ms) = self.touched_ms {
            to.put_number(touched_ms);
        }
        if has_rest {
            to.put_number(self.rest_length);
            to.put_number(self.rest_bytes);
        }
    }

    /// Decodes what [`Aging::put`] wrote from the start of `from`, and advances `from` past it.
    pub(crate) fn take(from: &mut &[u8], last_id: EntryId) -> Self {
        let flags = take_number(from);
        let first_ms = last_id.ms.wrapping_sub(take_number(from));
        let mut flagged = |flag| (flags & flag != 0).then(|| take_number(from));
        Self {
            first_ms,
            touched_ms: flagged(TOUCHED),
            rest_length: flagged(SEVERAL_BLOCKS).unwrap_or(0),
            rest_bytes: flagged(SEVERAL_BLOCKS).unwrap_or(0),
            has_work: flags & HAS_WORK != 0,
        }
    }

    /// The earliest shard clock time at which the defaults may trim or delete the stream, if it does not
    /// change; `None` if they never will.
    pub(crate) fn due_ms(self, outline: &Outline, covering: Covering, now_ms: u64) -> Option<u64> {
        let idle = covering.idle.filter(|_| !self.has_work);
        let idle_ms = idle.map(|idle| idle.due_ms(self.touched_ms, outline.last_id, now_ms));
        let retained_ms = self.retained_ms(outline, covering.retention, now_ms);
        idle_ms.into_iter().chain(retained_ms).min()
    }

    fn retained_ms(self, outline: &Outline, retention: Retention, now_ms: u64) -> Option<u64> {
        if outline.length == 0 {
            return None;
        }
        if retention.allows_leaving(self.rest_length, self.rest_bytes) {
            return Some(now_ms);
        }
        let has_times = outline.last_live_id.ms >= *times_around(now_ms).start();
        retention.age_ms.filter(|_| has_times).map(|age_ms| overdue_ms(self.first_ms, age_ms))
    }
}

impl Stream {
    /// Whether the stream has scheduled entries, or entries that wait for a consumer's
    /// acknowledgement.
    pub(crate) fn has_work(&self) -> bool {
        self.has_scheduled() || self.least(Criterion::Unfinished).is_some()
    }
}
