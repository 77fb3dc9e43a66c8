//! The arguments of a function of the library, with Lua's checks and conversions. Positions count
//! from 1, never from 0, as in Lua's errors.

use bytes::Bytes;

use super::error::{BadArgument, Failure, Mistake, Outcome};
use super::heap::Heap;
use super::item::{Item, TableId, Type};
use crate::number;

pub(super) struct Arguments<'a> {
    /// The function's path, such as `math.floor`.
    path: &'static str,
    pub(super) items: Vec<Item>,
    pub(super) heap: &'a mut Heap,
}

impl<'a> Arguments<'a> {
    pub(super) fn new(path: &'static str, items: Vec<Item>, heap: &'a mut Heap) -> Self {
        Self { path, items, heap }
    }

    pub(super) fn bad(&self, position: usize, problem: BadArgument) -> Failure {
        let function = self.path.rsplit('.').next().unwrap_or_default();
        Mistake::Argument { position, function, problem }.into()
    }

    fn expected(&self, position: usize, wanted: Type) -> Failure {
        match self.items.get(position - 1) {
            Some(item) => self.bad(position, BadArgument::Wrong(wanted, item.type_of())),
            None => self.bad(position, BadArgument::Missing(wanted)),
        }
    }

    /// The argument at `position`, counted from 1; nil if there is none.
    pub(super) fn get(&self, position: usize) -> Item {
        self.items.get(position - 1).cloned().unwrap_or_default()
    }

    /// The argument at `position`, of any type including nil; fails if the call has no such argument.
    pub(super) fn any(&self, position: usize) -> Outcome<Item> {
        let item = self.items.get(position - 1).cloned();
        item.ok_or_else(|| self.bad(position, BadArgument::ValueExpected))
    }

    pub(super) fn table(&self, position: usize) -> Outcome<TableId> {
        let Item::Table(id) = self.get(position) else {
            return Err(self.expected(position, Type::Table));
        };
        Ok(id)
    }

    pub(super) fn number(&mut self, position: usize) -> Outcome<f64> {
        let number = self.get(position).to_number(&mut self.heap.budget)?;
        number.ok_or_else(|| self.expected(position, Type::Number))
    }

    pub(super) fn integer(&mut self, position: usize) -> Outcome<i64> {
        self.number(position).map(number::truncate)
    }

    pub(super) fn integer_or(&mut self, position: usize, default: i64) -> Outcome<i64> {
        if self.get(position).is_nil() { Ok(default) } else { self.integer(position) }
    }

    pub(super) fn text(&mut self, position: usize) -> Outcome<Bytes> {
        let text = self.get(position).to_text(&mut self.heap.budget)?;
        text.ok_or_else(|| self.expected(position, Type::Text))
    }

    pub(super) fn text_or(&mut self, position: usize, default: &'static str) -> Outcome<Bytes> {
        if self.get(position).is_nil() { Ok(default.into()) } else { self.text(position) }
    }
}
