//! A short form of `scripts/damage`.

use std::process::Command;

use tests::test_size;

#[test]
fn a_damaged_file_is_found_and_never_answers_wrong_bytes() {
    let output = Command::new(env!("CARGO_BIN_EXE_trials"))
        .args([
            "damage",
            "--flips",
            test_size::of("10", "120"),
            "--others",
            test_size::of("2", "15"),
        ])
        .args(["--starts", test_size::of("2", "10"), "--helix", test_size::of("1", "3")])
        .env("WEIR_TEST_BINARY", tests::cluster::weir().unwrap())
        .env(tests::timeouts::AS_TEST, "1")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}{errors}");
    assert!(text.contains(" 0 promises broken"), "{text}");
}
