//! `weir completions`: prints a completion script for a shell.

use clap::CommandFactory;

use crate::cli::{Cli, Completions};
use crate::command_error::CommandError;
use crate::out;

pub(crate) fn run(args: &Completions) -> Result<(), CommandError> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut Cli::command(), "weir", &mut script);
    out::print(String::from_utf8_lossy(&script).trim_end());
    Ok(())
}
