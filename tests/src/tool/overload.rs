//! `trials overload`: a cluster of real processes under more load than it can serve.

use std::io::Write;
use std::path::Path;
use std::time::Duration;

use checker::ledger::{Figures, Ledger};
use tests::machine::descriptors;
use tests::overload::{self, Plan};

const CAMPAIGN: &str = "overload";
/// Descriptors beside those of the readers: of the load, and of the nodes' files and links.
const DESCRIPTORS_ROOM: u64 = 2_000;

/// Offer four times the load that a cluster can serve, with readers that never read; then slow down a follower
///
/// Prints a table of requirements and measurements. The exit code is 0 only if all requirements are met.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Minutes of overload
    #[arg(long, value_name = "MINUTES", default_value_t = 5.0)]
    minutes: f64,
    /// Clients that send requests and never read replies
    #[arg(long, value_name = "N", default_value_t = 1_000)]
    readers: usize,
    /// Seconds of full load before the first measurement: disks of virtual machines are often faster for the first
    /// gigabytes
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    warm: u64,
    /// Seconds of each measurement before and after the overload
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    measure: u64,
    /// Memory budget of each node in MiB
    #[arg(long, value_name = "MIB", default_value_t = 128)]
    memory: u64,
    /// Rounds with and without a slow follower
    #[arg(long, value_name = "N", default_value_t = 3)]
    rounds: usize,
    /// Add a line to tests/data/ledger.csv
    #[arg(long)]
    ledger: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    descriptors::allow(arguments.readers as u64 + DESCRIPTORS_ROOM)?;
    let plan = Plan {
        times: 4.0,
        length: Duration::from_secs_f64(arguments.minutes * 60.0),
        warm: Duration::from_secs(arguments.warm),
        measure: Duration::from_secs(arguments.measure),
        recovery: overload::RECOVERED_AFTER,
        readers: arguments.readers,
        memory_bytes: arguments.memory << 20,
        request_timeout: overload::REQUEST_TIMEOUT,
        rounds: arguments.rounds,
    };
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let ledger = arguments.ledger.then(|| Ledger::find(here)).transpose()?;
    // The test has no seed, so every run is the same case.
    let recorded = ledger.map(|ledger| ledger.begin(CAMPAIGN, 1));
    let table = overload::run(&plan, &|line| drop(writeln!(std::io::stderr(), "{line}")))?;
    writeln!(std::io::stdout(), "\n{table}")?;
    if let Some(run) = recorded {
        let operations = table.answers;
        let violations = table.violations();
        run.end(Figures { cases: 1, operations, violations, ..Figures::default() })?;
    }
    anyhow::ensure!(table.is_good(), "a requirement is not met");
    Ok(())
}
