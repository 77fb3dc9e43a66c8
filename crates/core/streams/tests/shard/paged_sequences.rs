//! Random sequences on a stream of several pages. A replica that never folds its index must agree
//! with those that do, in replies, events and hashes. `sequences` compares the first with the model.
//!
//! `WEIR_TEST_SEED=n` runs sequence n alone.

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::Stamp;
use streams::limits::PAGE_BLOCKS;
use streams::query::Query;

use super::replicas::Replicas;
use super::script::{Request, Words, command};
use super::stored::Stored;

const SEQUENCES_SHORT: u64 = 60;
const SEQUENCES_LONG: u64 = 5_000;
const STEPS: u64 = 24;

/// The stream has this many pages. Its ids are the numbers of its entries, in milliseconds.
const PAGES: u64 = 7;
const BLOCK_ENTRIES: u64 = 2;
const PAGE_ENTRIES: u64 = PAGE_BLOCKS * BLOCK_ENTRIES;
const ENTRIES: u64 = PAGES * PAGE_ENTRIES;

/// Only the blocks this near to the ends of their page stay, so that the test is fast.
const EDGE_BLOCKS: u64 = 12;
const LIVE_ENTRIES: u64 = PAGES * 2 * EDGE_BLOCKS * BLOCK_ENTRIES;

const NOW: Stamp = Stamp { now_ms: ENTRIES + 1_000 };

/// A shard that was never saved. If `is_rewound`, the last id was moved back at the end of every other
/// page, so that blocks had ids that later ones have again.
fn shard(is_rewound: bool) -> Stored {
    let mut shard = Stored::default();
    let mut run = |line: String| drop(shard.apply(NOW, &command(&line)));
    run(format!("set 1 entries {BLOCK_ENTRIES}"));
    for block in 0..PAGES * PAGE_BLOCKS {
        let ms = block * BLOCK_ENTRIES + 1;
        let position = block % PAGE_BLOCKS;
        run(format!("xadd s {ms} f v"));
        if (EDGE_BLOCKS..PAGE_BLOCKS - EDGE_BLOCKS).contains(&position) {
            run(format!("xdel s {ms}"));
        } else if is_rewound
            && block % (2 * PAGE_BLOCKS) < PAGE_BLOCKS
            && position + 3 >= PAGE_BLOCKS
        {
            let ahead = ms + 4 * (PAGE_BLOCKS - position);
            run(format!("xadd s {ahead} f v"));
            run(format!("xdel s {ahead}"));
            run(format!("xsetid s {ahead} maxdeletedid 1"));
            run(format!("xsetid s {ms}"));
        } else {
            run(format!("xadd s {} f v", ms + 1));
        }
    }
    shard
}

/// Random lines of a script.
struct Lines(SeededEntropy);

impl Lines {
    fn below(&self, bound: u64) -> u64 {
        self.0.below(bound)
    }

    fn one_of(&self, words: &[&'static str]) -> &'static str {
        words[self.below(words.len() as u64) as usize]
    }

    /// An id near the end of a page, and often at it.
    fn id(&self) -> u64 {
        let reach = [2, 6, EDGE_BLOCKS * BLOCK_ENTRIES + 4][self.below(3) as usize];
        (self.below(PAGES + 1) * PAGE_ENTRIES + self.below(2 * reach)).saturating_sub(reach - 1)
    }

    fn ids(&self) -> String {
        let first = self.id();
        format!("{first} {} {}", first + 1, self.id())
    }

    fn trim(&self) -> String {
        let near = self.one_of(&["", "~"]);
        let keep = match self.below(2) {
            0 => {
                format!("maxlen {near} {}", self.below(LIVE_ENTRIES).max(self.below(LIVE_ENTRIES)))
            }
            _ => format!("minid {near} {}", self.id().min(self.id())),
        };
        let limit = self.one_of(&["", "limit 0", "limit 48", "limit 120"]);
        format!("xtrim s {keep} {limit} {}", self.one_of(&["keepref", "delref", "acked"]))
    }

    fn retention(&self) -> String {
        match self.below(3) {
            0 => format!("xretain s keepms {}", NOW.now_ms - self.id().min(self.id())),
            1 => format!("xretain s keepbytes {}", 1 + self.below(LIVE_ENTRIES * 30)),
            _ => format!("xretain s keeplen {}", 1 + self.below(LIVE_ENTRIES)),
        }
    }

    fn command(&self) -> String {
        let group = self.one_of(&["g", "h"]);
        match self.below(20) {
            0 | 1 => self.trim(),
            2 => self.retention(),
            3..=5 => format!("xdel s {}", self.ids()),
            6 => format!("xackdel s {group} delref {}", self.ids()),
            7..=9 => format!("xreadgroup group {group} c count {} streams s >", 1 + self.below(9)),
            10 => format!("xreadgroup group {group} c streams s 0"),
            11 | 12 => format!("xgroup setid s {group} {}", self.id()),
            13 => format!("xclaim s {group} d 0 {} force", self.ids()),
            14 => format!("xautoclaim s {group} d 0 {}", self.id()),
            15 => format!("xack s {group} {}", self.ids()),
            16 => {
                format!("xgroup setpolicy s {group} ackwait 100 {}", self.one_of(&["", "protect"]))
            }
            17 => "copy s t replace".to_owned(),
            _ => "xadd s * f v".to_owned(),
        }
    }

    fn query(&self) -> String {
        let key = self.one_of(&["s", "s", "s", "t"]);
        match self.below(7) {
            0 => format!("xrange {key} {} {} count 60", self.id(), self.id()),
            1 => format!("xrevrange {key} {} {} count 60", self.id(), self.id()),
            2 => format!("xread count 5 streams {key} {}", self.id()),
            3 => format!("xinfo stream {key}"),
            4 => format!("object bytes {key}"),
            _ => format!("xinfo groups {key}"),
        }
    }
}

fn run_line(replicas: &mut Replicas, line: &str) -> Result<(), String> {
    let done = match Words::new(line).request() {
        Request::Command(command) => replicas.apply(NOW, &command),
        Request::Query(query) => replicas.answer(NOW, &query),
    };
    done.map_err(|difference| format!("{line}: {difference}"))
}

/// Returns the number of steps that began with a folded page.
fn run(replicas: &mut Replicas, lines: &Lines) -> Result<u64, String> {
    run_line(replicas, &format!("xgroup create s g {}", lines.id()))?;
    run_line(replicas, &format!("xgroup create s h {}", lines.id()))?;
    run_line(replicas, "xgroup setpolicy s g ackwait 100")?;
    let mut folded = 0;
    for _ in 0..STEPS {
        folded += u64::from(replicas.saved().pages_count() > 0);
        run_line(replicas, &lines.command())?;
        replicas.upkeep(NOW)?;
        run_line(replicas, &lines.query())?;
    }
    run_line(replicas, "xrange s - +")?;
    replicas.answer(NOW, &Query::GroupPage { key: "s".into(), from: Bytes::new(), count: 2 })?;
    run_line(replicas, "xtrim s maxlen 0")?;
    run_line(replicas, "del t")?;
    let saved = replicas.saved();
    saved.evict();
    match (saved.blocks_count(), saved.pages_count()) {
        (0, 0) => Ok(folded),
        left => Err(format!("blocks and pages left in the store: {left:?}")),
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn folding_changes_no_reply_no_event_and_no_hash() {
    let starts = [false, true].map(|is_rewound| {
        let mut stored = shard(is_rewound);
        let alone = stored.state.clone();
        stored.evict();
        assert_eq!(stored.pages_count() as u64, PAGES - 2);
        (alone, stored)
    });
    let given = std::env::var("WEIR_TEST_SEED").ok().and_then(|text| text.parse::<u64>().ok());
    let count = test_size::of(SEQUENCES_SHORT, SEQUENCES_LONG);
    let mut folded = 0;
    for seed in given.map_or(0..count, |seed| seed..seed + 1) {
        let (alone, stored) = &starts[usize::from(seed % 3 == 0)];
        match run(&mut Replicas::of(alone, stored), &Lines(SeededEntropy::new(seed))) {
            Ok(steps) => folded += steps,
            Err(difference) => panic!("WEIR_TEST_SEED={seed}\n{difference}"),
        }
    }
    assert!(given.is_some() || folded > count * STEPS / 2, "{folded} steps had a folded page");
}

/// Random sequences seldom trim across a whole page with a group at just the right place.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_trim_across_pages_removes_what_it_would_block_by_block() {
    let page_end = 3 * PAGE_ENTRIES;
    let near_end = [page_end - 9, page_end - 1, page_end, page_end + 1, page_end + 9, ENTRIES];
    let with_policy = "ensure s g 0 ackwait 100";
    let plain = "xgroup create s g 0";
    for (is_rewound, group) in [(false, with_policy), (false, plain), (true, with_policy)] {
        let mut alone = shard(is_rewound);
        alone.apply(NOW, &command(group));
        let mut folded = alone.clone();
        folded.evict();
        for (read, from) in near_end.into_iter().flat_map(|read| near_end.map(|it| (read, it))) {
            for references in ["keepref", "delref", "acked"] {
                let lines = [
                    format!("xgroup setid s g {read}"),
                    format!("xtrim s minid {from} {references}"),
                ];
                let [expected, got] = [&alone, &folded].map(|shard| {
                    let mut shard = shard.clone();
                    let replies = lines.each_ref().map(|line| shard.apply(NOW, &command(line)));
                    (replies, shard.state.hash())
                });
                assert_eq!(got, expected, "{group}, {lines:?}, rewound: {is_rewound}");
            }
        }
    }
}
