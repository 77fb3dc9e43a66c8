//! The `weir` program under test, built at most once per process.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::OnceLock;

use crate::patience::{self, Elections};

/// The path of `weir`: `WEIR_TEST_BINARY`, or else what cargo builds from this tree.
///
/// # Errors
/// It cannot be built.
pub fn weir() -> anyhow::Result<PathBuf> {
    static BUILT: OnceLock<anyhow::Result<PathBuf>> = OnceLock::new();
    match BUILT.get_or_init(find) {
        Ok(path) => Ok(path.clone()),
        Err(error) => anyhow::bail!("{error:#}"),
    }
}

/// A command of `weir`, with the timeouts of this run.
///
/// # Errors
/// It cannot be built.
pub fn weir_command() -> anyhow::Result<Command> {
    let mut command = Command::new(weir()?);
    command.envs(patience::variables(Elections::of_this_run()));
    Ok(command)
}

/// Runs `weir` with these arguments to its end.
///
/// # Errors
/// It cannot be built or started.
pub fn run(args: &[&str]) -> anyhow::Result<Output> {
    Ok(weir_command()?.args(args).output()?)
}

fn find() -> anyhow::Result<PathBuf> {
    if let Some(path) = std::env::var_os("WEIR_TEST_BINARY") {
        return Ok(PathBuf::from(path));
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut build = Command::new(cargo);
    build.current_dir(root).args(["build", "--locked", "-q", "-p", "weir"]);
    build.args(["--message-format", "json-render-diagnostics"]);
    if !cfg!(debug_assertions) {
        build.arg("--release");
    }
    let output = build.output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    anyhow::ensure!(output.status.success(), "weir cannot be built: {errors}");
    // The last artifact with an executable is the program.
    let lines = String::from_utf8_lossy(&output.stdout).into_owned();
    let path = lines.lines().rev().find_map(|line| {
        let message: serde_json::Value = serde_json::from_str(line).ok()?;
        message["executable"].as_str().map(PathBuf::from)
    });
    path.ok_or_else(|| anyhow::anyhow!("cargo named no executable"))
}
