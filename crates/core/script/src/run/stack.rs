//! The stack of values and its marks. A program that misuses it gets an error, never a panic.

use super::error::Abort;
use super::item::Item;

#[derive(Default)]
pub(super) struct Stack {
    items: Vec<Item>,
    /// Heights of `items`.
    marks: Vec<usize>,
}

/// The state of the stack before some marked values and the one value below them.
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

    /// Removes the newest mark, leaves the marked values, and returns the height below them.
    pub(super) fn unmark(&mut self) -> Result<usize, Abort> {
        self.marks.pop().filter(|mark| *mark <= self.items.len()).ok_or(Abort::Malformed)
    }

    /// One of the marked values.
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

    /// The level to which an error of a protected call unwinds.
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
