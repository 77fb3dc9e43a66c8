//! How the space of removed parts comes back.

use super::*;

#[test]
fn trimming_frees_whole_files_without_reading_or_writing_any() {
    let (machine, archive, parts) = archived(600);
    let before = machine.files_bytes();
    machine.disk.set_capacity(machine.disk.used());
    let dropped_prefixes = vec![parts[0].key.slice(..17), parts[256].key.slice(..17)];
    save_to(&archive, SHARD, &[], Switch { dropped_prefixes, ..Switch::default() }).unwrap();
    while archive.sweep(SHARD).unwrap() {}
    assert!(machine.files_bytes() < before / 5);
    assert_eq!(archive.status().reads_count, 0);
    assert_eq!(archive.get(SHARD, &parts[511].key).unwrap(), None);
    assert_readable(&archive, SHARD, &parts[512..]);
}

#[test]
fn a_pin_keeps_its_files_and_no_longer() {
    let (machine, archive, parts) = archived(100);
    let pin = archive.pin(SHARD).unwrap().unwrap();
    remove(&archive, &parts);
    machine.run_for(&archive, 1);
    assert_eq!(pin.get(&parts[0].key).unwrap().as_ref(), Some(&parts[0].value));
    drop(pin);
    machine.run_for(&archive, 1);
    assert_eq!(machine.files_bytes(), 0);
}

#[test]
fn a_removed_part_leaves_the_disk_in_time_although_the_node_restarts() {
    let (machine, mut archive, parts) = archived(100);
    let is_on_disk = |part: &Part| {
        let has_it = |bytes: Vec<u8>| bytes.windows(part.value.len()).any(|it| it == part.value);
        machine.files().iter().any(|file| has_it(machine.disk.bytes(file).unwrap()))
    };
    remove(&archive, &parts[50..51]);
    for _ in 0..3 {
        assert!(is_on_disk(&parts[50]));
        archive = machine.open();
        machine.run_for(&archive, 4);
    }
    assert!(!is_on_disk(&parts[50]));
    assert_readable(&archive, SHARD, &[&parts[..50], &parts[51..]].concat());
}

/// Each stream adds one part to each file.
#[test]
fn files_of_many_slow_streams_are_merged_and_shrink_with_their_streams() {
    let machine = Machine::new(1, Options::tiny(0));
    let archive = machine.open();
    let mut parts = Vec::new();
    for number in 0..40 {
        let new: Vec<Part> = (0..20).map(|stream| machine.part(stream, number, 100)).collect();
        save(&archive, &new);
        machine.run_for(&archive, 1);
        parts.extend(new);
    }
    machine.run_for(&archive, 5);
    let extents = machine.below.keys(SHARD, b"\xff\xffae", None, usize::MAX).unwrap().len();
    assert!(extents < parts.len() / 4, "{extents}");

    let before = machine.files_bytes();
    let dropped_prefixes = (0..20).filter(|it| it % 4 > 0).map(stream_prefix).collect();
    save_to(&archive, SHARD, &[], Switch { dropped_prefixes, ..Switch::default() }).unwrap();
    machine.run_for(&archive, 6);
    assert!(machine.files_bytes() < before / 2, "{} of {before}", machine.files_bytes());
    parts.retain(|part| part.key[8] % 4 == 0);
    assert_readable(&archive, SHARD, &parts);
}

#[test]
fn compaction_keeps_to_its_rate() {
    let (machine, archive, parts) = archived(600);
    let options = Options { compact_bytes_per_second: 10_000, ..machine.options.clone() };
    let machine = Machine { options, ..machine };
    remove(&archive, &parts.iter().step_by(10).cloned().collect::<Vec<_>>());
    machine.clock.advance(machine.options.garbage_age);
    let archive = machine.open();
    machine.run_for(&archive, 12);
    let compacted = archive.status().compacted_bytes;
    assert!((30_000..=120_000).contains(&compacted), "{compacted}");
}

#[test]
fn a_split_writes_no_file_and_leaves_no_garbage() {
    let (machine, archive, parts) = archived(100);
    let files = machine.files();
    let new = ShardId(2);
    let number = CheckpointNumber(1);
    let mut shared = Bytes::new();
    for part in &parts[50..] {
        if part.key > shared {
            shared =
                archive.share(SHARD, new, number, &part.key[..]..=&[u8::MAX]).unwrap().unwrap();
        }
    }
    archive.replace(new, number, Bytes::new()).unwrap();
    remove(&archive, &parts[50..]);
    machine.run_for(&archive, 30);
    assert_eq!(machine.files(), files);
    archive.forget(SHARD).unwrap();
    machine.run_for(&archive, 30);
    assert!(machine.files_bytes() < 55 * 500);
    assert_readable(&archive, new, &parts[50..]);
}

#[test]
fn a_job_waits_for_free_space_instead_of_failing() {
    let machine = Machine::new(1, Options::tiny(0));
    let archive = machine.open();
    let parts = [machine.part(1, 1, 100)];
    save(&archive, &parts);
    machine.disk.set_capacity(20_000);
    machine.run_for(&archive, 3);
    assert_eq!(machine.files_bytes(), 0);
    machine.disk.set_capacity(u64::MAX);
    machine.run_for(&archive, 1);
    assert_eq!(machine.below.get(SHARD, &parts[0].key).unwrap(), None);
    assert_readable(&archive, SHARD, &parts);
}
