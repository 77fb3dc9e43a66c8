//! Power cuts of whole clusters under load. Each node has a loop-mounted file system of its own. A cut pauses the process, shuts
//! its file system down, and kills the process. Everything acknowledged until then must be there afterwards. The table shows
//! what the nodes were doing at the time of the cuts.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use crate::mounted::Skipped;
use crate::skips::NOTHING_DONE;
use crate::wait;
use anyhow::{Context, Result, ensure};
use base::{Entropy, SeededEntropy};
use checker::ledger::{Figures, Ledger};

use crate::power_cut::activity::Activity;
use crate::power_cut::rounds::MountedCluster;
use crate::power_cut::say;

/// Cuts per cluster. Then a new one is formed, since forming is interrupted as well.
const CUTS_OF_LIFE: u64 = 12;
/// Interval of progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(20);

#[derive(clap::Args)]
pub(crate) struct ClusterArguments {
    /// Directory for images and mount points
    pub(crate) dir: PathBuf,
    /// Power cuts of one node, on each file system
    #[arg(long, default_value_t = 150)]
    one: u64,
    /// Power cuts of all nodes at once, on each file system
    #[arg(long, default_value_t = 50)]
    all: u64,
    /// File systems
    #[arg(long, value_delimiter = ',', default_value = "ext4,xfs")]
    fs: Vec<String>,
    /// Seed of the cuts; their exact moments still vary
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Size of the largest entry in bytes
    #[arg(long, default_value_t = 1_000_000)]
    pub(crate) bytes_max: u64,
    /// Make all cuts of one node at this moment, except the first, which is made while the cluster is formed
    #[arg(long)]
    moment: Option<Moment>,
    /// Disable the nodes' syncs by strace and expect losses, to prove that the test can fail
    #[arg(long)]
    pub(crate) control: bool,
    /// Repeat a failed run in tests/data/ledger.csv, or else continue after its last run. Add a line for each kind of cut
    #[arg(long, conflicts_with_all = ["seed", "moment", "control"])]
    ledger: bool,
}

/// Names in the ledger, for cuts of one node and of all.
const CAMPAIGNS: [(bool, &str); 2] = [(false, "power-cut-one-node"), (true, "power-cut-all-nodes")];

/// The moment of a cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub(crate) enum Moment {
    /// While the cluster is being formed.
    Forming,
    /// Under load, with checkpoints and new segments.
    Load,
    /// When only two nodes have the newest entries. One of them is cut and must have them, since the other one stays away.
    Alone,
    /// While a node installs a snapshot of its peers; that node is cut.
    Installing,
    /// While a node starts after the previous cut.
    Starting,
}

/// A power cut: its node or all of them, and its moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cut {
    pub(crate) all: bool,
    pub(crate) moment: Moment,
}

/// Results of one kind of cut.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    cuts: u64,
    acknowledged: u64,
    snapshots: u64,
    activity: Activity,
    failures: u64,
    time: Duration,
}

impl Tally {
    fn add(&mut self, other: &Self) {
        self.cuts += other.cuts;
        self.acknowledged += other.acknowledged;
        self.snapshots += other.snapshots;
        self.activity.add(&other.activity);
        self.failures += other.failures;
        self.time += other.time;
    }
}

/// The remaining cuts on a file system.
struct RemainingCuts {
    one: u64,
    all: u64,
    /// The moment of all cuts of one node, if it was chosen.
    moment: Option<Moment>,
}

impl RemainingCuts {
    /// The next cut. Cuts of all nodes are spread evenly among the others.
    fn next(&mut self, first: bool, entropy: &SeededEntropy) -> Option<Cut> {
        let all = entropy.below(self.one + self.all) < self.all;
        let left = if all { &mut self.all } else { &mut self.one };
        *left = left.checked_sub(1)?;
        let moment = match (first, all, self.moment, entropy.below(4)) {
            (true, ..) => Moment::Forming,
            (_, false, Some(moment), _) => moment,
            (.., 0) => Moment::Starting,
            (_, false, _, 1) => Moment::Alone,
            (.., 2) => Moment::Installing,
            _ => Moment::Load,
        };
        Some(Cut { all, moment })
    }
}

type Tallies = BTreeMap<(String, Cut), Tally>;

/// Makes the cuts on each file system, and prints a table.
pub(crate) fn run(arguments: &ClusterArguments) -> Result<ExitCode> {
    let mut recorded = Vec::new();
    if arguments.ledger {
        let ledger = Ledger::find(&std::env::current_dir()?)?;
        for (all, name) in CAMPAIGNS {
            recorded.push((all, ledger.resume(name)?));
        }
    }
    let firsts = recorded.iter().map(|(_, run)| run.first());
    let seed = firsts.reduce(|one, other| one + other).unwrap_or(arguments.seed);
    let mut tallies = Tallies::new();
    let mut skipped = 0;
    for fs in &arguments.fs {
        if let Err(Skipped(why)) = cut_often(arguments, fs, seed, &mut tallies)? {
            skipped += 1;
            say(&format!("SKIPPED: power cuts of clusters on {fs}: {why}"));
        }
    }
    let sums = report(&tallies, skipped);
    for (all, run) in recorded {
        let Tally { cuts, acknowledged, failures, time, .. } =
            sums.get(&all).copied().unwrap_or_default();
        run.took(time).end(Figures {
            cases: cuts,
            faults: cuts,
            operations: acknowledged,
            violations: failures,
        })?;
    }
    let failures: u64 = sums.values().map(|sum| sum.failures).sum();
    Ok(if tallies.is_empty() {
        ExitCode::from(NOTHING_DONE)
    } else if (failures == 0) != arguments.control {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn cut_often(
    arguments: &ClusterArguments,
    fs: &str,
    seed: u64,
    tallies: &mut Tallies,
) -> Result<Result<(), Skipped>> {
    let entropy = SeededEntropy::new(seed);
    let mut left =
        RemainingCuts { one: arguments.one, all: arguments.all, moment: arguments.moment };
    let mut reported = wait::now();
    loop {
        let mut cluster = match MountedCluster::begin(arguments, fs)? {
            Ok(cluster) => cluster,
            Err(skipped) => return Ok(Err(skipped)),
        };
        for round in 0..CUTS_OF_LIFE {
            let Some(cut) = left.next(round == 0, &entropy) else { return Ok(Ok(())) };
            let tally = tallies.entry((fs.to_owned(), cut)).or_default();
            tally.cuts += 1;
            let snapshots = cluster.snapshots();
            let began = wait::now();
            let cycle = cluster.cycle(cut, round, &entropy);
            tally.snapshots += cluster.snapshots() - snapshots;
            tally.activity.add(&cluster.take_activity());
            tally.time += wait::now() - began;
            match cycle {
                Ok(acknowledged) => tally.acknowledged += acknowledged,
                Err(error) => {
                    tally.failures += 1;
                    say(&format!("{fs}: {cut:?}, round {round}: {error:#}"));
                    break;
                }
            }
            if wait::now() - reported >= PROGRESS_EVERY {
                reported = wait::now();
                say(&format!("{fs}: {} of one, {} of all to go", left.one, left.all));
            }
        }
        cluster.end().context("removing a cluster")?;
    }
}

/// Prints the table. Returns the sums of cuts of one node and of all nodes.
fn report(tallies: &Tallies, skipped: u64) -> BTreeMap<bool, Tally> {
    say(
        "                                                                 of them in the middle of:",
    );
    say(
        "power cuts of clusters               cuts  acknowledged  snapshots  forming  checkpoint  segment  install  lost or not opened",
    );
    let mut sums: BTreeMap<bool, Tally> = BTreeMap::new();
    let line = |name: String, tally: &Tally| {
        let Tally { cuts, acknowledged, snapshots, activity, failures, .. } = tally;
        let Activity { forming, checkpoints, segments, installs } = activity;
        let activity = format!("{forming:>9}{checkpoints:>12}{segments:>9}{installs:>9}");
        say(&format!(
            "{name:<36}{cuts:>5}{acknowledged:>14}{snapshots:>11}{activity}{failures:>20}"
        ));
    };
    let who = |all: bool| if all { "all nodes" } else { "one node" };
    for ((fs, cut), tally) in tallies {
        line(format!("{fs}, {}, {:?}", who(cut.all), cut.moment), tally);
        sums.entry(cut.all).or_default().add(tally);
    }
    sums.iter().for_each(|(all, sum)| line(who(*all).to_owned(), sum));
    say(&format!("file systems skipped                {skipped:>5}"));
    sums
}

/// Fails if nothing was acknowledged, since there was nothing to lose.
pub(crate) fn ensure_written(acknowledged: u64) -> Result<u64> {
    ensure!(acknowledged > 0, "nothing was acknowledged, so that nothing was tested");
    Ok(acknowledged)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cuts_of_one_node_and_of_all_come_at_every_moment_that_they_have() {
        let entropy = SeededEntropy::new(1);
        let mut left = RemainingCuts { one: 200, all: 200, moment: None };
        let mut counts: BTreeMap<Cut, u64> = BTreeMap::new();
        while let Some(cut) = left.next(false, &entropy) {
            *counts.entry(cut).or_default() += 1;
        }
        for (all, moments) in [
            (false, [Moment::Load, Moment::Alone, Moment::Installing, Moment::Starting].as_slice()),
            (true, &[Moment::Load, Moment::Installing, Moment::Starting]),
        ] {
            for &moment in moments {
                let count = counts.get(&Cut { all, moment }).copied().unwrap_or(0);
                assert!(count > 20, "all {all}, {moment:?}: {count} of {counts:?}");
            }
        }
    }
}
