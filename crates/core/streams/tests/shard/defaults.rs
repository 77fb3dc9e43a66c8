//! Defaults by key prefix: random use beside a plain record of appends, splits and restores, and what
//! streams under defaults cost. `tests/scripts/defaults_*.txt` have the single rules.

use std::collections::BTreeMap;

use base::{Entropy, SeededEntropy, SlotId};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, ShardCommand, Stamp, StreamCommand};
use streams::defaults::PrefixDefaults;
use streams::event::Event;
use streams::query::Query;
use streams::reply::Reply;
use streams::split::SplitStep;
use streams::{NoBlocks, Rules, State};

use super::replicas::Replicas;
use super::script::command;
use super::stored::Stored;

const START_MS: u64 = 1_800_000_000_000;

/// Longer than the leader waits before it repeats a proposal.
const RETRY_MS: u64 = 1001;

fn at(ms: u64) -> Stamp {
    Stamp { now_ms: START_MS + ms }
}

fn shard_after(lines: &[&str]) -> Stored {
    shard_under(Rules::NEWEST, lines)
}

fn shard_under(rules: Rules, lines: &[&str]) -> Stored {
    let mut shard = Stored::under(rules);
    for line in lines {
        let reply = shard.apply(at(0), &command(line));
        assert!(!matches!(reply, Reply::Refused(_)), "{line}: {reply:?}");
    }
    shard
}

/// Searches and applies as a leader does, until nothing is due. Returns how many keys it examined.
fn settle(shard: &mut Stored, stamp: Stamp) -> usize {
    let mut examined_count = 0;
    loop {
        let due = shard.search_defaults(stamp);
        examined_count += due.examined_count;
        if due.commands.is_empty() && !due.has_more {
            return examined_count;
        }
        for command in &due.commands {
            shard.apply(stamp, command);
        }
    }
}

/// The state for golden bytes.
pub(crate) fn sample() -> State {
    let defaults = "defaults 3 chat: keepms 7 keeplen 9 idle 500 chat:vip";
    shard_under(Rules::V11, &[defaults, "xadd chat:1 5-1 f v", "xadd chat:2 * f v"]).state
}

/// The state for the golden bytes of a group that knows its last dead letter.
pub(crate) fn with_dead_letter() -> State {
    let mut shard = shard_under(
        Rules::V11,
        &[
            "xadd s 1-1 f v",
            "xgroup create s g 0",
            "xgroup setpolicy s g maxdeliver 1 deadletter {s}:dead",
            "xreadgroup group g ann streams s >",
        ],
    );
    shard.state.adopt_rules(Rules::V13);
    shard.apply(at(0), &command("xnack s g fatal 1-1"));
    shard.state
}

const KEYS: [&str; 5] = ["a1", "a2", "ab1", "abc1", "b1"];
const PREFIXES: [&str; 3] = ["a", "ab", "abc"];

struct RandomUse {
    random: SeededEntropy,
    now_ms: u64,
    /// Evicts and reloads at random.
    leader: Stored,
    followers: Replicas,
    revision: u64,
    prefixes: Vec<PrefixDefaults>,
    /// When each key last got an entry or a stream, or began to have IDLE-MS.
    active_ms: BTreeMap<Bytes, u64>,
    deleted_count: usize,
    trimmed_count: usize,
}

impl RandomUse {
    fn new(seed: u64) -> Self {
        let mut test = Self {
            random: SeededEntropy::new(seed),
            now_ms: 0,
            leader: shard_after(&[]),
            followers: Replicas::default(),
            revision: 0,
            prefixes: Vec::new(),
            active_ms: BTreeMap::new(),
            deleted_count: 0,
            trimmed_count: 0,
        };

        test.apply(&command("set 1 entries 2"));
        test
    }

    fn key(&self) -> &'static str {
        KEYS[self.random.below(KEYS.len() as u64) as usize]
    }

    fn idle_ms(&self, key: &[u8]) -> Option<u64> {
        self.prefixes.iter().rfind(|it| key.starts_with(&it.prefix))?.idle_ms
    }

    fn change_defaults(&mut self) {
        self.revision += 1;
        let mut line = format!("defaults {}", self.revision);
        for prefix in PREFIXES.iter().filter(|_| self.random.below(3) > 0) {
            line += &format!(" {prefix}");
            for (option, most) in
                [("keepms", 3000), ("keepbytes", 99), ("keeplen", 4), ("idle", 6000)]
            {
                if self.random.below(2) == 0 {
                    line += &format!(" {option} {}", 1 + self.random.below(most));
                }
            }
        }
        let set = command(&line);
        let Command::Shard(ShardCommand::SetDefaults(defaults)) = &set else { unreachable!() };
        for key in KEYS {
            if self.idle_ms(key.as_bytes()).is_none() {
                self.active_ms.insert(key.into(), self.now_ms);
            }
        }
        self.prefixes.clone_from(&defaults.prefixes);
        self.apply(&set);
    }

    fn client_line(&self) -> String {
        let key = self.key();
        let time_ms = at(self.now_ms).now_ms;
        match self.random.below(20) {
            0..8 => format!("xadd {key} * f v"),
            8 | 9 => format!("xadd {key} {}-1 f v", self.now_ms + 1),
            10 => format!("xadd {key} {}-1 f v", time_ms - 2000 + self.random.below(4000)),
            11 => format!("xgroup create {key} g 0 mkstream"),
            12 => format!("xreadgroup group g c count 1 streams {key} >"),
            13 => format!("xgroup destroy {key} g"),
            14 => format!("xgroup setpolicy {key} g protect"),
            15 => format!("rename {key} {}", self.key()),
            16 => format!("copy {key} {}", self.key()),
            17 => format!("xtrim {key} maxlen 0"),
            18 => format!("xretain {key} keeplen {}", self.random.below(2) * 50),
            _ => format!("removeidle {key}"),
        }
    }

    fn apply(&mut self, command: &Command) {
        let stamp = at(self.now_ms);
        self.followers.apply(stamp, command).unwrap();
        for event in self.leader.apply_with_events(stamp, command).1 {
            match event {
                Event::Added { key, .. } | Event::RenamedTo { key } | Event::Copied { key } => {
                    self.active_ms.insert(key, self.now_ms);
                }
                Event::Expired { key } => {
                    let idle_ms = self.idle_ms(&key).expect("only IDLE-MS deletes streams");
                    assert!(self.active_ms[&key] + idle_ms <= self.now_ms, "{key:?} went early");
                    self.deleted_count += 1;
                }
                Event::Trimmed { .. }
                    if matches!(command, Command::Stream(StreamCommand::Retain { .. })) =>
                {
                    self.trimmed_count += 1;
                }
                _ => {}
            }
        }
        assert_eq!(self.leader.state.hash(), self.followers.saved().state.hash());
    }

    /// The leader's index must miss nothing that a search of all streams in memory finds.
    fn settle(&mut self) {
        self.now_ms += RETRY_MS;
        loop {
            let due = self.leader.search_defaults(at(self.now_ms));
            if due.commands.is_empty() && !due.has_more {
                break;
            }
            due.commands.iter().for_each(|command| self.apply(command));
        }
        let mut fresh = self.leader.clone();
        fresh.reload();
        assert_eq!(fresh.search_defaults(at(self.now_ms)).commands, []);
    }

    fn step(&mut self) {
        self.now_ms += self.random.below(200);
        match self.random.below(40) {
            0 => self.change_defaults(),
            1 => self.leader.reload(),
            2..10 => self.leader.evict_streams(),
            // These proposals get lost, or come after a client's command.
            10 => drop(self.leader.search_defaults(at(self.now_ms))),
            11 => {
                let due = self.leader.search_defaults(at(self.now_ms));
                self.apply(&command(&self.client_line()));
                due.commands.iter().for_each(|command| self.apply(command));
            }
            12..16 => self.settle(),
            _ => self.apply(&command(&self.client_line())),
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn no_stream_goes_early_none_is_forgotten_and_replicas_agree() {
    let mut deleted_count = 0;
    let mut trimmed_count = 0;
    for seed in 0..test_size::of(20, 2000) {
        println!("seed {seed}");
        let mut test = RandomUse::new(seed);
        (0..300).for_each(|_| test.step());
        deleted_count += test.deleted_count;
        trimmed_count += test.trimmed_count;
    }
    assert!(deleted_count > 50 && trimmed_count > 50, "{deleted_count}, {trimmed_count}");
}

#[test]
fn both_sides_of_a_split_keep_the_defaults_and_the_idle_times() {
    // The slot of `b` is below the cut, that of `a` above it.
    let mut old = shard_after(&["defaults 1 { idle 100"]);
    for line in ["xadd {a} 1-1 f v", "xadd {b} 1-1 f v"] {
        old.apply(at(50), &command(line));
    }
    let begin = SplitStep::Begin { first: SlotId(0), cut: SlotId(8192), last: SlotId(16_383) };
    for step in [begin, SplitStep::Cut] {
        old.apply(at(60), &Command::Shard(ShardCommand::Split { number: 1, step }));
    }
    old.apply(at(60), &command("defaults 2 { idle 200"));
    old.evict_streams();
    let forked = old.state.fork().unwrap();
    old.reload();
    assert_eq!(old.state.fork().unwrap().hash(), forked.hash());
    let new = Stored { state: forked, parts: old.parts.clone(), cost_bytes: 0 };
    for (mut shard, due_ms) in [(new, 150), (old, 250)] {
        settle(&mut shard, at(due_ms - 1));
        assert_eq!(shard.state.keys_count(), 1);
        settle(&mut shard, at(due_ms));
        assert_eq!((shard.state.keys_count(), shard.state.counters().idle_deleted_count), (0, 1));
    }
}

#[test]
fn the_idle_time_of_a_restored_stream_begins_with_its_restore() {
    let defaults = "defaults 1 chat: idle 100";
    let pieces = shard_after(&[defaults, "xadd chat:1 * f v", "xadd chat:2 1-1 f v"]).export();
    let mut shard = shard_after(&[defaults]);
    for piece in pieces {
        shard.apply(at(5000), &Command::Key(KeyCommand::Restore { attempt: 1, piece }));
    }
    shard.reload();
    settle(&mut shard, at(5099));
    assert_eq!(shard.state.keys_count(), 2);
    settle(&mut shard, at(5100));
    assert_eq!(shard.state.keys_count(), 0);
}

#[test]
fn lists_show_the_retention_in_effect() {
    let mut shard = shard_after(&[
        "defaults 1 a keeplen 5",
        "xadd a1 * f v",
        "xadd a2 * f v",
        "xretain a2 keepms 9",
        "xadd b * f v",
    ]);
    shard.evict_streams();
    let list = Query::StreamPage { prefix: Bytes::new(), from: Bytes::new(), count: 9 };
    let Reply::StreamPage(page) = shard.answer(at(0), &list) else { panic!() };
    let limits = page.items.iter().map(|it| (it.retention.entries, it.retention.age_ms));
    assert_eq!(Vec::from_iter(limits), [(Some(5), None), (None, Some(9)), (None, None)]);
}

#[test]
fn an_append_with_an_automatic_id_saves_no_part_for_its_time() {
    let mut with = shard_after(&["defaults 1 a idle 5", "xadd a * f v", "incr a-string"]);
    let mut without = shard_after(&["xadd a * f v", "incr a-string"]);
    assert_eq!(with.state.checkpoint().put, without.state.checkpoint().put);
}

/// Evicted streams of two blocks, which are over KEEP-LEN by less than a block. Stream number `n` has
/// its entries from `n` ms, and the defaults are from the start.
fn many_streams(count: u64) -> Stored {
    let mut shard =
        shard_after(&["set 1 entries 2", "defaults 1 chat: keepms 900000 keeplen 2 idle 100000"]);
    for number in 0..3 * count {
        shard.apply(at(number / 3), &command(&format!("xadd chat:{} * f v", number / 3)));
    }
    shard.evict_streams();
    shard
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn streams_under_defaults_stay_evicted_and_cost_nothing_until_they_change_or_fall_due() {
    for count in [500, 5000] {
        let mut shard = many_streams(count);
        let before = fuzz::allocated_bytes();
        // A new leader examines each stream once, from its stub, in bounded steps.
        let mut examined_count = 0;
        loop {
            let due = shard.state.search_defaults(&NoBlocks, at(count));
            assert!(due.commands.is_empty() && due.examined_count <= 512, "{due:?}");
            examined_count += due.examined_count as u64;
            if !due.has_more {
                break;
            }
        }
        let index_bytes = (fuzz::allocated_bytes() - before) as u64;
        assert_eq!((examined_count, shard.state.evicted_count()), (count, count));
        assert!(index_bytes < 8192 + 6 * count, "{index_bytes} bytes for {count} streams");

        assert_eq!(settle(&mut shard, at(99_999)), 0);
        shard.apply(at(99_999), &command("xadd chat:77 * f v"));
        assert_eq!(settle(&mut shard, at(99_999)), 2, "for its append, and after its trim");
        assert_eq!(settle(&mut shard, at(100_000)), 16, "the idle stream and its neighbours");
        assert_eq!((shard.state.keys_count(), shard.state.evicted_count()), (count - 1, count - 2));

        let all_idle = at(190_000);
        assert!(shard.search_defaults(all_idle).commands.len() <= 100);
        settle(&mut shard, at(190_000 + RETRY_MS));
        assert_eq!(shard.state.keys_count(), 1);
    }
}

#[test]
fn changing_the_defaults_changes_no_stream() {
    let mut shard = many_streams(50);
    let changed = shard.state.apply(&NoBlocks, at(50), &command("defaults 2 c keeplen 1 idle 1"));
    assert_eq!(changed.unwrap().reply, Reply::Ok);
    assert_eq!((shard.state.evicted_count(), shard.state.checkpoint().put.len()), (50, 0));
}

#[test]
fn a_stream_that_is_kept_for_its_dead_letters_is_not_examined_again_and_again() {
    let mut shard = shard_after(&[
        "defaults 1 {a}:dead idle 10",
        "xadd {a} 1-1 f v",
        "xgroup create {a} g 0",
        "xgroup setpolicy {a} g maxdeliver 1 deadletter {a}:dead",
        "xreadgroup group g c streams {a} >",
        "xnack {a} g fatal 1-1",
    ]);
    settle(&mut shard, at(10));
    shard.evict_streams();
    assert_eq!((shard.state.keys_count(), settle(&mut shard, at(1_000_000))), (2, 0));
}
