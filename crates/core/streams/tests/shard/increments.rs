//! Incremental backups: they have the parts of a full one, and read only what is new.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, KeyCommand, Stamp};
use streams::error::Fault;
use streams::limits::{PAGE_BLOCKS, SHORT_SPAN_BLOCKS};
use streams::reply::Reply;
use streams::restore::{Fingerprint, Item, Piece};
use streams::{IncrementExporter, Rules, StoredParts};

use super::random::Script;
use super::script::command;
use super::sequences::Step;
use super::stored::{Stored, rules_for};

const NOW: Stamp = Stamp { now_ms: 1000 };

/// A checkpoint that counts the bytes of the keys and values that it returns.
pub(crate) struct Counted<'a> {
    parts: &'a BTreeMap<Bytes, Bytes>,
    bytes: Cell<usize>,
}

impl<'a> Counted<'a> {
    pub(crate) fn of(shard: &'a Stored) -> Self {
        Self { parts: &shard.parts, bytes: Cell::new(0) }
    }
}

impl StoredParts for Counted<'_> {
    type Error = Fault;

    fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Bytes>, Fault> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let parts = self.parts.range::<[u8], _>((from, Bound::Unbounded)).take(limit);
        let keys: Vec<Bytes> = parts.map(|(key, _)| key.clone()).collect();
        self.bytes.update(|bytes| bytes + keys.iter().map(Bytes::len).sum::<usize>());
        Ok(keys)
    }

    fn value(&self, key: &[u8]) -> Result<Bytes, Fault> {
        self.bytes.update(|bytes| bytes + self.parts[key].len());
        Ok(self.parts[key].clone())
    }
}

/// Keeps every span that it has ever received, from whichever shard.
#[derive(Default)]
pub(crate) struct Receiver {
    spans: BTreeMap<Fingerprint, Vec<(Bytes, Bytes)>>,
    reused_count: usize,
}

impl Receiver {
    /// Checks that an increment gives the parts of a full backup. Returns the bytes that it has read.
    pub(crate) fn back_up(&mut self, shard: &mut Stored, context: &str) -> usize {
        let expected: Vec<Item> = shard.export().into_iter().flat_map(Piece::into_items).collect();
        let stored = Counted::of(shard);
        let mut exporter =
            IncrementExporter::new(BTreeSet::new(), self.spans.keys().copied().collect());
        let mut found = Vec::new();
        while let Some(items) = exporter.read(&stored).unwrap() {
            for item in items {
                let Item::Span(fingerprint, parts) = item else {
                    found.push(item);
                    continue;
                };
                self.reused_count += usize::from(parts.is_empty());
                let parts = self.spans.entry(fingerprint).or_insert(parts).iter().cloned();
                found.extend(parts.map(|(name, value)| Item::Part(name, value)));
            }
        }
        assert!(found == expected, "{context}");
        stored.bytes.get()
    }
}

/// A first backup of the shard, with all its spans.
pub(crate) fn items_of(shard: &mut Stored) -> Vec<Item> {
    shard.reload();
    let stored = Counted::of(shard);
    let mut exporter = IncrementExporter::new(BTreeSet::new(), Default::default());
    std::iter::from_fn(|| exporter.read(&stored).unwrap()).flatten().collect()
}

/// A shard in which each entry is a block.
fn shard(rules: Rules) -> Stored {
    let mut shard = Stored::under(rules);
    shard.apply(NOW, &command("set 1 entries 1"));
    shard
}

/// Appends entries with the ids 0-1, 0-2 and so on.
fn append(shard: &mut Stored, key: &str, count: u64, value: &str) {
    let add = command(&format!("xadd {key} 0-* f {value}"));
    for _ in 0..count {
        assert!(!matches!(shard.apply(NOW, &add), Reply::Refused(_)));
    }
}

fn restored(from: &mut Stored, rules: Rules) -> Stored {
    let mut copy = shard(rules);
    for piece in from.export() {
        assert_eq!(
            copy.apply(NOW, &Command::Key(KeyCommand::Restore { attempt: 1, piece })),
            Reply::Count(1)
        );
    }
    copy
}

#[test]
fn an_increment_has_the_parts_of_a_full_backup_after_any_commands() {
    let mut receiver = Receiver::default();
    for seed in 0..test_size::of(40, 2000) {
        let mut shard = Stored::under(rules_for(seed, Rules::V1));
        for steps in Script::new(seed).steps().chunks(20) {
            for step in steps {
                if let Step::Command(now_ms, command) = step {
                    shard.apply(Stamp { now_ms: *now_ms }, command);
                }
            }
            receiver.back_up(&mut shard, &format!("seed {seed}"));
        }
    }
    assert!(receiver.reused_count > 0);
}

/// All streams have the same ids and block numbers, and values of one length, so only the checksums
/// tell their blocks apart. All seeds share a receiver, as clusters share a repository.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn streams_that_look_alike_are_never_mistaken_for_each_other() {
    let mut receiver = Receiver::default();
    for seed in 0..test_size::of(8, 500) {
        let random = SeededEntropy::new(seed);
        let rules = rules_for(seed, Rules::V10);
        let mut shard = shard(rules);
        shard.apply(NOW, &command(&format!("set 2 entries {}", 1 + seed % 2)));
        for step in 0..25 {
            let [key, other] = [["a", "b"], ["b", "a"]][random.below(2) as usize];
            let number = 1 + random.below(3 * PAGE_BLOCKS);
            let value = random.below(2).to_string();
            let lines = [
                format!("xdel {key} 0-{number}"),
                format!("xtrim {key} minid 0-{number}"),
                format!("del {key}"),
                format!("rename {key} {other}"),
                format!("copy {key} {other} replace"),
            ];
            match random.below(11) as usize {
                0..2 => append(&mut shard, key, 2 * PAGE_BLOCKS, &value),
                2..4 => append(&mut shard, key, random.below(40), &value),
                4 => shard = restored(&mut shard, rules),
                5 => drop(shard.apply(NOW, &command(&lines[0]))),
                choice => drop(shard.apply(NOW, &command(&lines[choice - 6]))),
            }
            receiver.back_up(&mut shard, &format!("seed {seed}, step {step}"));
        }
    }
    assert!(receiver.reused_count > 500, "{}", receiver.reused_count);
}

#[test]
fn an_increment_reads_what_has_changed_however_long_the_history_is() {
    const BLOCK_BYTES: usize = 1100;
    /// The stream's record, the ends of its index, and listed keys.
    const FIXED_BYTES: usize = 25_000;
    const PAGE: usize = PAGE_BLOCKS as usize;
    let value = "x".repeat(1000);
    let mut shard = shard(Rules::NEWEST);
    let mut receiver = Receiver::default();
    append(&mut shard, "s", 30 * PAGE_BLOCKS + 100, &value);
    assert!(receiver.back_up(&mut shard, "the first") > 30 * PAGE * 1000);
    let mut assert_reads = |shard: &mut Stored, what: &str, blocks: usize| {
        let bytes = receiver.back_up(shard, what);
        assert!(bytes <= FIXED_BYTES + blocks * BLOCK_BYTES, "{what}: {bytes} bytes");
    };
    assert_reads(&mut shard, "no change", 0);
    append(&mut shard, "s", 5, &value);
    assert_reads(&mut shard, "an append", 5);
    for (line, blocks) in [
        ("xtrim s minid 0-600", PAGE),
        ("xtrim s minid 0-650", SHORT_SPAN_BLOCKS as usize),
        ("xdel s 0-3000", PAGE),
        ("rename s t", 10),
        ("copy t u", 30),
        ("del u", 10),
    ] {
        assert!(!matches!(shard.apply(NOW, &command(line)), Reply::Refused(_)), "{line}");
        assert_reads(&mut shard, line, blocks);
    }
    assert_reads(&mut restored(&mut shard, Rules::NEWEST), "a restore", 10);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn summaries_in_many_chunks_are_all_found() {
    let mut shard = shard(Rules::NEWEST);
    // A page of which one block is left costs little, and has a summary like any other.
    for page in 0..330 {
        append(&mut shard, "s", PAGE_BLOCKS, "v");
        let ids = (2..=PAGE_BLOCKS).map(|at| format!("0-{}", page * PAGE_BLOCKS + at));
        shard.apply(NOW, &command(&format!("xdel s {}", ids.collect::<Vec<_>>().join(" "))));
        shard.evict();
    }
    assert!(shard.pages_count() > 320);
    Receiver::default().back_up(&mut shard, "many pages");
}

/// Repositories store fingerprints. With others, the next backup would read everything again.
#[test]
fn fingerprints_never_change() {
    let mut shard = shard(Rules::NEWEST);
    append(&mut shard, "s", 3 * PAGE_BLOCKS + 3, "v");
    let mut receiver = Receiver::default();
    receiver.back_up(&mut shard, "golden");
    let found: Vec<u128> = receiver.spans.keys().map(|it| u128::from_be_bytes(it.0)).collect();
    // Three whole pages, the two that are folded as parts of the index, and the last blocks.
    let golden = [
        0x25a56d1c287c7e139065e054e7c1f3f7,
        0x75a4930f23de99722abdd1f529815556,
        0x8a4cd29c069d5740e6f8acea07c75970,
        0xae5ee6cf24fc91a7e110b0711cc3725b,
        0xb9a08b5cc65e763d63be5456df198cb0,
        0xbb44d22121fe11a3a21a7271cb6b3876,
    ];
    assert_eq!(found, golden, "{found:#x?}");
}
