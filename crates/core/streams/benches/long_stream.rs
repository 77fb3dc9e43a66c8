//! The processor time of the state machine for a stream of a million entries and for a longer one:
//! appending, reading from anywhere, trimming, and loading its checkpoint. No store takes part.
//!
//! `cargo bench -p streams --bench long_stream -- [entries]`

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{EntryId, thread_time};
use bytes::Bytes;
use streams::command::{Add, Command, Keep, References, Stamp, StreamCommand, Trim};
use streams::id::{BlockKey, PageKey, StreamNumber};
use streams::query::Query;
use streams::schedule::TimetableKey;
use streams::{Block, Blocks, IndexPage, Rules, State, Texts};

const KEY: Bytes = Bytes::from_static(b"s");
const SHORT: u64 = 1_000_000;
const BLOCK_ENTRIES: u64 = 100;
/// Blocks that are kept for reading, spread evenly over the stream.
const SAMPLES: u64 = 5_000;

/// A stream with the parts of its checkpoints. Of its blocks only every `step`th is kept.
#[derive(Default)]
struct Shard {
    state: State,
    entries: u64,
    step: u64,
    header: Bytes,
    parts: BTreeMap<Bytes, Bytes>,
    blocks: Samples,
}

#[derive(Default)]
struct Samples {
    blocks: BTreeMap<BlockKey, Arc<Block>>,
    pages: BTreeMap<PageKey, Arc<IndexPage>>,
}

impl Blocks for Samples {
    fn block(&self, key: BlockKey) -> Option<Arc<Block>> {
        self.blocks.get(&key).cloned()
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        self.pages.get(&key).cloned()
    }

    fn timetable_part(&self, _: TimetableKey) -> Option<Bytes> {
        None
    }

    fn stream_parts(&self, _: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        None
    }
}

#[expect(clippy::print_stdout, reason = "it is what the program is for")]
fn main() {
    let long = test_size::bench_arguments()
        .next()
        .map_or(100 * SHORT, |text| text.parse().expect("a number"));
    let mut shards = [SHORT, long].map(|entries| {
        let mut shard = Shard { step: entries / BLOCK_ENTRIES / SAMPLES, ..Shard::default() };
        shard.state.adopt_rules(Rules::NEWEST);
        shard.append(entries);
        shard
    });
    println!("{:<32} {SHORT:>12} {long:>12}", "entries");
    type Measure = fn(&mut Shard) -> Duration;
    let measures: [(&str, Measure); 4] = [
        ("load the checkpoint", Shard::load),
        ("range of 10 from anywhere", Shard::range),
        ("append", |shard| shard.append(100_000) / 100_000),
        ("trim a block", Shard::trim),
    ];
    for (what, measure) in measures {
        let rounds = [(); 5].map(|()| shards.each_mut().map(measure));
        let best = |at: usize| rounds.iter().map(|round| round[at].as_nanos()).min().unwrap_or(0);
        println!("{what:<32} {:>9} ns {:>9} ns", best(0), best(1));
    }
}

fn timed(run: impl FnOnce()) -> Duration {
    let start = thread_time();
    run();
    thread_time() - start
}

impl Shard {
    /// Appends entries whose ids are their numbers in milliseconds, then makes a checkpoint.
    fn append(&mut self, count: u64) -> Duration {
        let fields = Texts::of(["f", "v"]);
        let add = Command::Add(Add { key: KEY, fields, ..Add::default() });
        let end = self.entries + count;
        let mut elapsed = Duration::ZERO;
        while self.entries < end {
            let numbers = self.entries..end.min(self.entries + 100_000);
            self.entries = numbers.end;
            elapsed += timed(|| {
                for number in numbers {
                    let stamp = Stamp { now_ms: number + 1 };
                    self.state.apply(&self.blocks, stamp, &add).expect("no fault");
                }
            });
            let parts = self.state.checkpoint();
            self.header = parts.header;
            parts.removed.iter().for_each(|key| drop(self.parts.remove(key)));
            let put = parts.put.into_iter();
            self.parts.extend(put.filter(|(key, _)| streams::last_fetched_key(key).is_none()));
            let released = self.state.release();
            let sealed = released.blocks.into_iter();
            self.blocks
                .blocks
                .extend(sealed.filter(|(key, _)| key.block.0.is_multiple_of(self.step)));
            self.blocks.pages.extend(released.pages);
        }
        elapsed
    }

    fn load(&mut self) -> Duration {
        timed(|| drop(State::load(&self.header, self.parts.clone()).expect("no fault")))
    }

    fn range(&mut self) -> Duration {
        let all = timed(|| {
            for turn in 0..SAMPLES {
                // A prime, so that the reads jump through all samples.
                let block = turn * 2_741 % SAMPLES * self.step;
                let start = EntryId::new(block * BLOCK_ENTRIES + 40, 0);
                let end = EntryId::MAX;
                let count = Some(10);
                let range = Query::Range {
                    key: KEY,
                    start,
                    end,
                    count,
                    reverse: false,
                    trimmed_up_to: None,
                };
                let reply = self.state.answer(&self.blocks, Stamp::default(), &range);
                self.state.resolve(&self.blocks, reply.expect("no fault")).expect("no fault");
            }
        });
        all / SAMPLES as u32
    }

    fn trim(&mut self) -> Duration {
        const TRIMS: u32 = 1_000;
        let all = timed(|| {
            for _ in 0..TRIMS {
                let keep = Keep::Newest(0);
                let limit = Some(BLOCK_ENTRIES);
                let trim = Trim { keep, approximate: true, limit, references: References::Keep };
                let trim = Command::Stream(StreamCommand::Trim { key: KEY, trim });
                self.state.apply(&self.blocks, Stamp::default(), &trim).expect("no fault");
            }
        });
        all / TRIMS
    }
}
