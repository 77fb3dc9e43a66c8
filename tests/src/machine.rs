//! Faults of a machine: networks that are cut, slow links and disks, failing system calls, clocks that jump. Each module
//! reports why the machine doesn't allow its fault. None of them knows about clusters.

pub mod clock;
pub mod descriptors;
pub mod disk;
pub mod namespaces;
pub mod proxy;
pub mod slow;
pub mod syscalls;

use std::process::Command;

use anyhow::{Context, anyhow};

/// Runs a program to its end. Returns its output.
///
/// # Errors
/// It can't be started, or failed; contains its error output.
pub(crate) fn run(program: &str, args: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program).args(args).output();
    let output = output.with_context(|| program.to_owned())?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    let error = String::from_utf8_lossy(&output.stderr);
    Err(anyhow!("{program} {}: {}", args.join(" "), error.trim()))
}

/// Whether this process runs as root.
pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}
