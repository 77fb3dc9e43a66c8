//! Reads the parts of a checkpoint from the store, page by page.

use std::thread::Scope;

use base::ShardId;
use bytes::Bytes;
use store::{Error, PartsPage, Pin, Store, Unwanted};
use streams::StoredParts;

use crate::machine::{Broken, Parts};
use crate::runtime::types::DecodeError;

/// Whether a part may be archived: a sealed block, a page of an index, or the long text of an outcome.
pub fn is_archivable(key: &[u8]) -> bool {
    streams::is_block_part(key)
        || streams::page_of_part(key).is_some()
        || streams::text_of_part(key).is_some()
}

/// A pinned checkpoint, for the functions of `streams` that read stored parts.
pub struct Pinned<'a>(pub &'a dyn Pin);

impl StoredParts for Pinned<'_> {
    type Error = Broken;

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Broken> {
        Ok(self.0.keys(after, limit)?)
    }

    fn value(&self, key: &[u8]) -> Result<Bytes, Broken> {
        let missing = DecodeError { what: "checkpoint", detail: "a part is missing" };
        Ok(self.0.get(key)?.ok_or(missing)?)
    }
}

/// A checkpoint with fewer pages is not worth a thread.
const PAGES_WITHOUT_THREAD: usize = 8;

/// The reading thread is at most this many pages ahead of the loader.
const PAGES_AHEAD: usize = 2;

/// Iterates in key order over the parts of a shard's checkpoint whose keys begin with `prefix`, skipping
/// the `unwanted` ones.
pub(crate) fn stored_parts<'a>(
    store: &'a dyn Store,
    shard: ShardId,
    prefix: &'a [u8],
    unwanted: Unwanted<'a>,
) -> impl Iterator<Item = Result<(Bytes, Bytes), Broken>> + 'a {
    parts_of(pages(store, shard, prefix, unwanted))
}

/// Calls `load` with all wanted parts of a shard's checkpoint. Nothing is read until `load` asks for a
/// part: the new shard of a split asks for none, and its clients are waiting.
pub fn with_all_parts<T>(
    store: &dyn Store,
    shard: ShardId,
    unwanted: Unwanted<'_>,
    load: impl FnOnce(&mut Parts<'_>) -> T,
) -> T {
    std::thread::scope(|scope| {
        let begin = || read_ahead(scope, pages(store, shard, b"", unwanted));
        load(&mut parts_of(std::iter::once_with(begin).flatten()))
    })
}

/// Yields `pages`. Those of a large checkpoint are read on another thread while the caller works.
fn read_ahead<'scope>(
    scope: &'scope Scope<'scope, '_>,
    mut pages: impl Iterator<Item = Result<PartsPage, Error>> + Send + 'scope,
) -> impl Iterator<Item = Result<PartsPage, Error>> {
    let first: Vec<_> = pages.by_ref().take(PAGES_WITHOUT_THREAD).collect();
    let (sender, later) = std::sync::mpsc::sync_channel(PAGES_AHEAD);
    if first.len() == PAGES_WITHOUT_THREAD {
        scope.spawn(move || {
            for page in pages {
                if sender.send(page).is_err() {
                    // The caller wants no more pages.
                    break;
                }
            }
        });
    }
    first.into_iter().chain(later)
}

/// Reads a shard's checkpoint parts with `prefix` from the store, page by page. The iterator ends after the
/// last page or the first error.
fn pages<'a>(
    store: &'a dyn Store,
    shard: ShardId,
    prefix: &'a [u8],
    unwanted: Unwanted<'a>,
) -> impl Iterator<Item = Result<PartsPage, Error>> + Send + 'a {
    let first = store.parts(shard, prefix, None, unwanted);
    std::iter::successors(Some(first), move |page| {
        let after = page.as_ref().ok()?.next.as_deref()?;
        Some(store.parts(shard, prefix, Some(after), unwanted))
    })
}

fn parts_of(
    pages: impl Iterator<Item = Result<PartsPage, Error>>,
) -> impl Iterator<Item = Result<(Bytes, Bytes), Broken>> {
    pages.flat_map(|page| {
        let (parts, error) = match page {
            Ok(page) => (page.parts, None),
            Err(error) => (Vec::new(), Some(Err(error.into()))),
        };
        parts.into_iter().map(|part| Ok((part.key, part.value))).chain(error)
    })
}

#[cfg(test)]
mod tests {
    use store::{CheckpointNumber, Memory, PUT_PARTS_MAX, Part, Switch};

    use super::*;

    const SHARD: ShardId = ShardId(0);

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn store_of(count: u32) -> Memory {
        let store = Memory::new();
        let number = CheckpointNumber(1);
        let parts: Vec<_> = (0..count).map(|it| Part { key: key(it), value: key(it) }).collect();
        parts.chunks(PUT_PARTS_MAX).for_each(|parts| store.put(SHARD, number, parts).unwrap());
        store.switch(SHARD, Switch { number, ..Switch::default() }).unwrap();
        store
    }

    /// A page has 1,024 parts.
    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow")]
    fn all_parts_arrive_in_order_with_and_without_a_thread() {
        for count in [0, 5, 7 * 1024, 8 * 1024, 20_000] {
            let is_all = with_all_parts(&store_of(count), SHARD, &|_| None, |parts| {
                parts.map(|part| part.unwrap().0).eq((0..count).map(key))
            });
            assert!(is_all, "{count} parts");
        }
    }

    #[test]
    fn a_loader_that_asks_for_no_part_causes_no_read() {
        with_all_parts(&store_of(5), SHARD, &|key| panic!("{key:?} is read"), |_| ());
    }

    #[test]
    fn a_loader_that_gives_up_ends_the_reading() {
        let is_wanted = |read: &[u8]| {
            assert!(*read < *key(19_000), "read far ahead of the loader");
            None
        };
        assert!(with_all_parts(&store_of(20_000), SHARD, &is_wanted, |it| it.next().is_some()));
    }
}
