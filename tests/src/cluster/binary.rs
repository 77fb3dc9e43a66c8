//! The `weir` program under test, built at most once per process.

use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::OnceLock;

use anyhow::Context;

use crate::cargo;
use crate::timeouts::{self, Elections};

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
    command.envs(timeouts::variables(Elections::of_this_run()));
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
    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.args(["build", "-q", "-p", "weir"]);
    if !cfg!(debug_assertions) {
        build.arg("--release");
    }
    let mut programs = cargo::build(build).context("weir cannot be built")?;
    programs.remove("weir").context("cargo has built no program weir")
}
