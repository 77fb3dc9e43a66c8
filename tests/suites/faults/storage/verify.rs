//! `weir verify` and `weir repair` on the data of stopped nodes.

use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::ensure;
use base::{RealDisk, ShardId};
use journal::guard::load_witness;
use tests::cluster::{Cluster, Options, run};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

/// Reported for a store whose newest checkpoints are missing. sled treats a damaged end of its log as never written, so a
/// flipped bit may show only here.
const LOST: &str = "the store was at a checkpoint and lost it";

/// Runs `weir verify`. Returns its exit code, stdout and stderr.
fn verify(dir: &Path) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = run(&["verify", dir.to_str().unwrap()]).unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (status.code(), text(&stdout), text(&stderr))
}

/// Every file below a directory with its bytes.
fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(files(&path));
        } else {
            all.push((path.clone(), std::fs::read(&path).unwrap()));
        }
    }
    all.sort();
    all
}

#[test]
fn weir_repair_restores_three_damaged_journals_from_each_other() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut client = cluster.client(0);
    for number in 0..30 {
        client.ask(&format!("XADD key * {number} {}", "x".repeat(10_000)));
    }
    let whole = client.ask("XRANGE key - +");
    assert_eq!(client.text("WAIT 2 0"), ":2");
    cluster.stop().unwrap();
    let dirs: Vec<String> =
        (0..3).map(|node| cluster.data_dir(node).display().to_string()).collect();
    for (node, part) in [0, 10, 20].into_iter().enumerate() {
        let segment = cluster.segments(node).unwrap().pop().unwrap();
        let mut bytes = std::fs::read(&segment).unwrap();
        let places = bytes.chunks_mut(512).filter(|chunk| chunk.iter().all(|byte| *byte == b'x'));
        // Each entry has about twenty such places.
        places.skip(part * 19).take(3).for_each(|chunk| chunk.fill(0));
        std::fs::write(&segment, bytes).unwrap();
    }
    for node in 0..3 {
        cluster.refuses(node, 2, &["is damaged at byte", "weir repair"]).unwrap();
    }
    for node in 0..3 {
        let one = &dirs[(node + 1) % 3];
        let other = &dirs[(node + 2) % 3];
        let output = run(&["repair", &dirs[node], "--from", one, "--from", other]).unwrap();
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains("repaired: "), "{said}{errors}");
    }
    cluster.start_all().unwrap();
    for index in 0..3 {
        let found = cluster.client(index).ask("XRANGE key - +");
        assert!(found == whole, "node {} has other entries", index + 1);
    }
}

/// Flips a bit of appended values in up to `places_max` places, and returns the bytes from before. A store has old copies as
/// well, where a flipped bit is harmless, so all copies must be hit there.
fn flip(file: &Path, places_max: usize) -> Vec<u8> {
    let whole = std::fs::read(file).unwrap();
    let mut bytes = whole.clone();
    let places = bytes.chunks_mut(512).filter(|chunk| chunk.starts_with(b"xxxxxxxx"));
    places.take(places_max).for_each(|chunk| chunk[0] ^= 0x10);
    assert!(bytes != whole, "the file has no appended value");
    std::fs::write(file, bytes).unwrap();
    whole
}

#[test]
fn weir_verify_finds_a_flipped_bit_in_journal_and_store_and_changes_nothing() {
    let extra = "[checkpoint]\ndirty_bytes = \"64KiB\"\n";
    let options = Options { shards: 2, ..Options::one_node() }.with(extra);
    let mut cluster = Cluster::start(&options).unwrap();
    let mut client = cluster.client(0);
    for number in 0..100 {
        client.ask(&format!("XADD key-{} * f {}", number % 10, "x".repeat(10_000)));
    }
    let dir = cluster.data_dir(0);
    wait::until("checkpoints of both shards", HANG_LIMIT, || {
        let checkpoints = load_witness(&RealDisk, &dir)?.unwrap_or_default().checkpoints;
        let is_saved = |shard| checkpoints.contains_key(&ShardId(shard));
        ensure!(is_saved(0) && is_saved(1), "{checkpoints:?}");
        Ok(())
    })
    .unwrap();
    let (code, _, error) = verify(&dir);
    assert_eq!(code, Some(3), "a running node is not verified: {error}");
    assert!(error.contains("locked"), "{error}");
    cluster.stop().unwrap();

    let before = files(&dir);
    let (code, said, error) = verify(&dir);
    assert_eq!((code, error.as_str()), (Some(0), ""), "{said}");
    assert!(said.contains("intact: every checksum and every reference"), "{said}");
    assert!(said.contains("shard 1: checkpoint"), "{said}");

    let segment = cluster.segments(0).unwrap().remove(0);
    let whole = flip(&segment, 1);
    let (code, _, error) = verify(&dir);
    assert_eq!(code, Some(2), "{error}");
    let words = format!("{} is damaged at byte ", segment.display());
    assert!(error.starts_with("weir: ") && error.contains(&words), "{error}");
    std::fs::write(&segment, whole).unwrap();

    let db = dir.join("store").join("db");
    let whole = flip(&db, usize::MAX);
    let (code, said, error) = verify(&dir);
    assert_eq!(code, Some(2), "{said}{error}");
    let damaged = said.contains("damaged value in the store of shard")
        || said.contains("store: unreadable")
        || error.contains(LOST);
    assert!(damaged, "{said}{error}");
    std::fs::write(&db, whole).unwrap();

    let aside = dir.with_extension("store");
    std::fs::rename(dir.join("store"), &aside).unwrap();
    let (code, said, error) = verify(&dir);
    assert!((code, said.contains("store: none yet")) == (Some(2), true), "{said}{error}");
    assert!(error.contains(LOST), "{error}");
    std::fs::rename(&aside, dir.join("store")).unwrap();

    for name in ["witness", "identity"] {
        let aside = dir.with_extension(name);
        std::fs::rename(dir.join(name), &aside).unwrap();
        let (code, said, error) = verify(&dir);
        let words = format!("{} is missing although ", dir.join(name).display());
        assert!(code == Some(2) && error.contains(&words), "{said}{error}");
        std::fs::rename(&aside, dir.join(name)).unwrap();
    }

    assert!(files(&dir) == before, "`weir verify` changed a file");
    cluster.start_all().unwrap();
}
