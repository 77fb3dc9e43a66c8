//! The encodings that outlive a process. The bytes of commands, queries, replies, batches and
//! checkpoints are those of `tests/golden/*.txt`, and damaged ones are a fault, never a panic.
//!
//! `WEIR_TEST_UPDATE=1` adds new samples to a golden file. A line that changed is a format that
//! changed: old data must stay readable.

use std::fmt::{Debug, Write};
use std::path::Path;

use base::{Entropy, SeededEntropy};
use bytes::Bytes;
use streams::command::{Command, GroupCommand, Stamp};
use streams::error::Fault;
use streams::query::Query;
use streams::reply::{Entry, EntryRef, Reply};
use streams::{Batch, State};

use super::samples;
use super::stored::Stored;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut out, byte| {
        write!(out, "{byte:02x}").unwrap();
        out
    })
}

fn unhex(text: &str) -> Bytes {
    let digits = text.as_bytes().chunks(2);
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    Bytes::from(digits.map(byte).collect::<Vec<u8>>())
}

/// Fails unless the golden file has exactly these lines.
fn check_golden(name: &str, lines: &[String]) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    let got = lines.join("\n") + "\n";
    if test_size::updates_files() {
        std::fs::write(&path, &got).unwrap();
    }
    let golden = std::fs::read_to_string(&path).unwrap();
    for (got, golden) in got.lines().zip(golden.lines()) {
        assert_eq!(got, golden, "{name}: the format changed");
    }
    assert_eq!(got.lines().count(), golden.lines().count(), "{name}");
}

/// Checks the encoding of one type: the golden bytes, decoding, and damaged input.
fn check<T: PartialEq + Debug>(
    name: &str,
    samples: &[T],
    encode: impl Fn(&T) -> Bytes,
    decode: impl Fn(&Bytes) -> Result<T, Fault>,
) {
    let random = SeededEntropy::new(1);
    let mut lines = Vec::new();
    for sample in samples {
        let bytes = encode(sample);
        lines.push(hex(&bytes));
        assert_eq!(decode(&bytes).as_ref(), Ok(sample));
        for cut in 0..bytes.len() {
            assert!(decode(&bytes.slice(..cut)).is_err(), "{sample:?} cut at {cut}");
        }
        let mut longer = bytes.to_vec();
        longer.push(0);
        assert!(decode(&Bytes::from(longer)).is_err(), "{sample:?} with a byte more");
        for _ in 0..2000 {
            let damaged = damage(&random, &bytes);
            // Damaged bytes that still decode are a valid encoding of another value.
            if let Ok(read) = decode(&damaged) {
                assert_eq!(encode(&read), damaged, "{read:?}");
            }
        }
    }
    check_golden(name, &lines);
}

fn damage(random: &SeededEntropy, bytes: &Bytes) -> Bytes {
    let mut damaged = bytes.to_vec();
    for _ in 0..1 + random.below(3) {
        if damaged.is_empty() {
            break;
        }
        let at = random.below(damaged.len() as u64) as usize;
        match random.below(6) {
            0 => damaged[at] = random.next_u64() as u8,
            1 => damaged[at] = 0xff,
            2 => drop(damaged.remove(at)),
            3 => damaged.insert(at, random.next_u64() as u8),
            4 => damaged.truncate(at),
            _ => damaged[at] ^= 1 << random.below(8),
        }
    }
    Bytes::from(damaged)
}

#[test]
fn commands() {
    check("commands.txt", &samples::commands(), Command::encode, Command::decode);
}

#[test]
fn queries() {
    check("queries.txt", &samples::queries(), Query::encode, Query::decode);
}

#[test]
fn replies_that_name_entries() {
    let samples = samples::replies(&samples::entry_refs());
    check("replies_named.txt", &samples, Reply::<EntryRef>::encode, Reply::<EntryRef>::decode);
}

#[test]
fn replies_that_contain_entries() {
    let samples = samples::replies(&samples::entries());
    check("replies_held.txt", &samples, Reply::<Entry>::encode, Reply::<Entry>::decode);
}

#[test]
fn batches() {
    check("batches.txt", &samples::batches(), Batch::encode, Batch::decode);
}

#[test]
fn a_decoded_batch_consists_of_slices_of_its_bytes() {
    let bytes = samples::batches()[0].encode();
    let batch = Batch::decode(&bytes).unwrap();
    let inside = bytes.as_ptr_range();
    for command in batch.runs.iter().flat_map(|run| &run.commands) {
        if let Command::Add(add) = command {
            assert!(inside.contains(&add.key.as_ptr()));
            assert!(add.fields.iter().all(|text| inside.contains(&text.as_ptr())));
        }
    }
}

/// The checkpoints that must stay readable.
const CHECKPOINTS: [&str; 26] = [
    "checkpoint.txt",
    // Version 1 of groups, which contains their consumers.
    "checkpoint_consumers_inside.txt",
    "checkpoint_expiring.txt",
    "checkpoint_watched.txt",
    "checkpoint_marked.txt",
    "checkpoint_settings.txt",
    "checkpoint_policies.txt",
    "checkpoint_strings.txt",
    "checkpoint_tokens.txt",
    "checkpoint_strict.txt",
    "checkpoint_controls.txt",
    "checkpoint_paged.txt",
    "checkpoint_defaults.txt",
    "checkpoint_scheduled.txt",
    "checkpoint_collections.txt",
    "checkpoint_dead_letter.txt",
    "checkpoint_quotas.txt",
    "checkpoint_calls.txt",
    "checkpoint_lists.txt",
    "checkpoint_fingerprints.txt",
    "checkpoint_snoozes.txt",
    "checkpoint_trimmed.txt",
    "checkpoint_jobs.txt",
    "checkpoint_reopened.txt",
    "checkpoint_archivable.txt",
    "checkpoint_blanks.txt",
];

#[test]
fn checkpoints() {
    check_checkpoint("checkpoint.txt", samples::state());
    check_checkpoint("checkpoint_expiring.txt", samples::keys::expiring());
    check_checkpoint("checkpoint_watched.txt", samples::keys::watched());
    check_checkpoint("checkpoint_marked.txt", samples::state_marked());
    check_checkpoint("checkpoint_settings.txt", samples::keys::configured());
    check_checkpoint("checkpoint_policies.txt", samples::policies::state());
    check_checkpoint("checkpoint_strings.txt", samples::strings::state());
    check_checkpoint("checkpoint_tokens.txt", samples::deliveries::state());
    check_checkpoint("checkpoint_strict.txt", samples::rules_10::state());
    check_checkpoint("checkpoint_controls.txt", samples::controls::state());
    check_checkpoint("checkpoint_paged.txt", samples::rules_11::state());
    check_checkpoint("checkpoint_defaults.txt", super::defaults::sample());
    check_checkpoint("checkpoint_scheduled.txt", samples::scheduled::state());
    check_checkpoint("checkpoint_collections.txt", samples::collections::state());
    check_checkpoint("checkpoint_dead_letter.txt", super::defaults::with_dead_letter());
    check_checkpoint("checkpoint_quotas.txt", samples::quotas::state());
    check_checkpoint("checkpoint_calls.txt", samples::rules_14::state());
    check_checkpoint("checkpoint_lists.txt", samples::lists::state());
    check_checkpoint("checkpoint_fingerprints.txt", samples::rules_15::state());
    check_checkpoint("checkpoint_snoozes.txt", samples::rules_15::state_with_snoozes());
    check_checkpoint("checkpoint_trimmed.txt", samples::rules_15::state_with_trim());
    check_checkpoint("checkpoint_jobs.txt", samples::rules_17::state());
    check_checkpoint("checkpoint_reopened.txt", samples::rules_18::state());
    check_checkpoint("checkpoint_archivable.txt", samples::rules_18::state_with_long_result());
    check_checkpoint("checkpoint_blanks.txt", samples::rules_18::state_with_blanks());
    check_checkpoint("checkpoint_saved.txt", samples::rules_18::state_with_saved_values());
    check_checkpoint("checkpoint_links.txt", samples::rules_19::state());
}

fn check_checkpoint(name: &str, mut state: State) {
    let hash = state.hash();
    let checkpoint = state.checkpoint();
    let mut lines = vec![hex(&checkpoint.header)];
    let part = |(key, value): &(Bytes, Bytes)| format!("{} {}", hex(key), hex(value));
    lines.extend(checkpoint.put.iter().map(part));
    lines.push(format!("hash {hash:016x}"));
    check_golden(name, &lines);
}

#[test]
fn golden_checkpoints_load_with_the_recorded_hash() {
    for name in CHECKPOINTS {
        let (header, parts, hash) = golden_checkpoint(name);
        assert_eq!(State::load(&header, parts).unwrap().hash(), hash, "{name}");
    }
}

/// The consumers then move from the group to chunks of their own.
#[test]
fn a_group_of_version_1_is_saved_in_version_2_when_it_changes() {
    let (header, parts, _) = golden_checkpoint("checkpoint_consumers_inside.txt");
    let state = State::load(&header, parts.clone()).unwrap();
    let mut shard = Stored { state, parts: parts.into_iter().collect(), cost_bytes: 0 };
    let key = Bytes::from_static(b"orders");
    let group = Bytes::from_static(b"workers");
    let create = Command::Group(GroupCommand::CreateConsumer {
        key,
        group,
        consumer: Bytes::from_static(b"new"),
    });
    assert_eq!(shard.apply(Stamp { now_ms: 5_000 }, &create), Reply::Count(1));
    for _ in 0..2 {
        let hash = shard.state.hash();
        shard.reload();
        assert_eq!(shard.state.hash(), hash);
    }
}

fn golden_checkpoint(name: &str) -> (Bytes, Vec<(Bytes, Bytes)>, u64) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name);
    let text = std::fs::read_to_string(path).unwrap();
    let mut parts = Vec::new();
    let mut hash = 0;
    for line in text.lines().skip(1) {
        match line.split_once(' ').unwrap() {
            ("hash", text) => hash = u64::from_str_radix(text, 16).unwrap(),
            (key, value) => parts.push((unhex(key), unhex(value))),
        }
    }
    (unhex(text.lines().next().unwrap()), parts, hash)
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_damaged_checkpoint_is_a_fault_or_another_state_but_no_panic() {
    for name in ["checkpoint.txt", "checkpoint_marked.txt", "checkpoint_policies.txt"] {
        damaged_checkpoints(name);
    }
    damaged_checkpoints("checkpoint_controls.txt");
    damaged_checkpoints("checkpoint_quotas.txt");
    damaged_checkpoints("checkpoint_calls.txt");
    damaged_checkpoints("checkpoint_collections.txt");
    damaged_checkpoints("checkpoint_lists.txt");
    damaged_checkpoints("checkpoint_jobs.txt");
}

fn damaged_checkpoints(name: &str) {
    let random = SeededEntropy::new(2);
    let (header, parts, _) = golden_checkpoint(name);
    let mut faults = 0;
    let rounds = test_size::of(4_000, 20_000);
    for _ in 0..rounds {
        let mut parts = parts.clone();
        let at = random.below(parts.len() as u64) as usize;
        let (key, value) = parts.swap_remove(at);
        match random.below(8) {
            0 => {}
            1 => parts.push((damage(&random, &key), value)),
            _ => parts.push((key, damage(&random, &value))),
        }
        match State::load(&header, parts) {
            Ok(state) => drop(state.hash()),
            Err(_) => faults += 1,
        }
    }
    assert!(faults > rounds / 3, "{faults}");
    for cut in 0..header.len() {
        assert!(State::load(&header[..cut], parts.clone()).is_err());
    }
}

#[test]
fn the_input_does_not_decide_how_deep_commands_nest() {
    // IFLAST 0-0 around a transaction whose only step is a command.
    let nested = [100, 0, 0, 67, 0, 1, 1].repeat(100_000);
    assert!(Command::decode(&[vec![1], nested].concat().into()).is_err());
}
