//! Random use of a group with a policy under rules V10, on every path that delivers. Each
//! delivery keeps the policy, and every entry ends as acknowledged, given up or lost.

use std::collections::{BTreeMap, BTreeSet};

use base::{Entropy, EntryId, SeededEntropy};
use streams::command::{Command, KeyCommand, Stamp, StreamCommand};
use streams::query::Query;
use streams::reply::{Claimed, Entry, GroupStatus, Reply};
use streams::{Rules, UpkeepPosition};

use super::script::command;
use super::stored::{Stored, rules_for};

const ACK_WAIT_MS: u64 = 100;
const BACKOFF_MS: u64 = 30;
const IDLE_MS: u64 = 50;
const DELIVERIES_MAX: u64 = 3;

/// What workers know of an entry.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    deliveries: u64,
    delivered_ms: u64,
    /// When it is due, if it was given back.
    due_ms: Option<u64>,
}

struct Test {
    shard: Stored,
    random: SeededEntropy,
    now_ms: u64,
    added: u64,
    acknowledged: u64,
    seen: BTreeMap<EntryId, Seen>,
}

impl Test {
    fn new(seed: u64) -> Self {
        let mut test = Self {
            shard: Stored::under(rules_for(seed, Rules::V10)),
            random: SeededEntropy::new(seed),
            now_ms: 1_000,
            added: 0,
            acknowledged: 0,
            seen: BTreeMap::new(),
        };

        test.apply("set 1 entries 4");
        let limit = format!("maxdeliver {DELIVERIES_MAX} deadletter {{s}}:dead");
        test.apply(&format!(
            "ensure s g 0 ackwait {ACK_WAIT_MS} backoff {BACKOFF_MS} {limit} noprotect"
        ));
        test.apply("xretain s keepms 600");
        test
    }

    fn apply(&mut self, line: &str) -> Reply<Entry> {
        let reply = self.shard.apply(Stamp { now_ms: self.now_ms }, &command(line));
        assert!(!matches!(reply, Reply::Refused(_)), "{line}: {reply:?}");
        reply
    }

    fn step(&mut self) {
        let who = self.random.below(2);
        let count = 1 + self.random.below(6);
        let read = format!("xreadgroup group g {who} count {count}");
        let recent = self.seen.keys().rev().nth(self.random.below(8) as usize).copied();
        let id = recent.unwrap_or_default();
        match self.random.below(24) {
            0..6 => {
                self.apply("xadd s * f v");
                self.added += 1;
            }
            6..9 => self.receive(&format!("{read} streams s >"), ACK_WAIT_MS + BACKOFF_MS),
            9 => self.receive(&format!("fetch s g {who} {count}"), ACK_WAIT_MS + BACKOFF_MS),
            10 => self.receive(&format!("{read} claim {IDLE_MS} streams s >"), IDLE_MS),
            11 => self.receive(&format!("xautoclaim s g {who} {IDLE_MS} 0 count {count}"), IDLE_MS),
            12 => self.receive(&format!("{read} streams s 0"), BACKOFF_MS),
            13..16 => self.now_ms += self.random.below(100),
            16 | 17 => self.acknowledge(id),
            18 | 19 => self.give_back(id),
            20 => {
                let references = ["keepref", "delref", "acked"][self.random.below(3) as usize];
                self.apply(&format!("xtrim s maxlen {} {references}", 3 * count));
            }
            21 => drop(self.apply(&format!("xdel s {}", id.next().unwrap()))),
            22 => self.upkeep(),
            _ => self.shard.reload(),
        }
    }

    /// Checks a reply whose entries must have been idle for `wait_ms`, unless they were given back.
    fn receive(&mut self, line: &str, wait_ms: u64) {
        let entries = entries_of(self.apply(line));
        let ids: BTreeSet<EntryId> = entries.iter().map(|entry| entry.id).collect();
        assert_eq!(ids.len(), entries.len(), "{line}: an entry comes twice");
        for entry in entries.iter().filter(|entry| entry.fields.is_some()) {
            let seen = self.seen.entry(entry.id).or_default();
            let due_ms = seen.due_ms.unwrap_or(seen.delivered_ms + wait_ms);
            assert!(due_ms <= self.now_ms, "{line}: {entry:?} comes early: {seen:?}");
            *seen =
                Seen { deliveries: seen.deliveries + 1, delivered_ms: self.now_ms, due_ms: None };
            assert!(seen.deliveries <= DELIVERIES_MAX, "{line}: {entry:?} comes too often");
            assert!(seen.deliveries < DELIVERIES_MAX || ids.len() == 1, "{line}: {entries:?}");
        }
    }

    fn acknowledge(&mut self, id: EntryId) {
        self.acknowledged += u64::from(self.apply(&format!("xack s g {id}")) == Reply::Count(1));
    }

    fn give_back(&mut self, id: EntryId) {
        if self.apply(&format!("xnack s g fail {id}")) == Reply::Count(1) {
            self.seen.get_mut(&id).unwrap().due_ms = Some(self.now_ms + BACKOFF_MS);
        }
    }

    fn upkeep(&mut self) {
        let stamp = Stamp { now_ms: self.now_ms };
        while let commands @ [_, ..] = &search(&self.shard, stamp)[..] {
            commands.iter().for_each(|command| drop(self.shard.apply(stamp, command)));
        }
    }

    fn status(&self) -> GroupStatus {
        let query = Query::GroupPage { key: "s".into(), from: "g".into(), count: 1 };
        let reply = self.shard.answer(Stamp { now_ms: self.now_ms }, &query);
        let Reply::GroupPage(mut page) = reply else { panic!("{reply:?}") };
        page.items.remove(0)
    }
}

fn search(shard: &Stored, stamp: Stamp) -> Vec<Command> {
    shard.state.search_upkeep(shard, stamp, &mut UpkeepPosition::default()).unwrap()
}

fn entries_of(reply: Reply<Entry>) -> Vec<Entry> {
    match reply {
        Reply::Nil => Vec::new(),
        Reply::Streams(mut streams) => streams.remove(0).1,
        Reply::Deliveries(mut streams) => {
            streams.remove(0).1.into_iter().map(|it| it.entry).collect()
        }
        Reply::Fetched { entries, .. } => entries.into_iter().map(|it| it.entry).collect(),
        Reply::AutoClaimed { claimed: Claimed::Entries(entries), .. } => entries,
        other => panic!("{other:?}"),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn every_delivery_keeps_the_policy_and_every_entry_is_accounted_for() {
    let seeds = test_size::of(60, 5_000);
    let mut given_up = 0;
    let mut lost = 0;
    for seed in 0..seeds {
        let mut test = Test::new(seed);
        (0..400).for_each(|_| test.step());
        // By then retention has removed every entry.
        test.now_ms += 10_000;
        test.upkeep();
        let status = test.status();
        assert_eq!(status.info.pending_count, 0, "seed {seed}");
        let ended = test.acknowledged + status.dead_letters_count + status.lost_count;
        assert_eq!(ended, test.added, "seed {seed}: {status:?}");
        given_up += status.dead_letters_count;
        lost += status.lost_count;
    }
    assert!(given_up > seeds && lost > seeds, "{given_up} given up, {lost} lost");
}

/// A shard whose streams each have an entry that is due to be given up, or to be aged out.
fn shard_with_due_streams(count: usize, lines: &[&str]) -> Stored {
    let mut shard = Stored::under(Rules::V10);
    for number in 0..count {
        for line in lines {
            let line = line.replace("KEY", &number.to_string());
            shard.apply(Stamp { now_ms: 1_000 }, &command(&line));
        }
    }
    shard
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn one_search_serves_many_streams_within_a_bound() {
    let giving_up = [
        "ensure KEY g 0 ackwait 1 maxdeliver 1 deadletter {KEY}:dead",
        "xadd KEY * f v",
        "fetch KEY g ann 1",
    ];
    for lines in [&giving_up[..], &["xadd KEY * f v", "xretain KEY keepms 1"]] {
        let shard = shard_with_due_streams(1_500, lines);
        assert_eq!(search(&shard, Stamp { now_ms: 2_000 }).len(), 1_000, "{lines:?}");
    }
}

#[test]
fn entries_that_wait_for_a_reader_do_not_delay_the_retention_of_other_streams() {
    let mut lines = vec!["ensure KEY g 0 ackwait 1"];
    lines.extend(["xadd KEY * f v"; 1_001]);
    lines.push("fetch KEY g ann 2000");
    let mut shard = shard_with_due_streams(1, &lines);
    for line in ["xadd private * f v", "xretain private keepms 1"] {
        shard.apply(Stamp { now_ms: 1_000 }, &command(line));
    }
    let found = search(&shard, Stamp { now_ms: 2_000 });
    assert!(matches!(found[..], [Command::Stream(StreamCommand::Retain { .. })]), "{found:?}");
}

#[test]
fn a_shard_with_the_lenient_rules_restores_no_group_that_older_programs_refuse() {
    let mut source = Stored { state: super::samples::rules_10::state(), ..Stored::default() };
    let [piece] = &source.export()[..] else { panic!("one key, one piece") };
    let restore = Command::Key(KeyCommand::Restore { attempt: 1, piece: piece.clone() });
    let mut shard = Stored::under(Rules::V1);
    assert!(matches!(shard.apply(Stamp::default(), &restore), Reply::Refused(_)));
    shard.state.adopt_rules(Rules::V10);
    assert_eq!(shard.apply(Stamp::default(), &restore), Reply::Count(1));
}

#[test]
fn each_delivery_acknowledgement_and_dead_letter_is_counted_once() {
    let mut state = streams::State::new();
    state.adopt_rules(Rules::V10);
    let read = "xreadgroup group g ann count 9 streams s >";
    for (now_ms, line) in [
        (1, "ensure s g 0 ackwait 100 maxdeliver 2 deadletter {s}:dead"),
        (1, "xadd s 1-1 f v"),
        (1, "xadd s 1-2 f v"),
        (1, read),
        (2, "xack s g 1-1 1-1 7-7"),
        (200, read),
        (400, "xautoclaim s g bob 0 0-0"),
    ] {
        state.apply(&streams::NoBlocks, Stamp { now_ms }, &command(line)).unwrap();
    }
    let counted = streams::Activity {
        deliveries: 3,
        redeliveries: 1,
        acknowledgements: 1,
        dead_letters: 1,
        ..Default::default()
    };
    assert_eq!(
        (state.counters().activity, state.activity_of(b"s", b"g")),
        (counted, Some(counted))
    );
}
