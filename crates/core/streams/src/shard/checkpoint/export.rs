//! Cuts a checkpoint into the pieces of a backup. What only has a meaning in its own cluster stays
//! behind: the sessions of gateways, the numbers for WATCH, idle times, and unfinished restores. So do
//! the summaries of pages, which a restore derives from the pages.

use std::collections::BTreeSet;
use std::sync::Arc;

use base::Feature;
use bytes::Bytes;

use super::group_values;
use super::values;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::limits::PIECE_BYTES;
use crate::api::restore::Piece;
use crate::data::blocks::block::Block;
use crate::data::part_key::{PartKey, TimetablePart, stream_prefix};
use crate::data::timetable::parts::FIRST_ARCHIVABLE;
use crate::data::timetable::record;

/// Turns the parts of a checkpoint, given in the order of their keys, into the pieces of a backup.
#[derive(Debug, Default)]
pub struct Exporter {
    /// The keys to export. If the set is empty, all keys are exported.
    only: BTreeSet<Bytes>,
    /// For the key that is being exported: the prefix of its checkpoint parts, and the piece that is being
    /// filled.
    open: Option<(Bytes, Piece)>,
    open_bytes: usize,
}

impl Exporter {
    /// Exports these keys, or all if none are named.
    pub fn new(only: BTreeSet<Bytes>) -> Self {
        Self { only, ..Self::default() }
    }

    /// Whether the next part, which has this key, should be passed to [`Exporter::add`].
    pub fn wants(&self, key: &[u8]) -> bool {
        match PartKey::decode(key) {
            Some(PartKey::Stream(_)) => true,
            Some(part) if stays_behind(part) => false,
            _ => self.open.as_ref().is_some_and(|(prefix, _)| key.starts_with(prefix)),
        }
    }

    /// Adds a part, and returns the piece that ends before it. Fails if the part is damaged.
    pub fn add(&mut self, key: &Bytes, value: Bytes) -> Result<Option<Piece>, Fault> {
        let mut complete = None;
        let bytes = key.len() + value.len();
        if let Some(PartKey::Stream(number)) = PartKey::decode(key) {
            complete = self.finish();
            let key = values::read_key(number, &value)?.name().clone();
            if self.only.is_empty() || self.only.contains(&key) {
                self.open = Some((stream_prefix(number), Piece { key, ..Piece::default() }));
            }
        }
        let Some((prefix, piece)) = &mut self.open else { return Ok(complete) };
        if self.open_bytes > 0 && self.open_bytes + bytes > PIECE_BYTES {
            let next =
                Piece { key: piece.key.clone(), number: piece.number + 1, ..Piece::default() };
            complete = Some(std::mem::replace(piece, next));
            self.open_bytes = 0;
        }
        piece.parts.push((key.slice(prefix.len()..), value));
        self.open_bytes += bytes;
        Ok(complete)
    }

    /// The last piece, after the last part.
    pub fn finish(&mut self) -> Option<Piece> {
        self.open_bytes = 0;
        self.open.take().map(|(_, piece)| Piece { is_last: true, ..piece })
    }
}

/// Whether backups leave out this part of a stream.
pub(super) fn stays_behind(part: PartKey) -> bool {
    match part {
        PartKey::Timetable(_, part) => !matches!(part, TimetablePart::Fetched(_)),
        _ => matches!(part, PartKey::Watch(_) | PartKey::Touched(_) | PartKey::SummaryChunk(..)),
    }
}

/// Builds the checkpoint key for a part of a backup piece: the prefix of `stream`, followed by the part's
/// `name`.
pub(super) fn part_key(stream: StreamNumber, name: &[u8]) -> Bytes {
    [&stream_prefix(stream), name].concat().into()
}

impl Piece {
    /// The feature that the cluster's format must support before the piece may enter a log. Otherwise
    /// a replica with an older program would refuse a part that a replica with a newer program
    /// accepts.
    pub(crate) fn feature(&self) -> Feature {
        let features = self.parts.iter().map(|(name, value)| feature_of_part(name, value));
        features.max_by_key(|feature| feature.since()).unwrap_or(Feature::Released)
    }
}

/// Decodes the name of a part in a backup piece. Such a name has no stream number, so the result has the
/// stream number 0.
pub(crate) fn part_named(name: &[u8]) -> Option<PartKey> {
    PartKey::decode(&part_key(StreamNumber(0), name))
}

/// The feature that a cluster needs to restore this part of a backup piece. An invalid part needs no
/// new one, because every version of Weir refuses it.
pub(super) fn feature_of_part(name: &[u8], value: &Bytes) -> Feature {
    let Some(part) = part_named(name) else {
        return Feature::Released;
    };
    match part {
        PartKey::CancelledChunk(..)
            if value.starts_with(&[super::order_values::VERSION_FOREIGN]) =>
        {
            Feature::RulesV18
        }
        PartKey::CancelledChunk(..) | PartKey::CancelledRunChunk(..) => Feature::Jobs,
        PartKey::Stream(_) if value.starts_with(&[values::VERSION_LINKS]) => Feature::RulesV19,
        PartKey::MarkChunk(..) => Feature::RulesV18,
        PartKey::Timetable(_, TimetablePart::Fetched(FIRST_ARCHIVABLE..)) => Feature::RulesV18,
        PartKey::Timetable(..) => record::feature_of(value),
        PartKey::Group(_, number) => match group_values::read_group(number, value) {
            Ok((_, group)) => group.feature(Feature::Released),
            Err(_) => Feature::Released,
        },
        PartKey::FingerprintChunk(..)
            if value.starts_with(&[super::request_ids::VERSION_COMPARED]) =>
        {
            Feature::RulesV18
        }
        PartKey::FingerprintChunk(..) => Feature::RulesV15,
        PartKey::Block(_) if Block::has_blanks(value) => Feature::Erasure,
        PartKey::Tail(_) if values::read_tail(value).is_ok_and(|it| it.open.has_blanks()) => {
            Feature::Erasure
        }
        PartKey::Session(_)
        | PartKey::Stream(_)
        | PartKey::TurnChunk(..)
        | PartKey::RateChunk(..)
        | PartKey::ReasonChunk(..)
        | PartKey::Touched(_)
        | PartKey::KeyChunk(..)
        | PartKey::PendingChunk(..)
        | PartKey::Elements(..)
        | PartKey::Block(_)
        | PartKey::IndexChunk(..)
        | PartKey::IndexPage(..)
        | PartKey::SummaryChunk(..)
        | PartKey::Progress(_)
        | PartKey::Tail(_)
        | PartKey::ConsumerChunk(..)
        | PartKey::Expiry(_)
        | PartKey::Watch(_)
        | PartKey::ProducerChunk(..)
        | PartKey::Piece(..) => Feature::Released,
    }
}

/// Whether this piece of a stream's backup has a group with a dead-letter stream. A restore must then
/// begin with the dead-letter stream before it finishes this stream, whose group could otherwise create
/// it.
pub fn names_dead_letter(piece: &Piece) -> bool {
    piece.parts.iter().any(|(name, value)| match part_named(name) {
        Some(PartKey::Group(_, group)) => group_values::read_group(group, value)
            .is_ok_and(|(_, it)| it.dead_letter_key().is_some()),
        _ => false,
    })
}

/// Removes the dead-letter stream from policies that name their own stream, and returns their
/// groups. RENAME can lead to such a policy, and a restore would refuse it.
pub fn remove_own_dead_letter(piece: &mut Piece) -> Vec<Bytes> {
    let mut changed = Vec::new();
    for (name, value) in &mut piece.parts {
        if let Some(PartKey::Group(_, number)) = part_named(name)
            && let Ok((name, mut group)) = group_values::read_group(number, value)
            && group.dead_letter_key().is_some_and(|key| *key == piece.key)
            && let Some(policy) = &mut group.meta.change().policy
        {
            let policy = Arc::make_mut(policy);
            policy.deliveries_max = None;
            policy.dead_letter_stream = None;
            *value = group_values::put_group(&name, &group);
            changed.push(name);
        }
    }
    changed
}
