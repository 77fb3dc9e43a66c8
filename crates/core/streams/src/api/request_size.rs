//! Approximate sizes of the parts of a request, in bytes. They count against the limits of queues and
//! messages, and never decide what `apply` does.

use base::EntryId;
use bytes::Bytes;

use super::collection::{Change, MemberRange, Reading};
use super::command::{AddAll, AddMulti, Producer, Step};
use super::defaults::Defaults;
use super::delivery::{Action, Token};
use super::jobs::JobName;
use super::named_keys::Keys;
use super::policy::Policy;
use super::query::Query;
use super::restore::Piece;
use super::scripting::Script;
use super::texts::Texts;

/// The bytes charged for each request in addition to its arguments.
pub(super) const OVERHEAD: usize = 64;
pub(super) const ID: usize = 16;

/// The bytes charged for each value in addition to its text. Without this charge, any number of empty values
/// would have size 0.
const SLICE: usize = size_of::<Bytes>();

/// A list argument of a request, whose size is found by visiting its elements.
pub(super) trait List {
    fn list_bytes(&self) -> usize;
}

impl List for AddAll {
    fn list_bytes(&self) -> usize {
        self.entries.iter().map(|fields| size_of_val(fields) + fields.encoded_bytes()).sum()
    }
}

impl List for AddMulti {
    fn list_bytes(&self) -> usize {
        self.appends().map(|it| it.list_bytes() + producer_bytes(it.producer.as_ref())).sum()
    }
}

impl List for Vec<(Token, Action)> {
    fn list_bytes(&self) -> usize {
        size_of_val(&self[..]) + self.iter().map(|(_, action)| action.text_bytes()).sum::<usize>()
    }
}

impl List for Vec<Token> {
    fn list_bytes(&self) -> usize {
        size_of_val(&self[..])
    }
}

impl List for Vec<EntryId> {
    fn list_bytes(&self) -> usize {
        self.len() * ID
    }
}

impl List for Script {
    fn list_bytes(&self) -> usize {
        let granted =
            self.grants.iter().flatten().flat_map(|it| it.commands.iter().chain(&it.key_patterns));
        self.program.len()
            + slices_bytes(self.args.iter().chain(self.channels.iter().flatten()).chain(granted))
    }
}

impl List for MemberRange {
    fn list_bytes(&self) -> usize {
        slices_bytes(self.texts())
    }
}

impl List for Change {
    fn list_bytes(&self) -> usize {
        slices_bytes(self.texts())
    }
}

impl List for Reading {
    fn list_bytes(&self) -> usize {
        slices_bytes(self.texts())
    }
}

impl List for JobName {
    fn list_bytes(&self) -> usize {
        self.bytes()
    }
}

impl List for Piece {
    fn list_bytes(&self) -> usize {
        self.bytes()
    }
}

impl List for Defaults {
    fn list_bytes(&self) -> usize {
        self.bytes()
    }
}

/// The size of a command's keys, and of the values or steps that come with them.
pub(super) fn keys_bytes(keys: Keys<'_>) -> usize {
    match keys {
        Keys::None | Keys::One(_) | Keys::Two(..) => keys.iter().map(Bytes::len).sum(),
        Keys::Many(keys) => slices_bytes(keys),
        Keys::OfRead(_) | Keys::OfGroupRead(_) => keys.iter().map(|key| key.len() + ID).sum(),
        Keys::OfStrings(command) => slices_bytes(keys.iter().chain(command.values())),
        Keys::OfTransaction(transaction) => {
            let watched = transaction.watched.iter().map(|(key, _)| key.len() + ID);
            watched.chain(transaction.steps.iter().map(step_bytes)).sum()
        }
    }
}

pub(super) fn fields_bytes(fields: &Texts) -> usize {
    // A node with an older program makes a slice of each name and value.
    fields.encoded_bytes() + fields.count() * SLICE
}

pub(super) fn producer_bytes(producer: Option<&Producer>) -> usize {
    producer.map_or(0, |it| it.name.len() + it.id.len())
}

pub(crate) fn policy_bytes(policy: &Policy) -> usize {
    policy.names_bytes() + size_of_val(&policy.backoff_ms[..])
}

fn slices_bytes<'a>(slices: impl IntoIterator<Item = &'a Bytes>) -> usize {
    slices.into_iter().map(|slice| slice.len() + SLICE).sum()
}

fn step_bytes(step: &Step) -> usize {
    match step {
        Step::Command(command) => command.approximate_bytes(),
        Step::Query(query @ Query::Collection { .. }) => query.approximate_bytes(),
        Step::Query(query) => query.keys().map(Bytes::len).sum(),
    }
}
