//! `trials soak`: hours of mixed load with faults, during which resource use must stay flat.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::ledger::{Figures, Ledger};
use tests::soak::{self, Plan};

const CAMPAIGN: &str = "soak";

/// Run mixed load for hours, with a fault each minute
///
/// Memory, descriptors, disk use and the p99 of appends are sampled into soak.csv and drawn in soak.svg. The exit code
/// is 0 only if they stay flat.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Hours of load
    #[arg(long, value_name = "HOURS", default_value_t = 2.0)]
    hours: f64,
    /// Minutes after which resource use must be flat
    #[arg(long, value_name = "MINUTES", default_value_t = 15.0)]
    settled: f64,
    /// Seed of the faults
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Appends per second
    #[arg(long, value_name = "RATE", default_value_t = 1_000)]
    rate: u32,
    /// Folder for soak.csv and soak.svg [default: tests/data/soak]
    #[arg(long, value_name = "FOLDER")]
    out: Option<PathBuf>,
    /// Add no line to tests/data/ledger.csv
    #[arg(long)]
    no_ledger: bool,
}

pub(crate) fn run(arguments: Arguments) -> anyhow::Result<()> {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let plan = Plan {
        length: Duration::from_secs_f64(arguments.hours * 3600.0),
        settled: Duration::from_secs_f64(arguments.settled * 60.0),
        seed: arguments.seed,
        rate: arguments.rate.max(1),
        out: arguments.out.unwrap_or_else(|| here.join("data/soak")),
    };
    let ledger = (!arguments.no_ledger).then(|| Ledger::find(here)).transpose()?;
    let recorded = ledger.map(|ledger| ledger.begin(CAMPAIGN, plan.seed));
    let verdict = soak::run(&plan, &|line| drop(writeln!(std::io::stderr(), "{line}")))?;
    writeln!(std::io::stdout(), "\n{verdict}")?;
    if let Some(run) = recorded {
        let faults = verdict.faults;
        let operations = verdict.calls;
        run.end(Figures { cases: 1, faults, operations, violations: verdict.violations() })?;
    }
    anyhow::ensure!(verdict.is_good(), "resource use did not stay flat");
    Ok(())
}
