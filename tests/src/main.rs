//! The tool behind `scripts/`: one subcommand for each benchmark and fault campaign.

mod tool {
    pub(crate) mod backup;
    pub(crate) mod bench;
    pub(crate) mod chaos;
    pub(crate) mod conformance;
    pub(crate) mod fuzz;
    pub(crate) mod memory;
    pub(crate) mod overload;
    pub(crate) mod soak;
    pub(crate) mod waiters;
}

use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use tests::{damage, power_cut};
use tool::{backup, bench, chaos, conformance, fuzz, memory, overload, soak, waiters};

/// As in `weir bench`. A load shares the machine with the servers that it measures, and parsing
/// large replies is mostly allocation.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Benchmarks and fault campaigns on clusters of real processes.
#[derive(Parser)]
#[command(name = "trials")]
enum Command {
    Backup(backup::Arguments),
    Bench(bench::Arguments),
    Chaos(chaos::Arguments),
    Conformance(conformance::Arguments),
    Damage(damage::Arguments),
    Fuzz(fuzz::Arguments),
    Memory(memory::Arguments),
    Overload(overload::Arguments),
    PowerCut(power_cut::Arguments),
    Soak(soak::Arguments),
    Waiters(waiters::Arguments),
}

fn main() -> ExitCode {
    tests::timeouts::begin_campaign();
    let done = match Command::parse() {
        Command::Backup(arguments) => backup::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Chaos(arguments) => chaos::run(arguments),
        Command::Conformance(arguments) => conformance::run(&arguments),
        Command::Damage(arguments) => damage::run(&arguments),
        Command::Fuzz(arguments) => fuzz::run(&arguments),
        Command::Memory(arguments) => memory::run(&arguments),
        Command::Overload(arguments) => overload::run(&arguments),
        Command::PowerCut(arguments) => return power_cut::run(arguments),
        Command::Soak(arguments) => soak::run(arguments),
        Command::Waiters(arguments) => waiters::run(&arguments),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            drop(writeln!(std::io::stderr(), "trials: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
