//! Random lives of jobs that save values, expire and are replaced, beside a plain model. The model doesn't say when a job
//! ends by itself. It says which jobs may end so, and which a read must no longer deliver.

use std::collections::BTreeMap;

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, Stamp};
use streams::delivery::Settled;
use streams::jobs::{End, JobState};
use streams::query::Query;
use streams::reply::{Entry, Reply};

use crate::script::command;
use crate::stored::Stored;

/// The first id, which is a plausible time.
const BEGIN_MS: u64 = 1_800_000_000_000;
const START_WITHIN_MS: u64 = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    None,
    Deadline,
    NewestWins,
}

#[derive(Clone, Debug, Default)]
struct Job {
    key: Option<u64>,
    state: &'static str,
    has_begun: bool,
    saved: Option<Bytes>,
    /// The numbers of the tokens of all its deliveries.
    tokens: Vec<u64>,
    /// The id of its dead letter, which has its saved value.
    letter: Option<(u64, Option<Bytes>)>,
}

struct Test {
    shard: Stored,
    random: SeededEntropy,
    /// Each step has a time of its own, which is also the id of an entry that it adds.
    now_ms: u64,
    ending: Ending,
    jobs: BTreeMap<u64, Job>,
    ended_by_themselves: usize,
}

impl Test {
    fn new(seed: u64) -> Self {
        let mut test = Self {
            shard: Stored::default(),
            random: SeededEntropy::new(seed),
            now_ms: BEGIN_MS,
            ending: Ending::None,
            jobs: BTreeMap::new(),
            ended_by_themselves: 0,
        };
        test.run("set 1 entries 3");
        test.run("ensure s g 0");
        test.set_policy();
        test
    }

    fn stamp(&self) -> Stamp {
        Stamp { now_ms: self.now_ms }
    }

    fn run(&mut self, line: &str) -> Reply<Entry> {
        let reply = self.shard.apply(self.stamp(), &command(line));
        assert!(!matches!(reply, Reply::Refused(_)), "{line}: {reply:?}");
        reply
    }

    fn any(&self, is_wanted: impl Fn(&Job) -> bool) -> Option<u64> {
        let ids =
            Vec::from_iter(self.jobs.iter().filter(|(_, job)| is_wanted(job)).map(|(id, _)| *id));
        ids.get(self.random.below(ids.len().max(1) as u64) as usize).copied()
    }

    fn job(&mut self, id: u64) -> &mut Job {
        self.jobs.get_mut(&id).unwrap()
    }

    fn step(&mut self) {
        self.now_ms += 1;
        match self.random.below(100) {
            0..30 => self.add(),
            30..45 => self.fetch(),
            45..60 => self.save(),
            60..80 => self.settle(),
            80..84 => self.redrive(),
            84..87 => self.cancel(),
            87..89 => self.set_policy(),
            89..94 => self.upkeep(),
            94..97 => self.shard.evict(),
            97..99 => self.shard.reload(),
            _ => self.restore(),
        }
        self.compare();
    }

    fn set_policy(&mut self) {
        let (ending, options) = [
            (Ending::None, "orderby k keepoutcomes 99999"),
            (Ending::NewestWins, "orderby k keepoutcomes 99999 newestwins"),
            (Ending::NewestWins, "orderby k maxpending 2 keepoutcomes 99999 newestwins"),
            (Ending::Deadline, "keepoutcomes 99999"),
            (Ending::Deadline, "orderby k keepoutcomes 99999"),
            (Ending::Deadline, "maxpending 2 fairby k keepoutcomes 99999"),
        ][self.random.below(6) as usize];
        let deadline = if ending == Ending::Deadline {
            format!("startwithin {START_WITHIN_MS}")
        } else {
            String::new()
        };
        self.run(&format!(
            "xgroup setpolicy s g backoff 0 deadletter {{s}}:dead {options} {deadline}"
        ));
        self.ending = ending;
    }

    fn add(&mut self) {
        let key = self.random.below(4).checked_sub(1);
        let fields = key.map_or("other v".to_owned(), |key| format!("k {key}"));
        self.run(&format!("xadd s {} {fields}", self.now_ms));
        self.jobs.insert(self.now_ms, Job { key, state: "waiting", ..Job::default() });
    }

    fn is_late(&self, id: u64) -> bool {
        self.ending == Ending::Deadline
            && !self.jobs[&id].has_begun
            && id + START_WITHIN_MS < self.now_ms
    }

    /// The waiting jobs that may replace this one.
    fn successors(&self, id: u64) -> Vec<u64> {
        let job = &self.jobs[&id];
        let may_be_replaced =
            self.ending == Ending::NewestWins && job.key.is_some() && !job.has_begun;
        let later = self
            .jobs
            .range(id + 1..)
            .filter(|(_, it)| may_be_replaced && it.key == job.key && it.state == "waiting");
        later.map(|(id, _)| *id).collect()
    }

    fn fetch(&mut self) {
        let count = 1 + self.random.below(3);
        let Reply::Fetched { entries, .. } = self.run(&format!("fetch s g ann {count}")) else {
            return;
        };
        for fetched in &entries {
            let id = fetched.entry.id.ms;
            assert!(!self.is_late(id), "the late job {id} is delivered");
            let newer = self.successors(id).into_iter().find(|it| !self.jobs[it].has_begun);
            assert_eq!(newer, None, "the outdated job {id} is delivered");
            assert_eq!(fetched.saved, self.jobs[&id].saved, "job {id}");
        }
        // The jobs that this read has replaced are judged while their successors still count as waiting.
        self.note_self_ended();
        for fetched in entries {
            let job = self.job(fetched.entry.id.ms);
            assert!(matches!(job.state, "waiting" | "retrying"), "{job:?}");
            job.state = "running";
            job.has_begun = true;
            job.tokens.push(fetched.number);
        }
    }

    /// Saves with the token of any delivery, also of one that has ended.
    fn save(&mut self) {
        let wants_running = self.random.below(4) > 0;
        let Some(id) =
            self.any(|it| !it.tokens.is_empty() && (it.state == "running" || !wants_running))
        else {
            return;
        };
        let job = self.jobs[&id].clone();
        let token =
            *job.tokens.iter().rev().cycle().nth(self.random.below(3) as usize / 2).unwrap();
        let is_held = job.state == "running" && job.tokens.last() == Some(&token);
        let value = format!("{}{}", self.now_ms, "v".repeat(self.random.below(2) as usize * 200));
        let result = if is_held { Settled::Done } else { Settled::NotYours };
        assert_eq!(
            self.run(&format!("settle s g {id} {token} save {value}")),
            Reply::Settled(vec![result])
        );
        if is_held {
            self.job(id).saved = Some(value.into());
        }
    }

    fn settle(&mut self) {
        let Some(id) = self.any(|it| it.state == "running") else { return };
        let choices = [
            ("ack", "done"),
            ("ack", "done"),
            ("retry", "retrying"),
            ("release", "retrying"),
            ("dead r", "dead"),
        ];
        let (action, state) = choices[self.random.below(5) as usize];
        self.settle_by(id, action, state);
    }

    fn settle_by(&mut self, id: u64, action: &str, state: &'static str) {
        let token = *self.jobs[&id].tokens.last().unwrap();
        self.run(&format!("settle s g {id} {token} {action}"));
        let now_ms = self.now_ms;
        let job = self.job(id);
        job.state = state;
        match state {
            "dead" => job.letter = Some((now_ms, job.saved.take())),
            "done" => job.saved = None,
            _ => {}
        }
    }

    fn redrive(&mut self) {
        let Some(id) = self.any(|it| it.letter.is_some()) else { return };
        let (letter, saved) = self.job(id).letter.take().unwrap();
        let is_afresh = self.random.below(3) == 0;
        self.run(&format!(
            "xredrive {{s}}:dead {} {letter}",
            if is_afresh { "afresh" } else { "" }
        ));
        let job = self.job(id);
        job.state = "retrying";
        job.saved = saved.filter(|_| !is_afresh);
    }

    fn cancel(&mut self) {
        let Some(id) = self.any(|it| matches!(it.state, "waiting" | "retrying")) else { return };
        self.run(&format!("xcancel s g {id}"));
        let job = self.job(id);
        job.state = "cancelled";
        job.saved = None;
    }

    fn upkeep(&mut self) {
        while let commands @ [_, ..] = &self.shard.search_upkeep(self.stamp())[..] {
            commands.iter().for_each(|command| drop(self.shard.apply(self.stamp(), command)));
        }
        self.note_self_ended();
        let late = self.jobs.iter().find(|(id, job)| job.state == "waiting" && self.is_late(**id));
        assert!(late.is_none(), "upkeep has left {late:?}");
    }

    fn restore(&mut self) {
        let pieces = self.shard.export();
        self.shard = Stored::default();
        self.run("set 1 entries 3");
        for piece in pieces {
            let restore = Command::Key(KeyCommand::Restore { attempt: 1, piece });
            assert_eq!(self.shard.apply(self.stamp(), &restore), Reply::Count(1));
        }
        // A backup has no valid tokens, so the workers give their jobs back by id.
        while let Some(id) = self.any(|it| it.state == "running") {
            self.run(&format!("xnack s g fail {id}"));
            self.job(id).state = "retrying";
        }
        self.jobs.values_mut().for_each(|job| job.tokens.clear());
    }

    fn found(&self) -> Vec<(u64, streams::jobs::Job)> {
        let ids = Vec::from_iter(self.jobs.keys().map(|ms| EntryId::new(*ms, 0)));
        let query = Query::Jobs { key: "s".into(), group: "g".into(), ids: ids.clone() };
        let Reply::Jobs(found) = self.shard.answer(self.stamp(), &query) else { panic!() };
        self.jobs.keys().copied().zip(found.into_jobs(ids)).collect()
    }

    /// Accepts the ends that the policy allows. A job's successor has a greater id, and so is judged after it.
    fn note_self_ended(&mut self) {
        for (id, found) in self.found() {
            let JobState::Ended { end: End::Cancelled { reason }, .. } = found.state else {
                continue;
            };
            if self.jobs[&id].state != "cancelled" {
                let is_replaced =
                    self.successors(id).iter().any(|it| reason == format!("replaced by {it}-0"));
                assert!(
                    is_replaced || reason == "expired" && self.is_late(id),
                    "job {id}: {reason:?}"
                );
                self.job(id).state = "cancelled";
                self.ended_by_themselves += 1;
            }
        }
    }

    fn compare(&mut self) {
        self.note_self_ended();
        for (id, found) in self.found() {
            let job = &self.jobs[&id];
            // A redriven job waits again if its group has keys.
            let is_redriven = job.state == "retrying" && found.state.name() == "waiting";
            assert!(found.state.name() == job.state || is_redriven, "job {id}: {found:?}, {job:?}");
            assert_eq!(found.progress.saved, job.saved, "job {id}");
        }
    }

    /// Handles all that is left. The last job of each key must then have run, unless it was cancelled or late.
    fn finish(&mut self) {
        for _ in 0..2 * self.jobs.len() {
            self.now_ms += 1;
            self.fetch();
            while let Some(id) = self.any(|it| it.state == "running") {
                self.settle_by(id, "ack", "done");
            }
            self.note_self_ended();
        }
        assert_eq!(self.any(|it| matches!(it.state, "waiting" | "retrying")), None);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn only_a_holder_saves_and_only_late_or_outdated_jobs_end_by_themselves() {
    let mut ended_count = 0;
    for seed in 0..test_size::of(20, 3_000) {
        println!("seed {seed}");
        let mut test = Test::new(seed);
        (0..300).for_each(|_| test.step());
        test.finish();
        ended_count += test.ended_by_themselves;
    }
    assert!(ended_count > 100, "{ended_count}");
}
