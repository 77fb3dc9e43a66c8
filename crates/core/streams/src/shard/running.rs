//! What lives for one command. A transaction is one command.

use std::collections::{BTreeMap, BTreeSet};

use super::savepoint::Savepoint;
use crate::api::event::Event;
use crate::api::id::{PageNumber, StreamNumber};
use crate::api::limits::{HANDLED_ITEM_BYTES, SAVED_ITEM_BYTES, SAVED_LEAF_ITEMS};
use crate::api::restriction::Restriction;
use crate::api::rules::{Behaviour, Rules};
use crate::data::values::charges::Charges;

#[derive(Clone, Debug, Default)]
pub(crate) struct RunningCommand {
    /// The leader's restriction of the command, less the intake that its reads have used.
    pub(crate) restriction: Option<Restriction>,
    /// The size of a reply above which the command is refused, if it can be.
    pub(crate) reply_bytes_max: Option<u64>,
    /// The WATCH numbers that the command has cleared on streams that it may change. They are restored
    /// if it changes nothing.
    pub(crate) unwatched: Vec<(StreamNumber, u64)>,
    /// The bytes that the command copied; a transaction counts as one command.
    pub(crate) copied_bytes: u64,
    /// The bytes that the command has copied into dead letters or out of them.
    pub(crate) letters_bytes: u64,
    pub(crate) rewritten: RewrittenPages,
    /// The pages of the indexes of long streams in which the command deletes entries.
    pub(crate) deleted_in: BTreeSet<(StreamNumber, PageNumber)>,
    /// The cost of the command's scripts so far, in bytes.
    pub(crate) script_bytes: u64,
    /// The number of items that the savepoint of the command has copied.
    pub(crate) saved_items: u64,
    /// The number of items that it shares with the streams.
    pub(crate) shared_items: u64,
    /// The work of the command: see `machine/work.rs`.
    pub(crate) handled_items: u64,
    /// The level to which the command may raise `charges`. It matters only where it exceeds
    /// the ordinary limits.
    pub(crate) charges_granted: Charges,
    /// The jobs that the command has ended or changed in groups that keep outcomes. Undoing the command leaves them here.
    pub(crate) job_events: Vec<Event>,
    /// The data needed to undo the command's changes. Present only during a large transaction
    /// or script.
    pub(crate) savepoint: Option<Box<Savepoint>>,
}

/// The pages of timetables that a command has rewritten. Their new versions stay in memory until a checkpoint has them.
#[derive(Clone, Debug, Default)]
pub(crate) struct RewrittenPages {
    /// The size of those that existed before the command. A page that is rewritten again takes no further memory.
    pub(crate) bytes: u64,
    /// The number of the first part that the command has added to each timetable.
    pub(crate) first_parts: BTreeMap<StreamNumber, u64>,
}

impl RunningCommand {
    /// Whether the leader's restriction lets groups read the keys of all their unfinished jobs.
    pub(crate) fn may_look_ahead(&self) -> bool {
        self.restriction.as_ref().is_none_or(|it| it.admits_look_ahead)
    }

    /// Whether the leader's restriction lets outcomes and saved values grow.
    pub(crate) fn may_add_outcomes(&self) -> bool {
        self.restriction.as_ref().is_none_or(|it| it.admits_outcomes)
    }

    /// The cost of the command's copies, scripts and savepoint.
    pub(crate) fn cost_bytes(&self) -> u64 {
        // The first change of a shared list copies a leaf, and a pointer to each other leaf.
        let unshared_items =
            self.shared_items.min(SAVED_LEAF_ITEMS) + self.shared_items / SAVED_LEAF_ITEMS;
        self.copied_bytes
            + self.letters_bytes
            + self.script_bytes
            + (self.saved_items + unshared_items) * SAVED_ITEM_BYTES
    }

    /// The command's other work, in the same unit.
    pub(crate) fn work_bytes(&self, rules: Rules) -> u64 {
        let counted_items =
            if rules.has(Behaviour::AllCommandsCount) { self.handled_items } else { 0 };
        counted_items.saturating_mul(HANDLED_ITEM_BYTES)
    }

    /// Resets the record for the next command. Older programs let two fields outlive their command, so under their
    /// rules all replicas must do the same.
    pub(crate) fn reset(&mut self, rules: Rules) {
        if rules.has(Behaviour::OutageKeepsWatches) {
            self.unwatched.clear();
        }
        *self = Self {
            copied_bytes: if rules.has(Behaviour::CopyChargedOnce) { 0 } else { self.copied_bytes },
            unwatched: std::mem::take(&mut self.unwatched),
            ..Self::default()
        };
    }
}
