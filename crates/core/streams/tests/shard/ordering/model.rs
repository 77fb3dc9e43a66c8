//! What a group with controls, quotas and a pause must deliver, as plainly as possible: it
//! searches its lists for every answer.

use std::collections::{BTreeMap, BTreeSet};

/// The window of every RATE.
pub(super) const WINDOW_MS: u64 = 12;

/// The value of a field; `None` if the entry lacks it.
pub(super) type Value = Option<u64>;

#[derive(Clone, Copy, Default)]
pub(super) struct Pending {
    /// The time at which it was given back.
    pub(super) due_ms: Option<u64>,
    /// The key that it still blocks after its entry was removed.
    key_when_removed: Value,
}

/// Ids are milliseconds.
#[derive(Default)]
pub(super) struct Model {
    /// The values of each entry's two fields.
    pub(super) entries: BTreeMap<u64, [Value; 2]>,
    pub(super) position: u64,
    pub(super) pending: BTreeMap<u64, Pending>,
    pub(super) blocked: BTreeSet<u64>,
    pub(super) pending_max: Option<usize>,
    /// Which of the two fields orders.
    field: Option<usize>,
    lost_count: usize,
    /// With FAIRBY, the most pending entries of a key.
    per_key: Option<usize>,
    /// For each key that waits for its turn, the keys that have had one meanwhile.
    overtaken_by: BTreeMap<Value, BTreeSet<Value>>,
    /// The most deliveries in [`WINDOW_MS`], and the times of all since there is a rate.
    pub(super) rate: Option<usize>,
    pub(super) delivered_ms: Vec<u64>,
    pub(super) backlog_max: Option<usize>,
    pub(super) reasons: BTreeMap<u64, String>,
}

impl Model {
    fn key(&self, id: u64) -> Value {
        match self.entries.get(&id) {
            Some(values) => values[self.field?].or(self.per_key.map(|_| u64::MAX)),
            None => self.pending[&id].key_when_removed,
        }
    }

    /// The first pending entry with the key of this one that the group has passed, if the key is taken.
    fn holder(&self, id: u64) -> Option<u64> {
        let key = self.key(id)?;
        let passed = self.pending.range(..=self.position).map(|(other, _)| *other);
        let of_key = Vec::from_iter(passed.filter(|other| self.key(*other) == Some(key)));
        (of_key.len() >= self.per_key.unwrap_or(1)).then(|| of_key[0])
    }

    fn must_wait(&self, id: u64) -> bool {
        let is_before = |other: &u64| self.key(*other) == self.key(id);
        let has_earlier = self.key(id).is_some() && self.blocked.range(..id).any(is_before);
        has_earlier || self.holder(id).is_some()
    }

    /// With FAIRBY it follows the `actual` deliveries as far as they are fair.
    pub(super) fn read(&mut self, count: usize, no_ack: bool, actual: &[u64]) -> Vec<u64> {
        let mut delivered = if no_ack { Vec::new() } else { self.deliver_again(count) };
        let room = self.pending_max.map_or(count, |max| max.saturating_sub(self.pending.len()));
        for _ in 0..room.min(count - delivered.len()) {
            let next = match self.per_key {
                Some(_) => self.next_in_turn(actual.get(delivered.len())),
                None => self.next_new(),
            };
            let Some(id) = next else { break };
            if !no_ack {
                self.pending.insert(id, Pending::default());
            }
            delivered.push(id);
        }
        delivered
    }

    fn deliver_again(&mut self, count: usize) -> Vec<u64> {
        let due = self.pending.iter().filter_map(|(id, it)| Some((it.due_ms?, *id)));
        let mut delivered = Vec::new();
        for (_, id) in due.collect::<BTreeSet<_>>() {
            if delivered.len() == count {
                break;
            } else if !self.entries.contains_key(&id) {
                self.pending.remove(&id);
                self.lost_count += 1;
            } else if id <= self.position {
                self.pending.insert(id, Pending::default());
                delivered.push(id);
            } else if self.field.is_some() || self.pending_max.is_some() {
                self.pending.remove(&id);
                self.reasons.remove(&id);
            }
        }
        delivered
    }

    fn ready(&self) -> Vec<u64> {
        self.blocked.iter().copied().filter(|id| !self.must_wait(*id)).collect()
    }

    /// No key may have two turns while another waits for one.
    fn next_in_turn(&mut self, actual: Option<&u64>) -> Option<u64> {
        for (id, _) in self.entries.range(self.position + 1..) {
            self.position = *id;
            self.pending.remove(id);
            self.reasons.remove(id);
            self.blocked.insert(*id);
        }
        let ready = self.ready();
        let id = *actual.filter(|id| ready.contains(id)).or(ready.first())?;
        let key = self.key(id);
        self.overtaken_by.remove(&key);
        for other in ready.into_iter().filter(|other| *other != id) {
            assert!(
                self.overtaken_by.entry(self.key(other)).or_default().insert(key),
                "{id} overtakes {other}"
            );
        }
        self.blocked.take(&id)
    }

    /// Forgets what belongs to keys that no longer wait, and to entries that are no longer pending.
    pub(super) fn end_step(&mut self) {
        let waiting = Vec::from_iter(self.ready().into_iter().map(|id| self.key(id)));
        self.overtaken_by.retain(|key, _| waiting.contains(key));
        self.reasons.retain(|id, _| self.pending.contains_key(id));
    }

    pub(super) fn allowance(&self, now_ms: u64) -> usize {
        let recent = self.delivered_ms.iter().filter(|ms| *ms + WINDOW_MS > now_ms);
        self.rate.map_or(usize::MAX, |rate| rate.saturating_sub(recent.count()))
    }

    pub(super) fn backlog(&self) -> usize {
        self.entries.keys().filter(|id| **id > self.position).count()
            + self.blocked.len()
            + self.pending.len()
    }

    fn next_new(&mut self) -> Option<u64> {
        if let Some(id) = self.blocked.iter().copied().find(|id| !self.must_wait(*id)) {
            return self.blocked.take(&id);
        }
        loop {
            let id = *self.entries.range(self.position + 1..).next()?.0;
            let must_wait = self.must_wait(id);
            self.position = id;
            if !must_wait {
                return Some(id);
            }
            self.pending.remove(&id);
            self.blocked.insert(id);
        }
    }

    pub(super) fn set_field(&mut self, field: Option<usize>, per_key: Option<usize>) {
        let was_fair = std::mem::replace(&mut self.per_key, per_key).is_some();
        if std::mem::replace(&mut self.field, field) != field || was_fair != per_key.is_some() {
            self.overtaken_by.clear();
            self.pending.values_mut().for_each(|it| it.key_when_removed = None);
        }
    }

    pub(super) fn seek(&mut self, position: u64) {
        if self.per_key.is_some() && position > self.position {
            self.blocked.clear();
        }
        self.position = position;
        self.blocked.retain(|id| *id <= position);
        self.pending.range_mut(position + 1..).for_each(|(_, it)| it.key_when_removed = None);
    }

    pub(super) fn redrive(&mut self, id: u64, now_ms: u64) {
        // The group learns the key only at its next read.
        self.overtaken_by.remove(&self.key(id));
        if self.field.is_some() && id <= self.position && !self.pending.contains_key(&id) {
            self.blocked.insert(id);
        } else {
            self.blocked.remove(&id);
            self.pending.insert(id, Pending { due_ms: Some(now_ms), ..Pending::default() });
        }
    }

    /// Whether the group has yet to read or to acknowledge an entry.
    pub(super) fn needs(&self, id: u64) -> bool {
        id > self.position || self.blocked.contains(&id) || self.pending.contains_key(&id)
    }

    pub(super) fn remove(&mut self, id: u64) {
        let key = self.key(id).filter(|_| id <= self.position);
        match self.pending.get_mut(&id) {
            Some(pending) => pending.key_when_removed = key,
            None => self.lost_count += usize::from(self.blocked.remove(&id) || id > self.position),
        }
        self.entries.remove(&id);
    }

    pub(super) fn lose_pending(&mut self, id: u64) {
        self.lost_count += usize::from(self.pending.remove(&id).is_some());
    }

    /// The leader drops the entries that are due and gone.
    pub(super) fn upkeep(&mut self) {
        let before = self.pending.len();
        self.pending.retain(|id, it| it.due_ms.is_none() || self.entries.contains_key(id));
        self.lost_count += before - self.pending.len();
    }

    /// The lost entries, with the trimmed ones that are still pending.
    pub(super) fn lost_count(&self) -> usize {
        let first = self.entries.keys().next().copied().unwrap_or(u64::MAX);
        self.lost_count + self.pending.range(..first).count()
    }

    /// For each blocking entry, how many wait behind it.
    pub(super) fn blocking(&self) -> BTreeMap<u64, u64> {
        let mut counts = BTreeMap::new();
        for holder in self.blocked.iter().filter_map(|id| self.holder(*id)) {
            *counts.entry(holder).or_default() += 1;
        }
        counts
    }
}
