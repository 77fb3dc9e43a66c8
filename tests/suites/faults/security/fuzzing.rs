//! A short form of `scripts/fuzz`.

use std::path::Path;
use std::process::Command;

use tests::skips;

/// `scripts/fuzz` builds with debug assertions, and in such a build the test of the target `requests` is ignored.
/// Only the corpus is checked here: a generated input may be too slow for the build of these tests.
#[test]
fn a_target_is_fuzzed_even_if_its_test_is_ignored_as_slow() {
    let trials = Path::new(env!("CARGO_BIN_EXE_trials"));
    let programs = trials.with_file_name("programs.json");
    if !programs.exists() {
        return skips::skip(
            "scripts/fuzz: `scripts/test` lists its programs only with cargo-nextest",
        );
    }
    let output = Command::new(trials)
        .args(["fuzz", "requests", "--inputs", "0", "--timed", "--no-ledger", "--programs"])
        .arg(programs)
        .output()
        .unwrap();
    let progress = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(progress.contains("requests: all 0 inputs"), "{progress}");
}
