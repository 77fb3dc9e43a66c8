//! The program `weir`: parses the command line, runs one command and returns its exit code.

mod allocator;
mod bench;
mod cli;
mod command_error;
mod commands;
mod demo;
mod files;
mod import;
mod local;
mod login;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod names;
mod out;
mod runtime;

use std::process::ExitCode;

use clap::FromArgMatches;

const _: () = assert!(
    !base::planted::POSSIBLE || cfg!(debug_assertions),
    "a release build has no planted defects"
);

fn main() -> ExitCode {
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    names::use_files_and_dns_only();
    let matches = cli::help::grouped().try_get_matches();
    match matches.and_then(|mut matches| cli::Cli::from_arg_matches_mut(&mut matches)) {
        Ok(cli) => exit_code(commands::run(cli.command)),
        Err(error) => {
            // clap reports help and version as errors, too. They go to stdout and end with 0.
            out::note_written(error.print());
            if error.use_stderr() { ExitCode::FAILURE } else { exit_code(Ok(())) }
        }
    }
}

fn exit_code(result: Result<(), command_error::CommandError>) -> ExitCode {
    match result.and_then(|()| out::check_written()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            out::error(&error.to_string());
            ExitCode::from(error.exit_code())
        }
    }
}
