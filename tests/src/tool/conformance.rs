//! `trials conformance`: a cluster of real processes compared with Redis and Valkey, reply for reply.

use std::io::Write;
use std::path::{Path, PathBuf};

use tests::cluster::{Cluster, Options};
use tests::conformance::{Kind, Server, clients, differential, golden, suites};

/// Compare Weir's replies with those of Redis and Valkey
///
/// Sends the recorded conversation, then random commands, to Weir and to running servers. With --clients it runs
/// programs of real client libraries instead, with --suites published tests of streams. The exit code is 0 only if
/// every difference has a known reason, and no program and no listed test fails.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Random commands to compare
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    commands: usize,
    /// Seed of the random commands
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    seed: u64,
    /// Run the programs of client libraries that are installed in DIR
    #[arg(long, value_name = "DIR")]
    clients: Option<PathBuf>,
    /// Run the published test suites that are installed in DIR
    #[arg(long, value_name = "DIR", conflicts_with = "clients")]
    suites: Option<PathBuf>,
    /// Run only client programs whose name contains WORD
    #[arg(long, value_name = "WORD", default_value = "")]
    only: String,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    if let Some(dir) = &arguments.suites {
        let wrong = run_suites(dir)?;
        anyhow::ensure!(wrong == 0, "{wrong} tests differ from their list");
        return Ok(());
    }
    let mut cluster = Cluster::start(&Options::default())?;
    let wrong = match &arguments.clients {
        Some(dir) => run_clients(&mut cluster, dir, &arguments.only)?,
        None => compare(&cluster, arguments)?,
    };
    cluster.stop()?;
    anyhow::ensure!(wrong == 0, "{wrong} unexplained differences or failures");
    Ok(())
}

/// Returns how many replies differ without a known reason.
fn compare(cluster: &Cluster, arguments: &Arguments) -> anyhow::Result<usize> {
    let mut out = std::io::stdout();
    let verdict = golden::run(cluster)?;
    let complaints = verdict.complaints.len();
    writeln!(out, "recorded replies: {} compared, {complaints} differ", verdict.compared)?;
    verdict.complaints.iter().try_for_each(|complaint| writeln!(out, "{complaint}"))?;

    let mut servers = Vec::new();
    for kind in [Kind::Redis, Kind::Valkey] {
        match kind.program() {
            Some(_) => servers.push(Server::start(kind)?),
            None => writeln!(out, "NOT COMPARED with {kind}: it is not installed")?,
        }
    }
    let mut reported = 0;
    let seed = arguments.seed;
    let count = arguments.commands;
    let verdict = differential::run(cluster, &servers, seed, count, |done| {
        if done / 20_000 > reported {
            reported = done / 20_000;
            drop(writeln!(std::io::stderr(), "{done} commands"));
        }
    })?;
    let differences = verdict.differences.len();
    let retries = verdict.retries.len();
    writeln!(
        out,
        "random commands (seed {seed}): {} compared, {differences} differ, {retries} sequences retried",
        verdict.commands
    )?;
    verdict.retries.iter().try_for_each(|said| writeln!(out, "  {said}"))?;
    verdict.differences.iter().try_for_each(|difference| writeln!(out, "{difference}"))?;
    writeln!(out, "differences with a known reason:")?;
    differential::reasons().try_for_each(|reason| writeln!(out, "  {reason}"))?;
    Ok(complaints + verdict.wrong())
}

/// Returns how many programs failed, and prints which ones are not installed.
fn run_clients(cluster: &mut Cluster, dir: &Path, only: &str) -> anyhow::Result<usize> {
    let mut failed = 0;
    let all = clients::PROGRAMS.iter().chain(clients::CLUSTER_PROGRAMS);
    for program in all.filter(|program| program.name.contains(only)) {
        let name = program.name;
        if !program.is_installed(dir) {
            writeln!(std::io::stdout(), "NOT RUN: {name} is not installed")?;
        } else if clients::CLUSTER_PROGRAMS.iter().any(|it| it.name == name) {
            let ended = program.learns_a_new_leader(cluster, dir);
            failed += report(name, "follows a new leader", ended)?;
        } else if program.needs_one_shard {
            let mut own = Cluster::start(&Options::one_shard())?;
            failed += run_client(program, &mut own, dir)?;
            own.stop()?;
        } else {
            failed += run_client(program, cluster, dir)?;
        }
    }
    Ok(failed)
}

/// Returns how many of its two runs failed.
fn run_client(
    program: &clients::Program,
    cluster: &mut Cluster,
    dir: &Path,
) -> anyhow::Result<usize> {
    let failed = report(program.name, "every node", program.against_every_node(cluster, dir))?;
    Ok(failed + report(program.name, "a leader killed", program.through_a_kill(cluster, dir))?)
}

/// Runs each suite on a cluster of its own. Returns how many tests differ from their list.
fn run_suites(dir: &Path) -> anyhow::Result<usize> {
    let mut out = std::io::stdout();
    let mut wrong = 0;
    for suite in suites::SUITES {
        let name = suite.name;
        if !suite.is_installed(dir) {
            writeln!(out, "NOT RUN: the suite of {name} is not installed")?;
            continue;
        }
        for protocol in suite.protocols {
            let mut cluster = Cluster::start(&suite.options())?;
            let verdict = suite.run(&cluster, dir, *protocol)?;
            cluster.stop()?;
            let passed = verdict.passed;
            let left_out = verdict.left_out;
            writeln!(out, "{name}, RESP{protocol}: {passed} pass as listed, {left_out} left out")?;
            verdict.news.iter().try_for_each(|it| writeln!(out, "  {it}"))?;
            verdict.complaints.iter().try_for_each(|it| writeln!(out, "  NOT AS LISTED: {it}"))?;
            wrong += verdict.complaints.len();
        }
    }
    Ok(wrong)
}

/// Prints how a program ended. Returns 1 if it failed.
fn report(name: &str, what: &str, ended: anyhow::Result<String>) -> anyhow::Result<usize> {
    let mut out = std::io::stdout();
    match ended {
        Ok(said) => writeln!(out, "{name}, {what}: {said}")?,
        Err(error) => {
            writeln!(out, "FAILED: {name}, {what}: {error}")?;
            return Ok(1);
        }
    }
    Ok(0)
}
