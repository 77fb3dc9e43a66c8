//! What a group with controls, quotas, priorities and a pause must deliver, and what it must say of each job, as
//! plainly as possible: it searches its lists for every answer.

use std::collections::{BTreeMap, BTreeSet};

use streams::reply::Deleted;
use streams::{Behaviour, Rules};

/// The window of every RATE.
pub(super) const WINDOW_MS: u64 = 12;

/// The value of a field; `None` if the entry lacks it.
pub(super) type Value = Option<u64>;

/// What takes turns: a level, and a key at that level.
type Lane = (u64, Value);

#[derive(Clone, Copy, Default)]
pub(super) struct Pending {
    /// The time at which it was given back.
    pub(super) due_ms: Option<u64>,
    deliveries: u64,
    /// The deliveries that were given back without counting.
    uncounted: u64,
    /// Whether it has let a new entry go first since it was given back.
    has_yielded: bool,
    is_snoozed: bool,
    /// Whether it is due, and waits for the turn of its key.
    is_in_line: bool,
    /// The key that it still blocks after its entry was removed.
    key_when_removed: Value,
}

impl Pending {
    fn delivered(deliveries: u64) -> Self {
        Self { deliveries, ..Self::default() }
    }

    fn forget_key(&mut self) {
        self.key_when_removed = None;
        self.is_in_line = false;
    }

    /// Whether a due retry lets a new entry go first, which it does once.
    fn yields(&mut self) -> bool {
        self.deliveries + self.uncounted >= 2 && !std::mem::replace(&mut self.has_yielded, true)
    }
}

/// Ids are milliseconds.
#[derive(Default)]
pub(super) struct Model {
    rules: Rules,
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
    overtaken_by: BTreeMap<Lane, BTreeSet<Lane>>,
    /// The most deliveries in [`WINDOW_MS`], and the times of all since there is a rate.
    pub(super) rate: Option<usize>,
    pub(super) delivered_ms: Vec<u64>,
    pub(super) backlog_max: Option<usize>,
    pub(super) reasons: BTreeMap<u64, String>,
    /// The level of each entry that was ever added.
    pub(super) levels: BTreeMap<u64, u64>,
    has_priorities: bool,
    cancelled_ahead: BTreeSet<u64>,
    /// The cancelled jobs that keep their keys.
    pub(super) cancelled_runs: BTreeMap<u64, Value>,
    keep_outcomes_ms: Option<u64>,
    /// How and when each job has last ended.
    outcomes: BTreeMap<u64, (&'static str, u64)>,
    /// For each dead letter, the id and the values of its job.
    pub(super) letters: BTreeMap<u64, (u64, [Value; 2])>,
    has_made_letter: bool,
    /// For a job that was appended again: from its first id to its newest, and from each id between to the first.
    next_ids: BTreeMap<u64, u64>,
    /// The first id of the job of each copy.
    first_ids: BTreeMap<u64, u64>,
    /// The saved values of open jobs, and of dead letters.
    pub(super) saved: BTreeMap<u64, u64>,
    saved_in_letters: BTreeMap<u64, u64>,
    /// The jobs that a seek has reopened while the group kept outcomes, or after its first dead letter.
    reopened: BTreeSet<u64>,
    /// The position of a second group, which has no policy; `None` while it doesn't exist.
    pub(super) plain_position: Option<u64>,
    /// The entries that the second group skips, because a redrive has appended them.
    pub(super) redriven_for_g: BTreeSet<u64>,
}

impl Model {
    pub(super) fn under(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    fn key(&self, id: u64) -> Value {
        match self.entries.get(&id) {
            Some(values) => self.field.and_then(|at| values[at]).or(self.per_key.map(|_| u64::MAX)),
            None => self
                .pending
                .get(&id)
                .map_or_else(|| self.cancelled_runs[&id], |it| it.key_when_removed),
        }
    }

    fn lane(&self, id: u64) -> Lane {
        (if self.has_priorities { self.levels[&id] } else { 0 }, self.key(id))
    }

    /// The first pending entry with the key of this one that the group has passed, if the key is taken.
    fn holder(&self, id: u64) -> Option<u64> {
        let key = self.key(id)?;
        let passed = self.pending.range(..=self.position).map(|(other, _)| *other);
        let passed = BTreeSet::from_iter(passed.chain(self.cancelled_runs.keys().copied()));
        let of_key =
            Vec::from_iter(passed.into_iter().filter(|other| self.key(*other) == Some(key)));
        (of_key.len() >= self.per_key.unwrap_or(1)).then(|| of_key[0])
    }

    fn must_wait(&self, id: u64) -> bool {
        let is_before = |other: &u64| self.lane(*other) == self.lane(id);
        let has_earlier = self.key(id).is_some() && self.blocked.range(..id).any(is_before);
        has_earlier || self.holder(id).is_some()
    }

    /// Whether a pending entry counts against MAXPENDING and MAXBACKLOG.
    pub(super) fn counts(&self, id: u64) -> bool {
        self.entries.contains_key(&id) || !self.rules.has(Behaviour::RemovedEntriesFreeBounds)
    }

    fn counted_pending(&self) -> usize {
        self.pending.keys().filter(|id| self.counts(**id)).count()
    }

    /// How many more entries the workers may hold.
    fn free_places(&self) -> usize {
        let held = self.pending.iter().filter(|(id, it)| it.due_ms.is_none() && self.counts(**id));
        let max = self.pending_max.filter(|_| self.rules.has(Behaviour::MarkedDeliveries));
        max.map_or(usize::MAX, |max| max.saturating_sub(held.count()))
    }

    pub(super) fn has_place_for(&self, id: u64) -> bool {
        self.pending[&id].due_ms.is_none() || self.free_places() > 0
    }

    /// How many new entries, or turns, MAXPENDING allows.
    fn room(&self) -> usize {
        if self.retries_take_turns() {
            return self.free_places();
        }
        let with_place = self.pending.iter().filter(|(id, it)| !it.is_snoozed && self.counts(**id));
        self.pending_max.map_or(usize::MAX, |max| max.saturating_sub(with_place.count()))
    }

    fn retries_take_turns(&self) -> bool {
        self.per_key.is_some() && self.rules.has(Behaviour::RetriesTakeTurns)
    }

    pub(super) fn give_back(&mut self, id: u64, now_ms: u64, has_failed: bool) {
        let before = self.pending[&id];
        let is_uncounted =
            !has_failed && before.due_ms.is_none() && self.rules.has(Behaviour::WaitingJobsYield);
        let uncounted = before.uncounted + u64::from(is_uncounted);
        let has_snoozed = self.pending.iter().any(|(id, it)| it.is_snoozed && self.counts(*id));
        let released = Pending {
            is_snoozed: !has_failed && (uncounted > 1 || has_snoozed),
            uncounted,
            due_ms: Some(now_ms),
            deliveries: before.deliveries.saturating_sub((!has_failed).into()),
            key_when_removed: before.key_when_removed.filter(|_| self.counts(id)),
            ..Pending::default()
        };
        self.pending.insert(id, released);
    }

    /// XNACK FATAL releases the entry before it gives it up. A key that was in the line only for this
    /// retry thus leaves the line, and joins its end for the next entry.
    pub(super) fn reject(&mut self, id: u64, now_ms: u64) {
        self.pending.entry(id).and_modify(|it| it.is_in_line = false);
        self.forget_keys_out_of_line();
        self.pending.remove(&id);
        self.saved_in_letters.extend(self.saved.get(&id).map(|value| (now_ms, *value)));
        self.end(id, "dead", now_ms);
        self.letters.insert(now_ms, (id, self.entries[&id]));
        self.has_made_letter = true;
    }

    pub(super) fn redeliver(&mut self, id: u64) {
        self.pending.insert(
            id,
            Pending { deliveries: self.pending[&id].deliveries + 1, ..self.remembered(id) },
        );
    }

    /// What an entry keeps through its deliveries and releases.
    fn remembered(&self, id: u64) -> Pending {
        Pending {
            uncounted: self.pending.get(&id).map_or(0, |it| it.uncounted),
            ..Pending::default()
        }
    }

    pub(super) fn force(&mut self, id: u64) {
        self.reopen(id);
        self.blocked.remove(&id);
        let deliveries = self.pending.get(&id).map_or(1, |it| it.deliveries);
        self.pending.insert(id, Pending { deliveries, ..self.remembered(id) });
    }

    /// With FAIRBY it follows the `actual` deliveries as far as they are fair.
    pub(super) fn read(&mut self, count: usize, no_ack: bool, actual: &[u64]) -> Vec<u64> {
        let mut delivered = if no_ack { Vec::new() } else { self.deliver_again(count) };
        for _ in 0..self.room().min(count - delivered.len()) {
            let next = match self.per_key {
                Some(_) => self.next_in_turn(actual.get(delivered.len())),
                None => self.next_new(),
            };
            let Some(id) = next else { break };
            if self.pending.get(&id).is_some_and(|it| it.is_in_line) {
                self.redeliver(id);
            } else if !no_ack {
                self.pending.insert(id, Pending::delivered(1));
            }
            delivered.push(id);
        }
        delivered
    }

    /// Delivers the retries that need no turn, and lines up the others.
    fn deliver_again(&mut self, mut count: usize) -> Vec<u64> {
        if count == 0 || self.free_places() == 0 {
            return Vec::new();
        }
        let due = self.pending.iter().filter_map(|(id, it)| Some((it.due_ms?, *id)));
        let has_rival = self.rules.has(Behaviour::MarkedDeliveries) && self.has_new();
        let mut delivered = Vec::new();
        let mut yielded_count = 0;
        for (_, id) in due.collect::<BTreeSet<_>>() {
            let has_room =
                self.room() > yielded_count || !self.rules.has(Behaviour::WaitingJobsYield);
            let needs_turn =
                self.retries_take_turns() && id <= self.position && self.entries.contains_key(&id);
            let pending = self.pending.get_mut(&id).unwrap();
            if needs_turn {
                pending.is_in_line = true;
                continue;
            }
            if has_rival && delivered.len() < count && has_room && pending.yields() {
                count -= 1;
                yielded_count += 1;
            }
            let crowds_out =
                pending.is_snoozed && yielded_count > 0 && self.room() <= yielded_count;
            if delivered.len() == count || crowds_out {
                break;
            } else if !self.entries.contains_key(&id) {
                self.lose_pending(id);
            } else if id <= self.position {
                if self.free_places() == 0 {
                    break;
                }
                self.redeliver(id);
                delivered.push(id);
            } else if self.has_keys() || self.pending_max.is_some() {
                self.pending.remove(&id);
                self.reasons.remove(&id);
            }
        }
        delivered
    }

    /// Whether a group without FAIRBY may have a new entry to deliver.
    fn has_new(&self) -> bool {
        let has_unread = self.entries.range(self.position + 1..).next().is_some();
        self.per_key.is_none() && self.room() > 0 && (has_unread || !self.ready().is_empty())
    }

    fn ready(&self) -> Vec<u64> {
        self.blocked.iter().copied().filter(|id| !self.must_wait(*id)).collect()
    }

    pub(super) fn yielded_count(&self) -> usize {
        self.pending.values().filter(|it| it.has_yielded).count()
    }

    /// The retries that wait for the turns of their keys.
    pub(super) fn retries_in_line(&self) -> Vec<u64> {
        self.pending.iter().filter(|(_, it)| it.is_in_line).map(|(id, _)| *id).collect()
    }

    fn keys_in_line(&self) -> BTreeSet<Lane> {
        self.ready().into_iter().chain(self.retries_in_line()).map(|id| self.lane(id)).collect()
    }

    /// The highest level goes first. Within it, no key may have two turns while another waits for one. In its turn a key delivers its first retry,
    /// unless that yields to a new entry.
    fn next_in_turn(&mut self, actual: Option<&u64>) -> Option<u64> {
        for (id, _) in self.entries.range(self.position + 1..) {
            self.position = *id;
            self.pending.remove(id);
            self.reasons.remove(id);
            if !self.cancelled_ahead.remove(id) {
                self.blocked.insert(*id);
            }
        }
        let mut line = self.keys_in_line();
        let (highest, _) = *line.last()?;
        line.retain(|(level, _)| *level == highest);
        let chosen = actual.map(|id| self.lane(*id)).filter(|key| line.contains(key));
        let key = chosen.or(line.first().copied())?;
        self.overtaken_by.remove(&key);
        for other in line.into_iter().filter(|other| *other != key) {
            assert!(
                self.overtaken_by.entry(other).or_default().insert(key),
                "{key:?} overtakes {other:?}"
            );
        }
        let new = self.ready().into_iter().find(|id| self.lane(*id) == key);
        match self.retries_in_line().into_iter().find(|id| self.lane(*id) == key) {
            Some(retry) if new.is_none() || !self.pending.get_mut(&retry)?.yields() => Some(retry),
            Some(_) | None => self.blocked.take(&new?),
        }
    }

    /// Forgets what belongs to keys that no longer wait, and to entries that are no longer pending.
    pub(super) fn end_step(&mut self, now_ms: u64) {
        let saved = std::mem::take(&mut self.saved).into_iter();
        self.saved = saved
            .filter(|(id, _)| {
                ["waiting", "running", "retrying"].contains(&self.own_state(*id, now_ms))
            })
            .collect();
        self.forget_keys_out_of_line();
        self.reasons.retain(|id, _| self.pending.contains_key(id));
    }

    fn forget_keys_out_of_line(&mut self) {
        let waiting = self.keys_in_line();
        self.overtaken_by.retain(|key, _| waiting.contains(key));
    }

    pub(super) fn allowance(&self, now_ms: u64) -> usize {
        let recent = self.delivered_ms.iter().filter(|ms| *ms + WINDOW_MS > now_ms);
        self.rate.map_or(usize::MAX, |rate| rate.saturating_sub(recent.count()))
    }

    pub(super) fn backlog(&self) -> usize {
        self.lag() + self.counted_pending()
    }

    pub(super) fn lag(&self) -> usize {
        self.entries.range(self.position + 1..).count() - self.cancelled_ahead.len()
            + self.blocked.len()
    }

    fn next_new(&mut self) -> Option<u64> {
        if let Some(id) = self.blocked.iter().copied().find(|id| !self.must_wait(*id)) {
            return self.blocked.take(&id);
        }
        loop {
            let id = *self.entries.range(self.position + 1..).next()?.0;
            let must_wait = self.must_wait(id);
            self.position = id;
            if self.cancelled_ahead.remove(&id) {
                continue;
            }
            if !must_wait {
                return Some(id);
            }
            self.pending.remove(&id);
            self.blocked.insert(id);
        }
    }

    pub(super) fn set_fields(
        &mut self,
        field: Option<usize>,
        per_key: Option<usize>,
        has_priorities: bool,
    ) {
        let sorting = |it: &Self| (it.field, it.per_key.is_some(), it.has_priorities);
        let before = sorting(self);
        self.field = field;
        self.per_key = per_key.or(has_priorities.then_some(usize::MAX));
        self.has_priorities = has_priorities;
        if sorting(self) != before {
            self.overtaken_by.clear();
            self.cancelled_runs.clear();
            self.pending.values_mut().for_each(Pending::forget_key);
        }
    }

    pub(super) fn seek(&mut self, position: u64) {
        let skips_blocked = self.per_key.is_some() || self.rules.has(Behaviour::SeekSkipsBlocked);
        if skips_blocked && position > self.position {
            self.blocked.clear();
        }
        let before = std::mem::replace(&mut self.position, position);
        let keeps_cancelled = position > before || self.rules.has(Behaviour::CancelledMeansEnded);
        self.cancelled_ahead.retain(|id| keeps_cancelled && *id > position);
        if self.rules.has(Behaviour::ReopeningVoidsOutcome) {
            let first = self.entries.keys().next().copied().unwrap_or(u64::MAX);
            let is_reopened = |id: &u64| *id > position && (first..=before).contains(id);
            self.outcomes.retain(|id, _| !is_reopened(id));
            if self.has_made_letter || self.keep_outcomes_ms.is_some() {
                self.reopened.extend(self.levels.keys().copied().filter(is_reopened));
            }
        }
        self.cancelled_runs.retain(|id, _| *id <= position);
        self.blocked.retain(|id| *id <= position);
        self.pending.range_mut(position + 1..).for_each(|(_, it)| it.forget_key());
    }

    /// Returns what becomes of the dead letter.
    pub(super) fn redrive(&mut self, letter: u64, add_missing: bool, now_ms: u64) -> Deleted {
        let (id, values) = self.letters[&letter];
        let fate = if self.rules.has(Behaviour::CancelledMeansEnded)
            && self.own_state(id, now_ms) == "cancelled"
        {
            Deleted::Missing
        } else if self.entries.contains_key(&id) {
            self.make_due(id, now_ms);
            self.restore_value(letter, id);
            Deleted::Done
        } else if add_missing {
            self.entries.insert(now_ms, values);
            self.levels.insert(now_ms, self.levels[&id]);
            self.restore_value(letter, now_ms);
            if self.rules.has(Behaviour::ReopeningVoidsOutcome) {
                self.outcomes.remove(&id);
            }
            if self.plain_position.is_some() && self.rules.has(Behaviour::RedriveForOneGroup) {
                self.redriven_for_g.insert(now_ms);
            }
            if self.rules.has(Behaviour::MarkedCopies) {
                let first = self.first_ids.get(&id).copied().unwrap_or(id);
                self.first_ids.insert(now_ms, first);
                self.next_ids.extend([(id, first), (first, now_ms)]);
                self.letters.retain(|_, (job, _)| *job != id);
            }
            Deleted::Done
        } else {
            return Deleted::Kept;
        };
        self.letters.remove(&letter);
        fate
    }

    fn restore_value(&mut self, letter: u64, id: u64) {
        self.saved.remove(&id);
        self.saved.extend(self.saved_in_letters.get(&letter).map(|value| (id, *value)));
    }

    fn make_due(&mut self, id: u64, now_ms: u64) {
        // The group learns the key only at its next read.
        self.overtaken_by.remove(&self.lane(id));
        self.reopen(id);
        if self.has_keys() && id <= self.position && !self.pending.contains_key(&id) {
            self.blocked.insert(id);
        } else {
            self.blocked.remove(&id);
            self.pending.insert(id, Pending { due_ms: Some(now_ms), ..self.remembered(id) });
        }
    }

    pub(super) fn first_unfinished(&self) -> Option<u64> {
        let is_unfinished = |id: &u64| {
            *id > self.position && !self.cancelled_ahead.contains(id)
                || self.blocked.contains(id)
                || self.pending.contains_key(id)
        };
        self.entries.keys().copied().find(is_unfinished)
    }

    pub(super) fn unread_in_plain_group(&self) -> impl Iterator<Item = u64> {
        let unread = self.plain_position.into_iter().flat_map(|it| self.entries.range(it + 1..));
        unread.map(|(id, _)| *id).filter(|id| !self.redriven_for_g.contains(id))
    }

    /// A claim of whatever is pending takes the keys of cancelled jobs from their workers.
    pub(super) fn claim_cancelled_runs(&mut self) {
        if self.rules.has(Behaviour::CancelledMeansEnded) {
            self.cancelled_runs.clear();
        }
    }

    /// Whether a group has yet to pass or to acknowledge an entry.
    pub(super) fn needs(&self, id: u64) -> bool {
        id > self.position
            || self.plain_position.is_some_and(|it| id > it)
            || self.blocked.contains(&id)
            || self.pending.contains_key(&id)
            || self.cancelled_runs.contains_key(&id)
    }

    pub(super) fn remove(&mut self, id: u64) {
        let lane = self.lane(id);
        let key = self.key(id).filter(|_| id <= self.position);
        let is_in_order = self.keeps_order();
        match self.pending.get_mut(&id) {
            Some(pending) => {
                let is_in_work = pending.due_ms.is_none() && is_in_order;
                let frees_key = self.rules.has(Behaviour::RemovedEntriesFreeBounds) && !is_in_work;
                pending.key_when_removed = key.filter(|_| !frees_key);
                // A key that was in the line only for this retry leaves it, and rejoins at its end.
                if std::mem::take(&mut pending.is_in_line) {
                    self.overtaken_by.remove(&lane);
                }
            }
            None if self.cancelled_ahead.remove(&id) => {}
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

    fn has_keys(&self) -> bool {
        self.field.is_some() || self.has_priorities
    }

    fn keeps_order(&self) -> bool {
        self.per_key.is_none_or(|it| it == 1)
    }

    fn reopen(&mut self, id: u64) {
        self.cancelled_ahead.remove(&id);
        self.cancelled_runs.remove(&id);
        if self.rules.has(Behaviour::ReopeningVoidsOutcome) {
            self.outcomes.remove(&id);
        }
    }

    pub(super) fn keep_outcomes(&mut self, keep_ms: Option<u64>) {
        self.keep_outcomes_ms = keep_ms;
        self.outcomes.retain(|_, _| keep_ms.is_some());
    }

    pub(super) fn end(&mut self, id: u64, how: &'static str, now_ms: u64) {
        self.saved.remove(&id);
        self.outcomes.extend(self.keep_outcomes_ms.map(|_| (id, (how, now_ms))));
    }

    /// The id under which a job goes on, and its state.
    pub(super) fn find(&self, id: u64, now_ms: u64) -> (u64, &'static str) {
        let ids = Vec::from_iter(
            std::iter::successors(Some(id), |it| self.next_ids.get(it).copied()).take(3),
        );
        let known =
            ids.iter().map(|it| (*it, self.own_state(*it, now_ms))).find(|it| it.1 != "unknown");
        let is_dead = |id: &&u64| {
            self.rules.has(Behaviour::LinkedLetters) && self.letters.values().any(|it| it.0 == **id)
        };
        known.or(ids.iter().rfind(is_dead).map(|it| (*it, "dead"))).unwrap_or((id, "unknown"))
    }

    fn own_state(&self, id: u64, now_ms: u64) -> &'static str {
        let exists = self.entries.contains_key(&id);
        match self.pending.get(&id) {
            Some(pending) if pending.due_ms.is_none() => "running",
            Some(_) if exists && id <= self.position => "retrying",
            _ if self.cancelled_ahead.contains(&id) || self.cancelled_runs.contains_key(&id) => {
                "cancelled"
            }
            _ if exists && id > self.position || self.blocked.contains(&id) => "waiting",
            _ => match self.outcomes.get(&id).zip(self.keep_outcomes_ms) {
                Some(((how, at_ms), keep_ms)) if at_ms + keep_ms > now_ms => how,
                _ => "unknown",
            },
        }
    }

    /// Returns the state that it finds.
    pub(super) fn cancel(&mut self, id: u64, now_ms: u64) -> &'static str {
        let (id, found) = self.find(id, now_ms);
        if self.rules.has(Behaviour::CancelledMeansEnded) {
            let has_deleted = self.delete_letters(id, found);
            if found == "dead" || found == "unknown" && has_deleted {
                self.end(id, "cancelled", now_ms);
                return "dead";
            }
        }
        if !["waiting", "running", "retrying"].contains(&found) {
            return found;
        }
        if id > self.position {
            self.cancelled_ahead.extend(self.entries.contains_key(&id).then_some(id));
        } else if found == "running" && self.keeps_order() && self.key(id).is_some() {
            self.cancelled_runs.insert(id, self.key(id));
        }
        self.pending.remove(&id);
        self.blocked.remove(&id);
        self.end(id, "cancelled", now_ms);
        found
    }

    /// Deletes the dead letters that go when a job in this state is cancelled. Returns whether there were any.
    fn delete_letters(&mut self, id: u64, state: &str) -> bool {
        let mut letters =
            self.letters.iter().filter(|(_, (job, _))| *job == id).map(|(letter, _)| *letter);
        let deleted = match state {
            "done" | "cancelled" => Vec::new(),
            _ if self.rules.has(Behaviour::LinkedLetters) => letters.collect(),
            _ if self.reopened.contains(&id) => letters.collect(),
            "dead" => Vec::from_iter(letters.find(|letter| *letter >= self.outcomes[&id].1)),
            "unknown" if id <= self.position => Vec::from_iter(letters.next()),
            _ => Vec::new(),
        };
        self.letters.retain(|letter, _| !deleted.contains(letter));
        !deleted.is_empty()
    }

    /// The number of blocked entries at each level, the highest first.
    pub(super) fn blocked_by_level(&self) -> Vec<u64> {
        let at = |level| self.blocked.iter().filter(|id| self.levels[id] == level).count() as u64;
        (1..=5).rev().filter(|_| self.has_priorities).map(at).collect()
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
