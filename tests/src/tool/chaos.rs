//! `trials chaos`: faults under load on a cluster of real processes, judged by the checker.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checker::ledger::{Figures, Ledger, Run};
use tests::chaos::{self, Kind, Plan, Verdict};
use tests::cluster::Options;

/// Inject faults into a cluster under load, and check everything that its clients saw
///
/// The cluster has three nodes, with ports and a directory of its own. With --dev it is the one that `weir dev
/// --restart` runs: its nodes are only killed and paused, and it keeps running afterwards.
///
/// Eight clients append, repeat appends under the same producer ids, read ranges, read as group consumers, claim and
/// acknowledge, through all nodes. Two more clients wait for new entries. Each fault begins two seconds after the
/// previous one has healed, and half of them hit the leader. Some faults kill a second node if a majority remains. At
/// the end every stream is read through every node and compared with the acknowledged operations.
///
/// Partitions need root and iptables, clock faults libfaketime, failing and slow disks root or strace, full disks
/// root. Faults that the machine doesn't allow are skipped and counted in the table. The exit code is 0 only if the
/// checker finds no violation.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Kinds of faults, separated by commas [default: all]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    faults: Vec<Kind>,
    /// Let every fault hit the leader of most shards and no other node, and measure the pause of producers at the others
    #[arg(long, conflicts_with = "dev")]
    leaders: bool,
    /// Try partial failures that don't heal, each on a new cluster, and judge that the healthy nodes serve
    #[arg(long, conflicts_with_all = ["dev", "faults", "leaders"])]
    partial: bool,
    /// Minutes of faults
    #[arg(long, value_name = "MINUTES", default_value_t = 10.0)]
    minutes: f64,
    /// Continue until this many processes were killed
    #[arg(long, value_name = "KILLS", default_value_t = 0)]
    kills: usize,
    /// Seed of the faults and of the clients' requests
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Most appends per second of each of the eight clients
    #[arg(long, value_name = "RATE", default_value_t = 300)]
    rate: u32,
    /// Nodes of the cluster; with five, a node is also killed while another one is cut off or paused
    #[arg(long, value_name = "NODES", default_value_t = 3)]
    nodes: u64,
    /// Use the cluster that `weir dev --restart --data-dir DIR` runs; its streams chaos:0 to chaos:7 are deleted
    /// before and after the run
    #[arg(long, value_name = "DIR", num_args = 0..=1, default_missing_value = "weir-data")]
    #[arg(conflicts_with_all = ["nodes", "shards"])]
    dev: Option<PathBuf>,
    /// Shards of the cluster
    #[arg(long, value_name = "SHARDS", default_value_t = 8)]
    shards: u16,
    /// Repeat this campaign's failed seeds in tests/data/ledger.csv, or else continue after its last seed. Add a line there
    #[arg(long, value_name = "CAMPAIGN", conflicts_with = "seed")]
    campaign: Option<String>,
}

pub(crate) fn run(arguments: Arguments) -> anyhow::Result<()> {
    let kinds = match (&arguments.faults[..], &arguments.dev) {
        ([], Some(_)) => vec![Kind::Kill, Kind::Pause],
        ([], None) => Kind::ALL.to_vec(),
        (faults, _) => faults.to_vec(),
    };
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let resume = |campaign: &String| Ledger::find(here)?.resume(campaign);
    let recorded = arguments.campaign.as_ref().map(resume).transpose()?;
    if arguments.partial {
        return run_partial(recorded);
    }
    let seed = recorded.as_ref().map_or(arguments.seed, Run::first);
    let nodes = arguments.nodes;
    let shards = arguments.shards;
    let plan = Plan {
        length: Duration::from_secs_f64(arguments.minutes * 60.0),
        kills: arguments.kills,
        needs_coverage: false,
        kinds,
        only_leaders: arguments.leaders,
        seed,
        options: Options { nodes, forming: nodes, shards, ..Options::default() },
        dev: arguments.dev,
        rate: arguments.rate,
    };
    let verdict = chaos::run(&plan, |line| drop(writeln!(std::io::stderr(), "{line}")))?;
    writeln!(std::io::stdout(), "\n{verdict}")?;
    if let Some(run) = recorded {
        run.end(figures(&verdict))?;
    }
    anyhow::ensure!(verdict.is_good(), "the checker found violations (seed {seed})");
    Ok(())
}

fn run_partial(recorded: Option<Run>) -> anyhow::Result<()> {
    let (cases, violations) =
        chaos::partial::run(|line| drop(writeln!(std::io::stdout(), "{line}")));
    if let Some(run) = recorded {
        run.end(Figures { cases, faults: cases, operations: 0, violations })?;
    }
    anyhow::ensure!(violations == 0, "{violations} of {cases} cases have failed");
    Ok(())
}

/// The line of the ledger: a campaign of kills alone counts kills as its cases, any other one counts faults. Failovers
/// that take longer than promised are one violation.
fn figures(verdict: &Verdict) -> Figures {
    let only_kills = verdict.kinds.keys().all(|kind| *kind == Kind::Kill);
    let slow = u64::from(verdict.is_quick() == Some(false));
    Figures {
        cases: if only_kills { verdict.kills } else { verdict.faults() } as u64,
        faults: verdict.faults() as u64,
        operations: verdict.operations as u64,
        violations: verdict.violations_count() as u64 + slow,
    }
}
