//! What the commands on collections add and cost in a given state.

use bytes::Bytes;

use super::call_steps::{CHANGE_STEPS, steps_of_changes};
use crate::api::collection::{Change, CollectionType, End, StoreRange};
use crate::api::command::CollectionCommand;
use crate::api::limits::ELEMENT_OVERHEAD_BYTES;
use crate::api::list::ListChange;
use crate::data::values::charges::Charges;
use crate::data::values::collection::{Size, size};
use crate::shard::state::State;

/// The steps charged for putting an element into a collection, which moves its neighbours in three indexes.
const PUT_STEPS: usize = 100;

/// The steps charged for finding an element by name in a collection too large for the processor's caches.
/// Undoing the element's change takes as long again.
const UNCACHED_STEPS: usize = 250;

const CACHED_ELEMENTS_MAX: usize = 32_768;

impl CollectionCommand {
    /// The work for the budget of a log entry.
    pub(super) fn items(&self, state: &State) -> usize {
        match self {
            Self::Change { .. } => self.steps(state) / CHANGE_STEPS,
            Self::MoveItem(_) => 0,
            Self::StoreRange(request) => state.stored_size(request).count,
        }
    }

    /// What a script pays beyond an ordinary call.
    pub(super) fn steps(&self, state: &State) -> usize {
        match self {
            Self::Change { key, change } => state.steps_of_change(key, change),
            Self::MoveItem(_) => PUT_STEPS + CHANGE_STEPS,
            Self::StoreRange(request) => PUT_STEPS * state.stored_size(request).count,
        }
    }

    /// An estimate of the bytes that the command returns, searches or copies.
    pub(super) fn handled_bytes(&self, state: &State) -> u64 {
        match self {
            Self::Change {
                key,
                change:
                    Change::Pop { count, .. }
                    | Change::PopAny { count }
                    | Change::List(ListChange::Pop { count, .. }),
            } => state.elements_bytes(key, |it| count.unwrap_or(1).min(it.len() as u64)),
            Self::Change { key, change: Change::List(ListChange::Remove { .. }) } => {
                state.searched_bytes(key)
            }
            Self::Change { .. } => 0,
            Self::MoveItem(request) => state.elements_bytes(&request.source, |_| 1),
            Self::StoreRange(request) => state.stored_charges(request).total() as u64,
        }
    }

    /// About the most that a command which adds elements counts against the limit of collections.
    pub(super) fn charges(&self, state: &State) -> Charges {
        match self {
            Self::Change { key, change } => {
                let texts = change.texts();
                let added =
                    Size { count: texts.len(), bytes: texts.into_iter().map(Bytes::len).sum() };
                Charges::of_added(key, added, state.rules)
            }
            // The item's charge passes from the source to the target, so only a new target key adds memory.
            Self::MoveItem(request) => {
                Charges::of_added(&request.target, Size::default(), state.rules)
            }
            Self::StoreRange(request) => state.stored_charges(request),
        }
    }

    /// The memory that such a command probably adds.
    pub(super) fn added_bytes(&self, state: &State) -> usize {
        match self {
            Self::Change { change, .. } => {
                change.texts().into_iter().map(|text| ELEMENT_OVERHEAD_BYTES + text.len()).sum()
            }
            Self::MoveItem(_) | Self::StoreRange(_) => self.charges(state).total(),
        }
    }
}

impl State {
    fn steps_of_change(&self, key: &[u8], change: &Change) -> usize {
        let collection = self.loaded_collection(key);
        let is_cached = collection.is_none_or(|it| it.len() <= CACHED_ELEMENTS_MAX);
        let find_steps = if is_cached { 0 } else { UNCACHED_STEPS };
        let put_steps = PUT_STEPS + find_steps;
        // Neighbours by score may lie far apart in the other indexes.
        let range_steps = |count| steps_of_changes(count) * if is_cached { 1 } else { 2 };
        match change {
            Change::SetFields { fields, .. } => put_steps * fields.len(),
            Change::AddMembers { members } => put_steps * members.len(),
            Change::SetScores { members, .. } => put_steps * members.len(),
            Change::List(ListChange::Push { items, .. }) => put_steps * items.len(),
            Change::IncrementField { .. }
            | Change::IncrementScore { .. }
            | Change::List(ListChange::Set { .. }) => put_steps,
            Change::IncrementDecimal { field, .. } => {
                let stored = collection.and_then(|it| it.get(field)?.text());
                put_steps + stored.map_or(0, |digits| digits.len())
            }
            Change::List(ListChange::Remove { item, count }) => {
                // A key of another type is refused, so nothing would pay for a search through it.
                let list = collection.filter(|it| it.of_type == CollectionType::List);
                range_steps(list.map_or(0, |it| it.items_equal_to(item, *count).count()))
            }
            Change::List(ListChange::Trim { first, last }) => range_steps(
                collection.map_or(0, |it| it.len() - it.ranks_between(*first, *last).len()),
            ),
            Change::Remove { names, .. } => {
                steps_of_changes(names.len()).max(find_steps * names.len())
            }
            Change::RemoveRange(range) => {
                range_steps(collection.map_or(0, |it| it.ranks_of(End::Lowest, range).len()))
            }
            Change::Pop { count, .. }
            | Change::PopAny { count }
            | Change::List(ListChange::Pop { count, .. }) => {
                range_steps(collection.map_or(0, |it| it.len().min(size(count.unwrap_or(1)))))
            }
        }
    }

    /// The number of members that ZRANGESTORE copies, and their bytes, estimated from the source's mean member
    /// size.
    fn stored_size(&self, request: &StoreRange) -> Size {
        let StoreRange { source, range, from, skipped, count, .. } = request;
        let Some(set) = self.loaded_collection(source) else {
            return Size::default();
        };
        let count = set.page_of(*from, range, *skipped, *count).len();
        Size { count, bytes: count * set.size().bytes.div_ceil(set.len().max(1)) }
    }

    fn stored_charges(&self, request: &StoreRange) -> Charges {
        Charges::of_collection(&request.target, self.stored_size(request), self.rules)
    }
}
