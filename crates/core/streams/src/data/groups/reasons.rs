//! Why the pending entries of a group were last given back.

use base::EntryId;
use bytes::Bytes;

use crate::api::limits::GROUP_REASONS_BYTES_MAX;
use crate::data::heap::HeapBytes;

use super::group::Group;
use crate::data::containers::chunks::ChunkMap;

/// The most reasons in one chunk. It is small, because a checkpoint writes a chunk as a whole and each reason
/// may be long.
const CHUNK_ITEMS: usize = 16;

/// The memory that a reason takes beside its text.
const OVERHEAD_BYTES: usize = 64;

/// Why the pending entries of one group were last given back: at most one text for each pending entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reasons {
    pub(crate) texts: ChunkMap<EntryId, Bytes, CHUNK_ITEMS>,
    /// The memory charged for all reasons. Derived from `texts`.
    pub(crate) bytes: usize,
}

impl Reasons {
    fn remove(&mut self, id: EntryId) {
        self.bytes -= self.texts.remove(&id).map_or(0, |reason| charge(&reason));
    }
}

impl Group {
    pub(crate) fn reason(&self, id: EntryId) -> Option<&Bytes> {
        self.reasons.as_ref()?.texts.get(&id)
    }

    pub(crate) fn reasons_count(&self) -> u64 {
        self.reasons.as_ref().map_or(0, |reasons| reasons.texts.len() as u64)
    }

    /// Replaces the reason of a pending entry, unless the new reason is empty. If the group's reasons
    /// then exceed their size limit, those of the oldest entries are dropped.
    pub(crate) fn set_reason(&mut self, id: EntryId, reason: &Bytes) {
        if reason.is_empty() {
            return;
        }
        let reasons = self.reasons.get_or_insert_default();
        reasons.remove(id);
        reasons.bytes += charge(reason);
        while reasons.bytes > GROUP_REASONS_BYTES_MAX
            && let Some((oldest, _)) = reasons.texts.first()
        {
            reasons.remove(*oldest);
        }
        reasons.texts.insert(id, reason.clone());
    }

    pub(crate) fn drop_reason(&mut self, id: EntryId) {
        if let Some(reasons) = &mut self.reasons {
            reasons.remove(id);
        }
    }

    /// Derives the size of the loaded reasons. Returns `false` if they contradict the group.
    pub(super) fn link_reasons(&mut self) -> bool {
        let Some(reasons) = &mut self.reasons else { return true };
        reasons.bytes = reasons.texts.iter().map(|(_, reason)| charge(reason)).sum();
        reasons.bytes <= GROUP_REASONS_BYTES_MAX
            && reasons.texts.iter().all(|(id, _)| self.pending.get(id).is_some())
    }
}

fn charge(reason: &Bytes) -> usize {
    OVERHEAD_BYTES + reason.len()
}

impl HeapBytes for Reasons {
    fn heap_bytes(&self) -> usize {
        self.texts.heap_bytes() + self.bytes - self.texts.len() * OVERHEAD_BYTES
    }
}
