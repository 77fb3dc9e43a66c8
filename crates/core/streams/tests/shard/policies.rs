//! Random use of a group with a policy, beside a plain list of what must happen to each entry:
//! nothing due is forgotten, nothing comes early, no entry is delivered more often than the policy
//! allows, and what is given up is in the dead-letter stream exactly once.

use std::collections::{BTreeMap, BTreeSet};

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::command::{
    Add, Command, DeliveryCommand, GroupCommand, GroupStart, Nack, NackMode, ReadFrom, ReadGroup,
    SettlementCommand, Stamp, StreamCommand,
};
use streams::policy::Policy;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Behaviour, Rules, Texts, UpkeepPosition};

use super::stored::{Stored, rules_for};

const ACK_WAIT_MS: u64 = 100;
const BACKOFF_MS: [u64; 3] = [0, 30, 200];
const DELIVERIES_MAX: u64 = 4;

fn b(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

/// What must happen to a pending entry.
#[derive(Clone, Copy, Debug)]
struct Expected {
    due_ms: u64,
    deliveries: u64,
}

/// The delay of the policy after this many deliveries.
fn backoff_ms(deliveries: u64) -> u64 {
    BACKOFF_MS[(deliveries.max(1) as usize - 1).min(BACKOFF_MS.len() - 1)]
}

struct Test {
    shard: Stored,
    random: SeededEntropy,
    now_ms: u64,
    /// Entries that were never delivered.
    new: BTreeSet<EntryId>,
    pending: BTreeMap<EntryId, Expected>,
    /// Given up, by their ids in the stream.
    dead: BTreeSet<EntryId>,
    deleted: BTreeSet<EntryId>,
    /// The entries of which a delivery was given back without counting.
    uncounted: BTreeSet<EntryId>,
    /// Whether the last reply with entries was a last delivery.
    was_last: bool,
}

impl Test {
    fn new(seed: u64) -> Self {
        let mut test = Self {
            shard: Stored::under(rules_for(seed, Rules::V1)),
            random: SeededEntropy::new(seed),
            now_ms: 1_000,
            new: BTreeSet::new(),
            pending: BTreeMap::new(),
            dead: BTreeSet::new(),
            deleted: BTreeSet::new(),
            uncounted: BTreeSet::new(),
            was_last: false,
        };
        let policy = Policy {
            ack_wait_ms: Some(ACK_WAIT_MS),
            backoff_ms: BACKOFF_MS.to_vec(),
            deliveries_max: Some(DELIVERIES_MAX),
            dead_letter_stream: Some(b("{s}:dead")),
            protect: false,
            ..Policy::default()
        };
        let start = GroupStart::Last;
        let entries_read = None;
        test.apply(Command::Group(GroupCommand::Create {
            key: b("s"),
            group: b("g"),
            start,
            make_stream: true,
            entries_read,
        }));
        let policy = Some(Box::new(policy));
        test.apply(Command::Group(GroupCommand::SetPolicy { key: b("s"), group: b("g"), policy }));
        test
    }

    fn apply(&mut self, command: Command) -> Reply<Entry> {
        let reply = self.shard.apply(Stamp { now_ms: self.now_ms }, &command);
        assert!(!matches!(reply, Reply::Refused(_)), "{command:?}: {reply:?}");
        reply
    }

    fn consumer(&self) -> Bytes {
        Bytes::from(format!("c{}", self.random.below(3)))
    }

    fn step(&mut self) {
        match self.random.below(20) {
            0..=4 => self.add(),
            5..=9 => self.read(),
            10 | 11 => self.now_ms += self.random.below(150),
            12 | 13 => self.ack(),
            14 | 15 => self.nack(),
            16 => self.upkeep(),
            17 => self.delete(),
            18 => self.delete_consumer(),
            _ if self.random.below(2) == 0 => self.shard.reload(),
            _ => self.shard.evict(),
        }
    }

    fn add(&mut self) {
        let fields = Texts::of(["f", "v"]);
        let reply = self.apply(Command::Add(Add { key: b("s"), fields, ..Add::default() }));
        let Reply::Added(id) = reply else { panic!("{reply:?}") };
        self.new.insert(id);
    }

    fn read(&mut self) {
        let count = 1 + self.random.below(5);
        let read = ReadGroup {
            group: b("g"),
            consumer: self.consumer(),
            count,
            streams: vec![(b("s"), ReadFrom::New)],
            ..ReadGroup::default()
        };
        let entries = match self.apply(Command::Delivery(DeliveryCommand::Read(read))) {
            Reply::Nil => Vec::new(),
            Reply::Streams(mut streams) => streams.remove(0).1,
            other => panic!("{other:?}"),
        };
        let now_ms = self.now_ms;
        let is_due = |one: &Expected| one.due_ms <= now_ms && one.deliveries < DELIVERIES_MAX;
        // What was deleted leaves the list once it is due.
        let gone = |id: &EntryId, one: &Expected| is_due(one) && self.deleted.contains(id);
        let found: BTreeSet<EntryId> = entries.iter().map(|entry| entry.id).collect();
        assert_eq!(found.len(), entries.len(), "an entry comes twice");
        let due = |(id, one): (&EntryId, &Expected)| is_due(one).then_some(*id);
        let due: BTreeSet<EntryId> =
            self.pending.iter().filter(|(id, one)| !gone(id, one)).filter_map(due).collect();
        let again = found.intersection(&due).count();
        // From its third delivery on, an entry may yield to a new one, or come alone because it is the last.
        let is_plain = !self.shard.state.rules().has(Behaviour::LastDeliveryAlone)
            || self.pending.iter().all(|(id, one)| {
                !is_due(one) || one.deliveries < 2 && !self.uncounted.contains(id)
            });
        let new_count = if is_plain {
            assert_eq!(again, due.len().min(count as usize), "due: {due:?}, found: {found:?}");
            count as usize - again
        } else {
            assert!(!found.is_empty() || due.is_empty(), "due: {due:?}");
            found.len() - again
        };
        self.check_order(&due, &found);
        let new: Vec<EntryId> = found.difference(&due).copied().collect();
        let expected: Vec<EntryId> = self.new.iter().copied().take(new_count).collect();
        assert_eq!(new, expected, "the oldest new entries, behind those that are due");
        self.new.retain(|id| !found.contains(id));
        let examined_all = is_plain && again < count as usize;
        let deleted = &self.deleted;
        self.pending.retain(|id, one| !(examined_all && is_due(one) && deleted.contains(id)));
        for id in found {
            let deliveries = self.pending.get(&id).map_or(0, |one| one.deliveries) + 1;
            let due_ms = now_ms
                + ACK_WAIT_MS
                + if self.is_given_up_at_once(deliveries) { 0 } else { backoff_ms(deliveries) };
            self.pending.insert(id, Expected { due_ms, deliveries });
        }
    }

    /// The longest overdue entries come first, except that last deliveries wait for a round after each.
    fn check_order(&mut self, due: &BTreeSet<EntryId>, found: &BTreeSet<EntryId>) {
        let is_last = |id: &EntryId| self.pending[id].deliveries == DELIVERIES_MAX - 1;
        let is_round = self.was_last
            && !self.new.is_empty()
            && self.shard.state.rules().has(Behaviour::RoundBetweenIsolated);
        let latest = found.intersection(due).map(|id| self.pending[id].due_ms).max();
        let passed_over = due.difference(found).filter(|id| !(is_round && is_last(id)));
        let earliest = passed_over.map(|id| self.pending[id].due_ms).min();
        assert!(latest.zip(earliest).is_none_or(|(latest, earliest)| latest <= earliest));
        if !found.is_empty() {
            self.was_last = found.intersection(due).any(is_last);
            assert!(!(is_round && self.was_last));
        }
    }

    fn is_given_up_at_once(&self, deliveries: u64) -> bool {
        deliveries >= DELIVERIES_MAX && self.shard.state.rules().has(Behaviour::GiveUpWithoutDelay)
    }

    fn any_pending(&self) -> Option<EntryId> {
        let at = self.random.below(self.pending.len().max(1) as u64) as usize;
        self.pending.keys().nth(at).copied()
    }

    fn ack(&mut self) {
        let Some(id) = self.any_pending() else { return };
        self.pending.remove(&id);
        let ack = Command::Settlement(SettlementCommand::Ack {
            key: b("s"),
            group: b("g"),
            ids: vec![id],
        });
        // It may have left the list already if it was deleted.
        let count = self.apply(ack);
        assert!(count == Reply::Count(1) || self.deleted.contains(&id), "{id}: {count:?}");
    }

    fn nack(&mut self) {
        let Some(id) = self.any_pending().filter(|id| !self.deleted.contains(id)) else { return };
        let before = self.pending[&id].deliveries;
        let (mode, deliveries, due_ms) = match self.random.below(5) {
            0 => (NackMode::Fatal, before, 0),
            1 => (NackMode::Silent, before.saturating_sub(1), self.now_ms),
            _ => (NackMode::Fail, before, self.now_ms + backoff_ms(before)),
        };
        if mode == NackMode::Silent && self.shard.state.rules().has(Behaviour::WaitingJobsYield) {
            self.uncounted.insert(id);
        }
        let ids = vec![id];
        let nack = Nack {
            key: b("s"),
            group: b("g"),
            mode,
            ids,
            deliveries: None,
            force: false,
            reason: Bytes::new(),
            delay_ms: None,
        };
        self.apply(Command::Settlement(SettlementCommand::Nack(nack)));
        if mode == NackMode::Fatal || self.is_given_up_at_once(deliveries) {
            self.pending.remove(&id);
            assert!(self.dead.insert(id));
        } else {
            self.pending.insert(id, Expected { due_ms, deliveries });
        }
    }

    fn delete(&mut self) {
        let Some(id) = self.any_pending() else { return };
        self.deleted.insert(id);
        self.apply(Command::Stream(StreamCommand::DeleteEntries {
            key: b("s"),
            ids: vec![id],
            references: None,
        }));
    }

    fn delete_consumer(&mut self) {
        let consumer = self.consumer();
        let query = Query::PendingRange {
            key: b("s"),
            group: b("g"),
            min_idle_ms: 0,
            start: EntryId::MIN,
            end: EntryId::MAX,
            count: 10_000,
            consumer: Some(consumer.clone()),
        };
        let Reply::Pending(lines) = self.shard.answer(Stamp::default(), &query) else { panic!() };
        self.apply(Command::Group(GroupCommand::DeleteConsumer {
            key: b("s"),
            group: b("g"),
            consumer,
        }));
        for line in lines {
            self.pending.get_mut(&line.id).unwrap().due_ms = self.now_ms;
        }
    }

    /// Does all that the leader would do by now, and compares the pending entries.
    fn upkeep(&mut self) {
        let stamp = Stamp { now_ms: self.now_ms };
        let mut position = UpkeepPosition::default();
        loop {
            let state = &self.shard.state;
            let commands = state.search_upkeep(&self.shard, stamp, &mut position).unwrap();
            if commands.is_empty() {
                break;
            }
            commands.into_iter().for_each(|command| drop(self.apply(command)));
        }
        let due: Vec<EntryId> = self
            .pending
            .iter()
            .filter(|(_, one)| one.due_ms <= self.now_ms)
            .filter(|(id, one)| one.deliveries >= DELIVERIES_MAX || self.deleted.contains(id))
            .map(|(id, _)| *id)
            .collect();
        for id in due {
            self.pending.remove(&id);
            assert!(self.deleted.contains(&id) || self.dead.insert(id), "{id} is given up twice");
        }
        let key = b("{s}:dead");
        let start = EntryId::MIN;
        let end = EntryId::MAX;
        let range =
            Query::Range { key, start, end, count: None, reverse: false, trimmed_up_to: None };
        let Reply::Entries(dead) = self.shard.answer(stamp, &range) else { panic!() };
        let origins: Vec<String> = dead
            .iter()
            .map(|entry| {
                String::from_utf8(entry.fields.as_ref().unwrap().iter().nth(5).unwrap().to_vec())
                    .unwrap()
            })
            .collect();
        let unique: BTreeSet<&String> = origins.iter().collect();
        assert_eq!(unique.len(), origins.len(), "an entry is given up twice");
        assert_eq!(
            unique,
            self.dead.iter().map(EntryId::to_string).collect::<Vec<_>>().iter().collect()
        );
        let Reply::PendingSummary(pending) =
            self.shard.answer(stamp, &Query::PendingSummary { key: b("s"), group: b("g") })
        else {
            panic!()
        };
        assert_eq!(pending.total, self.pending.len() as u64);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_use_of_a_group_with_a_policy_agrees_with_a_plain_list() {
    let seeds = test_size::of(60, 5_000);
    for seed in 0..seeds {
        let mut test = Test::new(seed);
        (0..400).for_each(|_| test.step());
        test.upkeep();
    }
}
