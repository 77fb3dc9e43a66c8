//! What a restore refuses under older rules. A node with an older program may have logged a piece that
//! its own replica can't read, and all replicas must give the same reply.

use base::Feature;
use bytes::Bytes;

use super::export::part_named;
use super::pending_values;
use crate::api::restore::Piece;
use crate::api::rules::{Behaviour, Rules};
use crate::data::groups::group::Group;
use crate::data::part_key::PartKey;
use crate::data::stream::Stream;
use crate::data::timetable::record;

impl Piece {
    /// Whether the oldest version of Weir that supports `rules` would refuse this piece on arrival.
    pub(crate) fn is_too_new_for(&self, rules: Rules) -> bool {
        let of_part = |(name, value): &(Bytes, Bytes)| match part_named(name) {
            Some(PartKey::TurnChunk(..) | PartKey::RateChunk(..) | PartKey::ReasonChunk(..)) => {
                Rules::V13
            }
            Some(PartKey::Timetable(..)) => match record::feature_of(value) {
                Feature::Schedules => Rules::V1,
                later => Rules::of(later.since()),
            },
            Some(PartKey::Elements(..)) => Rules::V12,
            Some(
                PartKey::FingerprintChunk(..)
                | PartKey::CancelledChunk(..)
                | PartKey::CancelledRunChunk(..)
                | PartKey::MarkChunk(..),
            ) => Rules::of(super::export::feature_of_part(name, value).since()),
            _ => Rules::V1,
        };
        self.parts.iter().any(|part| of_part(part) > rules)
    }
}

impl Stream {
    /// Whether the oldest version of Weir that supports `rules` would refuse to restore this stream. It would
    /// do so at the last piece, when it reads the records of keys and groups.
    pub(crate) fn is_too_new_for(&self, rules: Rules) -> bool {
        let of_group = |group: &Group| match Rules::of(group.feature(Feature::Restore).since()) {
            needed if needed >= Rules::V13 => needed,
            _ if group.meta.lost_count > 0 => Rules::V10,
            _ => Rules::V1,
        };
        let entries = self.groups.values().flat_map(|group| group.pending.iter());
        let version = entries.map(|(_, pending)| pending_values::version_for(pending)).max();
        Rules::of(pending_values::feature_of(version).since()) > rules
            || self.groups.values().any(|group| of_group(group) > rules)
            || (self.meta.max_trimmed_id.is_some() && !rules.has(Behaviour::RecordedTrims))
            || (self.links().is_some() && !rules.has(Behaviour::LinkedLetters))
    }
}
