//! Random use of a group with controls, quotas, pauses, priorities, outcomes, saved values and cancelled jobs, beside a plain model. Two replicas
//! take part, of which one is saved, evicted and loaded. Both go through backups.

mod model;
mod removal;

use std::fmt::Display;

use base::{Entropy, EntryId, SeededEntropy};
use streams::command::{Command, KeyCommand, Stamp};
use streams::delivery::Settled;
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Claimed, Entry, Reply};
use streams::{Behaviour, Rules, Undelivered, UpkeepPosition};

use self::model::{Model, Value, WINDOW_MS};
use crate::script::{Request, Words, command};
use crate::stored::{Stored, rules_for};

const FIELDS: [&str; 2] = ["k", "j"];
const KEYS: u64 = 4;

/// A group gives up only what is rejected, and delivers again only what is given back.
const POLICY: &str = "maxdeliver 100 deadletter {s}:dead";

struct Test {
    replicas: [Stored; 2],
    rules: Rules,
    model: Model,
    random: SeededEntropy,
    /// Each step has a time of its own, which is also the id of an entry that it adds.
    now_ms: u64,
    paused_until_ms: u64,
    /// Whether the group `g` has NOPROTECT.
    is_unprotected: bool,
}

fn empty_shard(rules: Rules) -> Stored {
    let mut shard = Stored::under(rules);
    shard.apply(Stamp::default(), &command("set 1 entries 3"));
    shard
}

fn is_full(reply: &Reply<Entry>) -> bool {
    matches!(reply, Reply::Refused(Refusal::BacklogFull { .. }))
}

fn option(name: &str, value: Option<impl Display>) -> String {
    value.map_or_else(String::new, |value| format!("{name} {value}"))
}

impl Test {
    fn new(seed: u64) -> Self {
        let rules = rules_for(seed, Rules::V11);
        let mut test = Self {
            replicas: [rules; 2].map(empty_shard),
            rules,
            model: Model::under(rules),
            random: SeededEntropy::new(seed),
            now_ms: 1,
            paused_until_ms: 0,
            is_unprotected: false,
        };
        test.run(&format!("ensure s g 0 {POLICY}"));
        test.run("xgroup createconsumer s g ann");
        test.set_policy();
        test
    }

    fn stamp(&self) -> Stamp {
        Stamp { now_ms: self.now_ms }
    }

    fn run(&mut self, line: &str) -> Reply<Entry> {
        self.apply(&command(line))
    }

    /// Applies a command to both replicas. If it gives blocked readers work, it must have an event.
    fn apply(&mut self, command: &Command) -> Reply<Entry> {
        let stamp = self.stamp();
        let had_work = self.has_work();
        let (reply, events) = self.replicas[0].apply_with_events(stamp, command);
        let other = self.replicas[1].apply_with_events(stamp, command);
        assert_eq!((&reply, &events), (&other.0, &other.1), "{command:?}");
        assert!(is_full(&reply) || !matches!(reply, Reply::Refused(_)), "{command:?}: {reply:?}");
        let wakes = events.iter().any(|event| event.key() == "s");
        assert!(had_work || !self.has_work() || wakes, "no wake-up after {command:?}");
        reply
    }

    fn ask(&self, line: &str) -> Reply<Entry> {
        let Request::Query(query) = Words::new(line).request() else { panic!("{line}") };
        self.replicas[0].answer(self.stamp(), &query)
    }

    /// Whether the leader would wake a reader.
    fn has_work(&self) -> bool {
        let found = self.replicas[0].state.undelivered(b"s", b"g", self.now_ms, 10);
        !matches!(found, Undelivered::Entries(entries) if entries.is_empty())
    }

    fn is_paused(&self) -> bool {
        self.now_ms < self.paused_until_ms
    }

    fn any<'a>(&self, ids: impl ExactSizeIterator<Item = &'a u64>) -> Option<u64> {
        let at = self.random.below(ids.len().max(1) as u64);
        ids.copied().nth(at as usize)
    }

    /// One of the choices, or nothing under earlier rules.
    fn under_rules_13<T: Clone>(&self, choices: &[Option<T>]) -> Option<T> {
        choices[self.random.below(choices.len() as u64) as usize]
            .clone()
            .filter(|_| self.rules >= Rules::V13)
    }

    /// One of the choices, or nothing under rules before V17.
    fn under_rules_17<T: Clone>(&self, choices: &[Option<T>]) -> Option<T> {
        self.under_rules_13(choices).filter(|_| self.rules >= Rules::V17)
    }

    fn step(&mut self) {
        self.now_ms += 1;
        match self.random.below(126) {
            0..30 => self.add(),
            30..52 => self.read(),
            52..68 => self.acknowledge(),
            68..75 => self.give_back(),
            75..78 => self.redrive(),
            78..82 => self.remove(),
            82..84 => self.force(),
            84..86 => self.seek(),
            86..89 => self.set_policy(),
            89 => self.pause(),
            90..93 => self.compare_keys(),
            93..96 => self.replicas[1].evict_streams(),
            96..99 => self.replicas[1].reload(),
            99..101 => self.claim(),
            101..104 => self.retain(),
            104 => self.restore(),
            105 => self.idle(),
            106..111 => self.use_plain_group(),
            111..119 => self.save(),
            _ => self.cancel(),
        }
        self.model.end_step(self.now_ms);
        self.compare();
        if self.rules >= Rules::V17 {
            self.compare_states();
        }
    }

    fn add(&mut self) {
        let values: [Value; 2] = FIELDS.map(|_| self.random.below(KEYS + 1).checked_sub(1));
        let field = |(name, value): (&str, Value)| Some(format!(" {name} {}", value?));
        let fields: String = FIELDS.into_iter().zip(values).filter_map(field).collect();
        let levels = [("f v", 3), ("p high", 3), ("p 1", 1), ("p 4", 4), ("p 5", 5)];
        let (priority, level) = levels[self.random.below(5) as usize];
        let add = format!("xadd s {} {priority}{fields}", self.now_ms);
        // What a transaction acknowledges counts as gone, and stays pending if it is refused.
        let done = self.any(self.model.pending.keys()).filter(|_| self.random.below(5) == 0);
        let reply =
            self.run(&done.map_or(add.clone(), |id| format!("multi ; xack s g {id} ; {add}")));
        let backlog =
            self.model.backlog() - usize::from(done.is_some_and(|id| self.model.counts(id)));
        assert_eq!(is_full(&reply), self.model.backlog_max.is_some_and(|max| backlog >= max));
        if !is_full(&reply) {
            self.model.entries.insert(self.now_ms, values);
            self.model.levels.insert(self.now_ms, level);
            self.model.pending.retain(|id, _| Some(*id) != done);
            done.into_iter().for_each(|id| self.model.end(id, "done", self.now_ms));
        }
    }

    /// How many of the wanted deliveries the pause and the rate allow.
    fn allowed(&self, wanted: usize) -> usize {
        if self.is_paused() { 0 } else { wanted.min(self.model.allowance(self.now_ms)) }
    }

    fn claim(&mut self) {
        let Some(id) =
            self.any(self.model.pending.keys()).filter(|id| self.model.entries.contains_key(id))
        else {
            return;
        };
        if !self.model.has_place_for(id) && self.model.pending.range(id + 1..).next().is_some() {
            // The command would go on to the later entries.
            return;
        }
        let Reply::AutoClaimed { claimed: Claimed::Entries(claimed), .. } =
            self.run(&format!("xautoclaim s g ann 0 {id} count 1"))
        else {
            panic!()
        };
        assert_eq!(claimed.len(), self.allowed(self.model.has_place_for(id).into()));
        self.model.claim_cancelled_runs();
        if !claimed.is_empty() {
            self.model.redeliver(id);
            self.model.delivered_ms.push(self.now_ms);
        }
    }

    fn read(&mut self) {
        let count = 1 + self.random.below(4) as usize;
        // A reader that passes over retries is the subject of the script `shares`.
        let no_ack = self.random.below(8) == 0 && self.model.retries_in_line().is_empty();
        let has_retries = self.model.pending.values().any(|it| it.due_ms.is_some());
        if has_retries && self.rules.has(Behaviour::RetriesTakeTurns) {
            // Retries yield and line up by what the group knows of the keys, and the model knows them all.
            self.upkeep();
        }
        let option = if no_ack { "noack" } else { "" };
        let read = format!("group g ann count {count} {option} streams s >");
        let would = format!("would {read}");
        let is_proposed = self.ask(&would) != Reply::Count(0);
        assert!(no_ack || is_proposed == self.has_work());
        let delivered: Vec<u64> = match self.run(&format!("xreadgroup {read}")) {
            Reply::Streams(streams) => streams[0].1.iter().map(|entry| entry.id.ms).collect(),
            _ => Vec::new(),
        };
        let yielded_before = self.model.yielded_count();
        assert_eq!(delivered, self.model.read(self.allowed(count), no_ack, &delivered));
        self.model.delivered_ms.extend(delivered.iter().map(|_| self.now_ms));
        for &id in &delivered {
            if !self.model.pending.contains_key(&id) {
                self.model.end(id, "done", self.now_ms);
            }
        }
        if delivered.is_empty() {
            // A retry yields only once, here to a new entry that turned out to be blocked. The next read gets it.
            let has_yielded = self.model.yielded_count() > yielded_before;
            assert!(has_yielded || self.ask(&would) == Reply::Count(0), "a reader would spin")
        } else {
            assert!(is_proposed, "the leader would have answered with nothing")
        }
    }

    fn cancel(&mut self) {
        // Jobs at the front of the queue are the ones that hold others back.
        let ids = if self.random.below(2) == 0 {
            self.any(self.model.pending.keys())
        } else {
            self.any(self.model.levels.keys())
        };
        let Some(id) = self.under_rules_17(&[ids]) else { return };
        self.upkeep();
        let Reply::Jobs(found) = self.run(&format!("xcancel s g {id}")) else { panic!() };
        assert_eq!(found.states[0].name(), self.model.cancel(id, self.now_ms));
    }

    fn save(&mut self) {
        let Some(id) = self.any(self.model.pending.keys()).filter(|_| self.rules >= Rules::V18)
        else {
            return;
        };
        let is_held = self.model.pending[&id].due_ms.is_none();
        let result = if is_held { Settled::Done } else { Settled::NotYours };
        assert_eq!(
            self.run(&format!("xsave s g ann {id} {}", self.now_ms)),
            Reply::Settled(vec![result])
        );
        self.model.saved.extend(is_held.then_some((id, self.now_ms)));
    }

    fn acknowledge(&mut self) {
        if let Some(id) =
            self.any(self.model.cancelled_runs.keys()).filter(|_| self.random.below(3) == 0)
        {
            assert_eq!(self.run(&format!("xack s g {id}")), Reply::Count(0));
            self.model.cancelled_runs.remove(&id);
            return;
        }
        let Some(id) = self.any(self.model.pending.keys()) else { return };
        assert_eq!(self.run(&format!("xack s g {id}")), Reply::Count(1));
        self.model.pending.remove(&id);
        self.model.end(id, "done", self.now_ms);
    }

    fn give_back(&mut self) {
        let Some(id) = self.any(self.model.pending.keys()) else { return };
        let may_reject = self.model.entries.contains_key(&id);
        if may_reject && self.random.below(2) == 0 {
            self.run(&format!("xnack s g fatal {id}"));
            self.model.reject(id, self.now_ms);
        } else {
            let reason = self.under_rules_13(&[None, Some(format!("at-{}", self.now_ms))]);
            let has_failed = self.random.below(2) == 0;
            let mode = if has_failed { "fail" } else { "silent" };
            self.run(&format!("xnack s g {mode} {id} {}", option("reason", reason.as_ref())));
            self.model.reasons.extend(reason.map(|reason| (id, reason)));
            self.model.give_back(id, self.now_ms, has_failed);
        }
    }

    fn redrive(&mut self) {
        let Some(letter) = self.any(self.model.letters.keys()) else { return };
        let add_missing = self.random.below(2) == 0;
        let option = if add_missing { "addmissing" } else { "" };
        let reply = self.run(&format!("xredrive {{s}}:dead {option} {letter}"));
        assert_eq!(
            reply,
            Reply::Deleted(vec![self.model.redrive(letter, add_missing, self.now_ms)])
        );
    }

    fn remove(&mut self) {
        // The model knows each key at once, the group only once it has read the entry.
        self.upkeep();
        let Some(id) = self.any(self.model.entries.keys()) else { return };
        let before = self.model.entries.range(..id).map(|(id, _)| *id);
        let keeps_blocked =
            self.rules.has(Behaviour::TrimKeepsBlocked) && id <= self.model.position;
        let before = before.take_while(|id| !(keeps_blocked && self.model.blocked.contains(id)));
        let acknowledged = before.clone().filter(|id| !self.model.needs(*id));
        let (line, removed) = match self.random.below(8) {
            0 => (format!("xtrim s minid {id}"), before.collect()),
            1..4 => (format!("xtrim s minid {id} acked"), acknowledged.collect()),
            4..6 => (format!("xdel s {id}"), vec![id]),
            _ => return self.remove_with_references(),
        };
        assert_eq!(self.run(&line), Reply::Count(removed.len() as u64), "{line}");
        removed.into_iter().for_each(|id| self.model.remove(id));
    }

    /// Deletes a pending entry, which may be gone already.
    fn remove_with_references(&mut self) {
        let Some(id) = self.any(self.model.pending.keys()) else { return };
        self.run(&format!("xdelex s delref {id}"));
        self.model.remove(id);
        self.model.lose_pending(id);
    }

    fn force(&mut self) {
        let Some(id) = self.any(self.model.entries.keys()) else { return };
        self.run(&format!("xclaim s g ann 0 {id} force justid"));
        self.model.force(id);
    }

    fn seek(&mut self) {
        let Some(id) = self.any(self.model.entries.keys()) else { return };
        self.run(&format!("xgroup setid s g {id}"));
        self.model.seek(id);
    }

    fn set_policy(&mut self) {
        let field = [Some(0), Some(0), Some(1), None][self.random.below(4) as usize];
        let pending_max = [None, None, Some(3), Some(6)][self.random.below(4) as usize];
        let per_key =
            field.and(self.under_rules_13(&[None, Some(1), Some(2), Some(1000), Some(1000)]));
        let rate = self.under_rules_13(&[None, Some(3)]);
        let backlog_max = self.under_rules_13(&[None, Some(12), Some(40)]);
        let name = field.map(|at| FIELDS[at]);
        let has_order = field.is_some() && per_key.is_none();
        let priority_by = self.under_rules_17(&[None, Some("p"), Some("p")]).filter(|_| !has_order);
        let keep_ms = self.under_rules_17(&[None, Some(40), Some(1000), Some(1000)]);
        self.is_unprotected = self.rules >= Rules::V18 && self.random.below(4) == 0;
        let options = [
            option("orderby", name.filter(|_| per_key.is_none())),
            option("maxpending", pending_max),
            option("fairby", per_key.and(name)),
            option("perkey", per_key),
            option("rate", rate.map(|count| format!("{count} {WINDOW_MS}"))),
            option("maxbacklog", backlog_max),
            option("priorityby", priority_by),
            option("keepoutcomes", keep_ms),
            option("noprotect", self.is_unprotected.then_some("")),
        ];
        self.run(&format!("xgroup setpolicy s g {POLICY} {}", options.join(" ")));
        self.model.set_fields(field, per_key, priority_by.is_some());
        self.model.keep_outcomes(keep_ms);
        if std::mem::replace(&mut self.model.rate, rate).is_none() {
            self.model.delivered_ms.clear();
        }
        self.model.backlog_max = backlog_max;
        self.model.pending_max = pending_max;
    }

    fn pause(&mut self) {
        let ms = self.random.below(30);
        self.run(&format!("xgroup pause s g for {ms}"));
        self.paused_until_ms = self.now_ms + ms;
    }

    fn upkeep(&mut self) {
        let mut position = UpkeepPosition::default();
        loop {
            let leader = &self.replicas[0];
            let commands = leader.state.search_upkeep(leader, self.stamp(), &mut position).unwrap();
            if commands.is_empty() {
                return self.model.upkeep();
            }
            commands.iter().for_each(|command| drop(self.apply(command)));
        }
    }

    fn restore(&mut self) {
        let pieces = self.replicas[1].export();
        self.replicas = [self.rules; 2].map(empty_shard);
        for piece in pieces {
            assert_eq!(
                self.apply(&Command::Key(KeyCommand::Restore { attempt: 1, piece })),
                Reply::Count(1)
            );
        }
    }

    fn compare_keys(&mut self) {
        self.upkeep();
        let Reply::Holds(holds) = self.ask("xholds s g") else { panic!() };
        assert!(holds.blocking.is_sorted_by(|one, next| one.blocked_count >= next.blocked_count));
        let found = holds.blocking.iter().map(|key| (key.pending.ms, key.blocked_count));
        assert_eq!(self.model.blocking(), found.collect());
        assert_eq!(self.model.blocked_by_level(), holds.blocked_by_level);
    }

    fn compare_states(&self) {
        let ids = Vec::from_iter(self.model.levels.keys().map(|ms| EntryId::new(*ms, 0)));
        let query = Query::Jobs { key: "s".into(), group: "g".into(), ids };
        let Reply::Jobs(found) = self.replicas[0].answer(self.stamp(), &query) else { panic!() };
        for (id, progress) in self.model.levels.keys().zip(found.progress) {
            let id = &self.model.find(*id, self.now_ms).0;
            // A watch that is woken by the version that it has seen would spin.
            let job = streams::jobs::JobName::Id(EntryId::new(*id, 0));
            let watch = Query::for_job("s".into(), "g".into(), job, progress.version);
            let is_woken = self.replicas[0].state.is_ready_at(self.stamp(), &watch);
            assert!(!(is_woken && found.keeps_outcomes && progress.version.is_some()), "job {id}");
            assert_eq!(
                progress.saved,
                self.model.saved.get(id).map(|it| it.to_string().into()),
                "job {id}"
            );
        }
        for (id, state) in self.model.levels.keys().zip(found.states) {
            let (id, expected) = &self.model.find(*id, self.now_ms);
            assert_eq!(state.name(), *expected, "job {id}");
            // A wait that is woken in vain would be woken again and again.
            let wait =
                Query::Jobs { key: "s".into(), group: "g".into(), ids: vec![EntryId::new(*id, 0)] };
            let is_woken = self.replicas[0].state.is_ready_at(self.stamp(), &wait);
            assert!(!(is_woken && found.keeps_outcomes && state.is_open()), "job {id}");
        }
    }

    fn compare(&self) {
        assert_eq!(self.replicas[0].state.hash(), self.replicas[1].state.hash());
        let Reply::Pending(pending) = self.ask("xpending s g - + 1000") else { panic!() };
        let expected = self.model.pending.keys().map(|ms| EntryId::new(*ms, 0));
        assert_eq!(Vec::from_iter(pending.iter().map(|it| it.id)), Vec::from_iter(expected));
        let Reply::Holds(holds) = self.ask("xholds s g count 0") else { panic!() };
        assert_eq!(holds.blocked_count, self.model.blocked.len() as u64);
        let backlog = self.model.backlog_max.map(|_| self.model.backlog() as u64);
        assert_eq!(holds.quotas.and_then(|usage| usage.backlog), backlog);
        let reasons = self
            .model
            .reasons
            .iter()
            .map(|(ms, reason)| (EntryId::new(*ms, 0), reason.clone().into()));
        assert_eq!(self.ask("xreasons s g"), Reply::Reasons(reasons.collect()));
        let query = Query::GroupPage { key: "s".into(), from: "".into(), count: 1 };
        let Reply::GroupPage(page) = self.replicas[0].answer(self.stamp(), &query) else {
            panic!()
        };
        let group = &page.items[0];
        assert_eq!(group.info.last_delivered_id.ms, self.model.position);
        assert_eq!(group.lost_count, self.model.lost_count() as u64);
        assert_eq!(group.info.lag.or(group.info.unread), Some(self.model.lag() as u64));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_use_of_a_group_with_controls_agrees_with_a_plain_model() {
    let mut blocked_max = 0;
    for seed in 0..test_size::of(45, 3_000) {
        println!("seed {seed}");
        let mut test = Test::new(seed);
        for _ in 0..400 {
            test.step();
            blocked_max = blocked_max.max(test.model.blocked.len());
        }
    }
    assert!(blocked_max > 10, "{blocked_max}");
}
