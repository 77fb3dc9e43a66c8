//! Commands of `weir` against a cluster, run as from a shell.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Output, Stdio};

use crate::cluster::{Cluster, weir_command};

/// Runs a command with this input. `WEIR_NODE` names the cluster's first node.
fn run(cluster: &Cluster, args: &[&str], stdin: &[u8]) -> anyhow::Result<Output> {
    let mut command = weir_command()?;
    command.args(args).env("WEIR_NODE", cluster.nodes[0].grpc());
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let pipe = child.stdin.take();
    std::thread::scope(|scope| {
        // In a thread of its own, and its errors are ignored: a command that fails early reads no further.
        scope.spawn(move || pipe.map(|mut pipe| pipe.write_all(stdin)));
        Ok(child.wait_with_output()?)
    })
}

/// The standard output of a command that must succeed.
///
/// # Panics
/// It failed.
pub fn printed(cluster: &Cluster, args: &[&str], stdin: &str) -> String {
    let output = run(cluster, args, stdin.as_bytes()).expect("weir can be started");
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{args:?}: {error}");
    String::from_utf8(output.stdout).expect("the output is text")
}

/// The exit code and the error output of a command that must fail.
///
/// # Panics
/// It succeeded, or a signal ended it.
pub fn refused(cluster: &Cluster, args: &[&str], stdin: &[u8]) -> (i32, String) {
    let output = run(cluster, args, stdin).expect("weir can be started");
    assert!(!output.status.success(), "{args:?}");
    let error = String::from_utf8(output.stderr).expect("errors are text");
    (output.status.code().expect("no signal ended it"), error)
}

/// The directory in which `tests/clients/install` puts client libraries.
pub fn clients_dir() -> PathBuf {
    let cache =
        || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache/weir/clients");
    std::env::var_os("WEIR_TEST_GRPC").map_or_else(cache, PathBuf::from)
}
