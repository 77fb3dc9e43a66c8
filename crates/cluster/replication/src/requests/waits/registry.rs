//! The waits at a shard's leader: decides which readers to wake when something changes. Pure: no
//! tasks, clocks or messages.
//!
//! A woken reader keeps its place in line until it is done, or until it finds nothing and waits
//! again. Meanwhile the stream entries that it asked for count as promised to it, so that no more
//! readers of a group are woken than there are entries for.

mod readers;
mod time;

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;
use streams::query::Query;
use streams::{Deliverable, Offer, State, Undelivered};

use self::readers::{QueueName, UNDELIVERED_MAX, claim, entries_wanted, queues_of, take_share};

/// Identifies a wait: the client's node, and the id that this node gave the wait.
pub(crate) type WaitId = (NodeId, u64);

/// A wait's position in the order of arrival.
type Arrival = u64;

struct Wait {
    id: WaitId,
    query: Query,
    queues: Vec<QueueName>,
}

#[derive(Default)]
struct Queue {
    waiting: BTreeSet<Arrival>,
    /// Woken readers, and how many entries each may take.
    promised: BTreeMap<Arrival, u64>,
    /// The time at which the group's RATE limit allows further deliveries.
    alarm_ms: Option<u64>,
    /// Whether a reader was skipped because its `Offer` allowed no entries. The offer can change merely because
    /// time passes.
    has_passed_over: bool,
}

/// All waits (blocked client reads) on a shard. It decides which of them to wake.
#[derive(Default)]
pub(crate) struct Registry {
    /// The leader's current time. With an older time, the registry might repeatedly wake a reader that then
    /// finds nothing.
    now_ms: u64,
    next: Arrival,
    waits: BTreeMap<Arrival, Wait>,
    places: BTreeMap<WaitId, Arrival>,
    queues: BTreeMap<QueueName, Queue>,
    /// Group reads with CLAIM: they also take entries that other consumers left pending.
    claims: BTreeSet<Arrival>,
    woken: Vec<WaitId>,
    /// Nodes that may be dead. Their readers of groups keep their places, but are passed over.
    absent: BTreeSet<NodeId>,
    /// The queues with an alarm, by its time.
    alarms: BTreeSet<(u64, QueueName)>,
}

impl Registry {
    pub(crate) fn set_time(&mut self, now_ms: u64) {
        self.now_ms = now_ms;
    }

    fn now_ms(&self, state: &State) -> u64 {
        self.now_ms.max(state.clock().now_ms)
    }

    /// Which deliveries the reader at `place` may get from the stream `key`. `None` for a read without a group.
    fn offer(&self, state: &State, key: &[u8], place: Arrival, now_ms: u64) -> Option<Offer> {
        let Query::WouldDeliver(read) = &self.waits[&place].query else { return None };
        Some(state.offer(key, read, now_ms))
    }

    /// Adds a wait behind all others. It may be woken at once.
    pub(crate) fn add(&mut self, state: &State, id: WaitId, query: Query) {
        self.remove(state, id);
        let place = self.next;
        self.next += 1;
        let queues = queues_of(&query);
        for name in &queues {
            self.queues.entry(name.clone()).or_default().waiting.insert(place);
        }
        if claim(&query).is_some() {
            self.claims.insert(place);
        }
        self.places.insert(id, place);
        self.waits.insert(place, Wait { id, query, queues });
        self.wake_in_place(state, place);
    }

    /// Removes a wait. Entries promised to it go to the next readers.
    pub(crate) fn remove(&mut self, state: &State, id: WaitId) {
        let Some(place) = self.places.remove(&id) else { return };
        let Some(wait) = self.waits.remove(&place) else { return };
        self.claims.remove(&place);
        for name in &wait.queues {
            if let Some(queue) = self.queues.get_mut(name) {
                queue.waiting.remove(&place);
                queue.promised.remove(&place);
                if queue.waiting.is_empty() && queue.promised.is_empty() {
                    self.set_alarm(name, None);
                    self.queues.remove(name);
                }
            }
        }
        // Reads without a group take no entries from others.
        if wait.queues.iter().any(|(_, group)| group.is_some()) {
            self.wake_ready(state, &wait.queues);
        }
    }

    /// Resumes the wait of a reader that was woken and found nothing, in its old place.
    pub(crate) fn resume(&mut self, state: &State, id: WaitId) {
        let Some(place) = self.places.get(&id).copied() else { return };
        let Some(wait) = self.waits.get(&place) else { return };
        for name in &wait.queues {
            if let Some(queue) = self.queues.get_mut(name) {
                queue.promised.remove(&place);
                queue.waiting.insert(place);
            }
        }
        self.wake_in_place(state, place);
    }

    pub(crate) fn query(&self, id: WaitId) -> Option<&Query> {
        Some(&self.waits.get(self.places.get(&id)?)?.query)
    }

    /// Removes all waits of a node.
    pub(crate) fn remove_node(&mut self, state: &State, node: NodeId) {
        let ids: Vec<WaitId> =
            self.places.range((node, 0)..=(node, u64::MAX)).map(|(id, _)| *id).collect();
        ids.into_iter().for_each(|id| self.remove(state, id));
        self.woken.retain(|(of, _)| *of != node);
    }

    pub(crate) fn absent(&self) -> &BTreeSet<NodeId> {
        &self.absent
    }

    /// Replaces the set of nodes that may be dead. Their group readers are skipped, and the entries
    /// that were promised to those readers go to other readers.
    pub(crate) fn set_absent(&mut self, state: &State, absent: BTreeSet<NodeId>) {
        self.absent = absent;
        self.wake_ready(state, &Vec::from_iter(self.queues.keys().cloned()));
    }

    fn is_present(&self, place: Arrival) -> bool {
        self.absent.is_empty() || !self.absent.contains(&self.waits[&place].id.0)
    }

    /// The readers of a group that may be woken, in their order.
    fn idle<'a>(&'a self, queue: &'a Queue) -> impl Iterator<Item = Arrival> + 'a {
        queue.waiting.iter().copied().filter(|place| self.is_present(*place))
    }

    /// How many entries each woken reader is expected to take.
    fn promises<'a>(&'a self, queue: &'a Queue) -> impl Iterator<Item = u64> + 'a {
        queue.promised.iter().filter(|(place, _)| self.is_present(**place)).map(|(_, count)| *count)
    }

    /// Wakes readers after a change to a key.
    pub(crate) fn key_changed(&mut self, state: &State, key: &Bytes) {
        self.wake_ready(state, &self.queues_of_key(key));
    }

    /// Wakes the first readers of each consumer group for `count` entries that are about to be
    /// appended. `stands` tells whether a wait has a standing read: only such a read can follow the
    /// append into the log. No reader overtakes another.
    ///
    /// The entries are shared evenly. Returns the readers that must take no more than their share.
    pub(crate) fn expect_entries(
        &mut self,
        state: &State,
        key: &Bytes,
        count: u64,
        stands: impl Fn(WaitId) -> bool,
    ) -> Vec<(WaitId, u64)> {
        let mut shares = Vec::new();
        for name in self.queues_of_key(key) {
            let (_, Some(group)) = &name else { continue };
            let mut left = state.deliverable(key, group, count);
            let offer = |place: &Arrival| self.offer(state, key, *place, self.now_ms(state));
            let idle = self.idle(&self.queues[&name]);
            let able = idle.filter(|place| offer(place).is_some_and(|it| it.entries_max > 0));
            let standing = able.take_while(|it| stands(self.waits[it].id));
            let readers: Vec<Arrival> = standing.take(left as usize).collect();
            for (others, place) in (0..readers.len() as u64).rev().zip(readers) {
                let wait = &self.waits[&place];
                let share = left.div_ceil(others + 1).min(entries_wanted(&wait.query));
                left -= share;
                if others > 0 {
                    shares.push((wait.id, share));
                }
                self.wake(place);
            }
        }
        shares
    }

    fn queues_of_key(&self, key: &Bytes) -> Vec<QueueName> {
        let names = self.queues.range((key.clone(), None)..).map(|(name, _)| name);
        names.take_while(|(of, _)| of == key).cloned().collect()
    }

    /// The readers woken since the last call, in order.
    pub(crate) fn take_woken(&mut self) -> Vec<WaitId> {
        std::mem::take(&mut self.woken)
    }

    /// Wakes the reader in this place if there is something for it. For a group read, wakes the
    /// first readers in line instead.
    fn wake_in_place(&mut self, state: &State, place: Arrival) {
        let Some(wait) = self.waits.get(&place) else { return };
        match &wait.query {
            Query::WouldDeliver(_) => {
                let names = wait.queues.clone();
                self.wake_ready(state, &names);
            }
            query if state.is_ready(query) => self.wake(place),
            _ => {}
        }
    }

    /// Wakes the readers in these queues for whom there is something.
    fn wake_ready(&mut self, state: &State, names: &[QueueName]) {
        let now_ms = self.now_ms(state);
        names.iter().for_each(|name| self.wake_for_entries(state, name, now_ms));
        // Each reader once, however many streams it names: `may_claim` checks all of them.
        let claiming: BTreeSet<Arrival> =
            names.iter().filter_map(|name| self.first_to_claim(name)).collect();
        for place in claiming {
            if self.may_claim(state, place, now_ms) {
                self.wake(place);
            }
        }
    }

    /// Wakes the readers in a queue for whom there are new entries, or ones to deliver again.
    fn wake_for_entries(&mut self, state: &State, name: &QueueName, now_ms: u64) {
        let Some(queue) = self.queues.get(name) else { return };
        let (key, group) = name;
        let woken: Vec<Arrival> = match group {
            None => {
                let is_ready = |place: &&Arrival| state.is_ready(&self.waits[*place].query);
                queue.waiting.iter().filter(is_ready).copied().collect()
            }
            Some(group) => match state.undelivered(key, group, now_ms, UNDELIVERED_MAX) {
                Undelivered::Gone | Undelivered::Unknown => queue.waiting.iter().copied().collect(),
                Undelivered::Entries(entries) => {
                    let offer = |place| self.offer(state, key, place, now_ms);
                    let (served, has_passed_over) = self.first_served(queue, entries, offer);
                    self.queues
                        .entry(name.clone())
                        .and_modify(|it| it.has_passed_over = has_passed_over);
                    if entries.more_ms.is_some() {
                        self.set_alarm(name, entries.more_ms);
                    }
                    served
                }
            },
        };
        woken.into_iter().for_each(|place| self.wake(place));
    }

    /// The first reader with CLAIM that waits in a queue. Searches the smaller of the two sets.
    fn first_to_claim(&self, name: &QueueName) -> Option<Arrival> {
        let queue = self.queues.get(name)?;
        if self.claims.len() < queue.waiting.len() {
            self.claims
                .iter()
                .copied()
                .find(|it| queue.waiting.contains(it) && self.is_present(*it))
        } else {
            self.idle(queue).find(|place| self.claims.contains(place))
        }
    }

    /// Whether a reader with CLAIM has an entry to claim, and no woken reader of the same streams
    /// may take it first.
    fn may_claim(&self, state: &State, place: Arrival, now_ms: u64) -> bool {
        let Some(wait) = self.waits.get(&place).filter(|_| self.is_present(place)) else {
            return false;
        };
        let is_first = |name: &QueueName| {
            let queue = self.queues.get(name);
            queue
                .is_some_and(|it| it.waiting.contains(&place) && self.promises(it).next().is_none())
        };
        let at_ms = claim(&wait.query).and_then(|read| state.claimable_ms(read, now_ms));
        wait.queues.iter().all(is_first) && at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// Chooses readers to wake, in queue order, until the entries in `left` are used up. Entries already
    /// promised to woken readers are subtracted first. Also returns whether a reader was skipped because its
    /// offer allows no entries.
    fn first_served(
        &self,
        queue: &Queue,
        mut left: Deliverable,
        offer: impl Fn(Arrival) -> Option<Offer>,
    ) -> (Vec<Arrival>, bool) {
        let promised = self.promises(queue).fold(0, u64::saturating_add);
        let woken_count = self.promises(queue).count() as u64;
        left.new = left.new.saturating_sub(promised.saturating_sub(left.due));
        left.due = left.due.saturating_sub(promised);
        left.last = left.last.saturating_sub(woken_count.saturating_sub(left.suspects));
        left.suspects = left.suspects.saturating_sub(woken_count);
        let mut served = Vec::new();
        let mut has_passed_over = false;
        for place in self.idle(queue) {
            if left.is_empty() {
                break;
            }
            let Some(offer) = offer(place) else { continue };
            has_passed_over |= offer.entries_max == 0;
            if take_share(&mut left, &self.waits[&place].query, offer) {
                served.push(place);
            }
        }
        (served, has_passed_over)
    }

    fn wake(&mut self, place: Arrival) {
        let Some(wait) = self.waits.get(&place) else { return };
        for name in &wait.queues {
            if let Some(queue) = self.queues.get_mut(name) {
                queue.waiting.remove(&place);
                queue.promised.insert(place, entries_wanted(&wait.query));
            }
        }
        self.woken.push(wait.id);
    }
}

#[cfg(test)]
mod tests;
