//! What a replica knows beside the state that all replicas have. Commands can add to it, but can't see its fields.

use std::cell::Cell;
use std::collections::VecDeque;

use bytes::Bytes;

use super::agenda::Agenda;
use super::counters::Counters;
use super::dirty::{self, Dirty};
use super::early_drops::EarlyDrops;
use crate::api::id::{BlockKey, StreamNumber};
use crate::data::key::Key;

#[derive(Clone, Debug, Default)]
pub(super) struct Local {
    pub(super) counters: Counters,
    /// The number of streams loaded from the store since the last eviction.
    pub(super) loads: usize,
    /// An evicted stream that was looked up without being loaded first, and so appeared not to exist.
    /// See [`State::check_loaded`](super::state::State::check_loaded).
    pub(super) missed: Cell<Option<StreamNumber>>,
    /// The index of when to examine each stream that prefix defaults cover. Present only while this
    /// replica searches for what the defaults remove.
    pub(super) agenda: Option<Box<Agenda>>,
    pub(super) early_drops: EarlyDrops,
    /// The streams that changed since the last checkpoint. May name one that no longer exists.
    pub(super) changed: Vec<StreamNumber>,
    /// The prefixes of keys whose parts in earlier checkpoints are obsolete.
    pub(super) dropped_prefixes: Vec<Bytes>,
    pub(super) dirty: Dirty,
    /// The blocks in the last checkpoint, which stay in memory until the store has them.
    pub(super) awaiting_release: VecDeque<BlockKey>,
    /// The streams in the last checkpoint, which become evictable once the store has them.
    pub(super) frozen: Vec<StreamNumber>,
}

impl Local {
    /// Notes that a key has changed. Returns whether that is its first change since the last checkpoint.
    pub(super) fn note_change(&mut self, key: &mut Key) -> bool {
        if let Some(agenda) = &mut self.agenda {
            agenda.note_changed(key.number);
        }
        let is_first = !std::mem::replace(&mut key.is_listed, true);
        if is_first {
            self.changed.push(key.number);
            self.dirty.parts += dirty::CHANGED_STREAM_PARTS;
        }
        is_first
    }
}
