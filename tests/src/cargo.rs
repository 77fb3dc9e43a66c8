//! Builds programs of this workspace with cargo, and finds out where they are.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::Context;

/// Programs by their names. The program with the unit tests of a crate has the crate's name.
pub type Programs = BTreeMap<String, PathBuf>;

/// Runs a command such as `cargo build` at the top of the workspace, and returns the programs that it
/// has built. Cargo prints its progress and its errors itself.
///
/// # Errors
/// Cargo is missing, or fails.
pub fn build(mut cargo: Command) -> anyhow::Result<Programs> {
    cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    cargo.args(["--locked", "--message-format", "json-render-diagnostics"]);
    let output = cargo.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    anyhow::ensure!(output.status.success(), "cargo has failed: {}", output.status);
    Ok(String::from_utf8(output.stdout)?.lines().filter_map(program_in).collect())
}

fn program_in(message: &str) -> Option<(String, PathBuf)> {
    let message: serde_json::Value = serde_json::from_str(message).ok()?;
    let name = message["target"]["name"].as_str()?.replace('_', "-");
    Some((name, message["executable"].as_str()?.into()))
}
