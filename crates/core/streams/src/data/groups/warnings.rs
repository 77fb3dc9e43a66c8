//! What a group has lately done that its operator should know of. Each replica notes that for itself, for its status:
//! it is in no checkpoint, hash or reply.

use std::collections::BTreeMap;

use base::EntryId;

use crate::api::controls::ObstacleKind;

/// For how long the status shows a warning after its last cause.
const SHOWN_MS: u64 = 10 * 60_000;

/// The last entry that has caused each kind of warning, and when.
#[derive(Clone, Debug, Default)]
pub(crate) struct Warnings(BTreeMap<ObstacleKind, (EntryId, u64)>);

impl Warnings {
    pub(super) fn note(&mut self, kind: ObstacleKind, id: EntryId, now_ms: u64) {
        self.0.insert(kind, (id, now_ms));
    }

    pub(crate) fn noted_ms(&self, kind: ObstacleKind) -> Option<u64> {
        self.0.get(&kind).map(|(_, at_ms)| *at_ms)
    }

    pub(crate) fn recent(&self, now_ms: u64) -> impl Iterator<Item = (ObstacleKind, EntryId)> {
        let recent =
            self.0.iter().filter(move |(_, (_, at_ms))| now_ms.abs_diff(*at_ms) < SHOWN_MS);
        recent.map(|(kind, (id, _))| (*kind, *id))
    }
}
