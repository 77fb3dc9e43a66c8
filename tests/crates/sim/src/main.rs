//! Simulates whole clusters in one process, each from one seed: the production code of ports, Raft,
//! streams and journal runs on simulated time, disks and links; clients use any node; faults of all
//! kinds are injected; then the checker judges every reply. Uses no sockets, files or system
//! clocks.

mod clients;
mod cluster;
mod commits;
mod connection;
mod durability;
mod faults;
mod invariants;
mod liveness;
mod machine;
mod many;
mod old_region;
mod options;
mod pipe;
mod planted;
mod promotion;
mod queue;
mod random;
mod runtime;
#[cfg(test)]
#[cfg(feature = "slow")]
mod scenarios;
mod simulation;
mod trace;

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

use base::planted::Bug;
use clap::Parser;

use crate::faults::Kind;
use crate::options::{Mode, Overrides};

/// The same allocator as in `weir`. A simulation takes a tenth less time than with libc's. Tests have
/// that of `fuzz`, which counts.
#[cfg(not(test))]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulate a cluster from a seed, or many clusters from many seeds.
#[derive(Debug, Parser)]
#[command(name = "sim", max_term_width = 100)]
struct Arguments {
    /// Repeat the simulation of this seed and print its trace.
    #[arg(value_name = "SEED", conflicts_with = "seeds", required_unless_present_any = ["seeds", "bugs"])]
    seed: Option<u64>,
    /// Run this many simulations; print a line for each hundred.
    #[arg(long, value_name = "N")]
    seeds: Option<u64>,
    /// The first of their seeds (default: 1; with --record, the first failed seed in the ledger, or else the one
    /// after its last).
    #[arg(long, value_name = "K", requires = "seeds")]
    start: Option<u64>,
    /// How long faults are injected, in simulated seconds.
    #[arg(long, value_name = "N", default_value_t = 60)]
    seconds: u64,
    /// Inject only these faults, separated by commas.
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = kind)]
    faults: Vec<Kind>,
    /// Serve reads under the leader's lease.
    #[arg(long)]
    lease: bool,
    /// Simulate one queue with workers of all kinds, and judge how its jobs are treated.
    #[arg(long, conflicts_with = "faults")]
    queue: bool,
    /// As --queue, with priorities and cancellations, and judge how the jobs end.
    #[arg(long, conflicts_with_all = ["faults", "queue", "liveness"])]
    outcomes: bool,
    /// Give all nodes but a majority faults that never end, and judge that the majority serves.
    #[arg(long, conflicts_with_all = ["faults", "queue"])]
    liveness: bool,
    /// Simulations that run in parallel (default: the number of processors).
    #[arg(long, value_name = "N", requires = "seeds")]
    jobs: Option<usize>,
    /// Append the result to tests/data/ledger.csv.
    #[arg(long, requires = "seeds")]
    record: bool,
    /// Also print the nodes' logs, with a filter such as `info` or `shards=debug`.
    #[arg(long, value_name = "FILTER", conflicts_with = "seeds")]
    log: Option<String>,
    /// Plant this defect and stop at the first simulation that finds it. Needs a build with the
    /// feature `planted`, as scripts/planted makes it.
    #[arg(long, value_name = "NAME", value_parser = planted::bug, conflicts_with = "record")]
    bug: Option<Bug>,
    /// List the defects that can be planted.
    #[arg(long, exclusive = true)]
    bugs: bool,
    /// Print only the figures, as JSON.
    #[arg(long, hide = true, conflicts_with = "seeds")]
    brief: bool,
}

fn kind(name: &str) -> anyhow::Result<Kind> {
    let found = Kind::ALL.iter().copied().find(|kind| kind.name() == name);
    found.ok_or_else(|| {
        let names: Vec<&str> = Kind::ALL.iter().map(|kind| kind.name()).collect();
        anyhow::anyhow!("choose one of {}", names.join(", "))
    })
}

impl Arguments {
    fn mode(&self) -> Mode {
        match self {
            Self { queue: true, .. } => Mode::Queue,
            Self { outcomes: true, .. } => Mode::Outcomes,
            Self { liveness: true, .. } => Mode::Liveness,
            _ => Mode::Safety,
        }
    }

    fn chosen(&self) -> Overrides {
        Overrides {
            seconds: Some(self.seconds),
            mode: self.mode(),
            reads: self.lease.then_some(shards::Reads::Lease),
            kinds: (!self.faults.is_empty()).then(|| self.faults.clone()),
        }
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    if arguments.bugs {
        many::print_line(planted::list().trim_end());
        return Ok(ExitCode::SUCCESS);
    }
    match arguments.seed {
        Some(seed) => Ok(run_one(seed, &arguments)),
        None => many::run(&arguments),
    }
}

/// Whether anything has panicked unintentionally. Tokio hides a task's panic, and a Raft group
/// restarts after one of its core.
static PANICKED: AtomicBool = AtomicBool::new(false);

#[expect(clippy::print_stdout, reason = "the figures are the program's output")]
fn run_one(seed: u64, arguments: &Arguments) -> ExitCode {
    if let Some(filter) = &arguments.log {
        tracing_subscriber::fmt().with_env_filter(filter).without_time().with_ansi(false).init();
    }
    install_panic_hook();
    arguments.bug.into_iter().for_each(planted::plant);
    let chosen = arguments.chosen();
    let shown = !arguments.brief;
    let Ok(report) = simulation::run(seed, &chosen, shown) else { return ExitCode::FAILURE };
    if PANICKED.load(Ordering::Relaxed) {
        return ExitCode::FAILURE;
    }
    if arguments.brief {
        println!("{}", serde_json::json!(report));
    } else {
        println!("{report:#?}");
    }
    ExitCode::SUCCESS
}

/// Records and prints panics, except the ones injected into a group's core, which the group
/// handles.
fn install_panic_hook() {
    let show = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if panic.payload_as_str() != Some(shards::SIMULATED_PANIC) {
            PANICKED.store(true, Ordering::Relaxed);
            show(panic);
        }
    }));
}
