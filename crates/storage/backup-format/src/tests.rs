//! Whole and spoiled backups. `tests/suites/faults/restores/backup.rs` restores one that a released version wrote.

use crate::*;

fn manifest(id: u64) -> Manifest {
    Manifest {
        id,
        began_ms: 2,
        cluster: "c".into(),
        format: 5,
        shards: 2,
        streams: vec!["s".into()],
        settings: vec![("a".into(), 1)],
        users: vec![("u".into(), "on".into())],
        defaults: vec![("chat:".into(), "limits".into())],
    }
}

fn piece(number: u64) -> Piece {
    Piece { key: "s".into(), number, is_last: number == 1, parts: vec![("n".into(), "v".into())] }
}

fn sections(id: u64) -> [Vec<u8>; 3] {
    let mut all = [const { Vec::new() }; 3];
    write_manifest(&mut all[0], &manifest(id)).unwrap();
    ShardWriter::begin(&mut all[1], &manifest(id), 0).unwrap().finish().unwrap();
    let mut shard = ShardWriter::begin(&mut all[2], &manifest(id), 1).unwrap();
    (0..2).for_each(|number| shard.add(piece(number)).unwrap());
    shard.finish().unwrap();
    all
}

fn read(bytes: &[u8]) -> Result<(Manifest, Vec<(u32, Piece)>), Error> {
    let mut reader = SectionReader::open(bytes)?;
    Ok((
        reader.manifest().clone(),
        std::iter::from_fn(|| reader.next_piece().transpose()).collect::<Result<_, _>>()?,
    ))
}

#[test]
fn a_backup_is_read_as_it_was_written() {
    assert_eq!(
        read(&sections(1).concat()).unwrap(),
        (manifest(1), vec![(1, piece(0)), (1, piece(1))])
    );
}

#[test]
fn every_flipped_bit_and_every_missing_run_of_bytes_is_noticed() {
    let whole = sections(1).concat();
    for at in 0..whole.len() {
        for bit in 0..8 {
            let mut flipped = whole.clone();
            flipped[at] ^= 1 << bit;
            read(&flipped).unwrap_err();
        }
        for end in at + 1..=whole.len() {
            read(&[&whole[..at], &whole[end..]].concat()).unwrap_err();
        }
    }
}

#[test]
fn a_shard_of_another_backup_is_refused() {
    let [first, second, _] = sections(1);
    let [.., third] = sections(2);
    let error = read(&[first, second, third].concat()).unwrap_err().to_string();
    assert!(error.contains("shard 1: the section belongs to another"), "{error}");
}

#[test]
fn only_a_manifest_with_defaults_has_a_version_that_released_programs_refuse() {
    const VERSION_AT: usize = 8;
    assert_eq!(sections(1).map(|section| section[VERSION_AT]), [2, 1, 1]);
    let without = Manifest { defaults: Vec::new(), shards: 0, ..manifest(1) };
    let mut bytes = Vec::new();
    write_manifest(&mut bytes, &without).unwrap();
    assert_eq!(bytes[VERSION_AT], 1);
    assert_eq!(read(&bytes).unwrap().0, without);
}
