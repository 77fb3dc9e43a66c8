//! Ages a shard by random ordinary use, and compares its account of memory with a counting allocator. Each
//! seed has a pattern of its own, so that one kind of state can't hide the errors of another.

use std::collections::BTreeSet;

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::collection::{Change, CollectionType, End, FieldMode, Score, ScoreCondition};
use streams::command::{CollectionCommand, Command, ShardCommand, Stamp};
use streams::limits::IDEMPOTENCE_MS_MAX;
use streams::list::ListChange;
use streams::memory::MemoryKind;
use streams::reply::{Entry, Reply};
use streams::string::StringCommand;
use streams::{Rules, UpkeepPosition};

use crate::paging::bytes_of;
use crate::script::command;
use crate::stored::{Stored, rules_for};

/// The nodes that the emptied lists of a shard keep.
const FIXED_BYTES: usize = 4 << 10;

const POLICIES: [&str; 7] = [
    "ackwait 5000",
    "ackwait 5000 backoff 1000 jitter 50",
    "orderby k",
    "fairby k perkey 1",
    "ackwait 900000 rate 10000 900000 maxbacklog 1000000",
    "ackwait 100 maxdeliver 2 deadletter {s}:dead",
    "fairby k priorityby k keepoutcomes 900000",
];

const USES: [fn(&mut Test); 7] = [
    Test::append,
    Test::append_with_ids,
    Test::work,
    Test::join,
    Test::schedule,
    Test::set_string,
    Test::change_collection,
];

struct Test {
    shard: Stored,
    random: SeededEntropy,
    now_ms: u64,
    uses: Vec<fn(&mut Self)>,
    keys_count: u64,
    groups_count: u64,
    /// How many different consumers, producers, members and values of ORDERBY there are.
    names_count: u64,
    text_bytes: usize,
    policy: Option<&'static str>,
    acknowledged_percent: u64,
    unacknowledged: Vec<(String, EntryId)>,
}

fn any<T: Copy>(random: &SeededEntropy, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

impl Test {
    /// A shard after so many steps. The allocator tells what a state takes only when it is dropped, so each
    /// measurement needs a run of its own.
    fn aged(seed: u64, steps: u64) -> Self {
        let random = SeededEntropy::new(seed);
        let mut test = Self {
            shard: Stored::under(rules_for(seed / 8, Rules::V14)),
            now_ms: 1000,
            uses: USES.get(seed as usize % 8).map_or(USES.to_vec(), |only| vec![*only]),
            keys_count: any(&random, &[1, 10, 300, 5000]),
            groups_count: any(&random, &[1, 1, 3, 100]),
            names_count: any(&random, &[1, 20, 100_000]),
            text_bytes: any(&random, &[1, 1, 30, 200]),
            policy: POLICIES.get(random.below(8) as usize).copied(),
            acknowledged_percent: any(&random, &[0, 50, 85, 100]),
            unacknowledged: Vec::new(),
            random,
        };
        (0..steps).for_each(|_| test.step());
        test
    }

    fn step(&mut self) {
        self.now_ms += self.random.below(20);
        match self.random.below(1000) {
            0..6 => self.shard.evict(),
            6 => self.shard.evict_streams(),
            7 => self.shard.reload(),
            8..14 => self.upkeep(),
            14..24 => self.acknowledge(),
            24..60 if self.keys_count > 1 => self.churn(),
            _ => any(&self.random, &self.uses)(self),
        }
    }

    fn apply(&mut self, command: &Command) -> Reply<Entry> {
        self.shard.apply(Stamp { now_ms: self.now_ms }, command)
    }

    fn run(&mut self, line: String) -> Reply<Entry> {
        self.apply(&command(&line))
    }

    fn key(&self) -> String {
        format!("{{s}}:{}", self.random.below(self.keys_count))
    }

    fn name(&self) -> String {
        format!("{}{}", "n".repeat(self.text_bytes), self.random.below(self.names_count))
    }

    fn append_to(&mut self, key: &str) {
        for _ in 0..=self.random.below(20) {
            self.run(format!("xadd {key} * k {}", self.name()));
        }
    }

    fn append(&mut self) {
        self.append_to(&self.key());
    }

    fn append_with_ids(&mut self) {
        let key = self.key();
        for _ in 0..=self.random.below(30) {
            self.run(format!("xadd {key} idmp {} {} * f v", self.name(), self.random.next_u64()));
        }
    }

    /// Creates a group unless it exists, and returns its name.
    fn group_of(&mut self, key: &str) -> String {
        let group = format!("g{}", self.random.below(self.groups_count));
        self.run(match self.policy {
            Some(policy) => format!("ensure {key} {group} 0 {policy}"),
            None => format!("xgroup create {key} {group} 0 mkstream"),
        });
        group
    }

    fn work(&mut self) {
        let key = self.key();
        let group = self.group_of(&key);
        self.append_to(&key);
        let read = format!("xreadgroup group {group} {} count 20 streams {key} >", self.name());
        if let Reply::Streams(streams) = self.run(read) {
            self.unacknowledged
                .extend(streams[0].1.iter().map(|it| (format!("{key} {group}"), it.id)));
        }
    }

    /// Settles a share of the deliveries, in any order, and gives some of the others back.
    fn acknowledge(&mut self) {
        while !self.unacknowledged.is_empty() {
            let at = self.random.below(self.unacknowledged.len() as u64) as usize;
            let (group, id) = self.unacknowledged.swap_remove(at);
            if self.random.below(100) < self.acknowledged_percent {
                self.run(format!("xack {group} {id}"));
            } else if self.random.below(10) == 0 {
                self.run(format!("xnack {group} fail {id} reason {}", self.name()));
            }
        }
    }

    fn join(&mut self) {
        let key = self.key();
        let group = self.group_of(&key);
        for verb in ["createconsumer", "createconsumer", "createconsumer", "delconsumer"] {
            self.run(format!("xgroup {verb} {key} {group} {}", self.name()));
        }
    }

    fn schedule(&mut self) {
        let key = self.key();
        for _ in 0..5 {
            let delay_ms = self.random.below(100_000);
            self.run(format!(
                "xschedule {key} in {delay_ms} name {} f {}",
                self.name(),
                self.name()
            ));
        }
    }

    fn set_string(&mut self) {
        self.apply(&Command::String(StringCommand::Append {
            key: self.key().into(),
            suffix: self.name().into(),
        }));
    }

    fn change_collection(&mut self) {
        let names = Vec::from_iter((0..=self.random.below(6)).map(|_| Bytes::from(self.name())));
        let change = match self.random.below(6) {
            0 => Change::SetFields {
                fields: names.into_iter().map(|it| (it.clone(), it)).collect(),
                mode: FieldMode::Counted,
            },
            1 => Change::AddMembers { members: names },
            2 => Change::SetScores {
                members: names
                    .into_iter()
                    .map(|it| (it, Score::new(self.now_ms as f64).unwrap()))
                    .collect(),
                condition: ScoreCondition::ALWAYS,
                counts_changed: false,
            },
            3 => Change::List(ListChange::Push {
                end: End::Highest,
                items: names,
                creates_list: true,
            }),
            _ => Change::Remove {
                of_type: any(
                    &self.random,
                    &[CollectionType::Hash, CollectionType::Set, CollectionType::SortedSet],
                ),
                names,
            },
        };
        self.apply(&Command::Collection(CollectionCommand::Change {
            key: self.key().into(),
            change,
        }));
    }

    fn churn(&mut self) {
        let key = self.key();
        self.run(match self.random.below(6) {
            0 => format!("del {key}"),
            1 => format!("pexpire {key} 3000"),
            2 => format!("xtrim {key} maxlen 5"),
            3 => format!("xgroup destroy {key} g0"),
            4 => format!("rename {key} {}", self.key()),
            _ => format!("copy {key} {}", self.key()),
        });
    }

    fn upkeep(&mut self) {
        let stamp = Stamp { now_ms: self.now_ms };
        let state = &self.shard.state;
        let mut commands =
            state.search_upkeep(&self.shard, stamp, &mut UpkeepPosition::default()).unwrap();
        commands.extend(state.search_scheduled(stamp));
        commands.push(Command::Shard(ShardCommand::ExpireDue));
        commands.iter().for_each(|command| drop(self.apply(command)));
        self.shard.expire_ids(stamp);
    }

    /// Lets all request ids expire, and then deletes each key or lets it expire.
    fn empty(&mut self) {
        self.shard.state.adopt_rules(Rules::NEWEST);
        self.now_ms += 2 * IDEMPOTENCE_MS_MAX;
        self.upkeep();
        self.shard.evict();
        assert_eq!(self.shard.state.footprint()[MemoryKind::RequestIds], 0);
        for key in 0..self.keys_count {
            self.run(if key % 2 == 0 {
                format!("del {{s}}:{key}")
            } else {
                format!("pexpire {{s}}:{key} 1")
            });
        }
        self.run("del {s}:dead".to_owned());
        self.now_ms += 2;
        while self.apply(&Command::Shard(ShardCommand::ExpireDue)) != Reply::Count(0) {}
        self.shard.evict();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_account_is_within_half_of_what_is_allocated_and_both_return_to_the_start() {
    let mut main_kinds = BTreeSet::new();
    for seed in 0..test_size::of(48, 2000) {
        let steps = 300 + seed * 37 % test_size::of(500, 2000);
        let mut test = Test::aged(seed, steps);
        if seed % 3 > 0 {
            // Without the buffers, which may outweigh the rest.
            test.shard.evict();
        }
        let footprint = test.shard.state.footprint();
        let counted = footprint.total();
        let allocated = bytes_of(test.shard.state) as usize;
        println!("seed {seed}: counted {counted}, allocated {allocated}, {footprint:?}");
        assert!(counted <= allocated * 3 / 2 && allocated <= counted * 3 / 2 + FIXED_BYTES);
        main_kinds.insert(footprint.main_kind().name());

        let mut test = Test::aged(seed, steps);
        test.empty();
        assert_eq!(test.shard.state.footprint().total(), 0);
        assert_eq!(test.shard.state.largest_keys().count(), 0);
        let left = bytes_of(test.shard.state) as usize;
        assert!(left <= FIXED_BYTES, "{left}");
    }
    assert!(main_kinds.len() >= 8, "{main_kinds:?}");
}
