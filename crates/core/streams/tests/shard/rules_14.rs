//! Random use of a group with a policy, on two replicas of which one is reloaded. The simulation judges
//! whether jobs are treated justly. This test shows what that relies on: the replicas agree, a waiting
//! reader neither misses an entry nor is woken without end, and nothing is stranded.

use base::{Entropy, SeededEntropy};
use streams::clock::Outage;
use streams::command::{Command, DeliveryCommand, ReadGroup, Stamp};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Undelivered, UpkeepPosition};

use crate::script::{self, command};
use crate::stored::Stored;

/// A read that finds nothing must not be worth repeating more often than this.
const EMPTY_READS_MAX: usize = 200;

struct Test {
    replicas: [Stored; 2],
    random: SeededEntropy,
    now_ms: u64,
    /// The ids of three calls; 0 before the first delivery.
    calls: [u64; 3],
    /// The ids of the delivered entries, with the numbers of their tokens or 0.
    delivered: Vec<(String, u64)>,
}

impl Test {
    fn new(seed: u64) -> Self {
        let replicas = [(); 2].map(|()| Stored::default());
        let random = SeededEntropy::new(seed);
        let mut test = Self { replicas, random, now_ms: 1, calls: [0; 3], delivered: Vec::new() };
        test.run("ensure s g 0");
        test.set_policy();
        test
    }

    fn pick<'a>(&self, choices: &[&'a str]) -> &'a str {
        choices[self.random.below(choices.len() as u64) as usize]
    }

    fn run(&mut self, line: &str) -> Reply<Entry> {
        self.apply(&command(line))
    }

    fn apply(&mut self, command: &Command) -> Reply<Entry> {
        let stamp = Stamp { now_ms: self.now_ms };
        let [reply, other] = self.replicas.each_mut().map(|it| it.apply(stamp, command));
        assert_eq!(reply, other, "{command:?}");
        reply
    }

    fn set_policy(&mut self) {
        let options = [
            self.pick(&["", "ackwait 20", "ackwait 100"]),
            self.pick(&["", "backoff 0,30"]),
            self.pick(&[
                "",
                "deadletter {s}d",
                "maxdeliver 2 deadletter {s}d",
                "maxdeliver 5 deadletter {s}d",
            ]),
        ];
        let controls = self.pick(&["", "maxpending 1", "maxpending 4 jitter 50"]);
        let (order, fair) = match self.pick(&["", "orderby k", "fairby k", "fairby k perkey 2"]) {
            order @ "orderby k" => (order, ""),
            fair => ("", fair),
        };
        let quotas = self.pick(&["", "", "rate 3 20", "maxbacklog 30"]);
        let options = options.join(" ");
        self.run(&format!("xgroup setpolicy s g {options} {order} {controls} {fair} {quotas}"));
    }

    fn step(&mut self) {
        self.now_ms += self.random.below(4);
        let at = self.random.below(self.delivered.len().clamp(1, 12) as u64) as usize;
        let (id, token) = self.delivered.iter().rev().nth(at).cloned().unwrap_or(("1-0".into(), 0));
        let line = match self.random.below(100) {
            0..20 => format!("xadd s * k {}", self.pick(&["a", "a", "b", "c"])),
            20..50 => return self.read(),
            50..72 => {
                let action = self.pick(&[
                    "ack",
                    "ack",
                    "retry",
                    "retry",
                    "release",
                    "release after 20",
                    "extend",
                    "dead x",
                ]);
                format!("settle s g {id} {token} {action}")
            }
            72..76 => format!("xack s g {id}"),
            76..80 => format!("xnack s g {} {id}", self.pick(&["fail", "fail", "silent", "fatal"])),
            80..82 => format!("xdel s {id}"),
            82 => "xtrim s maxlen 10".to_owned(),
            83..85 => "redrive {s}d - +".to_owned(),
            85 => format!("xclaim s g eve 0 {id}"),
            86 => "xautoclaim s g eve 10 - count 3".to_owned(),
            87 => self
                .pick(&["xgroup delconsumer s g ann", "xreadgroup group g ann streams s 0"])
                .to_owned(),
            88 if self.random.below(4) == 0 => format!("xgroup setid s g {id}"),
            88..91 => return self.set_policy(),
            91 => return self.outage(),
            92..96 => return self.upkeep(),
            _ => return self.compare_reloaded(),
        };
        self.run(&line);
    }

    fn outage(&mut self) {
        let outage = Outage { from_ms: self.now_ms, until_ms: self.now_ms + Outage::MS_MIN };
        self.now_ms = outage.until_ms;
        self.replicas.iter_mut().for_each(|it| it.state.note_outage(outage));
    }

    fn upkeep(&mut self) {
        let shard = &self.replicas[0];
        let stamp = Stamp { now_ms: self.now_ms };
        let due = shard.state.search_upkeep(shard, stamp, &mut UpkeepPosition::default());
        due.unwrap().iter().for_each(|command| drop(self.apply(command)));
    }

    fn compare_reloaded(&mut self) {
        self.replicas[1].reload();
        assert_eq!(self.replicas[0].state.hash(), self.replicas[1].state.hash());
    }

    /// Reads as a blocked reader does: again and again, until it gets something or must wait.
    fn read(&mut self) {
        let call = self.random.below(6) as usize;
        let count = self.pick(&["1", "3", "10"]);
        let command = command(&match self.calls.get(call) {
            Some(id) => format!("fetch s g ann {count} call {id}"),
            None => {
                let options = self.pick(&["", "", "", "claim 10", "noack", "deferslast"]);
                format!("xreadgroup group g bob count {count} {options} streams s >")
            }
        });
        let read = match &command {
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => fetch.as_read(),
            Command::Delivery(DeliveryCommand::Read(read)) => read.clone(),
            other => panic!("{other:?}"),
        };
        // Sets the shard's clock, and creates the consumer.
        self.run(&format!("xgroup createconsumer s g {}", read.consumer.escape_ascii()));
        for _ in 0..EMPTY_READS_MAX {
            let is_ready = self.replicas[0].state.is_ready(&Query::WouldDeliver(read.clone()));
            let is_woken = self.would_wake(&read);
            let reply = self.apply(&command);
            if reply != Reply::Nil {
                assert!(is_ready && is_woken, "a reader would miss {}", script::shown(&reply));
                return self.receive(call, reply);
            }
            if !is_ready {
                return;
            }
        }
        panic!("the reader would be woken without end: {command:?}");
    }

    fn would_wake(&self, read: &ReadGroup) -> bool {
        let found = self.replicas[0].state.undelivered(b"s", b"g", self.now_ms, 10);
        read.claim_idle_ms.is_some() || !matches!(found, Undelivered::Entries(it) if it.is_empty())
    }

    fn receive(&mut self, call: usize, reply: Reply<Entry>) {
        match reply {
            Reply::Fetched { entries, .. } => {
                if self.calls[call] == 0 {
                    self.calls[call] = entries[0].number;
                }
                self.delivered
                    .extend(entries.iter().map(|it| (it.entry.id.to_string(), it.number)));
            }
            Reply::Streams(streams) => {
                self.delivered.extend(streams[0].1.iter().map(|it| (it.id.to_string(), 0)));
            }
            _ => {}
        }
    }

    /// Acknowledges what is held for good, and then works until the group is done.
    fn finish(&mut self) {
        for _ in 0..1000 {
            self.now_ms += 1000;
            self.upkeep();
            self.run("xautoclaim s g eve 0 - count 100");
            self.run("xreadgroup group g eve streams s >");
            let query = Query::PendingPage {
                key: "s".into(),
                group: "g".into(),
                from: base::EntryId::MIN,
                count: 1000,
            };
            let shard = &self.replicas[0];
            let Reply::PendingPage(pending) = shard.answer(Stamp { now_ms: self.now_ms }, &query)
            else {
                panic!()
            };
            let query = Query::OldestUnacknowledged { key: "s".into(), group: "g".into() };
            if shard.answer(Stamp { now_ms: self.now_ms }, &query) == Reply::Ids(Vec::new()) {
                return;
            }
            for entry in pending.iter().filter(|it| it.consumer == "eve" && it.idle_ms.is_some()) {
                self.run(&format!("xack s g {}", entry.id));
            }
        }
        panic!("entries are stranded");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn replicas_agree_readers_are_woken_when_it_helps_and_nothing_is_stranded() {
    for seed in 0..test_size::of(30, 3000) {
        println!("seed {seed}");
        let mut test = Test::new(seed);
        (0..600).for_each(|_| test.step());
        test.finish();
        test.compare_reloaded();
    }
}

/// If each append visited each group, this would take many minutes.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_append_does_not_visit_the_groups_with_a_bound_until_one_is_full() {
    const GROUPS: u64 = 10_000;
    const BOUND: u64 = 50_000;
    let mut shard = Stored::default();
    let mut run = |command: &Command| {
        shard.state.apply(&streams::NoBlocks, Stamp { now_ms: 1 }, command).unwrap().reply
    };
    for number in 0..GROUPS {
        let bound = BOUND + number.abs_diff(77);
        run(&command(&format!("ensure s g{number} 0 maxbacklog {bound}")));
    }
    let add = command("xadd s * f v");
    assert!((0..BOUND).all(|_| matches!(run(&add), Reply::Added(_))));
    let full = streams::error::Refusal::BacklogFull { key: "s".into(), group: "g77".into() };
    assert_eq!(run(&add), Reply::Refused(full));
}
