//! What the retention of a stream removes: whole blocks from its head.

use base::EntryId;
use base::planted::{Bug, is_planted};

use super::group::Group;
use super::stream::Stream;

/// The most blocks that one step removes: less than a millisecond of work.
const BLOCKS_MAX: usize = 1000;

impl Stream {
    /// The id below which retention removes blocks at `now_ms`; `None` if nothing is to be removed.
    /// A block goes once any limit allows it, but never the part that a group protects.
    pub(crate) fn retention_cut(&self, now_ms: u64) -> Option<EntryId> {
        let limits = self.retention;
        let protected = self.protected_from();
        let (mut length, mut bytes) = (self.length, self.blocks_bytes());
        let mut cut = None;
        for span in self.spans_from(EntryId::MIN).take(BLOCKS_MAX) {
            length -= u64::from(span.live);
            bytes = bytes.saturating_sub(span.bytes);
            let is_old = |age_ms: u64| span.last_ever.ms.saturating_add(age_ms) < now_ms;
            let may_go = limits.age_ms.is_some_and(is_old)
                || limits.entries.is_some_and(|entries| length >= entries)
                || limits.bytes.is_some_and(|limit| bytes >= limit);
            if !may_go || span.last_ever >= protected {
                break;
            }
            cut = span.last_ever.next();
        }
        cut
    }

    /// The first id that a group with PROTECT has yet to read or to acknowledge.
    pub(crate) fn protected_from(&self) -> EntryId {
        if is_planted(Bug::ProtectIgnored) {
            return EntryId::MAX;
        }
        let needed_from = |group: &Group| {
            let pending = group.pending.first().map_or(EntryId::MAX, |(id, _)| *id);
            pending.min(group.last_id.next().unwrap_or(EntryId::MAX))
        };
        let protects = |group: &&Group| group.policy.as_ref().is_some_and(|it| it.protect);
        self.groups.values().filter(protects).map(needed_from).min().unwrap_or(EntryId::MAX)
    }

    /// Whether the leader has to look after the stream as time passes.
    pub(crate) fn needs_upkeep(&self) -> bool {
        let needs = |group: &Group| group.policy.is_some() || !group.leaving.is_empty();
        self.retention.is_set() || self.groups.values().any(needs)
    }
}
