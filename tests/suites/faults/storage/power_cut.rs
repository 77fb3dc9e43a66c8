//! Short forms of `scripts/power-cut`: under journal and store, under whole clusters, and after failed syncs.

use std::path::Path;
use std::process::Command;

use tests::skips::{self, NOTHING_DONE};
use tests::test_size;

/// Runs the script, which must succeed and print `done`, or report that the machine allows no power cuts.
fn power_cut(arguments: &[&str], done: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let output = Command::new(root.join("scripts/power-cut"))
        .args(arguments)
        .env("WEIR_TRIALS", env!("CARGO_BIN_EXE_trials"))
        .env("WEIR_TEST_BINARY", tests::cluster::weir().expect("weir is built"))
        .env(tests::timeouts::AS_TEST, "1")
        .output()
        .expect("the script runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    let some_skipped = skips::pass_on(&text);
    match output.status.code() {
        Some(0) => assert!(text.contains(done), "{text}{errors}"),
        code => {
            assert!(code == Some(NOTHING_DONE.into()) && some_skipped, "{code:?}: {text}{errors}")
        }
    }
}

#[test]
#[ignore = "needs root"]
fn nothing_acknowledged_is_lost_in_power_cuts() {
    if test_size::is_long() {
        power_cut(&["--cuts", "5"], "5 cuts")
    } else {
        power_cut(&["--cuts", "2", "--fs", "ext4"], "2 cuts")
    }
}

#[test]
#[ignore = "needs root"]
fn nothing_acknowledged_is_lost_in_power_cuts_of_whole_clusters() {
    let one = test_size::of("1", "2");
    let fs = test_size::of("ext4", "ext4,xfs");
    power_cut(&["--cluster", "--one", one, "--all", "1", "--fs", fs], "lost or not opened");
}

#[test]
#[ignore = "needs root"]
fn nothing_is_acknowledged_after_a_sync_that_failed() {
    power_cut(&["--failing", "--last", test_size::of("3", "10")], "went on, lost, or told nothing");
}
