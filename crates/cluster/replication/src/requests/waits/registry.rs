//! The waits at a shard's leader: decides which readers to wake when something changes. Pure: no
//! tasks, clocks or messages.
//!
//! A woken reader keeps its place in line until it is done, or until it finds nothing and waits
//! again. Meanwhile the stream entries that it asked for count as promised to it, so that no more
//! readers of a group are woken than there are entries for.

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;
use streams::command::ReadGroup;
use streams::query::Query;
use streams::{Deliverable, Offer, State, Undelivered};

/// Identifies a wait: the client's node, and the id that this node gave the wait.
pub(crate) type WaitId = (NodeId, u64);

/// A wait's position in the order of arrival.
type Place = u64;

/// Undelivered entries of a group are counted up to this number. It limits how many readers are
/// woken at once.
const UNDELIVERED_MAX: u64 = 1000;

struct Wait {
    id: WaitId,
    query: Query,
    queues: Vec<QueueName>,
}

/// A stream, and the group whose readers wait for it; `None` for reads without a group (XREAD).
type QueueName = (Bytes, Option<Bytes>);

#[derive(Default)]
struct Queue {
    waiting: BTreeSet<Place>,
    /// Woken readers, and how many entries each may take.
    promised: BTreeMap<Place, u64>,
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
    next: Place,
    waits: BTreeMap<Place, Wait>,
    places: BTreeMap<WaitId, Place>,
    queues: BTreeMap<QueueName, Queue>,
    /// Group reads with CLAIM: they also take entries that other consumers left pending.
    claims: BTreeSet<Place>,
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
    fn offer(&self, state: &State, key: &[u8], place: Place, now_ms: u64) -> Option<Offer> {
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

    fn is_present(&self, place: Place) -> bool {
        self.absent.is_empty() || !self.absent.contains(&self.waits[&place].id.0)
    }

    /// The readers of a group that may be woken, in their order.
    fn idle<'a>(&'a self, queue: &'a Queue) -> impl Iterator<Item = Place> + 'a {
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
            let offer = |place: &Place| self.offer(state, key, *place, self.now_ms(state));
            let idle = self.idle(&self.queues[&name]);
            let able = idle.filter(|place| offer(place).is_some_and(|it| it.entries_max > 0));
            let standing = able.take_while(|it| stands(self.waits[it].id));
            let readers: Vec<Place> = standing.take(left as usize).collect();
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

    /// Wakes the readers that may now take a pending entry, because it has been pending long enough for
    /// their CLAIM option or their group's policy. Also wakes the readers of a group whose pause is
    /// over.
    pub(crate) fn time_passed(&mut self, state: &State, now_ms: u64) {
        if state.has_upkeep() {
            let is_due = |((key, group), queue): &(&QueueName, &Queue)| {
                queue.has_passed_over
                    || group.as_ref().is_some_and(|group| state.has_entry_for(key, group, now_ms))
            };
            let due =
                Vec::from_iter(self.queues.iter().filter(is_due).map(|(name, _)| name.clone()));
            due.iter().for_each(|name| self.wake_for_entries(state, name, now_ms));
        }
        for place in self.claims.clone() {
            if self.may_claim(state, place, now_ms) {
                self.wake(place);
            }
        }
    }

    /// The earliest time at which the RATE limit of a consumer group with waiting readers releases
    /// entries that it holds back.
    pub(crate) fn next_alarm_ms(&self) -> Option<u64> {
        self.alarms.first().map(|(ms, _)| *ms)
    }

    /// Wakes the waiting readers of the consumer groups whose RATE limit allows further deliveries at
    /// `now_ms`.
    pub(crate) fn ring_alarms(&mut self, state: &State, now_ms: u64) {
        while let Some((_, name)) = self.alarms.first().filter(|(ms, _)| *ms <= now_ms).cloned() {
            self.set_alarm(&name, None);
            self.wake_for_entries(state, &name, now_ms);
        }
    }

    fn set_alarm(&mut self, name: &QueueName, alarm_ms: Option<u64>) {
        let Some(queue) = self.queues.get_mut(name) else { return };
        if let Some(before_ms) = std::mem::replace(&mut queue.alarm_ms, alarm_ms) {
            self.alarms.remove(&(before_ms, name.clone()));
        }
        self.alarms.extend(alarm_ms.map(|ms| (ms, name.clone())));
    }

    /// The readers woken since the last call, in order.
    pub(crate) fn take_woken(&mut self) -> Vec<WaitId> {
        std::mem::take(&mut self.woken)
    }

    /// Wakes the reader in this place if there is something for it. For a group read, wakes the
    /// first readers in line instead.
    fn wake_in_place(&mut self, state: &State, place: Place) {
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
        let claiming: BTreeSet<Place> =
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
        let woken: Vec<Place> = match group {
            None => {
                let is_ready = |place: &&Place| state.is_ready(&self.waits[*place].query);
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
    fn first_to_claim(&self, name: &QueueName) -> Option<Place> {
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
    fn may_claim(&self, state: &State, place: Place, now_ms: u64) -> bool {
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
        offer: impl Fn(Place) -> Option<Offer>,
    ) -> (Vec<Place>, bool) {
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

    fn wake(&mut self, place: Place) {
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

/// The queues that a wait joins. A stream that is named twice counts once.
fn queues_of(query: &Query) -> Vec<QueueName> {
    let mut names: Vec<QueueName> = match query {
        Query::Read { streams, .. } => streams.iter().map(|(key, _)| (key.clone(), None)).collect(),
        Query::WouldDeliver(read) => {
            let group = Some(read.group.clone());
            read.streams.iter().map(|(key, _)| (key.clone(), group.clone())).collect()
        }
        _ => Vec::new(),
    };
    names.sort();
    names.dedup();
    names
}

/// The group read of a query, if it has CLAIM.
fn claim(query: &Query) -> Option<&ReadGroup> {
    match query {
        Query::WouldDeliver(read) if read.claim_idle_ms.is_some() => Some(read),
        _ => None,
    }
}

/// Whether the reader also gets pending entries that a policy delivers again.
fn takes_due(query: &Query) -> bool {
    match query {
        Query::WouldDeliver(read) => !read.no_ack && read.claim_idle_ms.is_none(),
        _ => false,
    }
}

/// Subtracts from `left` the entries that a reader would get, and returns whether it gets any. If an entry's
/// last delivery must be made alone, the reader gets only that entry. Readers with NOACK or CLAIM get new
/// entries only.
fn take_share(left: &mut Deliverable, query: &Query, offer: Offer) -> bool {
    let wanted = entries_wanted(query).min(offer.entries_max);
    let take = |count: &mut u64, most: u64| {
        let taken = most.min(*count);
        *count -= taken;
        taken
    };
    let mut taken = 0;
    if takes_due(query) {
        if offer.takes_suspect && take(&mut left.suspects, 1) > 0 {
            return true;
        }
        if offer.takes_last && !offer.shares_last && take(&mut left.last, 1) > 0 {
            return true;
        }
        if offer.takes_last {
            taken += take(&mut left.last, wanted);
        }
        taken += take(&mut left.due, wanted - taken);
    }
    taken + take(&mut left.new, wanted - taken) > 0
}

/// How many entries of a stream the reader may take.
fn entries_wanted(query: &Query) -> u64 {
    match query {
        Query::WouldDeliver(read) if read.count > 0 => read.count,
        _ => u64::MAX,
    }
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use streams::command::{
        Add, AddId, Command, DeliveryCommand, GroupCommand, GroupStart, KeyCommand, ReadFrom,
        ReadGroup, ReadLimits, Receiver, References, SettlementCommand, Stamp, StreamCommand,
    };
    use streams::controls::Pause;
    use streams::delivery::{Action, Fetch, Token};
    use streams::policy::Policy;
    use streams::query::After;
    use streams::{NoBlocks, Rules, Texts};

    use super::*;

    /// A shard whose registry is notified of every applied command.
    #[derive(Default)]
    struct Shard {
        state: State,
        waits: Registry,
    }

    impl Shard {
        fn apply(&mut self, command: &Command) {
            let applied = self.state.apply(&NoBlocks, Stamp { now_ms: 1 }, command).unwrap();
            for event in applied.events {
                self.waits.key_changed(&self.state, event.key());
            }
        }

        fn with_group() -> Self {
            let mut shard = Self::default();
            shard.apply(&Command::Group(GroupCommand::Create {
                key: key("s"),
                group: key("g"),
                start: GroupStart::Last,
                make_stream: true,
                entries_read: None,
            }));
            shard
        }

        fn with_controls(controls: Policy) -> Self {
            let mut shard = Self::with_group();
            shard.state.adopt_rules(Rules::NEWEST);
            let policy = Some(Box::new(giving_up_after(5, controls)));
            shard.apply(&Command::Group(GroupCommand::SetPolicy {
                key: key("s"),
                group: key("g"),
                policy,
            }));
            shard
        }

        fn pause(&mut self, pause: Pause) {
            self.apply(&Command::Group(GroupCommand::Pause {
                key: key("s"),
                group: key("g"),
                pause,
            }));
        }

        fn add_entry(&mut self, stream: &'static str, ms: u64) {
            self.apply(&Command::Add(Add {
                key: key(stream),
                id: AddId::Exact(EntryId::new(ms, 0)),
                fields: Texts::of(["f", "v"]),
                must_exist: false,
                trim: None,
                producer: None,
                last_id: None,
            }));
        }

        fn wait(&mut self, id: u64, query: Query) {
            self.waits.add(&self.state, (NodeId(1), id), query);
        }

        fn woken(&mut self) -> Vec<u64> {
            self.waits.take_woken().into_iter().map(|(_, id)| id).collect()
        }

        /// Acts as a woken reader: reads, then ends its wait.
        fn serve(&mut self, id: u64, count: u64) {
            self.apply(&Command::Delivery(DeliveryCommand::Read(read("c", count))));
            self.waits.remove(&self.state, (NodeId(1), id));
        }
    }

    fn giving_up_after(deliveries: u64, policy: Policy) -> Policy {
        let dead_letter_stream = Some(key("{s}:dead"));
        Policy { deliveries_max: Some(deliveries), dead_letter_stream, ..policy }
    }

    fn key(text: &'static str) -> Bytes {
        Bytes::from_static(text.as_bytes())
    }

    fn read(consumer: &'static str, count: u64) -> ReadGroup {
        ReadGroup {
            group: key("g"),
            consumer: key(consumer),
            count,
            streams: vec![(key("s"), ReadFrom::New)],
            ..ReadGroup::default()
        }
    }

    fn in_group(count: u64) -> Query {
        Query::WouldDeliver(read("c", count))
    }

    fn alone(streams: &[(&'static str, u64)]) -> Query {
        let streams =
            streams.iter().map(|(name, ms)| (key(name), After::Id(EntryId::new(*ms, 0)))).collect();
        Query::Read { count: 0, limits: ReadLimits::default(), streams }
    }

    #[test]
    fn all_reads_without_a_group_are_woken_by_entries_after_their_id() {
        let mut shard = Shard::default();
        shard.wait(1, alone(&[("s", 0)]));
        shard.wait(2, alone(&[("s", 5), ("t", 0)]));
        shard.wait(3, alone(&[("t", 0)]));
        assert_eq!(shard.woken(), []);
        shard.add_entry("s", 5);
        assert_eq!(shard.woken(), [1]);
        shard.add_entry("s", 6);
        assert_eq!(shard.woken(), [2], "1 is woken already");
        shard.add_entry("t", 1);
        assert_eq!(shard.woken(), [3]);
        shard.wait(4, alone(&[("s", 5)]));
        assert_eq!(shard.woken(), [4], "it is there already");
    }

    /// If every arrival and departure checked all waits, ten thousand readers of one stream would
    /// take minutes.
    #[test]
    fn adding_or_removing_a_read_without_a_group_does_not_check_the_others() {
        let mut shard = Shard::default();
        shard.add_entry("s", 1);
        (0..20_000).for_each(|id| shard.wait(id, alone(&[("s", 1)])));
        shard.add_entry("s", 2);
        assert_eq!(shard.woken().len(), 20_000);
        (0..20_000).for_each(|id| shard.waits.resume(&shard.state, (NodeId(1), id)));
        assert_eq!(shard.woken().len(), 20_000, "it is still there");
        (0..20_000).for_each(|id| shard.waits.remove(&shard.state, (NodeId(1), id)));
        assert!(shard.waits.waits.is_empty() && shard.waits.queues.is_empty());
    }

    /// If all streams were checked once for each stream, the node would block for so long that it
    /// loses its leadership.
    #[test]
    fn the_cost_of_a_claiming_reader_is_not_quadratic_in_its_streams() {
        const STREAMS: u64 = 10_000;
        let mut shard = Shard::default();
        let name = |number: u64| Bytes::from(number.to_string());
        for number in 0..STREAMS {
            shard.apply(&Command::Group(GroupCommand::Create {
                key: name(number),
                group: key("g"),
                start: GroupStart::Last,
                make_stream: true,
                entries_read: None,
            }));
        }
        let streams = (0..STREAMS).map(|number| (name(number), ReadFrom::New)).collect();
        let claim = ReadGroup { claim_idle_ms: Some(500), streams, ..read("c", 1) };
        shard.wait(1, Query::WouldDeliver(claim.clone()));
        shard.wait(2, Query::WouldDeliver(claim));
        shard.waits.resume(&shard.state, (NodeId(1), 1));
        (1..=2).for_each(|id| shard.waits.remove(&shard.state, (NodeId(1), id)));
        assert!(shard.waits.waits.is_empty() && shard.woken().is_empty());
    }

    #[test]
    fn one_entry_wakes_the_first_in_line_and_the_next_entry_the_second() {
        let mut shard = Shard::with_group();
        (1..=3).for_each(|id| shard.wait(id, in_group(1)));
        shard.add_entry("s", 1);
        assert_eq!(shard.woken(), [1]);
        shard.add_entry("s", 2);
        assert_eq!(shard.woken(), [2], "one entry is promised to the first");
        shard.serve(1, 1);
        shard.serve(2, 1);
        assert_eq!(shard.woken(), []);
        shard.add_entry("s", 3);
        assert_eq!(shard.woken(), [3]);
    }

    #[test]
    fn as_many_readers_are_woken_as_there_are_entries_for() {
        let mut shard = Shard::with_group();
        (1..=5).for_each(|ms| shard.add_entry("s", ms));
        (1..=4).for_each(|id| shard.wait(id, in_group(2)));
        assert_eq!(shard.woken(), [1, 2, 3], "five entries, two for each");
        shard.wait(9, in_group(0));
        shard.serve(1, 5);
        assert_eq!(shard.woken(), [], "the first took all");
    }

    #[test]
    fn entries_about_to_be_appended_wake_standing_reads_in_their_order() {
        let mut shard = Shard::with_group();
        (1..=5).for_each(|id| shard.wait(id, in_group(2)));
        let mut expect = |count| {
            shard.waits.expect_entries(&shard.state, &key("s"), count, |(_, id)| id != 4);
            shard.woken()
        };
        assert_eq!(expect(2), [1, 2]);
        assert_eq!(expect(10), [3], "5 must not overtake 4");
    }

    #[test]
    fn a_burst_is_shared_among_the_idle_readers() {
        let mut shard = Shard::with_group();
        for (id, count) in [(1, 10), (2, 1), (3, 0), (4, 10)] {
            shard.wait(id, in_group(count));
        }
        let shares = shard.waits.expect_entries(&shard.state, &key("s"), 12, |_| true);
        assert_eq!(shard.woken(), [1, 2, 3, 4]);
        assert_eq!(shares, [(1, 3), (2, 1), (3, 4)].map(|(id, share)| ((NodeId(1), id), share)));
    }

    #[test]
    fn the_readers_of_an_absent_node_are_passed_over_and_keep_their_places() {
        let mut shard = Shard::with_group();
        (1..=2).for_each(|id| shard.waits.add(&shard.state, (NodeId(2), id), in_group(1)));
        (3..=5).for_each(|id| shard.wait(id, in_group(1)));
        shard.add_entry("s", 1);
        assert_eq!(shard.woken(), [1]);
        shard.waits.set_absent(&shard.state, [NodeId(2)].into());
        assert_eq!(shard.woken(), [3], "it gets what was promised to the first");
        shard.waits.expect_entries(&shard.state, &key("s"), 1, |_| true);
        assert_eq!(shard.woken(), [4]);
        shard.waits.set_absent(&shard.state, BTreeSet::new());
        shard.waits.expect_entries(&shard.state, &key("s"), 1, |_| true);
        assert_eq!(shard.woken(), [2]);
    }

    #[test]
    fn no_entries_are_expected_for_a_group_that_would_not_deliver_them() {
        let mut shard = Shard::with_controls(Policy { pending_max: Some(2), ..Policy::default() });
        (1..=3).for_each(|id| shard.wait(id, in_group(1)));
        for (pause, woken) in [(Pause::ForMs(100), vec![]), (Pause::None, vec![1, 2])] {
            shard.pause(pause);
            shard.waits.expect_entries(&shard.state, &key("s"), 3, |_| true);
            assert_eq!(shard.woken(), woken);
        }
    }

    #[test]
    fn a_reader_without_a_count_is_woken_alone() {
        let mut shard = Shard::with_group();
        (1..=2).for_each(|id| shard.wait(id, in_group(0)));
        (1..=3).for_each(|ms| shard.add_entry("s", ms));
        assert_eq!(shard.woken(), [1]);
    }

    #[test]
    fn entries_promised_to_a_reader_that_left_go_to_the_next_one() {
        let mut shard = Shard::with_group();
        (1..=3).for_each(|id| shard.wait(id, in_group(1)));
        shard.add_entry("s", 1);
        assert_eq!(shard.woken(), [1]);
        shard.waits.remove(&shard.state, (NodeId(1), 1));
        assert_eq!(shard.woken(), [2]);
        shard.waits.remove_node(&shard.state, NodeId(1));
        assert!(shard.waits.waits.is_empty() && shard.waits.queues.is_empty());
        assert_eq!(shard.woken(), []);
    }

    #[test]
    fn a_reader_that_found_nothing_keeps_its_place() {
        let mut shard = Shard::with_group();
        (1..=2).for_each(|id| shard.wait(id, in_group(1)));
        shard.add_entry("s", 1);
        assert_eq!(shard.woken(), [1]);
        // A client that was not blocked was faster.
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("other", 1))));
        shard.waits.resume(&shard.state, (NodeId(1), 1));
        assert_eq!(shard.woken(), []);
        shard.add_entry("s", 2);
        assert_eq!(shard.woken(), [1], "before 2");
    }

    #[test]
    fn an_entry_that_was_pending_for_long_enough_wakes_one_claiming_reader() {
        let mut shard = Shard::with_group();
        shard.add_entry("s", 1);
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        let claim = |consumer, idle_ms| {
            Query::WouldDeliver(ReadGroup { claim_idle_ms: Some(idle_ms), ..read(consumer, 1) })
        };
        shard.wait(1, in_group(1));
        shard.wait(2, claim("d", 500));
        shard.wait(3, claim("e", 500));
        shard.waits.time_passed(&shard.state, 500);
        assert_eq!(shard.woken(), [], "it was delivered at 1");
        shard.waits.time_passed(&shard.state, 501);
        assert_eq!(shard.woken(), [2], "one at a time");
        shard.waits.resume(&shard.state, (NodeId(1), 2));
        shard.waits.remove(&shard.state, (NodeId(1), 2));
        shard.waits.time_passed(&shard.state, 501);
        assert_eq!(shard.woken(), [3]);
    }

    #[test]
    fn removing_a_group_wakes_all_its_readers_and_no_reads_without_a_group() {
        for command in [
            Command::Group(GroupCommand::Destroy { key: key("s"), group: key("g") }),
            Command::Key(KeyCommand::Delete { keys: vec![key("s")] }),
        ] {
            let mut shard = Shard::with_group();
            (1..=3).for_each(|id| shard.wait(id, in_group(1)));
            shard.wait(4, alone(&[("s", 9)]));
            shard.apply(&command);
            assert_eq!(shard.woken(), [1, 2, 3]);
        }
    }

    #[test]
    fn an_entry_that_falls_due_wakes_a_reader_that_may_get_it() {
        let mut shard = Shard::with_group();
        let policy = Policy { ack_wait_ms: Some(100), ..Policy::default() };
        let policy = Some(Box::new(policy));
        shard.apply(&Command::Group(GroupCommand::SetPolicy {
            key: key("s"),
            group: key("g"),
            policy,
        }));
        shard.add_entry("s", 1);
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        shard.wait(1, Query::WouldDeliver(ReadGroup { no_ack: true, ..read("c", 1) }));
        (2..=3).for_each(|id| shard.wait(id, in_group(1)));
        shard.waits.time_passed(&shard.state, 100);
        assert_eq!(shard.woken(), [], "delivered at 1, so due at 101");
        shard.waits.time_passed(&shard.state, 101);
        assert_eq!(shard.woken(), [2], "readers with NOACK get new entries only");
        shard.waits.time_passed(&shard.state, 101);
        assert_eq!(shard.woken(), [], "the entry is promised");
    }

    #[test]
    fn each_last_delivery_wakes_one_reader_that_does_not_defer_it() {
        let mut shard = Shard::with_group();
        shard.state.adopt_rules(Rules::NEWEST);
        let policy = giving_up_after(2, Policy { ack_wait_ms: Some(100), ..Policy::default() });
        let policy = Some(Box::new(policy));
        shard.apply(&Command::Group(GroupCommand::SetPolicy {
            key: key("s"),
            group: key("g"),
            policy,
        }));
        (1..=2).for_each(|ms| shard.add_entry("s", ms));
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 10))));
        shard.wait(
            1,
            Query::WouldDeliver(ReadGroup { receiver: Receiver::SharedReply, ..read("c", 10) }),
        );
        (2..=4).for_each(|id| shard.wait(id, in_group(10)));
        shard.waits.time_passed(&shard.state, 101);
        assert_eq!(shard.woken(), [2, 3]);
        shard.waits.time_passed(&shard.state, 101);
        assert_eq!(shard.woken(), [], "both are promised");
    }

    /// All entries of these tests have the same value in this field.
    fn ordered() -> Policy {
        Policy { order_by: Some(key("f")), ..Policy::default() }
    }

    /// The commands that take the entry 1-0, with the shard's first token, off the pending list.
    fn ways_to_finish() -> Vec<Command> {
        let id = EntryId::new(1, 0);
        let settle = |action| {
            Command::Settlement(SettlementCommand::Settle {
                key: key("s"),
                group: key("g"),
                settlements: vec![(Token { id, number: 1 }, action)],
            })
        };
        let references = References::Acked;
        vec![
            Command::Settlement(SettlementCommand::Ack {
                key: key("s"),
                group: key("g"),
                ids: vec![id],
            }),
            settle(Action::Ack),
            settle(Action::DeadLetter { reason: key("bad") }),
            Command::Settlement(SettlementCommand::AckDelete {
                key: key("s"),
                group: key("g"),
                ids: vec![id],
                references,
            }),
            Command::Stream(StreamCommand::DeleteEntries {
                key: key("s"),
                ids: vec![id],
                references: Some(References::Delete),
            }),
        ]
    }

    #[test]
    fn whatever_finishes_an_entry_that_holds_others_back_wakes_one_reader() {
        let limited = Policy { pending_max: Some(1), ..Policy::default() };
        for controls in [ordered(), limited] {
            for finish in ways_to_finish() {
                let mut shard = Shard::with_controls(controls.clone());
                (1..=3).for_each(|ms| shard.add_entry("s", ms));
                shard.apply(&Command::Delivery(DeliveryCommand::Fetch(Fetch {
                    key: key("s"),
                    group: key("g"),
                    consumer: key("c"),
                    entries_max: 10,
                    bytes_max: u64::MAX,
                    receiver: Receiver::OwnReply,
                })));
                (1..=2).for_each(|id| shard.wait(id, in_group(1)));
                assert_eq!(shard.woken(), [], "{controls:?}");
                shard.apply(&finish);
                assert_eq!(shard.woken(), [1], "{controls:?}: {finish:?}");
            }
        }
    }

    #[test]
    fn a_reader_whose_read_only_blocked_entries_is_woken_until_none_is_ahead() {
        let mut shard = Shard::with_controls(ordered());
        shard.add_entry("s", 1);
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        (0..=streams::limits::ORDER_SCAN_MAX).for_each(|at| shard.add_entry("s", 2 + at));
        shard.wait(1, in_group(1));
        for _ in 0..2 {
            assert_eq!(shard.woken(), [1]);
            shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
            shard.waits.resume(&shard.state, (NodeId(1), 1));
        }
        shard.waits.time_passed(&shard.state, 1000);
        assert_eq!(shard.woken(), []);
    }

    #[test]
    fn the_readers_of_a_paused_group_sleep_until_it_is_resumed_or_its_time_is_over() {
        for is_resumed in [true, false] {
            let mut shard = Shard::with_group();
            shard.add_entry("s", 1);
            shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
            shard.pause(Pause::ForMs(100));
            shard.wait(1, in_group(1));
            shard
                .wait(2, Query::WouldDeliver(ReadGroup { claim_idle_ms: Some(0), ..read("d", 1) }));
            shard.add_entry("s", 2);
            shard.waits.time_passed(&shard.state, 100);
            assert_eq!(shard.woken(), [], "paused at 1");
            if is_resumed {
                shard.pause(Pause::None)
            } else {
                shard.waits.time_passed(&shard.state, 101)
            }
            assert_eq!(shard.woken(), [1]);
        }
    }

    #[test]
    fn undelivered_entries_are_counted_across_blocks_and_deletions() {
        let mut shard = Shard::with_group();
        (1..=250).for_each(|ms| shard.add_entry("s", ms));
        let new = |new| Undelivered::Entries(Deliverable { new, ..Deliverable::default() });
        let left = |shard: &Shard| shard.state.undelivered(b"s", b"g", 1, 1000);
        assert_eq!(left(&shard), new(250));
        assert_eq!(shard.state.undelivered(b"s", b"g", 1, 7), new(7));
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 200))));
        assert_eq!(left(&shard), new(50));
        let ids = (201..=249).map(|ms| EntryId::new(ms, 0)).collect();
        shard.apply(&Command::Stream(StreamCommand::DeleteEntries {
            key: key("s"),
            ids,
            references: None,
        }));
        assert_eq!(left(&shard), new(1));
        shard.apply(&Command::Delivery(DeliveryCommand::Read(read("c", 1))));
        assert_eq!(left(&shard), new(0));
        assert_eq!(shard.state.undelivered(b"s", b"none", 1, 1), Undelivered::Gone);
    }

    #[test]
    fn readers_are_woken_when_the_rate_allows_more_and_only_as_many() {
        let mut shard = Shard::with_group();
        let policy =
            Policy { rate_deliveries: Some(2), rate_window_ms: Some(30), ..Policy::default() };
        let policy = Some(Box::new(policy));
        shard.apply(&Command::Group(GroupCommand::SetPolicy {
            key: key("s"),
            group: key("g"),
            policy,
        }));
        (1..=5).for_each(|id| shard.wait(id, in_group(1)));
        (1..=9).for_each(|ms| shard.add_entry("s", ms));
        assert_eq!(shard.woken(), [1, 2]);
        (1..=2).for_each(|id| shard.serve(id, 1));
        assert_eq!(shard.waits.next_alarm_ms(), Some(31));
        for (now_ms, woken) in [(30, vec![]), (31, vec![3, 4])] {
            shard.waits.ring_alarms(&shard.state, now_ms);
            assert_eq!(shard.woken(), woken);
        }
        shard.waits.remove_node(&shard.state, NodeId(1));
        assert_eq!(shard.waits.next_alarm_ms(), None);
    }
}
