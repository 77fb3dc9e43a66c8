//! Damage to files at rest, by kind of file and kind of damage. Checks that no wrong byte is ever answered, that
//! `weir verify` finds the damage, and that a node with two intact peers repairs itself or says how to replace it.

mod dump;
mod files;
mod named;
mod offline;
mod online;

use std::io::Write;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base::SeededEntropy;
use checker::ledger::{Figures, Ledger, Run};

use crate::wait;
use files::Damage;
use offline::OfflineTest;
use online::{OnlineTest, Outcome};

const CAMPAIGN: &str = "damage";
const PROGRESS_EVERY: Duration = Duration::from_secs(15);

/// Damage files of stopped nodes: flip a bit, cut the end off, restore an older copy, delete the file
///
/// Prints a verdict table. The exit code is 0 only if no wrong byte is answered, nothing is lost, and every damaged file
/// is named.
#[derive(clap::Args, Clone, Copy, Debug)]
pub struct Arguments {
    /// Bits to flip; `weir verify` must find each, then the directory is opened in this process
    #[arg(long, default_value_t = 10_000)]
    pub flips: u64,
    /// Truncated files, as many older copies, and as many deleted files
    #[arg(long, default_value_t = 500)]
    pub others: u64,
    /// Nodes to start with one damaged file against two intact peers
    #[arg(long, default_value_t = 200)]
    pub starts: u64,
    /// Clusters to start with a damaged file on every node: of three kinds, three journals, three stores
    #[arg(long = "helix", value_name = "HELIX", default_value_t = 30)]
    pub all_nodes: u64,
    /// Seed of the damage
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Repeat the failed seeds in tests/data/ledger.csv, or else continue after its last seed. Add a line there
    #[arg(long, conflicts_with = "seed")]
    pub ledger: bool,
}

/// Runs the campaign and prints its table.
///
/// # Errors
/// A promise was broken, or the cluster could not be started.
pub fn run(arguments: &Arguments) -> Result<()> {
    let here = std::env::current_dir()?;
    let recorded = arguments.ledger.then(|| Ledger::find(&here)?.resume(CAMPAIGN)).transpose()?;
    let seed = recorded.as_ref().map_or(arguments.seed, Run::first);
    let entropy = SeededEntropy::new(seed);
    let mut test = OnlineTest::make().context("the cluster that is to be damaged")?;
    let at_rest = at_rest(arguments, &test, &entropy)?;
    test.start_all()?;
    let mut started = online::Tallies::new();
    let mut reported = wait::now();
    for number in 0..arguments.starts + arguments.all_nodes {
        if number < arguments.starts {
            test.damage_one_node(&entropy, &mut started)?
        } else {
            test.damage_all_nodes(number - arguments.starts, &entropy, &mut started)?
        }
        if wait::now() - reported >= PROGRESS_EVERY {
            reported = wait::now();
            say(&format!("{} of {} starts", number + 1, arguments.starts + arguments.all_nodes));
        }
    }
    offline::report(&at_rest);
    online::report(&test, &started);
    let violated = |((_, outcome), count): (&(String, Outcome), &u64)| match outcome {
        Outcome::Violated => *count,
        _ => 0,
    };
    let violations = at_rest.values().map(offline::Tally::violations).sum::<u64>()
        + started.iter().map(violated).sum::<u64>();
    let cases =
        at_rest.values().map(|tally| tally.cases).sum::<u64>() + started.values().sum::<u64>();
    say(&format!("\n{cases} cases, {violations} promises broken"));
    if let Some(run) = recorded {
        run.end(Figures { cases, faults: cases, operations: cases, violations })?;
    }
    ensure!(violations == 0, "{violations} promises were broken (seed {seed})");
    Ok(())
}

fn at_rest(
    arguments: &Arguments,
    test: &OnlineTest,
    entropy: &SeededEntropy,
) -> Result<offline::Tallies> {
    let mut tallies = offline::Tallies::new();
    let offline_test = OfflineTest::new(&test.victim(), &test.victims_old(), test.scratch())?;
    offline_test.run(arguments.flips, Damage::Flip, entropy, &mut tallies)?;
    for damage in [Damage::Truncate, Damage::Old, Damage::Gone] {
        offline_test.run(arguments.others, damage, entropy, &mut tallies)?;
    }
    Ok(tallies)
}

/// Prints a line; a closed standard output is ignored, since the exit code carries the verdict, too.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}
