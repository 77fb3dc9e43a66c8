//! Damaged files are noticed, never served, and repaired part by part.

use super::*;
use crate::FileFault;
use crate::layout::records::FILES;

/// Repairs what is known to be lost, and returns how many parts that was.
fn repair(machine: &Machine, archive: &Archive, parts: &[Part]) -> usize {
    let lost = archive.lost_keys(SHARD, b"", usize::MAX).unwrap();
    assert_eq!(archive.repair(SHARD, parts).unwrap(), lost.len());
    machine.run_for(archive, 1);
    assert_eq!(archive.lost_keys(SHARD, b"", usize::MAX).unwrap(), Vec::<Bytes>::new());
    assert_eq!(archive.status().damage, []);
    assert_readable(archive, SHARD, parts);
    lost.len()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn every_flipped_bit_is_noticed_and_costs_one_stripe_at_most() {
    let (machine, _, _) = archived(12);
    for offset in (0..machine.files_bytes() as u64).step_by(test_size::of(13, 1)) {
        let (machine, archive, parts) = archived(12);
        machine.disk.flip(&machine.files()[0], offset, (offset % 8) as u8).unwrap();
        let mut failed = 0;
        for part in &parts {
            match archive.get(SHARD, &part.key) {
                Ok(value) => assert!(value.as_ref() == Some(&part.value), "at {offset}"),
                Err(Error::ArchiveDamaged { key, .. }) if key == part.key => failed += 1,
                Err(error) => panic!("{error}"),
            }
        }
        assert!((1..=9).contains(&failed), "{failed} at {offset}");
        assert_eq!(repair(&machine, &archive, &parts), failed);
    }
}

#[test]
fn the_scrub_finds_a_flipped_bit_that_is_cached_or_never_read() {
    let (machine, archive, parts) = archived(100);
    machine.run_for(&archive, 2);
    assert_readable(&archive, SHARD, &parts);
    machine.disk.flip(&machine.files()[0], 100, 1).unwrap();
    machine.run_for(&archive, 6);
    let damage = archive.status().damage;
    assert_eq!(damage.len(), 1);
    assert_eq!(damage[0].cause, "it fails its checksum");
    assert!(repair(&machine, &archive, &parts) <= 3);
}

#[test]
fn the_scrub_goes_on_after_a_restart_and_pauses_at_its_end() {
    let (machine, archive, _) = archived(6000);
    machine.clock.advance(machine.options.scrub_delay);
    assert!(archive.step(SHARD).unwrap());
    let first = archive.status().scrubbed_bytes;
    save(&archive, &[]);
    let options = Options { scrub_every: Duration::from_secs(1000), ..machine.options.clone() };
    let machine = Machine { options, ..machine };
    let archive = machine.open();
    machine.run_for(&archive, 20);
    assert!(first > 0);
    assert_eq!(first + archive.status().scrubbed_bytes, machine.files_bytes() as u64);
    let archive = machine.open();
    machine.run_for(&archive, 20);
    assert_eq!(archive.status().scrubbed_bytes, 0);
}

#[test]
fn a_missing_cut_or_other_file_is_named_and_replaced() {
    type Harm = fn(&SimDisk, &[PathBuf]);
    let harms: [(Harm, &str); 3] = [
        (|disk, files| disk.remove(&files[0]).unwrap(), "the file is missing"),
        (
            |disk, files| disk.tamper(&files[0], |it| it.truncate(700)).unwrap(),
            "the file is cut short",
        ),
        (
            |disk, files| {
                let other = disk.bytes(&files[1]).unwrap();
                disk.tamper(&files[0], |it| *it = other).unwrap();
            },
            "it fails its checksum",
        ),
    ];
    for (harm, cause) in harms {
        // Two full files.
        let (machine, _, parts) = archived(66);
        let files = machine.files();
        harm(&machine.disk, &files);
        let archive = machine.open();
        machine.run_for(&archive, 2);
        let damage = archive.status().damage;
        assert_eq!((&damage[0].file, &damage[0].cause[..]), (&files[0], cause));
        assert_eq!(repair(&machine, &archive, &parts), 33);
        assert!(!machine.disk.exists(&files[0]));
    }
}

#[test]
fn a_file_that_is_put_back_is_no_longer_listed_as_damaged() {
    let (machine, archive, parts) = archived(10);
    let file = machine.files().remove(0);
    machine.disk.rename(&file, Path::new("/data/elsewhere")).unwrap();
    machine.run_for(&archive, 2);
    archive.recheck(SHARD).unwrap();
    assert_eq!(archive.lost_keys(SHARD, b"", usize::MAX).unwrap().len(), 10);
    machine.disk.rename(Path::new("/data/elsewhere"), &file).unwrap();
    archive.recheck(SHARD).unwrap();
    assert_eq!(archive.status().damage, []);
    assert_readable(&archive, SHARD, &parts);
}

#[test]
fn a_part_that_was_removed_meanwhile_is_not_brought_back() {
    let (machine, archive, parts) = archived(10);
    machine.disk.remove(&machine.files()[0]).unwrap();
    machine.run_for(&archive, 2);
    remove(&archive, &parts[..1]);
    assert_eq!(archive.repair(SHARD, &parts).unwrap(), 9);
    remove(&archive, &parts[1..2]);
    assert_eq!(archive.keys(SHARD, b"s", None, usize::MAX).unwrap().len(), 8);
    assert_readable(&archive, SHARD, &parts[2..]);
}

#[test]
fn all_parts_of_missing_files_are_named_without_a_reader_page_by_page() {
    let (machine, _, parts) = archived(100);
    machine.files().iter().for_each(|file| machine.disk.remove(file).unwrap());
    let archive = machine.open();
    archive.examine_missing(SHARD).unwrap();
    let mut lost = archive.lost_keys(SHARD, b"", 7).unwrap();
    for _ in 0..20 {
        lost.extend(archive.lost_keys(SHARD, lost.last().unwrap(), 7).unwrap());
    }
    assert!(lost.iter().eq(parts.iter().map(|part| &part.key)));
}

#[test]
fn the_files_of_a_damaged_shard_stay_until_a_peer_replaces_it() {
    let (machine, _, _) = archived(10);
    machine.below.damage_shard(SHARD);
    let archive = machine.open();
    archive.sweep(ShardId(9)).unwrap();
    assert_eq!((machine.files().len(), archive.status().strays_count), (1, 1));
    archive.forget(SHARD).unwrap();
    archive.sweep(SHARD).unwrap();
    assert_eq!((machine.files().len(), archive.status().strays_count), (0, 0));
}

/// The store may have fallen back to a checkpoint before a compaction, whose file is the only copy.
#[test]
fn strays_stay_while_a_listed_file_is_missing() {
    let (machine, _, parts) = archived(10);
    let stray = Path::new(DIR).join("1-0000000000000001");
    machine.disk.rename(&machine.files()[0], &stray).unwrap();
    let archive = machine.open();
    archive.allow_deleting_strays();
    machine.run_for(&archive, 5);
    assert!(machine.disk.exists(&stray));
    repair(&machine, &archive, &parts);
    assert!(!machine.disk.exists(&stray));
}

#[test]
fn a_vacuum_deletes_a_file_that_was_put_back_after_its_repair() {
    let (machine, archive, parts) = archived(10);
    let file = machine.files().remove(0);
    let aside = Path::new("/aside");
    machine.disk.rename(&file, aside).unwrap();
    drop(archive);
    let archive = machine.open();
    archive.allow_deleting_strays();
    machine.run_for(&archive, 5);
    repair(&machine, &archive, &parts);
    machine.disk.rename(aside, &file).unwrap();
    archive.retire_files().unwrap();
    machine.run_for(&archive, 5);
    assert!(!machine.disk.exists(&file) && archive.retired_files().unwrap().count == 0);
}

#[test]
fn an_archive_that_is_only_read_deletes_nothing() {
    let (machine, _, parts) = archived(10);
    let below = Arc::new(machine.below.clone());
    let disk = Arc::new(machine.disk.clone());
    let archive = Archive::open_read_only(below, disk, Path::new(DIR), |key| key[0] == b's');
    let archive = archive.unwrap();
    assert_readable(&archive, SHARD, &parts);
    remove(&archive, &parts);
    archive.sweep(SHARD).unwrap();
    assert_eq!(machine.files().len(), 1);
}

/// The faults that a check of the whole archive finds, each with the number of its lost parts.
fn faults(machine: &Machine) -> Vec<(FileFault, u64)> {
    let verified = machine.open().verify(drop).unwrap();
    assert!(verified.bad_records.is_empty(), "{verified:?}");
    let number = |key: &Bytes| Series::split(key).unwrap().1;
    let count = |file: crate::DamagedFile| {
        (file.fault, file.parts.iter().map(|it| number(it.end()) - number(it.start()) + 1).sum())
    };
    verified.damaged.into_iter().map(count).collect()
}

#[test]
fn verifying_names_a_missing_a_cut_and_a_foreign_file_with_their_parts() {
    let (machine, archive, _) = archived(12);
    let mut checked_bytes = 0;
    let verified = archive.verify(|bytes| checked_bytes = bytes).unwrap();
    assert_eq!((verified.files_count, verified.extents_count, checked_bytes), (1, 2, 12 * 500));
    assert_eq!(faults(&machine), []);

    let file = machine.files().remove(0);
    let written_bytes = machine.files_bytes() as u64;
    let bytes = written_bytes - 1;
    machine.disk.open(&file, base::Access::Create).unwrap().set_len(bytes).unwrap();
    let [(fault, _)] = &faults(&machine)[..] else { panic!("one file is damaged") };
    assert_eq!(*fault, FileFault::Cut { bytes, written_bytes });

    let parts: Vec<Part> = (0..8).map(|number| machine.part(2, number, 500)).collect();
    save(&machine.open(), &parts);
    let other = machine.files().into_iter().find(|it| *it != file).unwrap();
    machine.disk.rename(&other, &file).unwrap();
    let found = faults(&machine);
    assert!(found.contains(&(FileFault::Foreign, 12)), "{found:?}");
    assert!(found.contains(&(FileFault::Missing, 8)), "{found:?}");
}

#[test]
fn verifying_calls_every_flipped_bit_damage() {
    let (machine, _, _) = archived(12);
    let file = machine.files().remove(0);
    for offset in (0..machine.files_bytes() as u64).step_by(test_size::of(29, 1)) {
        machine.disk.flip(&file, offset, (offset % 8) as u8).unwrap();
        let found = faults(&machine);
        assert!(matches!(found[..], [(FileFault::Damaged(_), 1..=9)]), "{found:?} at {offset}");
        machine.disk.flip(&file, offset, (offset % 8) as u8).unwrap();
    }
}

#[test]
fn verifying_finds_extents_in_a_file_that_no_record_keeps() {
    let (machine, _, _) = archived(12);
    let removed = machine.below.keys(SHARD, FILES, None, 1).unwrap();
    save_to(&machine.below, SHARD, &[], Switch { removed, ..Switch::default() }).unwrap();
    let verified = machine.open().verify(drop).unwrap();
    assert_eq!((verified.strays_count, verified.bad_records.len()), (1, 1), "{verified:?}");
}
