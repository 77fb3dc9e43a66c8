//! The state of a `for` loop. A script cannot reach it: assigning to the loop's variable doesn't
//! change the next round.

use super::arguments::Arguments;
use super::error::{Abort, Mistake, Outcome};
use super::heap::Heap;
use super::item::{Item, TableId};
use super::table::Key;
use crate::program::LoopKind;

pub(super) enum Loop {
    /// A numeric `for` loop. `last` is the loop variable's value in the previous iteration; as in Lua,
    /// it starts one step before the first value.
    Range { last: f64, limit: f64, step: f64 },
    /// An `ipairs` loop; `done` counts the items that it has visited.
    Items { table: TableId, done: usize },
    /// A `pairs` loop that is still in the list part of its table; `done` counts the items it has
    /// visited.
    Listed { table: TableId, done: usize },
    /// A `pairs` loop that has passed the list part of its table; `last` is the key it visited last.
    Fields { table: TableId, last: Option<Key> },
}

/// The values that the variables of a `for` loop get in one iteration.
pub(super) enum Round {
    Number(f64),
    Pair(Item, Item),
}

impl Loop {
    pub(super) fn start(kind: LoopKind, items: Vec<Item>, heap: &mut Heap) -> Outcome<Self> {
        let mut number = |index: usize, name| -> Outcome<f64> {
            let item = items.get(index).ok_or(Abort::Malformed)?;
            Ok(item.to_number(&mut heap.budget)?.ok_or(Mistake::Range(name))?)
        };
        match kind {
            LoopKind::Range => {
                let first = number(0, "initial value")?;
                let limit = number(1, "limit")?;
                let step = number(2, "step")?;
                Ok(Self::Range { last: first - step, limit, step })
            }
            LoopKind::Ipairs => {
                Ok(Self::Items { table: Arguments::new("ipairs", items, heap).table(1)?, done: 0 })
            }
            LoopKind::Pairs => {
                Ok(Self::Listed { table: Arguments::new("pairs", items, heap).table(1)?, done: 0 })
            }
        }
    }

    /// Advances the loop and returns the values for its next iteration; `None` if the loop has ended.
    pub(super) fn next(&mut self, heap: &mut Heap) -> Result<Option<Round>, Abort> {
        match self {
            Self::Range { last, limit, step } => {
                *last += *step;
                let is_within = if *step > 0.0 { *last <= *limit } else { *limit <= *last };
                Ok(is_within.then_some(Round::Number(*last)))
            }
            Self::Items { table, done } => {
                let item = heap.table(*table).list().get(*done).filter(|item| !item.is_nil());
                *done += 1;
                Ok(item.map(|item| Round::Pair(Item::Number(*done as f64), item.clone())))
            }
            Self::Listed { table, done } => {
                while let Some(item) = heap.table(*table).list().get(*done) {
                    *done += 1;
                    if !item.is_nil() {
                        return Ok(Some(Round::Pair(Item::Number(*done as f64), item.clone())));
                    }
                    heap.budget.steps(1)?;
                }
                *self = Self::Fields { table: *table, last: None };
                self.next(heap)
            }
            Self::Fields { table, last } => {
                if let Some(key) = last {
                    heap.charge_search(key)?;
                }
                let Some((key, item)) = heap.table(*table).field_after(last.as_ref()) else {
                    return Ok(None);
                };
                *last = Some(key.clone());
                Ok(Some(Round::Pair(key.clone().into_item(), item.clone())))
            }
        }
    }
}
