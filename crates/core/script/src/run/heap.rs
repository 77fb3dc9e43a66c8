//! The Lua tables of a running script, and its budget of steps and bytes. Every access is charged to the
//! budget. Nothing is freed before the run ends.

use bytes::Bytes;

use super::budget::Budget;
use super::error::{Abort, Mistake, Outcome};
use super::item::{Item, TableId};
use super::table::{Key, Table};
use crate::value::Cost;

/// The steps for finding a key, or for allocating a table or a string.
const ACCESS_STEPS: usize = 2;
/// A search for a string key among a table's fields is charged as this many scans of the key, one for each
/// comparison.
const COMPARISONS_PER_SEARCH: usize = 4;

pub(super) struct Heap {
    tables: Vec<Table>,
    pub(super) budget: Budget,
}

impl Heap {
    pub(super) fn new(budget: Cost) -> Self {
        Self { tables: Vec::new(), budget: Budget::new(budget) }
    }

    /// Makes the table `KEYS` or `ARGV`. It is not charged to the script's budget, since the size of a
    /// request is bounded elsewhere.
    pub(super) fn input(&mut self, words: &[Bytes]) -> Item {
        self.add(Table::of_list(words.iter().cloned().map(Item::Text).collect()))
    }

    pub(super) fn new_list(&mut self, items: Vec<Item>) -> Result<Item, Abort> {
        self.add_charged(Table::of_list(items))
    }

    /// Makes a table with one field, such as `{ok = text}`.
    pub(super) fn new_record(&mut self, name: &'static str, text: Bytes) -> Result<Item, Abort> {
        let mut table = Table::default();
        table.set(Key::named(name), Item::Text(text));
        self.add_charged(table)
    }

    fn add_charged(&mut self, table: Table) -> Result<Item, Abort> {
        self.budget.steps(ACCESS_STEPS)?;
        self.budget.bytes(table.bytes())?;
        Ok(self.add(table))
    }

    fn add(&mut self, table: Table) -> Item {
        self.tables.push(table);
        Item::Table(TableId(self.tables.len() - 1))
    }

    /// Concatenates `parts` into a new string, after charging its size to the script's budget.
    pub(super) fn new_text(&mut self, parts: &[&[u8]]) -> Result<Bytes, Abort> {
        self.budget.steps(ACCESS_STEPS)?;
        for part in parts {
            self.budget.bytes(part.len())?;
        }
        Ok(parts.concat().into())
    }

    pub(super) fn table(&self, id: TableId) -> &Table {
        &self.tables[id.0]
    }

    pub(super) fn length(&self, id: TableId) -> i64 {
        self.table(id).list().len() as i64
    }

    pub(super) fn charge_search(&mut self, key: &Key) -> Result<(), Abort> {
        if let Key::Text(text) = key {
            self.budget.scan(text.len().saturating_mul(COMPARISONS_PER_SEARCH))?;
        }
        self.budget.steps(ACCESS_STEPS)
    }

    pub(super) fn get(&mut self, id: TableId, key: &Key) -> Result<Item, Abort> {
        self.charge_search(key)?;
        Ok(self.table(id).get(key))
    }

    pub(super) fn set(&mut self, id: TableId, key: Key, item: Item) -> Result<(), Abort> {
        self.charge_search(&key)?;
        self.change(id, |table| table.set(key, item))
    }

    pub(super) fn fill(&mut self, id: TableId, items: Vec<Item>) -> Result<(), Abort> {
        self.change(id, |table| table.fill(items))
    }

    fn change(&mut self, id: TableId, change: impl FnOnce(&mut Table)) -> Result<(), Abort> {
        let table = &mut self.tables[id.0];
        let bytes_before = table.bytes();
        change(table);
        self.budget.bytes(table.bytes().saturating_sub(bytes_before))
    }

    /// Evaluates Lua's `container[key]`. A string has no fields, so `reply.err` is nil for a string, as
    /// in Lua.
    pub(super) fn index(&mut self, container: &Item, key: Item) -> Outcome<Item> {
        match (container, Key::of(key)) {
            (Item::Table(id), Some(key)) => Ok(self.get(*id, &key)?),
            (Item::Table(_), None) | (Item::Text(_), _) => Ok(Item::Nil),
            (other, _) => Err(Mistake::Index(other.type_of()).into()),
        }
    }

    /// Executes the Lua assignment `container[key] = item`; fails unless `container` is a table.
    pub(super) fn store(&mut self, container: &Item, key: Item, item: Item) -> Outcome {
        let Item::Table(id) = container else {
            return Err(Mistake::Index(container.type_of()).into());
        };
        let mistake = if key.is_nil() { Mistake::NilKey } else { Mistake::NanKey };
        Ok(self.set(*id, Key::of(key).ok_or(mistake)?, item)?)
    }
}
