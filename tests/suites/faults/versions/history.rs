//! A released version's store with more history than the budget: the history moves to the archive,
//! the store's file becomes small, and every tool reads the archive.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use base::{Entropy, SeededEntropy};
use tests::client::texts;
use tests::cluster::{Cluster, Options, edit, run};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::{test_size, wait};

use crate::versions::released::{RELEASES, Stored};

const MIB: u64 = 1 << 20;
const ENTRY_BYTES: u64 = 8 << 10;

/// With small checkpoints, the last entries don't wait for a timer to reach the store.
const SETTINGS: &str =
    "\n[archive]\nafter_bytes = \"4GiB\"\n[checkpoint]\ndirty_bytes = \"256KiB\"\n";

/// Three times the budget and the stored cluster's other state, plus the least slack.
const SMALL_FILE_BYTES: u64 = 10 * MIB;

/// The history has moved within this time, even in the long form on a busy machine.
const MOVE_WAIT: Duration = Duration::from_secs(600);

/// A copy of the store takes only some of these.
const LOOK_EVERY: Duration = Duration::from_millis(2);

fn entries_count() -> u64 {
    test_size::of(16, 256) * MIB / ENTRY_BYTES
}

/// Differs from all others, and compresses to a part of its size.
fn value(number: u64) -> String {
    let entropy = SeededEntropy::new(number);
    let words = (0..ENTRY_BYTES / 64).map(|_| format!("{:064x}", entropy.next_u64()));
    words.collect()
}

fn assert_history_is_whole(cluster: &Cluster, index: usize) {
    let mut number = 0;
    let read = cluster.client(index).read_pages("history", 200, |page| {
        for entry in page.as_items().context("a page")? {
            number += 1;
            let [id, fields] = entry.as_items().context("an entry")? else { panic!("{entry}") };
            ensure!(id.as_text() == Some(&format!("{number}-1")), "{id} in place {number}");
            ensure!(texts(fields) == ["f".to_owned(), value(number)], "entry {number} differs");
        }
        Ok(())
    });
    read.unwrap();
    assert_eq!(number, entries_count());
}

fn store_bytes(dir: &Path) -> u64 {
    fs::metadata(store::locate(&dir.join("store")).join("db")).map_or(u64::MAX, |it| it.len())
}

fn is_small(dir: &Path) -> bool {
    let has_remains = ["store.old", "store.copy"].iter().any(|name| dir.join(name).exists());
    store_bytes(dir) <= SMALL_FILE_BYTES && !has_remains
}

/// The files of the archive, the largest last.
fn archive_files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.join("archive")).into_iter().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort_by_cached_key(|file| fs::metadata(file).map_or(0, |it| it.len()));
    files
}

/// The checksums of all files below a directory, except the large and constant ballast.
fn contents(dir: &Path) -> BTreeMap<PathBuf, u32> {
    let mut all = BTreeMap::new();
    for path in dir.read_dir().unwrap().map(|it| it.unwrap().path()) {
        if path.is_dir() {
            all.extend(contents(&path));
        } else if !path.ends_with("ballast") {
            all.insert(path.clone(), base::sum::crc32c(&fs::read(path).unwrap()));
        }
    }
    all
}

/// Runs a command that must end with this code, and returns all that it has printed.
fn said(args: &[&str], code: i32) -> String {
    let output = run(args).unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {text}");
    text
}

fn verify(dir: &Path, code: i32) -> String {
    said(&["verify", dir.to_str().unwrap()], code)
}

/// Kills the first node as soon as its directory meets a condition, checks that, and starts the node again.
fn kill_when(cluster: &mut Cluster, what: &str, holds: impl Fn(&Path) -> bool) {
    let dir = cluster.data_dir(0);
    let look = || holds(&dir).then_some(()).context("not yet");
    wait::until_with_pause(LOOK_EVERY, what, MOVE_WAIT, look).unwrap();
    cluster.nodes[0].kill();
    verify(&dir, 0);
    cluster.start_all().unwrap();
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn history_leaves_a_released_store_despite_kills_and_every_tool_reads_the_archive() {
    let stored = Stored::unpack(RELEASES[1]);
    let mut cluster = stored.cluster();
    for node in &cluster.nodes {
        edit(&node.file, |text| format!("{text}{SETTINGS}")).unwrap();
    }
    cluster.start_all().unwrap();
    let dirs = [0, 1, 2].map(|index| cluster.data_dir(index));
    let append = |number| format!("XADD history {number}-1 f {}", value(number));
    cluster.client(0).ask_all((1..=entries_count()).map(append)).unwrap();
    let are_large = || dirs.iter().all(|dir| store_bytes(dir) > entries_count() * ENTRY_BYTES);
    wait::until_true("the history in every store", HANG_LIMIT, are_large).unwrap();
    assert!(dirs.iter().all(|dir| archive_files(dir).is_empty()));

    cluster.stop().unwrap();
    for node in &mut cluster.nodes {
        edit(&node.file, |text| text.replace("4GiB", "1MiB")).unwrap();
        node.start().unwrap();
    }
    kill_when(&mut cluster, "the first file", |dir| !archive_files(dir).is_empty());
    // A busy machine may let the whole copy pass between two looks.
    kill_when(&mut cluster, "a copy", |dir| dir.join("store.copy").exists() || is_small(dir));
    let are_small = || dirs.iter().all(|dir| is_small(dir));
    wait::until_true("small stores", MOVE_WAIT, are_small).unwrap();
    cluster.restart(0).unwrap();
    assert_history_is_whole(&cluster, 0);
    cluster.wait_equal(HANG_LIMIT).unwrap();

    let online = cluster.dir().join("online");
    printed(&cluster, &["backup", online.to_str().unwrap()], "");
    cluster.stop().unwrap();
    assert_history_is_whole(&stored.restore(&online, &Options::one_node()), 0);

    let before = contents(&dirs[0]);
    assert_offline_backup_is_whole(&stored, &cluster);
    assert_damage_is_named(&dirs[0], &dirs[1]);
    let mut after = contents(&dirs[0]);
    after.retain(|path, _| path.extension().is_none_or(|it| it != "suspect"));
    assert_eq!(after, before);
}

fn assert_offline_backup_is_whole(stored: &Stored, cluster: &Cluster) {
    let offline = cluster.dir().join("offline");
    let dir = cluster.data_dir(0);
    said(&["backup", offline.to_str().unwrap(), "--data-dir", dir.to_str().unwrap()], 0);
    let restored = stored.restore(&offline, &Options::one_node());
    assert_history_is_whole(&restored, 0);
    // The entries of the released version have gone through the archive, too.
    restored.client(0).ask("DEL history");
    stored.check(&restored);
}

/// Damages the largest file of a stopped node in several ways, and puts it back.
fn assert_damage_is_named(dir: &Path, other_node: &Path) {
    let report = verify(dir, 0);
    assert!(report.contains("archive: ") && report.contains(" 0 damaged, "), "{report}");
    let file = archive_files(dir).pop().unwrap();
    let whole = fs::read(&file).unwrap();
    let assert_named = |fault: &str| {
        let report = verify(dir, 2);
        let named = format!("{} {fault}", file.display());
        assert!(report.contains(&named) && report.contains("start the node"), "{report}");
        report
    };

    let mut flipped = whole.clone();
    flipped[whole.len() * 3 / 4] ^= 1;
    fs::write(&file, flipped).unwrap();
    let report = assert_named("is damaged: it fails its checksum");
    assert!(report.contains(": stream \"history\", "), "{report}");
    fs::write(&file, &whole[..whole.len() / 2]).unwrap();
    assert_named("is cut short");
    fs::copy(archive_files(other_node).pop().unwrap(), &file).unwrap();
    assert_named("has the contents of another file");
    fs::remove_file(&file).unwrap();
    assert_named("is missing");

    let backup = dir.with_extension("backup");
    let refused =
        said(&["backup", backup.to_str().unwrap(), "--data-dir", dir.to_str().unwrap()], 2);
    assert!(refused.contains("entries of the stream \"history\""), "{refused}");
    fs::write(&file, whole).unwrap();
}
