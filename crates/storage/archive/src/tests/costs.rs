//! What the archive reads and keeps, at one size and ten times it. The sizes are the defaults.

use super::*;

const PART_BYTES: usize = 4096;

/// A checkpoint of a busy shard.
const PARTS_PER_CHECKPOINT: u64 = 2048;

fn filled(checkpoints: u64) -> Machine {
    let machine = Machine::new(1, Options { budget_bytes: Some(0), ..Options::default() });
    let archive = machine.open();
    save(&archive, &[Part { key: Bytes::from_static(b"other"), value: Bytes::new() }]);
    let value = machine.part(1, 0, PART_BYTES).value;
    for checkpoint in 0..checkpoints {
        let numbers = (checkpoint * PARTS_PER_CHECKPOINT..).take(PARTS_PER_CHECKPOINT as usize);
        let part = |number| Part { key: series(1).key(number), value: value.clone() };
        save(&archive, &numbers.map(part).collect::<Vec<_>>());
    }
    machine
}

#[test]
fn the_store_has_two_small_records_for_each_file_and_a_start_reads_no_file() {
    for checkpoints in [1, 10] {
        let machine = filled(checkpoints);
        let records = machine.below.keys(SHARD, b"\xff", None, usize::MAX).unwrap();
        assert_eq!(records.len() as u64, 2 * checkpoints);
        assert!(machine.below.stored_bytes() <= 140 * checkpoints);
        let archive = machine.open();
        while archive.step(SHARD).unwrap() {}
        assert_eq!(archive.status().reads_count, 0);
    }
}

#[test]
fn a_cold_part_costs_one_read_once_its_table_is_cached() {
    for checkpoints in [1, 10] {
        let machine = filled(checkpoints);
        let archive = machine.open();
        let frames = (0..checkpoints * PARTS_PER_CHECKPOINT).step_by(200);
        let count = frames.clone().count() as u64;
        frames
            .for_each(|number| drop(archive.get(SHARD, &series(1).key(number)).unwrap().unwrap()));
        assert_eq!(archive.status().reads_count, count + checkpoints);
    }
}

#[test]
fn consecutive_parts_share_a_read() {
    let archive = filled(1).open();
    for number in 0..PARTS_PER_CHECKPOINT {
        archive.get(SHARD, &series(1).key(number)).unwrap().unwrap();
    }
    assert_eq!(archive.status().reads_count, PARTS_PER_CHECKPOINT / 8 + 1);
}

#[test]
fn a_short_stripe_is_read_together_with_its_table() {
    let (_, archive, parts) = archived(5);
    assert_readable(&archive, SHARD, &parts[..1]);
    assert_eq!(archive.status().reads_count, 1);
}

#[test]
fn parts_that_do_not_compress_take_one_percent_more_at_most() {
    let machine = Machine::new(1, Options { budget_bytes: Some(0), ..Options::default() });
    let archive = machine.open();
    save(&archive, &[Part { key: Bytes::from_static(b"other"), value: Bytes::new() }]);
    save(&archive, &(0..100).map(|it| machine.part(1, it, PART_BYTES)).collect::<Vec<_>>());
    let bytes = 100 * PART_BYTES;
    assert!((bytes..=bytes + bytes / 100).contains(&machine.files_bytes()));
}

#[test]
fn only_the_first_burst_of_a_fast_stream_passes_through_the_store() {
    let stored_bytes = |checkpoint_every: Duration| {
        let machine = Machine::new(1, Options::default());
        let archive = machine.open();
        let value = Bytes::from(vec![7; PART_BYTES]);
        for checkpoint in 0..5 {
            machine.clock.advance(checkpoint_every);
            let numbers = (checkpoint * PARTS_PER_CHECKPOINT..).take(PARTS_PER_CHECKPOINT as usize);
            let part = |number| Part { key: series(1).key(number), value: value.clone() };
            save(&archive, &numbers.map(part).collect::<Vec<_>>());
        }
        machine.below.stored_bytes()
    };
    assert_eq!(stored_bytes(Duration::from_millis(100)) >> 20, 16);
    assert_eq!(stored_bytes(Duration::from_secs(2)) >> 20, 40);
}
