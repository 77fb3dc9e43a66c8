//! The demonstration of `weir demo`. An event log is appended to a cluster of three nodes and read
//! by two workers. Half way, the leader of the busiest shard is killed. In the end the workers'
//! counts must equal those of the log.
//!
//! The event log is the history of a git repository, or generated if there is none. The
//! demonstration uses the cluster like any other client and counts only what the nodes reply.

mod fault;
mod generated;
mod history;
mod producer;
mod progress;
mod verdict;
mod worker;

use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

use node_config::SHARDS_DEFAULT;
use tokio::sync::watch;
use tokio::task::LocalSet;
use tokio::time::{Instant, sleep, timeout};

use crate::command_error::CommandError;
use crate::local::cluster::{self, Cluster};
use crate::local::files::Plan;
use crate::local::temporary;
use crate::out;
use crate::runtime::StopSignals;
use history::History;
use producer::Producer;
use progress::{Shared, WORKERS};
use worker::Worker;

/// How long the workers may take after the last append.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a line about the progress is printed.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Runs the demonstration. Fails if the workers' counts differ from those of the event log.
pub(crate) async fn run(from: Option<&Path>, base_port: u16) -> Result<(), CommandError> {
    let mut stop = StopSignals::listen()?;
    let history = match from {
        Some(dir) => history::read(dir)?,
        None => history::read(Path::new(".")).unwrap_or_else(|error| generated::history(&error)),
    };
    let plan = free_plan(base_port)?;
    let dir = temporary::directory("weir-demo-")?;
    out::print(format!("starting three nodes on 127.0.0.1 (data in {})", dir.path().display()));
    let nodes = cluster::nodes_of(dir.path(), &plan)?;
    let cluster = Rc::new(tokio::sync::Mutex::new(Cluster::start(&nodes)?));
    let tasks = LocalSet::new();
    let ended = tokio::select! {
        ended = tasks.run_until(demonstrate(&history, &cluster)) => ended,
        () = stop.requested() => Err(CommandError::with_code(130, "interrupted; all nodes are stopped")),
    };
    // Nothing else holds the lock: the tasks have ended.
    cluster.lock().await.stop().await;
    if ended.is_ok() {
        verdict::print_next_steps();
    }
    ended
}

/// A plan with free ports: those from `base_port` on or, after a notice, others.
fn free_plan(base_port: u16) -> Result<Plan, CommandError> {
    let plan = Plan {
        nodes: 3,
        shards: SHARDS_DEFAULT,
        base_port,
        extra: temporary::SMALL_DISK.to_owned(),
    };
    plan.check()?;
    let in_use = cluster::ports_in_use(plan.ports());
    let Some(port) = in_use.first() else { return Ok(plan) };
    let holder = server::ports::in_use(*port);
    let Some(base_port) = cluster::free_base(&plan) else {
        return Err(CommandError::machine(format!(
            "port {port} is {holder}; try --base-port 20000"
        )));
    };
    out::print(format!("port {port} is {holder}: using the ports from {base_port} on instead"));
    Ok(Plan { base_port, ..plan })
}

async fn demonstrate(
    history: &History,
    cluster: &Rc<tokio::sync::Mutex<Cluster>>,
) -> Result<(), CommandError> {
    let addresses = {
        let mut cluster = cluster.lock().await;
        cluster.ready(|reason| out::print(reason)).await?;
        let resp = |node: &crate::local::process::Process| node.config.node.listen.resp.to_string();
        cluster.nodes.iter().map(resp).collect::<Vec<_>>()
    };
    out::print(format!("ready: {}", addresses.join(", ")));
    out::print(history.describe());
    worker::create_groups(&addresses[0]).await?;

    let shared = Shared::default();
    let (target, target_changes) = watch::channel(0usize);
    let producer = Producer::new(history, &addresses, Rc::clone(&shared), target_changes);
    let duration = producer.duration();
    out::print(format!("appending for {:.0} s; two workers count", duration.as_secs_f64()));
    let produced = producer.run();
    let rest = async {
        // After a second of appends the busiest shard is known.
        sleep(Duration::from_secs(1)).await;
        let leader = fault::busiest_leader(cluster).await?;
        target.send_replace((leader + 1) % addresses.len());
        for (index, name) in WORKERS.into_iter().enumerate() {
            let worker = Worker::new(name, &addresses, leader + 2 * index, Rc::clone(&shared));
            tokio::task::spawn_local(worker.run());
        }
        fault::kill_half_way(cluster, history, &shared, &target).await?;
        wait_for_workers(history, &shared).await
    };
    let work = async { tokio::try_join!(produced, rest).map(|_| ()) };
    tokio::select! {
        ended = work => ended?,
        () = report(history, &shared) => {}
    }
    shared.borrow_mut().done = true;
    verdict::judge(history, &addresses, &shared).await
}

/// Waits until every entry has been counted. After a timeout it returns, too; the final table then
/// shows what is missing.
async fn wait_for_workers(history: &History, shared: &Shared) -> Result<(), CommandError> {
    let all = history.entries.len();
    let appended = || shared.borrow().acknowledged as usize >= all;
    while !appended() {
        sleep(Duration::from_millis(50)).await;
    }
    let counted = || shared.borrow().counted.len() >= all;
    let wait = async {
        while !counted() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    drop(timeout(FINISH_TIMEOUT, wait).await);
    Ok(())
}

/// Prints a line about the progress at intervals, without end.
async fn report(history: &History, shared: &Shared) {
    let began = Instant::now();
    loop {
        sleep(REPORT_INTERVAL).await;
        let progress = shared.borrow();
        out::print(format!(
            "{:>4} s  {} of {} appended, {} acknowledged, {} counted",
            began.elapsed().as_secs(),
            progress.appended,
            history.entries.len(),
            progress.acknowledged,
            progress.counted.len(),
        ));
    }
}
