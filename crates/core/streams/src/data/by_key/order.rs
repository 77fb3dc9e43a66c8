//! The order by key of one group: the key of each entry that the group has read past and has not
//! finished. Such an entry is pending or blocked. Nothing here reads a block.
//!
//! ```text
//! stored    keys       id -> key
//!           turns      with FAIRBY, the keys that are ready, in place of their ids in `ready`
//! derived   queues     key -> its pending ids, its blocked ids, its retries that wait for a turn
//!           ready      the blocked ids that nothing holds back any more
//!           blocking   the pending ids, by the number of entries behind them
//!           largest    with FAIRBY, the keys by the number of their blocked entries
//!           unknown    the ids whose keys have yet to be read from the stream
//!           passed_over  with FAIRBY, key -> its retries that a reader could not take in their turn
//! ```
//! PRIORITYBY works as FAIRBY does, but a key has a queue for each level: see [`super::discipline`].

use std::cmp::Reverse;
use std::collections::{BTreeSet, VecDeque};
use std::mem::discriminant;
use std::ops::RangeInclusive;

use base::EntryId;
use xxhash_rust::xxh3::xxh3_64;

use super::discipline::{Discipline, rank_of};
use super::key_queue::{KeyQueue, Load, Standing};
use super::turns::Turns;
use crate::api::priority::Level;
use crate::data::containers::checksum::{HashSum, Summand, hash_of};
use crate::data::containers::chunks::ChunkMap;
use crate::data::containers::shared_map::SharedMap;
use crate::data::containers::shared_set::SharedSet;
use crate::data::groups::claim_order::RetryTurn;
use crate::data::heap::{HeapBytes, forest_bytes, free_if_empty};

/// The most keys in one chunk. A checkpoint writes each changed chunk as a whole.
const KEY_CHUNK_ITEMS: usize = 128;

/// The states of a retry that a reader has passed over.
const PASSED_OVER: [RetryTurn; 2] = [RetryTurn::Granted, RetryTurn::SetAside];

/// What orders an entry: the value in its field of ORDERBY or FAIRBY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Key {
    /// The entry has not been read since it joined the order, or since the field changed.
    Unknown,
    /// The entry lacks the field of ORDERBY, or the group no longer has a field.
    Missing,
    /// Two values with the same hash share a queue, which keeps the order of each.
    Hash(u64),
}

impl Key {
    pub(crate) fn of(value: Option<&[u8]>) -> Self {
        value.map_or(Self::Missing, |value| Self::Hash(xxh3_64(value)))
    }
}

impl Summand<EntryId> for Key {
    fn hash_with(&self, id: &EntryId) -> u64 {
        match self {
            Self::Unknown => hash_of([id.ms, id.seq, 0]),
            Self::Missing => hash_of([id.ms, id.seq, 1]),
            Self::Hash(hash) => hash_of([id.ms, id.seq, 2, *hash]),
        }
    }
}

/// Whether an entry of the order is pending, or blocked: read past, but not yet delivered. The order
/// doesn't store the stage, which follows from the group's pending list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Pending,
    Blocked,
}

/// A pending entry that holds back the blocked entries with the same key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Blocking {
    pub(crate) pending: EntryId,
    pub(crate) first_blocked: EntryId,
    pub(crate) blocked_count: u64,
}

/// The numbers of blocked and pending entries of one key that has blocked entries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeySize {
    pub(crate) first_blocked: EntryId,
    pub(crate) blocked_count: u64,
    pub(crate) pending_count: u64,
}

/// The ORDERBY or FAIRBY state of one group: the key of each pending or blocked entry, and a queue for
/// each key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Order {
    /// The key of each pending or blocked entry. Omits pending entries without a key: they hold nothing
    /// back.
    pub(crate) keys: ChunkMap<EntryId, Key, KEY_CHUNK_ITEMS, HashSum>,
    queues: SharedMap<u64, KeyQueue>,
    ready: SharedSet<EntryId>,
    blocking: SharedSet<(Reverse<usize>, EntryId)>,
    largest: SharedSet<(Reverse<usize>, u64)>,
    passed_over: SharedSet<(u64, RetryTurn, EntryId)>,
    unknown: SharedSet<EntryId>,
    blocked_count: u64,
    /// How many of `unknown` are blocked.
    unknown_blocked_count: usize,
    discipline: Discipline,
    /// With PRIORITYBY, the number of blocked entries whose level is known, by its rank.
    pub(crate) blocked_by_level: [u64; Level::ALL.len()],
    pub(crate) turns: Turns,
    /// The number of blocked entries that the keys in `turns` can deliver without exceeding PERKEY.
    in_line_count: u64,
    /// Whether an entry has had a value in the field, since this replica loaded the group. Only for the status.
    pub(crate) has_seen_value: bool,
}

impl Order {
    pub(crate) fn free_empty_trees(&mut self) {
        free_if_empty(&mut self.queues);
        free_if_empty(&mut self.ready);
        free_if_empty(&mut self.blocking);
        free_if_empty(&mut self.largest);
        free_if_empty(&mut self.passed_over);
        free_if_empty(&mut self.unknown);
    }

    pub(super) fn new(discipline: Discipline) -> Self {
        Self { discipline, ..Self::default() }
    }

    /// The number of entries that the group has read past without delivering them, including those that
    /// are now ready for delivery.
    pub(crate) fn blocked_count(&self) -> u64 {
        self.blocked_count
    }

    pub(crate) fn ready_count(&self) -> u64 {
        self.ready.len() as u64 + self.in_line_count
    }

    /// The blocked entry that is delivered next. With FAIRBY there is none if the key whose turn it is has
    /// only retries to deliver.
    pub(crate) fn first_ready(&self) -> Option<EntryId> {
        let in_line = || {
            let hash = *self.turns.line.first()?.1;
            let is_ready = matches!(self.standing(hash), Standing::Ready { .. });
            self.queues.get(&hash).filter(|_| is_ready)?.blocked.first()
        };
        self.ready.first().copied().or_else(in_line)
    }

    /// The first retry of the key whose turn it is.
    pub(crate) fn first_retry(&self) -> Option<EntryId> {
        self.first_in_line().filter(|_| self.ready.is_empty())?.retries.first()
    }

    /// The first retry of any key in the line, and the number of keys before that one. Examines up to `keys_max` keys.
    pub(crate) fn first_retry_in_line(&self, keys_max: usize) -> Option<(EntryId, usize)> {
        let mut line = self.turns.line.numbers().take(keys_max).enumerate();
        line.find_map(|(passed, hash)| Some((self.queues.get(&hash)?.retries.first()?, passed)))
    }

    fn first_in_line(&self) -> Option<&KeyQueue> {
        self.queues.get(self.turns.line.first()?.1)
    }

    /// The sum of all queues of the key that has the queue `hash`.
    fn load(&self, hash: u64) -> Load {
        Load::of(self.queues.range(self.discipline.queues_of_key(hash)).map(|(_, queue)| queue))
    }

    fn standing(&self, hash: u64) -> Standing {
        self.load(hash).standing(self.discipline.per_key())
    }

    /// Notes the new [`RetryTurn`] of a pending entry. Returns `false` if the entry has no key.
    pub(super) fn set_retry(&mut self, id: EntryId, turn: RetryTurn) -> bool {
        let Some(Key::Hash(hash)) = self.keys.get(&id).copied() else { return false };
        self.change(hash, |queue| match turn {
            RetryTurn::Awaited => queue.retries.insert(id),
            RetryTurn::None | RetryTurn::Granted | RetryTurn::SetAside => {
                queue.retries.remove(id);
            }
        });
        self.remove_passed_over(hash, id);
        if PASSED_OVER.contains(&turn) {
            self.passed_over.insert((hash, turn, id));
        }
        true
    }

    /// Among the retries with the same key as `id`, the first whose state is `turn`: granted or set aside.
    pub(crate) fn first_passed_over(&self, id: EntryId, turn: RetryTurn) -> Option<EntryId> {
        let Key::Hash(hash) = *self.keys.get(&id)? else { return None };
        let of_key = (hash, turn, EntryId::MIN)..=(hash, turn, EntryId::MAX);
        self.passed_over.range(of_key).next().map(|(.., id)| *id)
    }

    fn remove_passed_over(&mut self, hash: u64, id: EntryId) {
        for turn in PASSED_OVER {
            self.passed_over.remove(&(hash, turn, id));
        }
    }

    /// The entries that reads will probably deliver next, in that order. It ignores PERKEY.
    pub(crate) fn upcoming(&self) -> impl Iterator<Item = EntryId> {
        let places =
            |place: u64| Some(self.discipline.places_of(*self.turns.line.from(place).next()?.1));
        let levels = std::iter::successors(places(0), move |it| places(it.end().checked_add(1)?));
        self.ready.iter().copied().chain(levels.flat_map(|places| self.in_turns(places)))
    }

    /// The entries of the keys in some places of the line, one of each key in turn.
    fn in_turns(&self, places: RangeInclusive<u64>) -> impl Iterator<Item = EntryId> {
        let keys =
            self.turns.line.from(*places.start()).take_while(move |(it, _)| places.contains(it));
        let queues = keys.filter_map(|(_, hash)| self.queues.get(hash));
        let mut line = queues.map(|it| it.retries.iter().chain(it.blocked.iter()).peekable());
        let mut served = VecDeque::new();
        std::iter::from_fn(move || {
            let mut of_key = line.next().or_else(|| served.pop_front())?;
            let id = of_key.next();
            if of_key.peek().is_some() {
                served.push_back(of_key);
            }
            id
        })
    }

    /// Ends the turn of the key whose entry is [`Order::first_ready`] or [`Order::first_retry`].
    pub(crate) fn end_turn(&mut self) {
        if self.ready.is_empty() {
            self.turns.rotate(self.discipline);
        }
    }

    pub(crate) fn unknown(&self) -> impl Iterator<Item = EntryId> {
        self.unknown.iter().copied()
    }

    pub(crate) fn unknown_count(&self) -> usize {
        self.unknown.len()
    }

    /// The number of entries that hold a key which is unknown.
    pub(super) fn unknown_pending_count(&self) -> usize {
        self.unknown.len() - self.unknown_blocked_count
    }

    /// Whether the key has pending or blocked entries, so that a further entry with this key has to
    /// wait.
    pub(crate) fn is_taken(&self, key: Key) -> bool {
        matches!(key, Key::Hash(hash) if self.queues.contains_key(&hash))
    }

    /// The blocked entries of a key, the newest first.
    pub(crate) fn blocked_from_newest(&self, key: Key) -> impl Iterator<Item = EntryId> {
        let queue = match key {
            Key::Hash(hash) => self.queues.get(&hash),
            Key::Unknown | Key::Missing => None,
        };
        queue.into_iter().flat_map(|queue| queue.blocked.iter().rev())
    }

    /// The pending entries that hold back blocked entries, in descending order of how many they hold back.
    pub(crate) fn blocking(&self) -> impl Iterator<Item = Blocking> {
        self.blocking.iter().filter_map(|&(Reverse(count), pending)| {
            let Key::Hash(hash) = self.keys.get(&pending)? else { return None };
            let first_blocked = self.load(*hash).first_blocked?;
            Some(Blocking { pending, first_blocked, blocked_count: count as u64 })
        })
    }

    /// With FAIRBY, the keys that have blocked entries, in descending order of how many they have.
    pub(crate) fn largest(&self) -> impl Iterator<Item = KeySize> {
        self.largest.iter().filter_map(|(Reverse(count), hash)| {
            let load = self.load(*hash);
            Some(KeySize {
                first_blocked: load.first_blocked?,
                blocked_count: *count as u64,
                pending_count: load.pending_count as u64,
            })
        })
    }

    /// The pending entries with the same key as the entry `id`.
    pub(crate) fn pending_beside(&self, id: EntryId) -> impl Iterator<Item = EntryId> {
        let hash = match self.keys.get(&id) {
            Some(Key::Hash(hash)) => Some(*hash),
            Some(Key::Unknown | Key::Missing) | None => None,
        };
        let queues = hash
            .into_iter()
            .flat_map(|hash| self.queues.range(self.discipline.queues_of_key(hash)));
        queues.flat_map(|(_, queue)| queue.pending.iter())
    }

    /// The first pending entry with the same key as the blocked entry `id`; `None` if that key has room
    /// for another delivery.
    pub(crate) fn blocker_of(&self, id: EntryId) -> Option<EntryId> {
        let Key::Hash(hash) = self.keys.get(&id)? else { return None };
        match self.standing(*hash) {
            Standing::Blocking { pending, .. } => Some(pending),
            Standing::NoneBlocked | Standing::Ready { .. } => None,
        }
    }

    /// Adds an entry that the order doesn't have.
    pub(crate) fn insert(&mut self, id: EntryId, key: Key, stage: Stage) {
        if key != Key::Missing || stage == Stage::Blocked {
            self.keys.insert(id, key);
            self.derive(id, key, stage);
        }
    }

    /// Rebuilds the queues and the other derived state after the keys and turns were loaded from a
    /// checkpoint. Returns `false` if they contradict each other.
    pub(super) fn link(
        &mut self,
        entries: &[(EntryId, Key, Stage)],
        retries: &[(EntryId, RetryTurn)],
    ) -> bool {
        let stored_count = self.turns.line.len();
        if !self.turns.link(self.discipline) {
            return false;
        }
        // In this order no key is ready for a moment, which would change the line.
        for stage in [Stage::Pending, Stage::Blocked] {
            for (id, key, _) in entries.iter().filter(|(.., it)| *it == stage) {
                self.derive(*id, *key, stage);
            }
        }
        if !self.discipline.takes_turns() {
            return stored_count == 0 && retries.is_empty();
        }
        let are_keyed = retries.iter().all(|(id, turn)| self.set_retry(*id, *turn));
        let wanting = self.queues.iter().filter(|(hash, it)| it.wants_turn(self.standing(**hash)));
        are_keyed && self.turns.line.len() == stored_count && wanting.count() == stored_count
    }

    /// Changes PERKEY. Keys that stay ready keep their places in the line.
    pub(in crate::data) fn set_discipline(&mut self, discipline: Discipline) {
        let before = std::mem::replace(&mut self.discipline, discipline);
        if before == discipline {
            return;
        }
        let mut from = Some(0);
        while let Some((&hash, _)) = from.and_then(|from| self.queues.range(from..).next()) {
            let load = self.load(hash);
            let standings = [before, discipline].map(|it| load.standing(it.per_key()));
            self.follow(standings[0], standings[1]);
            self.follow_in_line(hash, standings[1]);
            from = discipline.queues_of_key(hash).end().checked_add(1);
        }
    }

    /// Enters an item of `keys` into the derived state.
    fn derive(&mut self, id: EntryId, key: Key, stage: Stage) {
        self.blocked_count += u64::from(stage == Stage::Blocked);
        let of_key = |key| match key {
            Key::Hash(hash) => Some(self.discipline.queues_of_key(hash)),
            Key::Unknown | Key::Missing => None,
        };
        self.has_seen_value = self.has_seen_value
            || of_key(key).is_some_and(|it| Some(it) != of_key(Key::of(Some(b""))));
        match (key, stage) {
            (Key::Unknown, _) => {
                self.unknown.insert(id);
                self.unknown_blocked_count += usize::from(stage == Stage::Blocked);
            }
            (Key::Missing, _) => drop(self.ready.insert(id)),
            (Key::Hash(hash), Stage::Pending) => self.change(hash, |it| it.pending.insert(id)),
            (Key::Hash(hash), Stage::Blocked) => self.change(hash, |it| it.blocked.insert(id)),
        }
    }

    /// Removes an entry, if the order has it.
    pub(crate) fn remove(&mut self, id: EntryId, stage: Stage) {
        if stage == Stage::Blocked {
            return self.remove_blocked(&[id]);
        }
        match self.keys.remove(&id) {
            None | Some(Key::Missing) => {}
            Some(Key::Unknown) => drop(self.unknown.remove(&id)),
            Some(Key::Hash(hash)) => {
                self.remove_passed_over(hash, id);
                self.change(hash, |queue| {
                    queue.pending.remove(id);
                    queue.retries.remove(id);
                });
            }
        }
    }

    /// Removes blocked entries. It changes the queue of each key once, and takes the keys in the order in which
    /// they lie in memory.
    pub(crate) fn remove_blocked(&mut self, ids: &[EntryId]) {
        let mut with_keys = Vec::with_capacity(ids.len());
        // From the back, so that no chunk has to move its other items.
        for id in ids.iter().rev() {
            let Some(key) = self.keys.remove(id) else { continue };
            self.blocked_count -= 1;
            match key {
                Key::Unknown => self.unknown_blocked_count -= usize::from(self.unknown.remove(id)),
                Key::Missing => drop(self.ready.remove(id)),
                Key::Hash(hash) => with_keys.push((hash, *id)),
            }
        }
        with_keys.sort_unstable();
        for of_key in with_keys.chunk_by(|one, next| one.0 == next.0) {
            self.change(of_key[0].0, |queue| {
                of_key.iter().for_each(|(_, id)| _ = queue.blocked.remove(*id))
            });
        }
    }

    /// Notes that an entry has become pending. Returns whether the order had it as a blocked one.
    pub(super) fn unblock(&mut self, id: EntryId) -> bool {
        let Some(key) = self.keys.get(&id).copied() else { return false };
        self.blocked_count -= 1;
        match key {
            Key::Unknown => self.unknown_blocked_count -= 1,
            Key::Missing => {
                self.keys.remove(&id);
                self.ready.remove(&id);
            }
            Key::Hash(hash) => self.change(hash, |queue| {
                queue.blocked.remove(id);
                queue.pending.insert(id);
            }),
        }
        true
    }

    /// Removes the `pending` entries, whose ids must ascend, from the order. Sets the key of every blocked
    /// entry to `Key::Unknown` if `has_field`, and otherwise to `Key::Missing`.
    pub(super) fn reset(
        &mut self,
        discipline: Discipline,
        has_field: bool,
        pending: impl Iterator<Item = EntryId>,
    ) {
        let mut keys = std::mem::take(&mut self.keys);
        let mut pending = pending.peekable();
        keys.retain(|id, _| {
            while pending.next_if(|it| it < id).is_some() {}
            pending.peek() != Some(id)
        });
        keys.change_within(&(EntryId::MIN..=EntryId::MAX), |_, _| {
            if has_field { Key::Unknown } else { Key::Missing }
        });
        self.turns.clear();
        *self = Self { keys, turns: std::mem::take(&mut self.turns), ..Self::new(discipline) };
        self.blocked_count = self.keys.len() as u64;
        let blocked = self.keys.iter().map(|(id, _)| *id).collect();
        if has_field {
            self.unknown = blocked
        } else {
            self.ready = blocked
        }
        self.unknown_blocked_count = self.unknown.len();
    }

    /// Adds pending entries that the order doesn't have, and whose keys have yet to be read.
    pub(super) fn insert_unknown(&mut self, ids: BTreeSet<EntryId>) {
        for id in &ids {
            self.keys.insert(*id, Key::Unknown);
        }
        self.unknown.extend(ids);
    }

    /// Changes the queue of a key.
    fn change(&mut self, hash: u64, change: impl FnOnce(&mut KeyQueue)) {
        let discipline = self.discipline;
        let mut other_levels = Load::default();
        if discipline.has_levels() {
            let all = self.queues.range(discipline.queues_of_key(hash));
            other_levels = Load::of(all.filter(|(it, _)| **it != hash).map(|(_, queue)| queue));
        }
        let mut new = KeyQueue::default();
        let present = self.queues.get_mut(&hash);
        let is_new = present.is_none();
        let queue = present.unwrap_or(&mut new);
        let load_before = other_levels.with(queue);
        let before = load_before.standing(discipline.per_key());
        let wanted_turn = queue.wants_turn(before);
        change(queue);
        let load_after = other_levels.with(queue);
        let after = load_after.standing(discipline.per_key());
        let wants_turn = queue.wants_turn(after);
        if queue.is_empty() {
            self.queues.remove(&hash);
        } else if is_new {
            self.queues.insert(hash, new);
        }
        self.count_blocked(hash, load_before.blocked_count, load_after.blocked_count);
        self.follow(before, after);
        match (discipline.takes_turns(), wanted_turn, wants_turn) {
            (true, false, true) => self.turns.join(hash, discipline),
            (true, true, false) => self.turns.leave(hash),
            _ => {}
        }
        // PERKEY counts the pending entries of all levels.
        if other_levels.blocked_count > 0 && discriminant(&before) != discriminant(&after) {
            self.follow_in_line(hash, after);
        }
    }

    /// Notes that the number of a key's blocked entries has changed, by a change of its queue `hash`.
    fn count_blocked(&mut self, hash: u64, before: usize, after: usize) {
        if before == after || !self.discipline.takes_turns() {
            return;
        }
        let key = *self.discipline.queues_of_key(hash).start();
        self.largest.remove(&(Reverse(before), key));
        self.largest.extend((after > 0).then_some((Reverse(after), key)));
        if self.discipline.has_levels() {
            let count = &mut self.blocked_by_level[rank_of(hash)];
            *count = *count + after as u64 - before as u64;
        }
    }

    /// Lets each queue of a key join or leave the line, as the key's new standing demands.
    fn follow_in_line(&mut self, hash: u64, of_key: Standing) {
        for (hash, queue) in self.queues.range(self.discipline.queues_of_key(hash)) {
            if queue.wants_turn(of_key) {
                self.turns.join(*hash, self.discipline);
            } else {
                self.turns.leave(*hash);
            }
        }
    }

    /// Keeps `ready`, `in_line_count` and `blocking` in step with a change of a key's queue.
    fn follow(&mut self, before: Standing, after: Standing) {
        let takes_turns = self.discipline.takes_turns();
        match before {
            Standing::NoneBlocked => {}
            Standing::Ready { count, .. } if takes_turns => self.in_line_count -= count,
            Standing::Ready { first, .. } => drop(self.ready.remove(&first)),
            Standing::Blocking { pending, blocked_count } => {
                self.blocking.remove(&(Reverse(blocked_count), pending));
            }
        }
        match after {
            Standing::NoneBlocked => {}
            Standing::Ready { count, .. } if takes_turns => self.in_line_count += count,
            Standing::Ready { first, .. } => drop(self.ready.insert(first)),
            Standing::Blocking { pending, blocked_count } => {
                self.blocking.insert((Reverse(blocked_count), pending));
            }
        }
    }
}

impl HeapBytes for Order {
    fn heap_bytes(&self) -> usize {
        // The first entry of a key is inside its queue.
        let further_count = self.keys.len().saturating_sub(self.queues.len() + self.unknown.len());
        forest_bytes::<EntryId>(self.queues.len(), further_count)
            + self.keys.heap_bytes()
            + self.queues.heap_bytes()
            + self.ready.heap_bytes()
            + self.blocking.heap_bytes()
            + self.largest.heap_bytes()
            + self.passed_over.heap_bytes()
            + self.unknown.heap_bytes()
            + self.turns.heap_bytes()
    }
}
