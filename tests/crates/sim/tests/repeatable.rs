//! Checks that a seed determines the simulation.

use std::process::Command;

/// The whole trace of a short simulation.
fn trace(seed: u64) -> String {
    let program = env!("CARGO_BIN_EXE_sim");
    let seconds = test_size::of("4", "10");
    let ended = Command::new(program).args([&seed.to_string(), "--seconds", seconds]).output();
    let ended = ended.expect("the program runs");
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    String::from_utf8(ended.stdout).expect("a trace is text")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn the_same_seed_gives_the_same_trace_byte_for_byte() {
    let once = trace(11);
    let again = trace(11);
    let differs = once.lines().zip(again.lines()).find(|(one, other)| one != other);
    assert_eq!(differs, None);
    assert_eq!(once, again);
    assert!(once.lines().count() > 200, "{once}");
    assert_ne!(once, trace(12));
}
