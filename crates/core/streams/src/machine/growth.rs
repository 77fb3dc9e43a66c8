//! Estimates the memory that a command would add, before it enters the log. Only the leader does this, so
//! the figures may change without a new format.

use base::EntryId;
use bytes::Bytes;

use crate::api::command::costs::{Adds, PolicyChange};
use crate::api::command::{Command, DeliveryCommand};
use crate::api::limits::REQUEST_ID_BYTES;
use crate::api::number::read_number;
use crate::api::restore::Piece;
use crate::api::string::StringCommand;
use crate::data::heap::HeapBytes;
use crate::data::part_key::PartKey;
use crate::shard::checkpoint::export::part_named;
use crate::shard::evictable::is_evictable;
use crate::shard::state::State;

/// The estimated memory of a new stream. `GROUP_BYTES` is the estimate for its first group, and `ITEM_BYTES`
/// for a consumer or a pending or blocked entry.
pub(super) const KEY_BYTES: u64 = 1 << 10;
pub(super) const GROUP_BYTES: u64 = 8 << 10;
pub(super) const ITEM_BYTES: u64 = 200;

/// The memory of a pending or blocked entry's place in the order: with a queue of its own, and in a long queue.
pub(super) const OWN_QUEUE_BYTES: u64 = 250;
const SHARED_QUEUE_BYTES: u64 = 70;

/// The most items in a chunk of a checkpoint.
const CHUNK_ITEMS_MAX: u64 = 128;

impl State {
    /// The estimated bytes of memory that a command which stores data adds to each of its keys; 0 if it only replaces existing
    /// data.
    pub(super) fn added_bytes(&self, command: &Command) -> u64 {
        match command.costs().adds {
            Adds::Nothing
            | Adds::Appends
            | Adds::Outcomes(..)
            | Adds::Saved
            | Adds::Settled(..)
            | Adds::Upkeep(..)
            | Adds::Pages(_)
            | Adds::Moves(_)
            | Adds::Removal(_)
            | Adds::MovedElements(_)
            | Adds::Group { .. }
            | Adds::Consumer(_) => 0,
            Adds::Released(nack) => self.forced_bytes(&nack.key, nack.ids.len()),
            Adds::Delivered(DeliveryCommand::Claim(claim)) => {
                self.forced_bytes(&claim.key, claim.ids.len())
            }
            Adds::Redriven(count) => command.keys().map(|key| self.forced_bytes(key, count)).sum(),
            Adds::Arguments | Adds::Scheduled | Adds::DueEntries | Adds::Delivered(_) => {
                (command.approximate_bytes() + REQUEST_ID_BYTES) as u64
            }
            Adds::Strings(strings) => {
                self.added_to_strings(strings).div_ceil(command.keys().count() as u64)
            }
            Adds::Elements(_, command) => command.added_bytes(self) as u64,
            Adds::Copy { key, .. } => {
                self.listed(key).map_or(0, |it| it.outline().memory_bytes as u64)
            }
            Adds::Policy { key, group, change } => {
                self.pinning_bytes(key) + self.reordering_bytes(key, group, change)
            }
            Adds::Pause(key) | Adds::Retention(key) => self.pinning_bytes(key),
            Adds::Cancelled { count, .. } => (count * size_of::<EntryId>()) as u64,
            Adds::Piece(piece) => self.restored_bytes(piece),
        }
    }

    /// What it adds if up to `count` entries of a stream become pending without a read. An earlier step may still fill the
    /// stream, so this is never 0.
    fn forced_bytes(&self, key: &[u8], count: usize) -> u64 {
        let length = self.listed(key).map_or(0, |it| it.outline().length);
        length.min(count as u64).max(1) * ITEM_BYTES
    }

    /// What it adds if a stream can no longer be evicted.
    fn pinning_bytes(&self, key: &[u8]) -> u64 {
        let stays_anyway = self.loaded_key(key).is_some_and(|it| !is_evictable(it, self.rules));
        if stays_anyway { 0 } else { GROUP_BYTES }
    }

    /// The most that a change of policy adds, once the group has read the new keys of its unfinished jobs. Only those
    /// reads can tell how many of the jobs share a key.
    fn reordering_bytes(&self, key: &[u8], group: &[u8], change: PolicyChange<'_>) -> u64 {
        let Some(group) = self.loaded(key).and_then(|it| it.groups.get(group)) else { return 0 };
        let present = group.meta.policy.clone().unwrap_or_default();
        let new = match change {
            PolicyChange::Replace(policy) => policy,
            PolicyChange::Patch(patch) => &patch.applied_to(&present),
        };
        let entry_bytes = match (new.key_field(), &new.priority_by) {
            _ if new.has_same_keys(&present) => 0,
            (Some(_), _) => OWN_QUEUE_BYTES,
            (None, Some(_)) => SHARED_QUEUE_BYTES,
            (None, None) => 0,
        };
        let unfinished_count = group.pending.len() as u64 + group.blocked_count();
        (unfinished_count * entry_bytes).saturating_sub(group.order.heap_bytes() as u64)
    }

    fn added_to_strings(&self, command: &StringCommand) -> u64 {
        let written: usize = command.values().into_iter().map(Bytes::len).sum();
        let present = command.keys().into_iter().filter_map(|key| self.loaded_key(key)?.string());
        let is_append = matches!(command, StringCommand::Append { .. });
        let replaced = if is_append { 0 } else { present.map(Bytes::len).sum() };
        written.saturating_sub(replaced) as u64
    }

    /// The estimated memory that restoring `piece` adds. The last piece is also charged for the key's earlier
    /// parts: they stay encoded until then, and take several times their size once decoded.
    fn restored_bytes(&self, piece: &Piece) -> u64 {
        let earlier = self.restoring.get(&piece.key).filter(|_| piece.is_last);
        let parts =
            earlier.into_iter().flat_map(|it| it.kept_parts()).chain(piece.parts.iter().cloned());
        KEY_BYTES + parts.map(|(name, value)| decoded_bytes(&name, &value)).sum::<u64>()
    }
}

/// The memory that a part of a backup takes once it is decoded, beyond that of its texts.
fn decoded_bytes(name: &[u8], value: &[u8]) -> u64 {
    // A chunk begins with its version and the number of its items.
    let count =
        value.get(1..).and_then(read_number).map_or(0, |(count, _)| count.min(CHUNK_ITEMS_MAX));
    match part_named(name) {
        Some(
            PartKey::PendingChunk(..)
            | PartKey::CancelledRunChunk(..)
            | PartKey::ConsumerChunk(..)
            | PartKey::Elements(..)
            | PartKey::ProducerChunk(..),
        ) => count * ITEM_BYTES * 3 / 4,
        Some(
            PartKey::FingerprintChunk(..) | PartKey::KeyChunk(..) | PartKey::CancelledChunk(..),
        ) => count * ITEM_BYTES / 4,
        Some(PartKey::MarkChunk(..)) => count * ITEM_BYTES / 2,
        // Each key in the line has a queue.
        Some(PartKey::TurnChunk(..)) => count * (OWN_QUEUE_BYTES - SHARED_QUEUE_BYTES),
        Some(PartKey::Group(..)) => KEY_BYTES,
        _ => 0,
    }
}
