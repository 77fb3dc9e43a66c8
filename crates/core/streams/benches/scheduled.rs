//! The processor time of scheduling a million entries, and of the steps that append them when all
//! fall due at once. The store is a map in memory.
//!
//! `cargo bench -p streams --bench scheduled -- [entries]`

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{Entropy, SeededEntropy, thread_time};
use bytes::Bytes;
use streams::command::{Command, ScheduleCommand, Stamp};
use streams::id::{BlockKey, PageKey, StreamNumber};
use streams::schedule::{Naming, Schedule, TimetableKey, When};
use streams::{Block, Blocks, IndexPage, Rules, State, Texts};

const ENTRIES: u32 = 1_000_000;
const NOW: Stamp = Stamp { now_ms: 1000 };
const DUE: Stamp = Stamp { now_ms: 2000 };

/// A checkpoint is made once this much is unsaved.
const DIRTY_BYTES_MAX: usize = 8 << 20;

#[derive(Default)]
struct Shard {
    state: State,
    store: Store,
    written_bytes: usize,
}

/// Has only the parts of timetables.
#[derive(Default)]
struct Store(BTreeMap<Bytes, Bytes>);

impl Blocks for Store {
    fn block(&self, _: BlockKey) -> Option<Arc<Block>> {
        None
    }

    fn index_page(&self, _: PageKey) -> Option<Arc<IndexPage>> {
        None
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        self.0.get(&streams::timetable_part_key(key)).cloned()
    }

    fn stream_parts(&self, _: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        None
    }
}

fn main() {
    let entries =
        test_size::bench_arguments().next().map_or(ENTRIES, |text| text.parse().expect("a number"));
    let random = SeededEntropy::new(1);
    let random_name = || Naming::Given(format!("{:016x}", random.below(u64::MAX)).into());
    measure("made names", entries, || Naming::Made);
    measure("random names", entries, random_name);
}

#[expect(clippy::print_stdout, reason = "it is what the program is for")]
fn measure(what: &str, entries: u32, naming: impl Fn() -> Naming) {
    let mut shard = Shard::default();
    shard.state.adopt_rules(Rules::NEWEST);
    let fields = Texts::of(["f", &"v".repeat(100)]);
    let mut scheduling = Duration::ZERO;
    for _ in 0..entries {
        let when = When::AtMs(DUE.now_ms);
        let schedule = Schedule {
            key: "s".into(),
            when,
            naming: naming(),
            no_overlap: false,
            fields: fields.clone(),
        };
        scheduling += shard.apply(NOW, &Command::Schedule(ScheduleCommand::Add(schedule)));
    }
    let written_bytes = shard.written_bytes / entries as usize;
    println!(
        "{what}: scheduling takes {:?} and writes {written_bytes} bytes",
        scheduling / entries
    );

    let mut steps = Vec::new();
    while let Some(command) = shard.state.search_scheduled(DUE).pop() {
        steps.push(shard.apply(DUE, &command));
    }
    let all: Duration = steps.iter().sum();
    let longest = steps.iter().max().copied().unwrap_or_default();
    println!("{what}: appending all takes {all:?} in {} steps of at most {longest:?}", steps.len());
}

impl Shard {
    /// Returns the time of the command, without that of a checkpoint.
    fn apply(&mut self, stamp: Stamp, command: &Command) -> Duration {
        let start = thread_time();
        self.state.apply(&self.store, stamp, command).expect("no fault");
        let elapsed = thread_time() - start;
        if self.state.dirty().bytes >= DIRTY_BYTES_MAX {
            self.checkpoint();
        }
        elapsed
    }

    fn checkpoint(&mut self) {
        let parts = self.state.checkpoint();
        self.written_bytes += parts.put.iter().map(|(_, value)| value.len()).sum::<usize>();
        parts.removed.iter().for_each(|key| drop(self.store.0.remove(key)));
        for (key, value) in self.state.release().timetable_parts {
            self.store.0.insert(streams::timetable_part_key(key), value);
        }
    }
}
