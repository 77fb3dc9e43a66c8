//! Random commands on scheduled entries, against a plain list. Names and values are long, so that a
//! page has few entries, and pages are split and merged all the time.
//!
//! `WEIR_TEST_LONG=1` runs many more sequences (in release).

use base::{Entropy, EntryId, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, ScheduleCommand, Stamp};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::restore::Piece;
use streams::schedule::{Cron, CronTime, Naming, Repeat, Schedule, When};
use streams::{CheckpointParts, Texts};

use crate::stored::Stored;

const KEY: Bytes = Bytes::from_static(b"s");
const STEPS: u64 = 400;

/// A scheduled entry of the model.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Planned {
    due_ms: u64,
    name: Bytes,
    fields: Texts,
    repeat: Option<Repeat>,
}

fn new_shard() -> Stored {
    Stored::default()
}

/// What a leader fills in. These expressions are numbers, and match their multiples.
fn time_after(cron: Cron, now_ms: u64) -> CronTime {
    CronTime {
        next_ms: Some((now_ms + 1).next_multiple_of(cron.expression.parse().unwrap())),
        cron,
    }
}

struct Test {
    random: SeededEntropy,
    now_ms: u64,
    /// In the order in which they must be appended.
    planned: Vec<Planned>,
    appended: Vec<Texts>,
    /// Never saved.
    alone: Stored,
    /// Saved, evicted and loaded at random.
    saved: Stored,
    /// The checkpoint of `saved` that its store does not have yet.
    frozen: Option<CheckpointParts>,
}

impl Test {
    fn new(seed: u64) -> Self {
        Self {
            random: SeededEntropy::new(seed),
            now_ms: 1000,
            planned: Vec::new(),
            appended: Vec::new(),
            alone: new_shard(),
            saved: new_shard(),
            frozen: None,
        }
    }

    fn stamp(&self) -> Stamp {
        Stamp { now_ms: self.now_ms }
    }

    /// The number of entries grows in the first half of a sequence, and falls in the second.
    fn step(&mut self, grows: bool) {
        self.save();
        match self.random.below(if grows { 40 } else { 16 }) {
            0 => self.append_due(if grows { 3 } else { 20 }),
            1 => self.compare_lists(),
            2 if self.random.below(4) == 0 => self.move_through_backup(),
            2..=10 => self.unschedule(),
            _ => self.schedule(),
        }
        assert_eq!(self.saved.state.scheduled_count(), self.planned.len() as u64);
        assert_eq!(self.saved.state.scheduled_next_ms(), self.planned.first().map(|it| it.due_ms));
    }

    fn save(&mut self) {
        match self.random.below(16) {
            0 | 1 => {
                self.finish_checkpoint();
                self.frozen = Some(self.saved.state.checkpoint());
            }
            2 => self.finish_checkpoint(),
            3 => {
                self.finish_checkpoint();
                self.saved.reload();
            }
            4 => {
                self.finish_checkpoint();
                self.saved.evict_streams();
            }
            _ => while self.saved.state.evict(0) {},
        }
    }

    fn finish_checkpoint(&mut self) {
        if let Some(parts) = self.frozen.take() {
            self.saved.store(parts);
            self.saved.state.release();
        }
    }

    fn apply(&mut self, command: &Command) -> Reply<Entry> {
        let stamp = self.stamp();
        let applied = self.alone.apply_with_events(stamp, command);
        assert_eq!(self.saved.apply_with_events(stamp, command), applied);
        assert_eq!(self.saved.state.hash(), self.alone.state.hash());
        applied.0
    }

    fn answer(&mut self, query: &Query) -> Reply<Entry> {
        let reply = self.alone.answer(self.stamp(), query);
        assert_eq!(self.saved.load_and_answer(self.stamp(), query), reply);
        reply
    }

    fn new_name(&self) -> Bytes {
        let padding = "-".repeat([0, 240, 240][self.random.below(3) as usize]);
        format!("{}{padding}", self.random.below(1000)).into()
    }

    fn used_name(&self) -> Bytes {
        let used = self.planned.get(self.random.below(self.planned.len() as u64 + 1) as usize);
        used.map_or_else(|| self.new_name(), |it| it.name.clone())
    }

    fn schedule(&mut self) {
        let naming = match self.random.below(10) {
            0 => Naming::Given(self.used_name()),
            1 => Naming::Replacing(self.used_name()),
            2..=4 => Naming::Made,
            _ => Naming::Given(self.new_name()),
        };
        let value = "v".repeat([0, 230, 230, 230, 600][self.random.below(5) as usize]);
        let fields = Texts::of([self.random.below(u64::MAX).to_string(), value]);
        let (mut due_ms, when) = self.any_time(naming != Naming::Made);
        let repeat = when.repeat();
        let schedule = Schedule {
            key: KEY,
            when,
            naming: naming.clone(),
            no_overlap: false,
            fields: fields.clone(),
        };
        let reply = self.apply(&Command::Schedule(ScheduleCommand::Add(schedule)));
        // No two entries of this test have the same fields.
        if let Naming::Given(name) = &naming
            && self.planned.iter().any(|it| it.name == name)
        {
            return assert_eq!(reply, Reply::Refused(streams::error::Refusal::ScheduledDiffers));
        }
        let Reply::Text(name) = reply else { panic!("{reply:?}") };

        assert!(naming.name().is_none_or(|given| *given == name));
        match (self.planned.iter().position(|it| it.name == name), naming) {
            (None, _) => {}
            (Some(at), Naming::Replacing(_) | Naming::Debouncing { .. }) => {
                let old = self.planned.remove(at);
                if repeat.is_some() && old.repeat == repeat {
                    due_ms = old.due_ms;
                }
            }
            (
                Some(_),
                Naming::Made | Naming::Given(_) | Naming::Request(_) | Naming::SharedRequest(_),
            ) => {
                panic!("{name:?} is taken")
            }
        }
        self.plan(Planned { due_ms, name, fields, repeat });
    }

    fn any_time(&self, may_repeat: bool) -> (u64, When) {
        let period_ms = [7, 90][self.random.below(2) as usize];
        match self.random.below(8) {
            0 if may_repeat => (self.now_ms + period_ms, When::EveryMs(period_ms)),
            1 if may_repeat => {
                let time = time_after(
                    Cron { expression: period_ms.to_string(), zone: "z".repeat(250) },
                    self.now_ms,
                );
                (time.next_ms.unwrap(), When::Cron(Box::new(time)))
            }
            _ => {
                let due_ms = self.now_ms + self.random.below(300) - 5;
                (due_ms, due_ms.checked_sub(self.now_ms).map_or(When::AtMs(due_ms), When::InMs))
            }
        }
    }

    fn plan(&mut self, entry: Planned) {
        let at = self.planned.partition_point(|it| it.due_ms <= entry.due_ms);
        self.planned.insert(at, entry);
    }

    fn unschedule(&mut self) {
        let name = self.used_name();
        let removed = self.planned.extract_if(.., |it| it.name == name).count();
        let reply = self.apply(&Command::Schedule(ScheduleCommand::Remove { key: KEY, name }));
        assert_eq!(reply, Reply::Count(removed as u64));
    }

    fn append_due(&mut self, passed_ms_max: u64) {
        self.now_ms += self.random.below(passed_ms_max);
        let due_count = self.planned.partition_point(|it| it.due_ms <= self.now_ms);
        let due = Vec::from_iter(self.planned.drain(..due_count));
        let from_cron =
            due.iter().skip_while(|it| !matches!(it.repeat, Some(Repeat::Cron(_)))).count();
        for mut entry in due {
            self.appended.push(entry.fields.clone());
            let period_ms = match &entry.repeat {
                None => continue,
                Some(Repeat::EveryMs(ms)) => *ms,
                Some(Repeat::Cron(cron)) => cron.expression.parse().unwrap(),
            };
            while entry.due_ms <= self.now_ms {
                entry.due_ms += period_ms;
            }
            self.plan(entry);
        }
        let found = self.saved.state.search_scheduled(self.stamp());
        assert_eq!(found.len(), due_count.min(1));
        match self.apply(&Command::Schedule(ScheduleCommand::Due { key: KEY, times: Vec::new() })) {
            Reply::Crons(crons) => {
                let times = crons.into_iter().map(|cron| time_after(cron, self.now_ms)).collect();
                let command = Command::Schedule(ScheduleCommand::Due { key: KEY, times });
                assert_eq!(self.apply(&command), Reply::Count(from_cron as u64));
                // As from a former leader.
                assert_eq!(self.apply(&command), Reply::Count(0));
            }
            reply => assert_eq!(reply, Reply::Count(due_count as u64)),
        }
    }

    fn compare_lists(&mut self) {
        let mut listed = Vec::new();
        let mut after = None;
        loop {
            let count = 1 + self.random.below(40);
            let query = Query::Scheduled { key: KEY, after, count };
            let Reply::Scheduled(page) = self.answer(&query) else { panic!() };
            assert_eq!(page.total, self.planned.len() as u64);
            for entry in page.entries {
                let due_ms = entry.position.ms;
                listed.push(Planned {
                    due_ms,
                    name: entry.name,
                    fields: entry.fields,
                    repeat: entry.repeat,
                });
            }
            after = page.next;
            assert_eq!(after.is_some(), listed.len() < self.planned.len());
            if after.is_none() {
                break;
            }
        }
        assert_eq!(listed, self.planned);
    }

    /// Goes on in new shards, which get a backup part by part.
    fn move_through_backup(&mut self) {
        self.finish_checkpoint();
        let parts = self.saved.export().into_iter().flat_map(|piece| piece.parts);
        let parts: Vec<_> = parts.collect();
        self.alone = new_shard();
        self.saved = new_shard();
        let pieces = parts.chunks(4);
        let count = pieces.len() as u64;
        for (number, parts) in (0..).zip(pieces) {
            self.save();
            let is_last = number + 1 == count;
            let piece = Piece { key: KEY, number, is_last, parts: parts.to_vec() };
            assert_eq!(
                self.apply(&Command::Key(KeyCommand::Restore { attempt: 1, piece })),
                Reply::Count(1)
            );
        }
    }

    fn finish(mut self) {
        self.compare_lists();
        self.now_ms += 1000;
        self.append_due(1);
        for Planned { name, .. } in std::mem::take(&mut self.planned) {
            self.apply(&Command::Schedule(ScheduleCommand::Remove { key: KEY, name }));
        }
        let start = EntryId::MIN;
        let range = Query::Range {
            key: KEY,
            start,
            end: EntryId::MAX,
            count: None,
            reverse: false,
            trimmed_up_to: None,
        };
        let Reply::Entries(entries) = self.answer(&range) else { panic!() };
        let fields: Vec<_> = entries.into_iter().map(|entry| entry.fields.unwrap()).collect();
        assert_eq!(fields, self.appended);
        self.finish_checkpoint();
        self.saved.evict();
        assert_eq!(super::fetched_count(&self.saved), 0);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn random_sequences_agree_with_a_plain_list() {
    for seed in 0..test_size::of(8, 5000) {
        println!("seed {seed}");
        let mut test = Test::new(seed);
        (0..STEPS).for_each(|step| test.step(step < STEPS / 2));
        test.finish();
    }
}
