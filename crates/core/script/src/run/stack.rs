//! The interpreter's stack of values, and its marks: saved heights at which lists of values begin. A
//! program that misuses the stack gets an error, never a panic.

use super::error::Abort;
use super::item::Item;

#[derive(Default)]
pub(super) struct Stack {
    items: Vec<Item>,
    /// The saved heights of the stack (lengths of `items`), the newest last.
    marks: Vec<usize>,
}

/// A saved height of the stack and of its marks, to which an error inside `pcall` unwinds. It lies one
/// value below the arguments of the protected call.
#[derive(Clone, Copy)]
pub(super) struct Level {
    items_count: usize,
    marks_count: usize,
}

impl Stack {
    pub(super) fn push(&mut self, item: Item) {
        self.items.push(item);
    }

    pub(super) fn extend(&mut self, items: Vec<Item>) {
        self.items.extend(items);
    }

    pub(super) fn pop(&mut self) -> Result<Item, Abort> {
        self.items.pop().ok_or(Abort::Malformed)
    }

    pub(super) fn top(&self) -> Result<&Item, Abort> {
        self.items.last().ok_or(Abort::Malformed)
    }

    pub(super) fn mark(&mut self) {
        self.marks.push(self.items.len());
    }

    /// Removes the newest mark (a saved stack height) and returns that height. The values above it stay.
    pub(super) fn unmark(&mut self) -> Result<usize, Abort> {
        self.marks.pop().filter(|mark| *mark <= self.items.len()).ok_or(Abort::Malformed)
    }

    /// The value at `offset` above the stack's newest mark (a saved stack height).
    pub(super) fn marked(&self, offset: usize) -> Result<&Item, Abort> {
        self.marks.last().and_then(|mark| self.items.get(mark + offset)).ok_or(Abort::Malformed)
    }

    pub(super) fn take_marked(&mut self) -> Result<Vec<Item>, Abort> {
        let mark = self.unmark()?;
        Ok(self.items.drain(mark..).collect())
    }

    pub(super) fn adjust(&mut self, count: usize) -> Result<(), Abort> {
        let mark = self.unmark()?;
        self.items.resize(mark + count, Item::Nil);
        Ok(())
    }

    /// The stack level to which an error inside the `pcall` that is starting must unwind.
    pub(super) fn level(&self) -> Result<Level, Abort> {
        let below = self.marks.last().and_then(|mark| mark.checked_sub(1));
        let items_count = below.ok_or(Abort::Malformed)?;
        Ok(Level { items_count, marks_count: self.marks.len() - 1 })
    }

    pub(super) fn unwind(&mut self, level: Level) {
        self.items.truncate(level.items_count);
        self.marks.truncate(level.marks_count);
    }
}
