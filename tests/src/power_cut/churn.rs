//! The workload under journal and store. Every shard appends, votes, truncates, makes and installs checkpoints, sweeps, and shrinks
//! the store, all in parallel, until the process is paused and killed. Since it is paused before the cut, any error is a real one and ends the
//! process. It reports entries once they are durable, and truncations before they happen.

use std::convert::Infallible;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, RwLock};

use anyhow::{Context, Result, bail};
use base::{Entropy, SeededEntropy, ShardId};
use bytes::Bytes;
use journal::{Done, Journal, LogId, Record};
use store::{CheckpointNumber, PUT_PARTS_MAX, Part, ShrinkTerms, Sled, Store, Switch};

use crate::power_cut::expect::Line;
use crate::power_cut::{data_dir, model, recover};

/// Most entries that are not synced yet.
const IN_FLIGHT_MAX: u64 = 40;

/// Room for a copy of the store, for each stored byte. With more, the sweep would leave orphans on purpose.
const ROOM_PER_STORED: u64 = 3;

/// Most steps of shrinking in a row: often enough for a whole copy, often not.
const SHRINK_STEPS_MAX: u64 = 60;

/// Checkpoints and sweeps share this, and shrinking has it alone: a copy begins and ends only while no part is staged.
static WRITING: RwLock<()> = RwLock::new(());

/// Exit code after an error.
pub(crate) const FAILED: u8 = 4;

/// Runs the workload until the process is killed, or until an error.
pub(crate) fn churn(dir: &Path, seed: u64, control: bool) -> Result<Infallible> {
    let (journal, committer, store) = data_dir::open(dir, control)?;
    let store = Arc::new(store);
    let (sender, lines) = channel();
    start("the journal", move || {
        committer.run()?;
        bail!("it takes nothing more")
    });
    let entropy = SeededEntropy::new(seed);
    for shard in model::SHARDS {
        let journal = journal.clone();
        let store = Arc::clone(&store);
        let sender = sender.clone();
        let entropy = SeededEntropy::new(entropy.next_u64());
        let worker = Worker::start(shard, journal, store, sender, entropy)?;
        start(&format!("shard {shard}"), move || worker.run());
    }
    sender.send(Line::Ready)?;
    drop((sender, journal));
    write_lines(&lines)?;
    bail!("nobody churns any more")
}

/// Runs a part of the workload in a thread. If it ends, even by a panic, the process ends.
fn start(name: &str, work: impl FnOnce() -> Result<Infallible> + Send + 'static) {
    let name = name.to_owned();
    std::thread::spawn(move || {
        let why = match catch_unwind(AssertUnwindSafe(work)) {
            Ok(Err(error)) => format!("{error:#}"),
            // The panic message has been printed already.
            Err(_) => "a panic".to_owned(),
        };
        let _ = writeln!(std::io::stderr(), "churn: {name}: {why}");
        std::process::exit(i32::from(FAILED));
    });
}

/// Writes the lines to the parent, all that are available together.
fn write_lines(lines: &Receiver<Line>) -> Result<()> {
    let mut out = std::io::stdout().lock();
    while let Ok(line) = lines.recv() {
        let mut text = format!("{line}\n");
        lines.try_iter().for_each(|line| text.push_str(&format!("{line}\n")));
        out.write_all(text.as_bytes())?;
        out.flush()?;
    }
    Ok(())
}

/// The workload of one shard.
struct Worker {
    shard: ShardId,
    journal: Journal,
    store: Arc<Sled>,
    sender: Sender<Line>,
    entropy: SeededEntropy,
    term: u64,
    /// The last appended entry.
    last: u64,
    /// The last entry that is known to be durable.
    synced: u64,
    number: u64,
    /// The position of the store's checkpoint.
    applied: u64,
}

impl Worker {
    fn start(
        shard: ShardId,
        journal: Journal,
        store: Arc<Sled>,
        sender: Sender<Line>,
        entropy: SeededEntropy,
    ) -> Result<Self> {
        let state = journal.log_state(shard);
        let (number, applied) = match store.root(shard)? {
            Some(root) => (root.number.0, recover::applied(&root.meta)?),
            None => (0, 0),
        };
        let voted = recover::vote_term(state.vote.as_deref())?;
        let term = voted.max(state.last.map_or(0, |id| id.term)) + 1;
        let last = state.last.map_or(0, |id| id.index);
        Ok(Self {
            shard,
            journal,
            store,
            sender,
            entropy,
            term,
            last,
            synced: last,
            number,
            applied,
        })
    }

    fn run(mut self) -> Result<Infallible> {
        self.vote();
        loop {
            self.step()?;
        }
    }

    fn step(&mut self) -> Result<()> {
        if self.last - self.synced > IN_FLIGHT_MAX {
            self.sync()?;
        }
        match self.entropy.below(32) {
            0 => self.vote(),
            1 => self.take_back()?,
            2..5 => self.checkpoint()?,
            5..8 => self.sweep()?,
            8 => self.shrink()?,
            _ => self.append(),
        }
        Ok(())
    }

    fn sweep(&self) -> Result<()> {
        let _writing = WRITING.read().expect("a panic ends the process");
        self.store.sweep(self.shard)?;
        Ok(())
    }

    fn shrink(&self) -> Result<()> {
        let _alone = WRITING.write().expect("a panic ends the process");
        for _ in 0..self.entropy.below(SHRINK_STEPS_MAX) {
            self.store.shrink(ShrinkTerms {
                demand: store::Demand::default(),
                slack_bytes: 0,
                room_bytes: ROOM_PER_STORED * self.store.stored_bytes(),
                is_emptying: false,
                may_begin: true,
            })?;
        }
        Ok(())
    }

    fn report_when_done(&self, line: Line) -> Done {
        let sender = self.sender.clone();
        Box::new(move |result| {
            if result.is_ok() {
                // Fails only if the parent has ended.
                let _ = sender.send(line);
            }
        })
    }

    fn append(&mut self) {
        let shard = self.shard;
        let term = self.term;
        for _ in 0..=self.entropy.below(3) {
            let count = 1 + self.entropy.below(4);
            let record = |index| {
                let payload = model::payload(shard, index, term);
                Record { term, index, kind: 1, payload }
            };
            let records: Vec<_> = (self.last + 1..=self.last + count).map(record).collect();
            let sender = self.sender.clone();
            let first = self.last + 1;
            let done: Done = Box::new(move |result| {
                let indexes = first..first + count;
                for index in indexes.filter(|_| result.is_ok()) {
                    let _ = sender.send(Line::Entry { shard, index, term });
                }
            });
            self.journal.append(shard, records, done);
            self.last += count;
        }
    }

    fn vote(&mut self) {
        self.term += 1;
        let shard = self.shard;
        let term = self.term;
        let vote = Bytes::copy_from_slice(&term.to_le_bytes());
        self.journal.save_vote(shard, vote, self.report_when_done(Line::Vote { shard, term }));
    }

    /// Truncates entries above the checkpoint.
    fn take_back(&mut self) -> Result<()> {
        let shard = self.shard;
        let index = self.last - self.entropy.below((self.last - self.applied).min(9) + 1);
        if index == 0 {
            return Ok(());
        }
        // Otherwise entries in flight would be reported after their truncation.
        self.sync()?;
        self.sender.send(Line::Cancelled { shard, index })?;
        self.term += 1;
        let done = self.report_when_done(Line::Truncated { shard, index, term: self.term });
        self.journal.truncate_after(shard, Some(index), done);
        self.last = index;
        self.synced = self.synced.min(index);
        Ok(())
    }

    /// Waits until all appended entries are durable and reported.
    fn sync(&mut self) -> Result<()> {
        let (done, synced) = channel();
        self.journal.sync(Box::new(move |result| drop(done.send(result))));
        synced.recv()??;
        self.synced = self.last;
        Ok(())
    }

    fn checkpoint(&mut self) -> Result<()> {
        self.sync()?;
        let applied = self.last - self.entropy.below((self.last - self.applied).min(3) + 1);
        if applied == self.applied {
            return Ok(());
        }
        let shard = self.shard;
        let number = self.number + 1 + self.entropy.below(2);
        let meta = Bytes::copy_from_slice(&applied.to_le_bytes());
        let _writing = WRITING.read().expect("a panic ends the process");
        if self.entropy.below(12) == 0 {
            let state = model::state(shard, applied).into_iter().collect();
            self.put(number, state)?;
            self.store.replace(shard, CheckpointNumber(number), meta)?;
        } else {
            self.switch(number, applied, meta)?;
        }
        self.sender.send(Line::Checkpoint { shard, number, applied })?;
        self.number = number;
        self.applied = applied;
        self.note_and_purge()
    }

    fn switch(&mut self, number: u64, applied: u64, meta: Bytes) -> Result<()> {
        let changes = model::changes(self.shard, self.applied, applied);
        let written = |(key, index): (&Bytes, &Option<u64>)| Some((key.clone(), (*index)?));
        self.put(number, changes.touched.iter().filter_map(written).collect())?;
        let removed = changes.touched.iter().filter(|(_, index)| index.is_none());
        let switch = Switch {
            number: CheckpointNumber(number),
            meta,
            removed: removed.map(|(key, _)| key.clone()).collect(),
            dropped_prefixes: changes.dropped.into_iter().collect(),
        };
        Ok(self.store.switch(self.shard, switch)?)
    }

    fn put(&self, number: u64, parts: Vec<(Bytes, u64)>) -> Result<()> {
        for parts in parts.chunks(1 + self.entropy.below(PUT_PARTS_MAX as u64) as usize) {
            let part = |(key, index): &(Bytes, u64)| {
                let value = model::value(self.shard, *index);
                Part { key: key.clone(), value }
            };
            let parts: Vec<Part> = parts.iter().map(part).collect();
            self.store.put(self.shard, CheckpointNumber(number), &parts)?;
        }
        Ok(())
    }

    fn note_and_purge(&mut self) -> Result<()> {
        let shard = self.shard;
        self.journal.note_checkpoint(shard, self.id(self.applied)?);
        let purged = self.journal.log_state(shard).purged.map_or(0, |id| id.index);
        let upto = self.applied.saturating_sub(self.entropy.below(60));
        if upto > purged {
            self.journal.purge(shard, self.id(upto)?);
        }
        Ok(())
    }

    fn id(&self, index: u64) -> Result<LogId> {
        let records = self.journal.read(self.shard, index..index + 1, 1)?;
        let record = records.first().context("an entry that isn't purged")?;
        Ok(LogId { term: record.term, index })
    }
}
