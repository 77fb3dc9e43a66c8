//! Reads a stream's entries or a group's pending entries in order, a page at a time. Pages shrink
//! when items are large, because both the server and this program hold a whole page in memory.

use std::collections::VecDeque;

use base::EntryId;
use resp::Value;

use super::error::ImportError;
use super::reply::{self, Entry, Item, Pending};
use super::server::{Request, Server, request, word};

/// The most items of a page, and the most requests that are sent together.
pub(super) const PAGE_ITEMS_MAX: usize = 500;

/// The target size of a page, and the size at which a transaction is sent. A node accepts a transaction up to
/// 16 MiB larger than its entry size limit.
pub(super) const PAGE_BYTES: usize = 4 << 20;

/// The items of the first page, whose sizes are not known yet.
const FIRST_PAGE_ITEMS: usize = 16;

/// Reads a stream's entries or a group's pending entries from one server, page by page.
pub(super) struct Cursor<T> {
    /// The words of a request before its two ids.
    head: Request,
    /// The words between the ids and the count.
    before_count: Request,
    /// Where the next page begins; `None` after the last.
    from: Option<EntryId>,
    to: EntryId,
    page_items: usize,
    page: VecDeque<T>,
}

impl Cursor<Entry> {
    /// A cursor over a stream's entries between two ids, both inclusive. It is empty if `from` is
    /// `None`.
    pub(super) fn entries(key: &[u8], from: Option<EntryId>, to: EntryId) -> Self {
        Self::new(request(&[b"XRANGE", key]), request(&[b"COUNT"]), from, to)
    }
}

impl Cursor<Pending> {
    pub(super) fn pending(key: &[u8], group: &[u8]) -> Self {
        let head = request(&[b"XPENDING", key, group]);
        Self::new(head, Request::new(), Some(EntryId::MIN), EntryId::MAX)
    }
}

impl<T: Item> Cursor<T> {
    fn new(head: Request, before_count: Request, from: Option<EntryId>, to: EntryId) -> Self {
        Self { head, before_count, from, to, page_items: FIRST_PAGE_ITEMS, page: VecDeque::new() }
    }

    /// Takes the next item.
    pub(super) async fn next(&mut self, server: &mut Server) -> Result<Option<T>, ImportError> {
        self.fill(server).await?;
        Ok(self.page.pop_front())
    }

    /// Returns the id of the next item without taking the item.
    pub(super) async fn peek(
        &mut self,
        server: &mut Server,
    ) -> Result<Option<EntryId>, ImportError> {
        self.fill(server).await?;
        Ok(self.page.front().map(Item::id))
    }

    /// Skips the items below `id`, and returns whether the next one has it.
    pub(super) async fn seek(
        &mut self,
        server: &mut Server,
        id: EntryId,
    ) -> Result<bool, ImportError> {
        while let Some(next) = self.peek(server).await? {
            if next >= id {
                return Ok(next == id);
            }
            self.page.pop_front();
        }
        Ok(false)
    }

    /// Reads the next page if this one is used up. Only an empty page is the end: a node shortens a
    /// page that exceeds its limits.
    async fn fill(&mut self, server: &mut Server) -> Result<(), ImportError> {
        if !self.page.is_empty() {
            return Ok(());
        }
        let Some(from) = self.from.filter(|from| *from <= self.to) else { return Ok(()) };
        let range = [word(from), word(self.to)];
        let count = [word(self.page_items)];
        let words = [&self.head[..], &range, &self.before_count, &count].concat();
        let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        let parse = |page: &Value| reply::items(page)?.iter().map(T::parse).collect();
        self.page = server.query(&words, parse).await?;
        self.from = self.page.back().and_then(|last| last.id().next());
        let item_bytes_max = self.page.iter().map(Item::bytes).max().unwrap_or(0);
        self.page_items = page_items(item_bytes_max);
        Ok(())
    }
}

/// How many items to request for the next page, if the last page's largest item had `item_bytes_max` bytes.
fn page_items(item_bytes_max: usize) -> usize {
    (PAGE_BYTES / item_bytes_max.max(1)).clamp(1, PAGE_ITEMS_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_large_entries_are_short_and_never_empty() {
        assert_eq!([0, 100, 1 << 20, 512 << 20].map(page_items), [500, 500, 4, 1]);
    }
}
