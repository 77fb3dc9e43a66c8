//! `Cluster`: starts, watches and stops the processes of a local cluster.

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::majority_of;
use node_config::Config;
use tokio::time::{Instant, sleep, timeout};

use super::files::{self, Plan};
use super::http;
use super::process::Process;
use crate::command_error::CommandError;

/// How often a node is asked whether it is ready.
const READY_INTERVAL: Duration = Duration::from_millis(50);
/// How often a node that is not ready is reported.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node may take beyond its request timeout to stop after SIGTERM. Then it is killed.
const STOP_MARGIN: Duration = Duration::from_secs(20);

/// The distance between the base ports that the search for free ports tries. `BASE_STEPS_MAX` limits the
/// search.
const BASE_STEP: u16 = 1000;
const BASE_STEPS_MAX: u16 = 50;

/// The running nodes of a cluster.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Process>,
    /// Nodes that ended before the others were ready, and how they ended.
    ended_early: Vec<(Process, String)>,
    /// How many nodes must run: all while the cluster forms, later a majority.
    needed: usize,
}

impl Cluster {
    /// Starts a process for each node.
    pub(crate) fn start(nodes: &[(PathBuf, Config)]) -> Result<Self, CommandError> {
        let has_formed =
            nodes.iter().any(|(_, config)| config.node.data_dir.join("identity").exists());
        let needed = if has_formed { majority_of(nodes.len()) } else { nodes.len() };
        let nodes: Result<Vec<Process>, CommandError> =
            nodes.iter().map(|(file, config)| Process::start(file, config)).collect();
        Ok(Self { nodes: nodes?, ended_early: Vec::new(), needed })
    }

    /// Waits until every running node is ready. If a node ends meanwhile and too few are left, this
    /// fails. Otherwise [`Cluster::next_end`] returns that node later. Every few seconds `report`
    /// gets a text about what is missing.
    pub(crate) async fn ready(&mut self, mut report: impl FnMut(&str)) -> Result<(), CommandError> {
        let mut reported = Instant::now();
        let mut index = 0;
        while let Some(node) = self.nodes.get(index) {
            let id = node.config.node.id;
            let Some(reason) = not_ready(&node.config).await else {
                index += 1;
                continue;
            };
            if let Ok((mut node, how)) = timeout(READY_INTERVAL, self.next_end_of_running()).await {
                if self.nodes.len() < self.needed {
                    let id = node.config.node.id;
                    let text = format!("node {id}: {} ({how})", node.last_log_line());
                    return Err(match node.exit_code() {
                        Some(code) => CommandError::with_code(code, text),
                        None => CommandError::machine(text),
                    });
                }
                self.ended_early.push((node, how));
                index = 0;
            } else if reported.elapsed() > REPORT_INTERVAL {
                reported = Instant::now();
                report(&format!("waiting for node {id}: {reason}"));
            }
        }
        Ok(())
    }

    /// Waits until a node ends, removes it from `nodes` and returns it with a description of its
    /// end. Waits for ever if no node is running.
    pub(crate) async fn next_end(&mut self) -> (Process, String) {
        match self.ended_early.pop() {
            Some(ended) => ended,
            None => self.next_end_of_running().await,
        }
    }

    async fn next_end_of_running(&mut self) -> (Process, String) {
        let ends = self.nodes.iter_mut().enumerate().map(|(index, node)| {
            Box::pin(async move {
                let how = node.ended().await;
                (index, how)
            })
        });
        let ends: Vec<_> = ends.collect();
        if ends.is_empty() {
            return std::future::pending().await;
        }
        let (index, how) = futures::future::select_all(ends).await.0;
        (self.nodes.remove(index), how)
    }

    /// Stops all nodes at the same time, and kills those that take too long.
    pub(crate) async fn stop(&mut self) {
        for node in &self.nodes {
            node.terminate();
        }
        let began = Instant::now();
        for node in &mut self.nodes {
            let deadline = began + node.config.node.limits.request_timeout + STOP_MARGIN;
            if tokio::time::timeout_at(deadline, node.ended()).await.is_err() {
                node.kill();
                node.ended().await;
            }
        }
    }
}

/// Why a node is not ready; `None` if it is.
pub(crate) async fn not_ready(config: &Config) -> Option<String> {
    let address = config.node.listen.http.to_string();
    match timeout(config.node.limits.request_timeout, http::get(&address, "/readyz", None)).await {
        Ok(Ok(response)) if response.status == 200 => None,
        Ok(Ok(response)) => Some(response.body.trim().to_owned()),
        Ok(Err(_)) => {
            sleep(READY_INTERVAL).await;
            Some("it does not listen yet".to_owned())
        }
        Err(_) => Some("it does not answer".to_owned()),
    }
}

/// The ports that are in use.
pub(crate) fn ports_in_use(ports: impl IntoIterator<Item = u16>) -> Vec<u16> {
    let free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    ports.into_iter().filter(|port| !free(port)).collect()
}

/// A base port above the plan's whose ports are all free.
pub(crate) fn free_base(plan: &Plan) -> Option<u16> {
    (1..BASE_STEPS_MAX)
        .filter_map(|step| plan.base_port.checked_add(step * BASE_STEP))
        .map(|base_port| Plan { base_port, ..plan.clone() })
        .find(|plan| plan.check().is_ok() && ports_in_use(plan.ports()).is_empty())
        .map(|plan| plan.base_port)
}

/// The nodes configured in `dir`. If there are none, writes those of the plan.
pub(crate) fn nodes_of(dir: &Path, plan: &Plan) -> Result<Vec<(PathBuf, Config)>, CommandError> {
    let nodes = files::read(dir)?;
    if !nodes.is_empty() {
        return Ok(nodes);
    }
    files::write(dir, plan)?;
    files::read(dir)
}
