//! Faults under load on a cluster of real processes, judged by the checker.

mod coverage;
mod fault;
mod finish;
mod injector;
mod load;
pub mod partial;
mod producers;
mod verdict;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use base::SeededEntropy;

pub use fault::Kind;
pub use injector::PANICKED;
pub use verdict::{FailoverTimes, Verdict};

use crate::cluster::{Cluster, Options};
use crate::timeouts::HANG_LIMIT;
use crate::workers::Workers;
use crate::{timeouts, wait};
use checker::history::Op;
use coverage::Coverage;
use fault::{Choice, PastFault};
use injector::Injector;
use load::{Follower, Load};
use producers::Producers;

/// Clients that append, read, and are group consumers.
const CLIENTS: usize = 8;
/// Streams; they fall on different shards.
const STREAMS: usize = 8;
/// Streams with a client that waits for new entries, each at a different node at first.
const FOLLOWED: std::ops::Range<usize> = 0..2;
/// Time for every shard to have a leader after a fault.
const HEAL_WAIT: Duration = Duration::from_secs(120);
/// Interval of progress lines while the cluster recovers.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);
/// Pause between the recovery from a fault and the next fault.
const PAUSE_BETWEEN_FAULTS: Duration = Duration::from_secs(2);

/// Parameters of a run.
#[derive(Clone, Debug)]
pub struct Plan {
    /// Time of faults, at least.
    pub length: Duration,
    /// Processes to kill, at least.
    pub kills: usize,
    /// The faults also go on until an append was repeated, an entry claimed and one removed.
    pub needs_coverage: bool,
    pub kinds: Vec<Kind>,
    /// Every fault hits the leader of most shards alone, and producers measure their pauses.
    pub only_leaders: bool,
    pub seed: u64,
    pub options: Options,
    /// Directory of a cluster that `weir dev --restart` runs; it is used instead of a cluster with these options.
    pub dev: Option<PathBuf>,
    /// Most appends per second of each client.
    pub rate: u32,
}

/// Runs load and faults, heals everything, reads all streams, and checks the whole history.
///
/// # Errors
/// The cluster did not start, or did not recover from a fault.
pub fn run(plan: &Plan, progress: impl Fn(&str)) -> anyhow::Result<Verdict> {
    let mut injector = match &plan.dev {
        Some(dir) => Injector::attach(dir, &plan.kinds)?,
        None => Injector::start(&plan.options, &plan.kinds)?,
    };
    for (kind, why) in &injector.skipped {
        progress(&format!("SKIPPED: {kind}: {why}"));
    }
    let addresses: Vec<String> = injector.cluster.nodes.iter().map(|node| node.resp()).collect();
    wait::until("groups to be made", timeouts::bound(HEAL_WAIT), || {
        load::make_groups(&addresses[0])
    })?;
    let coverage = Arc::<Coverage>::default();
    let clients = (0..CLIENTS).map(|at| Load::new(at, plan.seed, plan.rate, coverage.clone()));
    let clients = Workers::start(&addresses, clients);
    let followers = FOLLOWED.map(|stream| Follower::new(CLIENTS + stream, stream));
    let followers = Workers::start(&addresses, followers);
    let entropy = SeededEntropy::new(plan.seed);
    let producers = plan.only_leaders.then(|| Producers::start(&addresses, plan.options.shards));
    let faults = inject(&mut injector, plan, &entropy, &coverage, &progress);
    let rounds = producers.map(Producers::finish).transpose()?.unwrap_or_default();
    let mut ops: Vec<Op> = clients.finish()?.into_iter().flat_map(Load::into_ops).collect();
    let faults = faults?;
    progress("faults are over; reading everything back");
    injector.cluster.wait_ready(timeouts::bound(HEAL_WAIT))?;
    for (follower, address) in followers.finish()?.into_iter().zip(&addresses) {
        ops.extend(follower.read_rest(address)?);
    }
    let end = finish::read_all(&injector.cluster, &addresses, &mut ops)?;
    ops.sort_by_key(|op| op.call);
    let mut verdict = Verdict::new(&ops, &end, &faults, checker::check(&ops, &end));
    verdict.add_pauses(&faults, &rounds);
    verdict.skipped = injector.skipped.clone();
    if plan.dev.is_some() {
        load::remove(&addresses[0])?;
    }
    if let Err(error) = injector.cluster.stop() {
        progress(&format!("stopping: {error:#}"));
    }
    Ok(verdict)
}

fn inject(
    injector: &mut Injector,
    plan: &Plan,
    entropy: &SeededEntropy,
    coverage: &Coverage,
    progress: &impl Fn(&str),
) -> anyhow::Result<Vec<PastFault>> {
    let began = wait::now();
    let mut faults: Vec<PastFault> = Vec::new();
    let mut kills = 0;
    loop {
        wait::pause(PAUSE_BETWEEN_FAULTS);
        let passed = wait::now() - began;
        let is_covered = !plan.needs_coverage || coverage.is_complete() || passed > HANG_LIMIT;
        if passed >= plan.length && kills >= plan.kills && is_covered {
            return Ok(faults);
        }
        let choice = Choice {
            kinds: &injector.kinds,
            nodes: injector.cluster.nodes.len(),
            leader: injector.cluster.leader_now(),
            methods: injector.methods,
        };
        let fault = if plan.only_leaders {
            choice.choose_for_leader(entropy)
        } else {
            choice.choose(entropy)
        };
        progress(&format!("{:>5} s  {fault}", (wait::now() - began).as_secs()));
        let at = wait::now();
        let had_effect = injector.inject(&fault).with_context(|| fault.to_string())?;
        if !had_effect {
            progress("         nothing failed there, so that the node was killed");
        }
        heal(&mut injector.cluster, progress).with_context(|| format!("after: {fault}"))?;
        faults.push(PastFault { fault, at, healed: wait::now(), had_effect });
        kills += fault.kills(injector.cluster.nodes.len());
    }
}

/// Waits until every node is ready, and reports the reason if that takes long.
fn heal(cluster: &mut Cluster, progress: &impl Fn(&str)) -> anyhow::Result<()> {
    let mut reported = wait::now();
    wait::until("every node to be ready", timeouts::bound(HEAL_WAIT), || {
        let Err(why) = cluster.check_ready() else { return Ok(()) };
        if wait::now() - reported >= PROGRESS_EVERY {
            reported = wait::now();
            progress(&format!("         still healing: {why:#}"));
        }
        Err(why)
    })
    .with_context(|| {
        let logs: Vec<String> = cluster.nodes.iter().map(|node| node.log_end()).collect();
        logs.join("\n")
    })
}
