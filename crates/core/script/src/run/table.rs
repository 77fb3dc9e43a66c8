//! A table of Lua: a list, and other fields in the order of their keys. It has no hash, so the order
//! of `pairs` is the same everywhere.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;

use super::item::{Item, TableId};
use crate::number;

/// The bytes that are charged for an empty table, and for each item of its list.
pub(super) const ITEM_BYTES: usize = 64;
/// The bytes charged for each B-tree node of a table's `fields`. One node is charged per `NODE_FIELDS` fields,
/// the fewest that a node holds.
const NODE_BYTES: usize = 1024;
const NODE_FIELDS: usize = 5;

/// A key of a Lua table: any value but nil and NaN. `pairs` visits keys in the order of these variants.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Integer(i64),
    /// A number key that is not an integer within `i64`, stored as the bits of its `f64`.
    Fraction(u64),
    Text(Bytes),
    Boolean(bool),
    Table(TableId),
    Null,
}

impl Key {
    pub(super) fn of(item: Item) -> Option<Self> {
        match item {
            Item::Nil => None,
            Item::Number(number) if number.is_nan() => None,
            Item::Number(number) => {
                let integer = number::exact_integer(number);
                Some(integer.map_or(Self::Fraction(number.to_bits()), Self::Integer))
            }
            Item::Text(text) => Some(Self::Text(text)),
            Item::Boolean(boolean) => Some(Self::Boolean(boolean)),
            Item::Table(table) => Some(Self::Table(table)),
            Item::Null => Some(Self::Null),
        }
    }

    pub(super) fn named(name: &'static str) -> Self {
        Self::Text(name.into())
    }

    pub(super) fn into_item(self) -> Item {
        match self {
            Self::Integer(integer) => Item::Number(integer as f64),
            Self::Fraction(bits) => Item::Number(f64::from_bits(bits)),
            Self::Text(text) => Item::Text(text),
            Self::Boolean(boolean) => Item::Boolean(boolean),
            Self::Table(table) => Item::Table(table),
            Self::Null => Item::Null,
        }
    }

    /// The index that this key has in a table's list part, if the list is long enough. `None` unless the key
    /// is a positive integer.
    fn index(&self) -> Option<usize> {
        let Self::Integer(integer) = self else { return None };
        usize::try_from(*integer).ok()?.checked_sub(1)
    }

    fn of_index(index: usize) -> Self {
        Self::Integer(index as i64 + 1)
    }
}

#[derive(Default)]
pub(super) struct Table {
    /// The values of the keys 1, 2, 3 and so on. It may have nils, but not at its end.
    list: Vec<Item>,
    /// The keys outside `list`, with their values. No key directly follows the end of `list`, and no value is
    /// nil.
    fields: BTreeMap<Key, Item>,
}

impl Table {
    pub(super) fn of_list(list: Vec<Item>) -> Self {
        let mut table = Self::default();
        table.fill(list);
        table
    }

    /// The table's list part: the values of the keys 1, 2, 3 and so on. Lua's `#` returns its length.
    pub(super) fn list(&self) -> &[Item] {
        &self.list
    }

    /// The bytes that this table is charged in the script's memory budget.
    pub(super) fn bytes(&self) -> usize {
        (1 + self.list.len()) * ITEM_BYTES + self.fields.len().div_ceil(NODE_FIELDS) * NODE_BYTES
    }

    pub(super) fn get(&self, key: &Key) -> Item {
        let listed = key.index().and_then(|index| self.list.get(index));
        listed.or_else(|| self.fields.get(key)).cloned().unwrap_or_default()
    }

    pub(super) fn set(&mut self, key: Key, item: Item) {
        match key.index() {
            Some(index) if index < self.list.len() => self.list[index] = item,
            Some(index) if index == self.list.len() => self.list.push(item),
            _ if item.is_nil() => drop(self.fields.remove(&key)),
            _ => drop(self.fields.insert(key, item)),
        }
        self.settle_end();
    }

    /// Stores `items` under the keys 1, 2, 3 and so on, as a Lua table constructor does.
    pub(super) fn fill(&mut self, items: Vec<Item>) {
        if self.list.is_empty() && self.fields.is_empty() {
            self.list = items;
        } else {
            for (index, item) in items.into_iter().enumerate() {
                self.fields.remove(&Key::of_index(index));
                match self.list.get_mut(index) {
                    Some(place) => *place = item,
                    None => self.list.push(item),
                }
            }
        }
        self.settle_end();
    }

    /// Drops the trailing nils of `list`. Then moves values from `fields` to `list` for as long as `fields` has
    /// the list's next index as a key.
    fn settle_end(&mut self) {
        while self.list.last().is_some_and(Item::is_nil) {
            self.list.pop();
        }
        while let Some(item) = self.fields.remove(&Key::of_index(self.list.len())) {
            self.list.push(item);
        }
    }

    /// All keys and values, in the order of `pairs`.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (Key, &Item)> {
        let listed = self.list.iter().enumerate().filter(|(_, item)| !item.is_nil());
        let listed = listed.map(|(index, item)| (Key::of_index(index), item));
        listed.chain(self.fields.iter().map(|(key, item)| (key.clone(), item)))
    }

    /// Returns the first key-value pair after `key`, and the number of nils in `list` that the search skipped.
    /// `key` need not be in the table, so a script may clear the fields that it has visited.
    pub(super) fn pair_after(&self, key: Option<&Key>) -> (Option<(Key, Item)>, usize) {
        let start = match key {
            None | Some(Key::Integer(..=0)) => 0,
            Some(key) => key.index().map_or(usize::MAX, |index| index + 1),
        };
        let rest = self.list.get(start..).unwrap_or_default();
        let nils_count = rest.iter().take_while(|item| item.is_nil()).count();
        let listed = rest.get(nils_count).map(|item| (Key::of_index(start + nils_count), item));
        let field = self.field_after(key).map(|(key, item)| (key.clone(), item));
        let first = listed.into_iter().chain(field).min_by(|(one, _), (other, _)| one.cmp(other));
        (first.map(|(key, item)| (key, item.clone())), nils_count)
    }

    /// The first field outside the table's list part whose key comes after `key`; with `None`, the very
    /// first such field.
    pub(super) fn field_after(&self, key: Option<&Key>) -> Option<(&Key, &Item)> {
        let start = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.fields.range((start, Bound::Unbounded)).next()
    }
}
