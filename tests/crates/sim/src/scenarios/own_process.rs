//! Gives each scenario a process of its own under `cargo test`, as nextest does. tokio seeds its choices from a counter of the
//! process, so a scenario that shares its process would depend on the tests before it.

use std::cell::Cell;
use std::env;
use std::process::Command;

/// A variable that is set in the child.
const IS_CHILD: &str = "WEIR_SCENARIO_HAS_OWN_PROCESS";

thread_local! {
    static HAS_PASSED: Cell<bool> = const { Cell::new(false) };
}

/// Runs the calling test in a child process, once, unless this process is the test's own. Returns whether the child has run it.
///
/// # Panics
/// The test fails in the child.
pub(super) fn ran_in_child() -> bool {
    if env::var_os(IS_CHILD).is_some() || env::var_os("NEXTEST").is_some() {
        return false;
    }
    if HAS_PASSED.get() {
        return true;
    }
    let thread = std::thread::current();
    let name = thread.name().expect("a test's thread has its name");
    let mut child = Command::new(env::current_exe().unwrap());
    let output = child.args(["--exact", name, "--nocapture"]).env(IS_CHILD, "1").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    print!("{text}");
    assert!(text.contains("ok. 1 passed"), "{}", String::from_utf8_lossy(&output.stderr));
    HAS_PASSED.set(true);
    true
}
