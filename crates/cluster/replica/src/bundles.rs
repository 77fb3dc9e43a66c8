//! Stores consecutive blocks of a stream as one part, a *bundle*. In sled, the record that indexes
//! a part costs as much processor time as a block does. Users of the store see single blocks, so
//! snapshots, backups and the state machine know nothing of bundles.
//!
//! Only a vacuum writes a bundle again. Removing one of its blocks writes a small record, and the last
//! removal frees the space: trimming needs no room on a full disk. This relies on two rules of the
//! state machine: a block is put only once, and no prefix ends inside the number of a block.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use base::{Format, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use shard_api::format::InUse;
use store::{
    CheckpointNumber, Error, PUT_PARTS_MAX, Part, PartsPage, Pin, Root, ShrinkStep, ShrinkTerms,
    Store, Switch, Unwanted,
};
use streams::id::BlockKey;
use streams::{block_of_part, block_part_key};

mod layout;
mod rewriting;

use layout::{BLOCKS_MAX, Bundle};

/// The most bytes of blocks in a bundle. Reading one block reads them all, and a bundle with one
/// live block keeps them all on disk.
const BUNDLE_BYTES_MAX: usize = 35_000;

/// Bundles that are kept after they were read, for readers that continue with the next block.
const RECENT_MAX: usize = 32;

/// A store that keeps blocks in bundles.
pub struct Bundled {
    store: Arc<dyn Store>,
    format: InUse,
    /// Replaced after each switch, which may give a bundle another value. A read takes it before it reads the store.
    recent: Mutex<Arc<RecentBundles>>,
}

/// The bundles that were read last, by shard and key; the newest first.
#[derive(Default)]
struct RecentBundles(Mutex<VecDeque<ReadBundle>>);

struct ReadBundle {
    shard: ShardId,
    key: Bytes,
    value: Bytes,
}

/// One checkpoint of a shard, with its parts as they are stored.
trait StoredCheckpoint {
    fn shard(&self) -> ShardId;
    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error>;
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error>;

    /// The bundle that contains `block`, and the block's position in it, even if the block is marked as
    /// removed.
    fn bundle_of(&self, block: BlockKey) -> Result<Option<(Bundle, u8)>, Error> {
        let next = self.keys(Some(&layout::before(block)), 1)?;
        let bundle = next.first().and_then(|key| Bundle::of_key(key));
        Ok(bundle.and_then(|bundle| Some((bundle, bundle.position(block)?))))
    }

    /// The value of a part, wherever it is stored.
    fn part(&self, key: &[u8], recent: &RecentBundles) -> Result<Option<Bytes>, Error> {
        let found = block_of_part(key).map(|block| self.bundle_of(block)).transpose()?;
        let Some((bundle, position)) = found.flatten() else { return self.get(key) };
        if bundle.is_removed(position) {
            return Ok(None);
        }
        let shard = self.shard();
        let key = bundle.key();
        let Some(value) = recent.get_or_read(shard, &key, || self.get(&key))? else {
            return Ok(None);
        };
        unpack(shard, &key, &value, position).map(Some)
    }

    /// Lists at most `limit` part keys after `after`. Each bundle is listed as the keys of its live blocks.
    fn part_keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        // The first two keys may be those of a bundle that ends at `after`.
        let mut asked = limit.saturating_add(2);
        loop {
            let stored = self.keys(after, asked)?;
            let is_all = stored.len() < asked;
            let keys = unbundle(stored).filter(|key| after.is_none_or(|after| **key > *after));
            let keys: Vec<Bytes> = keys.take(limit).collect();
            if is_all || keys.len() == limit {
                return Ok(keys);
            }
            asked = asked.saturating_mul(2);
        }
    }
}

/// The block at a position of the bundle with this key and value.
fn unpack(shard: ShardId, key: &[u8], value: &[u8], position: u8) -> Result<Bytes, Error> {
    layout::unpack(value, position).ok_or_else(|| Error::Damaged {
        shard,
        key: key.escape_ascii().to_string(),
        detail: "the bundle lacks a block".to_owned(),
    })
}

/// Converts store keys to part keys: replaces each bundle's keys with the keys of its live blocks.
fn unbundle(stored: Vec<Bytes>) -> impl Iterator<Item = Bytes> {
    let mut listed = None;
    stored.into_iter().flat_map(move |key| {
        let mut single = None;
        let mut blocks = None;
        match Bundle::of_key(&key) {
            None => single = Some(key),
            // The record of removed blocks precedes its bundle, and has stood for it.
            Some(bundle) if listed == Some(bundle.last) => {}
            Some(bundle) => {
                listed = Some(bundle.last);
                blocks = Some(bundle.live());
            }
        }
        blocks.into_iter().flatten().map(block_part_key).chain(single)
    })
}

impl RecentBundles {
    /// Returns a cached bundle, or reads and caches it.
    fn get_or_read(
        &self,
        shard: ShardId,
        key: &Bytes,
        read: impl FnOnce() -> Result<Option<Bytes>, Error>,
    ) -> Result<Option<Bytes>, Error> {
        if let Some(known) = self.0.lock().iter().find(|it| it.shard == shard && it.key == key) {
            return Ok(Some(known.value.clone()));
        }
        let Some(value) = read()? else { return Ok(None) };
        let mut recent = self.0.lock();
        recent.truncate(RECENT_MAX - 1);
        recent.push_front(ReadBundle { shard, key: key.clone(), value: value.clone() });
        Ok(Some(value))
    }
}

/// The parts of a shard's current checkpoint whose keys have a prefix.
struct CurrentCheckpoint<'a> {
    store: &'a dyn Store,
    shard: ShardId,
    prefix: &'a [u8],
}

impl StoredCheckpoint for CurrentCheckpoint<'_> {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        self.store.keys(self.shard, self.prefix, after, limit)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.store.get(self.shard, key)
    }
}

struct PinnedCheckpoint {
    pin: Box<dyn Pin>,
    shard: ShardId,
    recent: RecentBundles,
}

impl StoredCheckpoint for PinnedCheckpoint {
    fn shard(&self) -> ShardId {
        self.shard
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        self.pin.keys(after, limit)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.pin.get(key)
    }
}

impl Pin for PinnedCheckpoint {
    fn root(&self) -> Root {
        self.pin.root()
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        self.part_keys(after, limit)
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.part(key, &self.recent)
    }
}

impl Bundled {
    pub fn new(store: Arc<dyn Store>, format: InUse) -> Self {
        Self { store, format, recent: Mutex::default() }
    }

    /// Gives the store the version of the cluster's format. Before that is confirmed, the node writes only a snapshot of
    /// the meta group, which has the layout of the peer that sends it.
    fn raise_version(&self) -> Result<(), Error> {
        self.format.confirmed().map_or(Ok(()), |format| self.store.raise_format(format))
    }

    /// Runs a change of a shard's checkpoint, and forgets the bundles that were read before it.
    fn changing(&self, change: impl FnOnce(&dyn Store) -> Result<(), Error>) -> Result<(), Error> {
        let changed = change(&*self.store);
        *self.recent.lock() = Arc::default();
        changed
    }

    /// A view of the shard's current checkpoint, limited to the keys that begin with `key` without its last 8
    /// bytes. In a block's key, those bytes are the block number.
    fn around<'a>(&'a self, shard: ShardId, key: &'a [u8]) -> CurrentCheckpoint<'a> {
        let prefix = &key[..key.len().saturating_sub(size_of::<u64>())];
        CurrentCheckpoint { store: &*self.store, shard, prefix }
    }

    /// Replaces the keys of bundled blocks in `switch.removed` with the store keys that their removal makes
    /// obsolete. Returns a new record of removed blocks for each changed bundle that still has live blocks.
    fn remove_blocks(&self, shard: ShardId, switch: &mut Switch) -> Result<Vec<Part>, Error> {
        let mut keys = std::mem::take(&mut switch.removed);
        keys.sort_unstable();
        // Each bundle before and after the switch.
        let mut changed: Vec<(Bundle, Bundle)> = Vec::new();
        for key in keys {
            let Some(block) = block_of_part(&key) else {
                switch.removed.push(key);
                continue;
            };
            // The keys are sorted, so the blocks of a bundle follow each other.
            if let Some((_, after)) = changed.last_mut()
                && let Some(position) = after.position(block)
            {
                after.remove(position);
            } else if let Some((before, position)) = self.around(shard, &key).bundle_of(block)? {
                let mut after = before;
                after.remove(position);
                changed.push((before, after));
            } else {
                switch.removed.push(key);
            }
        }
        let dropped: BTreeSet<&[u8]> = switch.dropped_prefixes.iter().map(|it| &it[..]).collect();
        let is_kept = |key: &Bytes| !(0..key.len()).any(|end| dropped.contains(&key[..end]));
        let mut records = Vec::new();
        for (before, after) in changed.into_iter().filter(|(before, after)| before != after) {
            switch.removed.extend(before.removed_key());
            match after.live().next() {
                None => switch.removed.push(after.key()),
                Some(_) => records.extend(after.removed_key().filter(is_kept)),
            }
        }
        Ok(records.into_iter().map(|key| Part { key, value: Bytes::new() }).collect())
    }
}

/// The parts as they are stored: consecutive blocks in bundles.
fn bundle(mut parts: &[Part]) -> Vec<Part> {
    let mut stored = Vec::new();
    while let Some(first) = parts.first() {
        let Some(bundle) = leading_bundle(parts) else {
            stored.push(first.clone());
            parts = &parts[1..];
            continue;
        };
        let (blocks, rest) = parts.split_at(bundle.blocks.into());
        stored.push(Part {
            key: bundle.key(),
            value: layout::pack(blocks.iter().map(|block| &block.value)),
        });
        parts = rest;
    }
    stored
}

/// The bundle for the consecutive blocks at the start of `parts`. `None` unless at least two of them fit into
/// one bundle.
fn leading_bundle(parts: &[Part]) -> Option<Bundle> {
    let (first, rest) = parts.split_first()?;
    let mut bundle = Bundle { last: block_of_part(&first.key)?, blocks: 1, removed: 0 };
    let mut bytes = first.value.len();
    for part in rest.iter().take(usize::from(BLOCKS_MAX) - 1) {
        let follows = |next: &BlockKey| {
            next.stream == bundle.last.stream
                && next.block.0.checked_sub(1) == Some(bundle.last.block.0)
        };
        bytes += part.value.len();
        match block_of_part(&part.key).filter(follows) {
            Some(last) if bytes <= BUNDLE_BYTES_MAX => {
                bundle.last = last;
                bundle.blocks += 1;
            }
            _ => break,
        }
    }
    (bundle.blocks > 1).then_some(bundle)
}

impl Store for Bundled {
    fn shards(&self) -> Vec<ShardId> {
        self.store.shards()
    }

    fn root(&self, shard: ShardId) -> Result<Option<Root>, Error> {
        self.store.root(shard)
    }

    fn get(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let recent = self.recent.lock().clone();
        self.around(shard, key).part(key, &recent)
    }

    fn keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        CurrentCheckpoint { store: &*self.store, shard, prefix }.part_keys(after, limit)
    }

    /// Refuses to list blocks: they are only ever read one by one.
    fn parts(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        unwanted: Unwanted<'_>,
    ) -> Result<PartsPage, Error> {
        let unwanted_as_stored = |key: &[u8]| match Bundle::of_key(key) {
            Some(bundle) => unwanted(&block_part_key(bundle.last)).filter(|last| **last >= *key),
            None => unwanted(key),
        };
        let page = self.store.parts(shard, prefix, after, &unwanted_as_stored)?;
        if page.parts.iter().any(|part| Bundle::of_key(&part.key).is_some()) {
            Err(Error::Misuse("blocks in bundles are wanted with their values"))
        } else {
            Ok(page)
        }
    }

    fn put(&self, shard: ShardId, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error> {
        // Too many parts are the store's to refuse.
        if parts.len() > PUT_PARTS_MAX {
            return self.store.put(shard, number, parts);
        }
        self.raise_version()?;
        self.store.put(shard, number, &bundle(parts))
    }

    fn rewrite(
        &self,
        shard: ShardId,
        number: CheckpointNumber,
        parts: &[Part],
    ) -> Result<(), Error> {
        self.raise_version()?;
        let stored = self.rewritten(shard, parts)?;
        stored.chunks(PUT_PARTS_MAX).try_for_each(|parts| self.store.put(shard, number, parts))
    }

    fn raise_format(&self, format: Format) -> Result<(), Error> {
        self.store.raise_format(format)
    }

    fn abandon(&self, shard: ShardId, number: CheckpointNumber) -> Result<(), Error> {
        self.store.abandon(shard, number)
    }

    fn switch(&self, shard: ShardId, mut switch: Switch) -> Result<(), Error> {
        self.raise_version()?;
        let records = self.remove_blocks(shard, &mut switch)?;
        for records in records.chunks(PUT_PARTS_MAX) {
            self.store.put(shard, switch.number, records)?;
        }
        self.changing(|store| store.switch(shard, switch))
    }

    fn replace(&self, shard: ShardId, number: CheckpointNumber, meta: Bytes) -> Result<(), Error> {
        self.raise_version()?;
        self.changing(|store| store.replace(shard, number, meta))
    }

    fn forget(&self, shard: ShardId) -> Result<(), Error> {
        self.changing(|store| store.forget(shard))
    }

    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error> {
        let recent = RecentBundles::default();
        Ok(self.store.pin(shard)?.map(|pin| Box::new(PinnedCheckpoint { pin, shard, recent }) as _))
    }

    fn sweep(&self, shard: ShardId) -> Result<bool, Error> {
        self.store.sweep(shard)
    }

    fn shrink(&self, terms: ShrinkTerms) -> Result<ShrinkStep, Error> {
        self.store.shrink(terms)
    }

    fn stored_bytes(&self) -> u64 {
        self.store.stored_bytes()
    }

    fn bytes_on_disk(&self) -> Result<u64, Error> {
        self.store.bytes_on_disk()
    }

    fn reusable_bytes(&self) -> Result<u64, Error> {
        self.store.reusable_bytes()
    }
}

#[cfg(test)]
mod tests;
