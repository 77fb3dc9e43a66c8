//! Reads a shard at one version, while later versions are written and swept.

use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use base::ShardId;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;

use super::error::{catching_panic, damaged, read_error};
use super::view::View;
use crate::api::{CheckpointNumber, Error, PartsPage, Pin, Root, Unwanted};
use crate::layout::entry::{self, Entry};
use crate::layout::{Version, chunk, unframe};

#[derive(Debug)]
pub(super) struct ShardReader {
    pub(super) id: ShardId,
    pub(super) tree: sled::Tree,
    views: Mutex<Views>,
}

#[derive(Debug, Default)]
struct Views {
    current: Option<Arc<View>>,
    /// Observers of each version. Sweeping keeps the records that they need.
    observers: BTreeMap<Version, usize>,
}

impl ShardReader {
    pub(super) fn new(id: ShardId, tree: sled::Tree) -> Self {
        Self { id, tree, views: Mutex::default() }
    }

    pub(super) fn view(&self) -> Option<Arc<View>> {
        self.views.lock().current.clone()
    }

    pub(super) fn set_view(&self, view: View) {
        self.views.lock().current = Some(Arc::new(view));
    }

    /// The oldest version that somebody reads or can still start to read.
    pub(super) fn oldest_observed(&self) -> Option<Version> {
        let views = self.views.lock();
        let current = views.current.as_ref()?.version;
        Some(views.observers.first_key_value().map_or(current, |(oldest, _)| current.min(*oldest)))
    }

    /// Whether somebody has been reading since before the last switch.
    pub(super) fn has_old_pin(&self) -> bool {
        let current = self.view().map(|view| view.version);
        self.oldest_observed() < current
    }

    /// Registers a reader of the shard's current checkpoint version; `None` if the shard has no
    /// checkpoint.
    pub(super) fn observe(shard: &Arc<Self>) -> Option<Observer> {
        let mut views = shard.views.lock();
        let view = views.current.clone()?;
        *views.observers.entry(view.version).or_default() += 1;
        Some(Observer { shard: Arc::clone(shard), view })
    }

    /// The value that an entry refers to; `None` if the entry records a removal.
    pub(super) fn value(
        &self,
        name: &[u8],
        version: Version,
        entry: Entry,
    ) -> Result<Option<Bytes>, Error> {
        let (sequence, chunks, bytes) = match entry {
            Entry::Removed => return Ok(None),
            Entry::Here(value) => return Ok(Some(Bytes::from(value))),
            Entry::Chunks { sequence, chunks, bytes } => (sequence, chunks, bytes as usize),
        };
        let bad = |detail: &str| damaged(self.id, name, detail);
        let mut value = BytesMut::with_capacity(bytes.min(crate::limits::PART_VALUE_BYTES_MAX));
        // One descent through the tree for each page, not for each chunk.
        let mut records = self.tree.range(chunk::key(version, sequence, 0)..);
        for number in 0..chunks {
            let key = chunk::key(version, sequence, number);
            let record = records.next().transpose().map_err(read_error)?;
            let record = record.filter(|(found, _)| *found == key);
            let (_, stored) = record.ok_or_else(|| bad("a chunk is missing"))?;
            let payload = unframe(&key, &stored).map_err(|error| bad(error.0))?;
            value.extend_from_slice(payload);
        }
        if value.len() != bytes {
            return Err(bad("its chunks have the wrong length"));
        }
        Ok(Some(value.freeze()))
    }

    /// The newest entry of a name that is visible in a view, removals included.
    pub(super) fn visible(
        &self,
        view: &View,
        name: &[u8],
    ) -> Result<Option<(Version, Entry)>, Error> {
        let newest = Bound::Included(entry::key(name, view.version));
        for record in self.tree.range((newest, entry::after(name))) {
            let (key, value) = record.map_err(read_error)?;
            let decoded = entry::decode_key(&key);
            let (_, version) = decoded.map_err(|error| damaged(self.id, name, error))?;
            if view.abandoned.contains(&version) {
                continue;
            }
            if dropped(view, name, version) {
                return Ok(None);
            }
            let entry = unframe(&key, &value).and_then(Entry::decode);
            return Ok(Some((version, entry.map_err(|error| damaged(self.id, name, error))?)));
        }
        Ok(None)
    }
}

pub(super) fn dropped(view: &View, name: &[u8], version: Version) -> bool {
    entry::part_key(name).is_some_and(|key| view.drops.cover(key, version))
}

/// Keeps one version of a shard readable: for one read, or for a pin.
#[derive(Debug)]
pub(super) struct Observer {
    shard: Arc<ShardReader>,
    view: Arc<View>,
}

impl Observer {
    pub(super) fn root(&self) -> Root {
        let number = CheckpointNumber(self.view.version.number);
        Root { number, meta: self.view.meta.clone() }
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let name = entry::part_name(key);
        let read = || match self.shard.visible(&self.view, &name)? {
            Some((version, entry)) => self.shard.value(&name, version, entry),
            None => Ok(None),
        };
        self.about(&name, catching_panic(read))
    }

    pub(super) fn keys(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        let mut keys = Vec::new();
        if limit > 0 {
            self.walk(prefix, after, |key, _, _| {
                keys.push(Bytes::copy_from_slice(key));
                Ok(if keys.len() < limit { Continue(()) } else { Break(()) })
            })?;
        }
        Ok(keys)
    }

    /// Reads a page of the parts whose keys start with `prefix` and sort after `after`. Takes each value
    /// from the record that lists its key, and seeks past unwanted ranges.
    pub(super) fn parts(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        unwanted: Unwanted<'_>,
    ) -> Result<PartsPage, Error> {
        let mut page = PartsPage::default();
        let mut after = after.map(Bytes::copy_from_slice);
        loop {
            let mut skipped = None;
            self.walk(prefix, after.as_deref(), |key, version, entry| {
                skipped = unwanted(key);
                if skipped.is_some() {
                    return Ok(Break(()));
                }
                let value = self.shard.value(&entry::part_name(key), version, entry)?;
                let is_full = value.is_some_and(|it| page.push(Bytes::copy_from_slice(key), it));
                Ok(if is_full { Break(()) } else { Continue(()) })
            })?;
            if skipped.is_none() {
                return Ok(page);
            }
            after = skipped;
        }
    }

    /// Visits the parts whose keys start with `prefix` and sort after `after`, in order.
    fn walk(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        visit: impl FnMut(&[u8], Version, Entry) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        let walked = catching_panic(|| self.walk_tree(prefix, after, visit));
        self.about(&entry::part_name(prefix), walked)
    }

    fn walk_tree(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        mut visit: impl FnMut(&[u8], Version, Entry) -> Result<ControlFlow<()>, Error>,
    ) -> Result<(), Error> {
        let front = entry::prefix(&entry::part_name(prefix));
        let start = match after {
            Some(after) if after >= prefix => entry::after(&entry::part_name(after)),
            _ => Bound::Included(front.clone()),
        };
        let mut decided: Vec<u8> = Vec::new();
        let range = self.shard.tree.range((start, Bound::<Vec<u8>>::Unbounded));
        for record in range {
            let (key, value) = record.map_err(read_error)?;
            if !key.starts_with(&front) {
                break;
            }
            let bad = |error| damaged(self.shard.id, &key, error);
            let (name, version) = entry::decode_key(&key).map_err(bad)?;
            let hidden = version > self.view.version || self.view.abandoned.contains(&version);
            if hidden || name == decided {
                continue;
            }
            let entry = unframe(&key, &value).and_then(Entry::decode).map_err(bad)?;
            if entry != Entry::Removed && !dropped(&self.view, &name, version) {
                let key = entry::part_key(&name).expect("the range holds parts");
                if visit(key, version, entry)?.is_break() {
                    break;
                }
            }
            decided = name;
        }
        Ok(())
    }

    /// Turns sled's read errors into damage of this shard at this name.
    fn about<T>(&self, name: &[u8], result: Result<T, Error>) -> Result<T, Error> {
        match result {
            Err(Error::Unreadable(detail)) => Err(damaged(self.shard.id, name, detail)),
            other => other,
        }
    }
}

impl Pin for Observer {
    fn root(&self) -> Root {
        Observer::root(self)
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        Observer::keys(self, &[], after, limit)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Observer::get(self, key)
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        let mut views = self.shard.views.lock();
        if let Some(count) = views.observers.get_mut(&self.view.version) {
            *count -= 1;
            if *count == 0 {
                views.observers.remove(&self.view.version);
            }
        }
    }
}
