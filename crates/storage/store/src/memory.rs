//! A store in memory with injected faults, for tests and simulation. Only checkpoints switched to
//! before [`Memory::crash`] survive it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::ShardId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::api::{CheckpointNumber, Error, Part, Pin, Root, Store, Stores, Switch};
use crate::limits::{check_parts, check_switch};

/// A store in memory. Clones share their contents: a simulated machine keeps one clone as its disk
/// and gives another to each process it runs.
#[derive(Clone, Debug, Default)]
pub struct Memory {
    disk: Arc<Mutex<Contents>>,
}

/// What an injected switch failure leaves on disk. The caller sees the same error either way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchFault {
    /// The old checkpoint stays current.
    Lost,
    /// The new checkpoint is current: only the reply was lost.
    Kept,
}

#[derive(Debug, Default)]
struct Contents {
    shards: BTreeMap<ShardId, Shard>,
    /// Opening fails until the store is set aside.
    unreadable: bool,
    /// Damage that opening doesn't detect: switches fail.
    hidden_damage: bool,
    /// Stores that were set aside and not removed yet, by name.
    aside: BTreeMap<PathBuf, Memory>,
    /// The disk is full: every write fails.
    full: bool,
    /// An injected fault has made a call fail.
    fault_hit: bool,
    /// Switches left until one fails, and how it fails.
    switch_fault: Option<(u64, SwitchFault)>,
    observer: Option<Observer>,
}

/// Called with the key of each [`Store::get`].
#[derive(Clone)]
struct Observer(Arc<ObserveKey>);

type ObserveKey = dyn Fn(&[u8]) + Send + Sync;

impl std::fmt::Debug for Observer {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Observer")
    }
}

type Parts = BTreeMap<Bytes, Value>;

#[derive(Clone, Debug)]
enum Value {
    Whole(Bytes),
    /// Contents with one flipped bit. Reading them fails.
    Damaged(Bytes),
}

#[derive(Clone, Debug, Default)]
struct Shard {
    root: Option<Root>,
    /// Copied on write while a pin shares it.
    parts: Arc<Parts>,
    staged: BTreeMap<CheckpointNumber, Parts>,
    damaged: bool,
}

impl Memory {
    /// An empty store.
    pub fn new() -> Self {
        Self::default()
    }

    /// An independent copy of the store. It keeps damaged parts and shards, and stays unreadable if
    /// this store is; no other injected fault is copied.
    #[must_use]
    pub fn fork(&self) -> Self {
        let own = self.lock();
        let copy = Contents {
            shards: own.shards.clone(),
            unreadable: own.unreadable,
            ..Contents::default()
        };
        Self { disk: Arc::new(Mutex::new(copy)) }
    }

    /// Simulates a power cut: staged parts are lost.
    pub fn crash(&self) {
        for shard in self.lock().shards.values_mut() {
            shard.staged.clear();
        }
    }

    /// Makes the `nth` switch from now fail; 1 is the next.
    pub fn fail_switch(&self, nth: u64, fault: SwitchFault) {
        self.lock().switch_fault = Some((nth, fault));
    }

    /// Sets whether the disk is full: then every write fails.
    pub fn set_full(&self, full: bool) {
        self.lock().full = full;
    }

    /// Whether an injected fault has made a store call fail since this method was last called.
    pub fn take_refused(&self) -> bool {
        std::mem::take(&mut self.lock().fault_hit)
    }

    fn check_room(&self) -> Result<(), Error> {
        let mut contents = self.lock();
        if contents.full {
            contents.fault_hit = true;
            return Err(Error::Io(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    }

    /// Damages one part of the current checkpoint: reading it answers [`Error::Damaged`]. False if
    /// there is no such part.
    pub fn damage(&self, shard: ShardId, key: &[u8]) -> bool {
        let mut contents = self.lock();
        let Some(shard) = contents.shards.get_mut(&shard) else { return false };
        let Some(value) = Arc::make_mut(&mut shard.parts).get_mut(key) else { return false };
        if let Value::Whole(bytes) = value {
            *value = Value::Damaged(flipped(bytes));
        }
        true
    }

    /// Undoes [`Memory::damage`] and cancels a pending [`Memory::fail_switch`].
    pub fn clear_damage(&self) {
        let mut contents = self.lock();
        contents.switch_fault = None;
        for shard in contents.shards.values_mut() {
            for value in Arc::make_mut(&mut shard.parts).values_mut() {
                if let Value::Damaged(bytes) = value {
                    *value = Value::Whole(flipped(bytes));
                }
            }
        }
    }

    /// Damages the part at position `at`, modulo the number of parts.
    pub fn damage_some(&self, shard: ShardId, at: u64) {
        let keys: Vec<Bytes> = self
            .lock()
            .shards
            .get(&shard)
            .map_or_else(Vec::new, |shard| shard.parts.keys().cloned().collect());
        let at = at.checked_rem(keys.len() as u64).and_then(|at| usize::try_from(at).ok());
        if let Some(key) = at.and_then(|at| keys.get(at)) {
            self.damage(shard, key);
        }
    }

    /// Damages a whole shard: every call for it answers [`Error::Damaged`] until it is forgotten.
    pub fn damage_shard(&self, shard: ShardId) {
        self.lock().shards.entry(shard).or_default().damaged = true;
    }

    /// Damages the whole store: [`Stores::open`] answers [`Error::Unreadable`] until it is set
    /// aside.
    pub fn make_unreadable(&self) {
        self.lock().unreadable = true;
    }

    /// Damages what opening doesn't read: each switch answers [`Error::Unreadable`] until the store
    /// is set aside.
    pub fn damage_unseen(&self) {
        self.lock().hidden_damage = true;
    }

    /// Calls `observe` with the key before each [`Store::get`], on the reader's thread. It may block,
    /// as a slow disk does.
    pub fn observe_gets(&self, observe: impl Fn(&[u8]) + Send + Sync + 'static) {
        self.lock().observer = Some(Observer(Arc::new(observe)));
    }

    /// How many stores were set aside and not removed yet.
    pub fn aside_count(&self) -> usize {
        self.lock().aside.len()
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.disk.lock()
    }

    /// Runs `act` on a shard, unless it is damaged.
    fn with<T>(
        &self,
        shard: ShardId,
        act: impl FnOnce(&mut Shard) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut contents = self.lock();
        let state = contents.shards.entry(shard).or_default();
        if state.damaged {
            let detail = "the shard is damaged".to_owned();
            return Err(Error::Damaged { shard, key: "-".to_owned(), detail });
        }
        act(state)
    }

    /// Counts down to the injected switch failure, and returns it when it is due.
    fn due_fault(&self) -> Option<SwitchFault> {
        let mut contents = self.lock();
        let (left, fault) = contents.switch_fault.as_mut()?;
        *left = left.saturating_sub(1);
        if *left > 0 {
            return None;
        }
        let fault = *fault;
        contents.switch_fault = None;
        contents.fault_hit = true;
        Some(fault)
    }

    fn apply_switch(&self, shard: ShardId, change: Change) -> Result<(), Error> {
        self.with(shard, |state| state.check_number(change.number))?;
        self.check_room()?;
        if self.lock().hidden_damage {
            return Err(Error::Unreadable("a page can't be read".to_owned()));
        }
        let fault = self.due_fault();
        if fault != Some(SwitchFault::Lost) {
            self.with(shard, |state| state.switch(change))?;
        }
        match fault {
            None => Ok(()),
            Some(_) => Err(Error::Io(io::Error::other("an injected fault made the switch fail"))),
        }
    }
}

/// Every directory opens the same store, except that a path returned by `set_aside` opens the store that was
/// set aside.
impl Stores for Memory {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Store>, Error> {
        let aside = self.lock().aside.get(dir).cloned();
        if let Some(aside) = aside {
            return aside.open(Path::new(""));
        }
        if self.lock().unreadable {
            return Err(Error::Unreadable("an injected fault".to_owned()));
        }
        // Parts that an earlier process staged and didn't switch to are discarded.
        self.crash();
        Ok(Arc::new(self.clone()))
    }

    fn open_copy(&self, dir: &Path, _copy: &Path) -> Result<Arc<dyn Store>, Error> {
        self.fork().open(dir)
    }

    fn set_aside(&self, dir: &Path) -> io::Result<Option<PathBuf>> {
        let mut contents = self.lock();
        let mut aside = std::mem::take(&mut contents.aside);
        let name = dir.with_extension(format!("damaged-{}", aside.len() + 1));
        let damaged = std::mem::take(&mut *contents);
        aside.insert(name.clone(), Memory { disk: Arc::new(Mutex::new(damaged)) });
        contents.aside = aside;
        Ok(Some(name))
    }

    fn remove_set_aside(&self, _dir: &Path) -> io::Result<()> {
        self.lock().aside.clear();
        Ok(())
    }
}

struct Change {
    number: CheckpointNumber,
    meta: Bytes,
    removed: Vec<Bytes>,
    dropped_prefixes: Vec<Bytes>,
}

impl Shard {
    fn check_number(&self, number: CheckpointNumber) -> Result<(), Error> {
        match &self.root {
            Some(root) if number <= root.number => {
                Err(Error::Misuse("a checkpoint's number must be above the current one"))
            }
            _ => Ok(()),
        }
    }

    fn switch(&mut self, change: Change) -> Result<(), Error> {
        let staged = self.staged.get(&change.number);
        if staged.is_some_and(|put| change.removed.iter().any(|key| put.contains_key(key))) {
            return Err(Error::Misuse("a key is put and removed under one number"));
        }
        let put = self.staged.remove(&change.number).unwrap_or_default();
        let parts = Arc::make_mut(&mut self.parts);
        for prefix in &change.dropped_prefixes {
            parts.retain(|key, _| !key.starts_with(prefix));
        }
        for key in &change.removed {
            parts.remove(key);
        }
        parts.extend(put);
        self.staged = self.staged.split_off(&change.number);
        self.root = Some(Root { number: change.number, meta: change.meta });
        Ok(())
    }
}

impl Store for Memory {
    fn shards(&self) -> Vec<ShardId> {
        self.lock().shards.keys().copied().collect()
    }

    fn root(&self, shard: ShardId) -> Result<Option<Root>, Error> {
        self.with(shard, |state| Ok(state.root.clone()))
    }

    fn get(&self, shard: ShardId, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let observer = self.lock().observer.clone();
        if let Some(Observer(observe)) = observer {
            observe(key);
        }
        self.with(shard, |state| get(shard, &state.parts, key))
    }

    fn keys(
        &self,
        shard: ShardId,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<Bytes>, Error> {
        self.with(shard, |state| Ok(keys(&state.parts, prefix, after, limit)))
    }

    fn put(&self, shard: ShardId, number: CheckpointNumber, parts: &[Part]) -> Result<(), Error> {
        check_parts(parts)?;
        self.check_room()?;
        self.with(shard, |state| {
            state.check_number(number)?;
            let staged = state.staged.entry(number).or_default();
            let keys: BTreeSet<&Bytes> = parts.iter().map(|part| &part.key).collect();
            if keys.len() < parts.len() || keys.iter().any(|key| staged.contains_key(*key)) {
                return Err(Error::Misuse("a key is put twice under one number"));
            }
            let value = |part: &Part| (part.key.clone(), Value::Whole(part.value.clone()));
            staged.extend(parts.iter().map(value));
            Ok(())
        })
    }

    fn abandon(&self, shard: ShardId, number: CheckpointNumber) -> Result<(), Error> {
        self.with(shard, |state| {
            state.staged.remove(&number);
            Ok(())
        })
    }

    fn switch(&self, shard: ShardId, switch: Switch) -> Result<(), Error> {
        check_switch(&switch)?;
        let Switch { number, meta, removed, dropped_prefixes } = switch;
        self.apply_switch(shard, Change { number, meta, removed, dropped_prefixes })
    }

    fn replace(&self, shard: ShardId, number: CheckpointNumber, meta: Bytes) -> Result<(), Error> {
        let dropped_prefixes = vec![Bytes::new()];
        self.apply_switch(shard, Change { number, meta, removed: Vec::new(), dropped_prefixes })
    }

    fn forget(&self, shard: ShardId) -> Result<(), Error> {
        self.lock().shards.remove(&shard);
        Ok(())
    }

    fn pin(&self, shard: ShardId) -> Result<Option<Box<dyn Pin>>, Error> {
        self.with(shard, |state| {
            let Some(root) = state.root.clone() else { return Ok(None) };
            let pin = MemoryPin { shard, root, parts: Arc::clone(&state.parts) };
            Ok(Some(Box::new(pin) as Box<dyn Pin>))
        })
    }

    fn sweep(&self, shard: ShardId) -> Result<bool, Error> {
        self.with(shard, |_| Ok(false))
    }

    fn stored_bytes(&self) -> u64 {
        let contents = self.lock();
        let shards = contents.shards.values();
        let parts = shards.flat_map(|shard| shard.staged.values().chain([&*shard.parts])).flatten();
        parts.map(|(key, value)| (key.len() + value.len()) as u64).sum()
    }

    fn bytes_on_disk(&self) -> Result<u64, Error> {
        let contents = self.lock();
        let values = contents.shards.values().flat_map(|shard| shard.parts.iter());
        Ok(values.map(|(key, value)| (key.len() + value.len()) as u64).sum())
    }
}

impl Value {
    fn len(&self) -> usize {
        match self {
            Value::Whole(bytes) => bytes.len(),
            Value::Damaged(bytes) => bytes.len(),
        }
    }
}

struct MemoryPin {
    shard: ShardId,
    root: Root,
    parts: Arc<Parts>,
}

impl Pin for MemoryPin {
    fn root(&self) -> Root {
        self.root.clone()
    }

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Error> {
        Ok(keys(&self.parts, &[], after, limit))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        get(self.shard, &self.parts, key)
    }
}

fn flipped(bytes: &Bytes) -> Bytes {
    let mut flipped = bytes.to_vec();
    let middle = flipped.len() / 2;
    flipped.iter_mut().skip(middle).take(1).for_each(|byte| *byte ^= 1);
    flipped.into()
}

fn get(shard: ShardId, parts: &Parts, key: &[u8]) -> Result<Option<Bytes>, Error> {
    match parts.get(key) {
        None => Ok(None),
        Some(Value::Whole(value)) => Ok(Some(value.clone())),
        Some(Value::Damaged(value)) if is_planted(Bug::DamageServed) => Ok(Some(value.clone())),
        Some(Value::Damaged(_)) => Err(Error::Damaged {
            shard,
            key: key.escape_ascii().to_string(),
            detail: "an injected fault".to_owned(),
        }),
    }
}

fn keys(parts: &Parts, prefix: &[u8], after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
    let start = match after {
        Some(after) if after >= prefix => Bound::Excluded(after),
        _ => Bound::Included(prefix),
    };
    parts
        .range::<[u8], _>((start, Bound::Unbounded))
        .map(|(key, _)| key)
        .take_while(|key| key.starts_with(prefix))
        .take(limit)
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn put(store: &Memory, number: u64, key: &'static str) {
        let value = Bytes::from(format!("{key}@{number}"));
        let part = Part { key: Bytes::from(key), value };
        store.put(SHARD, CheckpointNumber(number), &[part]).unwrap();
    }

    fn switch(store: &Memory, number: u64) -> Result<(), Error> {
        let number = CheckpointNumber(number);
        store.switch(SHARD, Switch { number, ..Switch::default() })
    }

    #[test]
    fn keeps_the_rules_of_a_store() {
        crate::conformance::all(|| Box::new(Memory::new()));
    }

    #[test]
    fn a_crash_keeps_what_was_switched_and_nothing_else() {
        let store = Memory::new();
        put(&store, 1, "a");
        switch(&store, 1).unwrap();
        put(&store, 2, "b");
        store.crash();
        switch(&store, 2).unwrap();
        assert_eq!(store.keys(SHARD, b"", None, 9).unwrap(), ["a"]);
    }

    #[test]
    fn a_failing_switch_leaves_the_old_or_the_new_checkpoint() {
        for (fault, kept) in [(SwitchFault::Lost, 1), (SwitchFault::Kept, 2)] {
            let store = Memory::new();
            put(&store, 1, "a");
            store.fail_switch(2, fault);
            switch(&store, 1).unwrap();
            put(&store, 2, "a");
            switch(&store, 2).unwrap_err();
            store.crash();
            let root = store.root(SHARD).unwrap().unwrap();
            assert_eq!(root.number, CheckpointNumber(kept));
            let value = store.get(SHARD, b"a").unwrap().unwrap();
            assert_eq!(value, format!("a@{kept}"));
        }
    }

    #[test]
    fn an_unreadable_store_opens_again_empty_once_it_is_set_aside() {
        let store = Memory::new();
        let dir = Path::new("/data/store");
        put(&store, 1, "a");
        switch(&store, 1).unwrap();
        store.make_unreadable();
        assert!(matches!(store.open(dir), Err(Error::Unreadable(_))));
        assert!(store.set_aside(dir).unwrap().unwrap().ends_with("store.damaged-1"));
        assert_eq!(store.open(dir).unwrap().root(SHARD).unwrap(), None);
        assert_eq!(store.aside_count(), 1);
        store.remove_set_aside(dir).unwrap();
        assert_eq!(store.aside_count(), 0);
    }

    #[test]
    fn injected_damage_is_reported_and_names_the_key() {
        let store = Memory::new();
        put(&store, 1, "a");
        switch(&store, 1).unwrap();
        assert!(store.damage(SHARD, b"a"));
        assert!(!store.damage(SHARD, b"b"));
        let error = store.get(SHARD, b"a").unwrap_err().to_string();
        assert!(error.contains("shard 1") && error.contains("key a"), "{error}");
        let damaged = store.get(SHARD, b"a");
        store.clear_damage();
        assert!(damaged.is_err() && store.get(SHARD, b"a").unwrap().is_some());
        store.damage_shard(SHARD);
        assert!(matches!(store.root(SHARD), Err(Error::Damaged { .. })));
        store.forget(SHARD).unwrap();
        assert_eq!(store.root(SHARD).unwrap(), None);
    }
}
