//! A cluster of real processes, on free ports and in a directory of its own. Dropping it ends the processes and removes the
//! files.

mod binary;
mod deployment;
mod environment;
mod node;
mod ports;
mod slot;
mod supervised;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow};
use tempfile::TempDir;

pub use binary::{run, weir, weir_command};
pub use deployment::{Deployment, Login};
pub use environment::Environment;
pub use node::{Node, resident_bytes};
use ports::PORTS_OF_NODE;
pub use ports::Ports;

use crate::client::{Client, http_probe};
use crate::machine::proxy::Proxy;
use crate::timeouts::{Elections, HANG_LIMIT};
use crate::wait;

/// Offset of the peer port among a node's ports.
const PEER: u16 = 3;

/// Configuration of a cluster.
#[derive(Clone, Debug)]
pub struct Options {
    pub nodes: u64,
    /// The first `forming` nodes form the cluster; the others are prepared and not started.
    pub forming: u64,
    pub shards: u16,
    /// More lines for the end of every node's configuration file, with their sections.
    pub extra: String,
    pub elections: Elections,
}

impl Default for Options {
    fn default() -> Self {
        let elections = Elections::of_this_run();
        Self { nodes: 3, forming: 3, shards: 8, extra: String::new(), elections }
    }
}

impl Options {
    /// Three nodes with one shard.
    pub fn one_shard() -> Self {
        Self { shards: 1, ..Self::default() }
    }

    /// A single node with one shard.
    pub fn one_node() -> Self {
        Self { nodes: 1, forming: 1, ..Self::one_shard() }
    }

    /// Turns patient elections off, for a test that is about elections.
    pub fn with_configured_elections(self) -> Self {
        Self { elections: Elections::AsConfigured, ..self }
    }

    /// Adds lines to every node's configuration file.
    pub fn with(self, extra: impl Into<String>) -> Self {
        Self { extra: extra.into(), ..self }
    }
}

/// Nodes with their files.
pub struct Cluster {
    pub nodes: Vec<Node>,
    dir: PathBuf,
    /// The directory and ports of its own; none if another program made the files.
    _own: Option<(TempDir, Ports)>,
}

impl Cluster {
    /// Writes the files, starts every node, and waits until all are ready.
    ///
    /// # Errors
    /// A node is not ready in time; contains the end of its log.
    pub fn start(options: &Options) -> anyhow::Result<Self> {
        let mut cluster = Self::prepare(options)?;
        let forming = usize::try_from(options.forming)?;
        for node in cluster.nodes.iter_mut().take(forming) {
            node.start()?;
        }
        cluster.wait_ready(HANG_LIMIT)?;
        Ok(cluster)
    }

    /// Writes the files and starts no node.
    ///
    /// # Errors
    /// The machine has no free disk space or ports.
    pub fn prepare(options: &Options) -> anyhow::Result<Self> {
        Self::prepare_with(options, |_, _| Ok(Environment::default()))
    }

    /// As [`Cluster::prepare`], with a proxy in front of each node's peer port.
    ///
    /// # Errors
    /// As [`Cluster::prepare`].
    pub fn prepare_proxied(options: &Options) -> anyhow::Result<(Self, Vec<Proxy>)> {
        let mut proxies = Vec::new();
        let cluster = Self::prepare_with(options, |_, port| {
            let proxy = Proxy::start("127.0.0.1", format!("127.0.0.1:{port}"))?;
            let peer_address = Some(proxy.address());
            proxies.push(proxy);
            Ok(Environment { peer_address, ..Environment::default() })
        })?;
        Ok((cluster, proxies))
    }

    /// As [`Cluster::prepare`]; `environment` returns the environment of a node for its index and peer port.
    ///
    /// # Errors
    /// As [`Cluster::prepare`], and those of `environment`.
    pub fn prepare_with(
        options: &Options,
        mut environment: impl FnMut(usize, u16) -> anyhow::Result<Environment>,
    ) -> anyhow::Result<Self> {
        let ports = Ports::take(options.nodes)?;
        let dir = tempfile::Builder::new().prefix("weir-test-").tempdir()?;
        let mut nodes = Vec::new();
        for id in 1..=options.nodes {
            let port = ports.first_of(id);
            let environment = environment(nodes.len(), port + PEER)?;
            let file = dir.path().join(format!("node-{id}.toml"));
            std::fs::write(&file, node_toml(options, &environment, port, id))?;
            let mut node = Node::new(id, file, port, environment);
            node.elections = options.elections;
            nodes.push(node);
        }
        std::fs::write(dir.path().join("cluster.toml"), cluster_toml(options, &nodes))?;
        Ok(Self { nodes, dir: dir.path().to_owned(), _own: Some((dir, ports)) })
    }

    /// The cluster that `weir dev --restart` runs in this directory. It keeps running when this value is dropped.
    ///
    /// # Errors
    /// No `weir dev` runs there, or it does not restart killed nodes.
    pub fn of_dev(dir: &Path) -> anyhow::Result<Self> {
        let mut nodes = Vec::new();
        let files = std::fs::read_dir(dir).with_context(|| dir.display().to_string())?;
        for file in files {
            let file = file?.path();
            let is_node = |name: &str| name.starts_with("node-") && name.ends_with(".toml");
            if !file.file_name().and_then(|name| name.to_str()).is_some_and(is_node) {
                continue;
            }
            let text: toml::Value = toml::from_str(&std::fs::read_to_string(&file)?)?;
            let id = text["node"]["id"].as_integer().context("a node's id")?;
            let port =
                text["listen"]["resp"].as_str().and_then(|at| at.rsplit_once(':')?.1.parse().ok());
            supervised::check(&file)?;
            nodes.push(Node::supervised(
                u64::try_from(id)?,
                file,
                port.context("a node's RESP port")?,
            ));
        }
        anyhow::ensure!(!nodes.is_empty(), "{}: no `weir dev` runs here", dir.display());
        nodes.sort_by_key(|node| node.id);
        Ok(Self { nodes, dir: dir.to_owned(), _own: None })
    }

    /// Nodes whose files exist already, with the ports that `weir dev --base-port PORT` gives them. Whoever made the
    /// directory removes it.
    pub fn of_files(dir: &Path, port: u16, nodes: u16) -> Self {
        let node = |index: u16| {
            let file = dir.join(format!("node-{}.toml", index + 1));
            Node::new(
                u64::from(index) + 1,
                file,
                port + PORTS_OF_NODE * index,
                Environment::default(),
            )
        };
        Self { nodes: (0..nodes).map(node).collect(), dir: dir.to_owned(), _own: None }
    }

    /// The directory of the cluster's files.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// A node's data directory.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(format!("node-{}", self.nodes[index].id))
    }

    /// A connection to the RESP port of a node that runs.
    ///
    /// # Panics
    /// It does not listen.
    pub fn client(&self, index: usize) -> Client {
        let node = &self.nodes[index];
        node.client().unwrap_or_else(|error| panic!("{error}; {}", node.log_end()))
    }

    /// Starts every node that does not run, and waits until all are ready.
    ///
    /// # Errors
    /// As [`Cluster::wait_ready`].
    pub fn start_all(&mut self) -> anyhow::Result<()> {
        for node in self.nodes.iter_mut().filter_map(|node| (!node.is_running()).then_some(node)) {
            node.start()?;
        }
        self.wait_ready(HANG_LIMIT)
    }

    /// Waits until every running node is ready.
    ///
    /// # Errors
    /// A node is not ready in time; contains the end of its log.
    pub fn wait_ready(&mut self, limit: Duration) -> anyhow::Result<()> {
        for node in &mut self.nodes {
            if node.is_running() {
                node.wait_ready(limit)?;
            }
        }
        Ok(())
    }

    /// Checks that every node that was started is ready.
    ///
    /// # Errors
    /// Names the first one that is not, with the reason.
    pub fn check_ready(&mut self) -> anyhow::Result<()> {
        for node in self.nodes.iter_mut().filter(|node| node.is_meant_to_run()) {
            node.ready().with_context(|| format!("node {}", node.id))?;
        }
        Ok(())
    }

    /// The index of the node that leads most shards of keys, according to the first node that answers. It waits for a leader,
    /// since a busy machine can cause an election at any time.
    pub fn leader_of_most(&self) -> Option<usize> {
        wait::until("a leader", HANG_LIMIT, || self.leader_now().context("there is none")).ok()
    }

    /// One node leads both groups of a new cluster with one shard, until balancing transfers one of them.
    ///
    /// # Errors
    /// That does not happen.
    pub fn wait_for_first_transfer(&self) -> anyhow::Result<()> {
        wait::until_true(
            "balancing",
            HANG_LIMIT,
            || matches!(self.leaders()[..], [one, other] if one != other && one.min(other) > 0),
        )
    }

    /// As [`Self::leader_of_most`] without the wait, for moments at which there need not be a leader.
    pub fn leader_now(&self) -> Option<usize> {
        let mut counts = vec![0usize; self.nodes.len()];
        for (_, leader) in self.leaders_by_shard().into_iter().filter(|(shard, _)| shard != "meta")
        {
            if let Some(index) = self.nodes.iter().position(|node| node.id == leader) {
                counts[index] += 1;
            }
        }
        let most = counts.iter().copied().max().filter(|most| *most > 0)?;
        counts.iter().position(|count| *count == most)
    }

    /// The id of each shard's leader, according to the first node that answers; 0 if it knows none.
    pub fn leaders(&self) -> Vec<u64> {
        self.leaders_by_shard().into_iter().map(|(_, leader)| leader).collect()
    }

    fn leaders_by_shard(&self) -> Vec<(String, u64)> {
        let page = self.nodes.iter().find_map(|node| {
            http_probe(&node.http(), "/metrics").ok().filter(|(status, _)| *status == 200)
        });
        let Some((_, page)) = page else { return Vec::new() };
        let lines = page.lines().filter_map(|line| line.strip_prefix("weir_shard_leader{shard=\""));
        let parse = |line: &str| {
            let (shard, leader) = line.split_once("\"} ")?;
            Some((shard.to_owned(), leader.parse().ok()?))
        };
        lines.filter_map(parse).collect()
    }

    /// Runs a check that needs to know who leads shard 0; it gets that node's index. The check is
    /// repeated only if it has failed and the shard has had an election meanwhile.
    ///
    /// # Errors
    /// The check has failed under one leader.
    pub fn under_one_leader<T>(
        &self,
        mut check: impl FnMut(usize) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let settled = || wait::until("a settled leader", HANG_LIMIT, || self.leader_and_term());
        wait::until("a check without an election", HANG_LIMIT, || {
            let before = settled()?;
            let checked = check(before.0);
            anyhow::ensure!(checked.is_ok() || settled()? == before, "elections go on");
            Ok(checked)
        })?
    }

    /// The index of the leader of shard 0, and its term, once all nodes have the leader's log.
    pub fn leader_and_term(&self) -> anyhow::Result<(usize, u64)> {
        let status = self.status()?;
        let mut shards = status["shards"].as_array().into_iter().flatten();
        let shard = shards.find(|it| it["shard"] == "0").context("no shard 0")?;
        let replicas = shard["replicas"].as_array().into_iter().flatten();
        let level = replicas.filter(|it| it["term"] == shard["term"] && it["behind"] == 0);
        anyhow::ensure!(level.count() == self.nodes.len(), "{shard}");
        let leader = self.nodes.iter().position(|node| shard["leader"] == node.id);
        leader.zip(shard["term"].as_u64()).with_context(|| shard.to_string())
    }

    /// The output of `weir status --json`. It lacks the replicas of a node that does not answer.
    ///
    /// # Errors
    /// The command failed, or printed no JSON.
    pub fn status(&self) -> anyhow::Result<serde_json::Value> {
        let mut command = weir_command()?;
        command.args(["status", "--json"]);
        for node in &self.nodes {
            command.args(["--node", &node.grpc()]);
        }
        let output = command.output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        anyhow::ensure!(output.status.success(), "weir status: {error}");
        Ok(serde_json::from_slice(&output.stdout)?)
    }

    /// The state hashes of each shard's replicas. All replicas of a shard must have applied the same index.
    ///
    /// # Errors
    /// A node doesn't answer, or a replica is behind.
    fn state_hashes(&self) -> anyhow::Result<Vec<(String, Vec<String>)>> {
        let status = self.status()?;
        let shards = status["shards"].as_array().context("no shards in the status")?;
        let mut all = Vec::new();
        for shard in shards {
            let name = shard["shard"].to_string();
            let replicas = shard["replicas"].as_array().context("no replicas in the status")?;
            if replicas.len() < self.nodes.len() {
                return Err(anyhow!("shard {name}: {} replicas answer", replicas.len()));
            }
            let applied: Vec<String> =
                replicas.iter().map(|it| it["applied"].to_string()).collect();
            if applied.iter().any(|one| *one != applied[0]) {
                return Err(anyhow!("shard {name}: applied {applied:?}"));
            }
            all.push((name, replicas.iter().map(|it| it["state_hash"].to_string()).collect()));
        }
        Ok(all)
    }

    /// Waits for `Cluster::state_hashes`.
    ///
    /// # Errors
    /// A node doesn't answer, or a replica is still behind after `limit`.
    pub fn wait_level(&self, limit: Duration) -> anyhow::Result<Vec<(String, Vec<String>)>> {
        wait::until("the replicas to be level", limit, || self.state_hashes())
    }

    /// Waits until every shard has the same state on all nodes.
    ///
    /// # Errors
    /// The states still differ after `limit`.
    pub fn wait_equal(&self, limit: Duration) -> anyhow::Result<()> {
        wait::until("the replicas to be equal", limit, || {
            let hashes = self.state_hashes()?;
            let differs =
                |(_, hashes): &&(String, Vec<String>)| hashes.iter().any(|it| *it != hashes[0]);
            hashes.iter().find(differs).map_or(Ok(()), |shard| Err(anyhow!("{shard:?}")))
        })
    }

    /// The end of each node's log, its threads, and its metrics of shards, for error messages.
    pub fn describe(&self) -> String {
        let mut text = String::new();
        for node in &self.nodes {
            text += &format!("{}\nthreads: {}", node.log_end(), node.threads());
            let page = http_probe(&node.http(), "/metrics").map(|(_, page)| page);
            let page = page.unwrap_or_else(|error| error.to_string());
            let of_shard = |line: &&str| !line.starts_with('#') && line.contains("shard=");
            page.lines().filter(of_shard).for_each(|line| text += &format!("\n{line}"));
            text.push('\n');
        }
        text
    }

    /// The files of a node's journal, oldest first.
    ///
    /// # Errors
    /// The node has no journal.
    pub fn segments(&self, index: usize) -> std::io::Result<Vec<PathBuf>> {
        let files = std::fs::read_dir(self.data_dir(index).join("journal"))?;
        let mut files: Vec<_> =
            files.map(|file| Ok(file?.path())).collect::<std::io::Result<_>>()?;
        files.sort();
        Ok(files)
    }

    /// Starts a node that must end with this exit code. The last line of its log must be the program's own error message
    /// and contain `words`.
    ///
    /// # Errors
    /// The node keeps running, or ends with another code or message.
    pub fn refuses(&mut self, index: usize, code: i32, words: &[&str]) -> anyhow::Result<()> {
        let node = &mut self.nodes[index];
        node.start()?;
        let ended = node.wait_end(HANG_LIMIT)?;
        let line = node.last_line();
        anyhow::ensure!(ended == Some(code), "{ended:?}, not {code}: {line}");
        anyhow::ensure!(line.starts_with("weir: "), "not the program's own message: {line}");
        for word in words {
            anyhow::ensure!(line.contains(word), "`{word}` is not in: {line}");
        }
        Ok(())
    }

    /// Stops a node with SIGTERM, starts it again, and waits until all nodes are ready.
    ///
    /// # Errors
    /// The node ended with an error, or a node is not ready in time.
    pub fn restart(&mut self, index: usize) -> anyhow::Result<()> {
        self.time_restart(index, HANG_LIMIT).map(drop)
    }

    /// As [`Cluster::restart`]. Returns the time from the node's start until all are ready.
    ///
    /// # Errors
    /// The node ended with an error, or a node is not ready within `limit`.
    pub fn time_restart(&mut self, index: usize, limit: Duration) -> anyhow::Result<Duration> {
        self.nodes[index].stop()?;
        let began = wait::now();
        self.nodes[index].start()?;
        self.wait_ready(limit)?;
        Ok(wait::now() - began)
    }

    /// Sends SIGTERM to all nodes that were started from here, and waits for exit code 0 from each.
    ///
    /// # Errors
    /// A node ended with another code, or not in time.
    pub fn stop(&mut self) -> anyhow::Result<()> {
        let mut own: Vec<&mut Node> =
            self.nodes.iter_mut().filter(|node| !node.is_supervised).collect();
        for node in &own {
            node.terminate();
        }
        for node in &mut own {
            if node.is_running() {
                node.wait_stopped()?;
            }
        }
        Ok(())
    }
}

/// Replaces the text of a file.
///
/// # Errors
/// The file cannot be read or written.
pub fn edit(path: &Path, change: impl Fn(&str) -> String) -> std::io::Result<()> {
    let text = std::fs::read_to_string(path)?;
    std::fs::write(path, change(&text))
}

fn cluster_toml(options: &Options, nodes: &[Node]) -> String {
    let mut text = format!("[cluster]\nname = \"test\"\nshards = {}\n", options.shards);
    for node in nodes.iter().filter(|node| node.id <= options.forming) {
        text += &format!(
            "[[node]]\nid = {}\npeer = \"{}\"\nresp = \"{}\"\n\
             resp_cluster = \"{}\"\ngrpc = \"{}\"\n",
            node.id,
            node.peer(),
            node.resp(),
            node.resp_cluster(),
            node.grpc(),
        );
    }
    text
}

fn node_toml(options: &Options, environment: &Environment, port: u16, id: u64) -> String {
    let host = &environment.host;
    let text = format!(
        "[node]\nid = {id}\ncluster = \"cluster.toml\"\ndata_dir = \"node-{id}\"\n[listen]\n\
         resp = \"{host}:{port}\"\nresp_cluster = \"{host}:{}\"\ngrpc = \"{host}:{}\"\n\
         peer = \"{host}:{}\"\nhttp = \"{host}:{}\"\n{}",
        port + 1,
        port + 2,
        port + PEER,
        port + 4,
        options.extra,
    );
    with_small_ballast(&text)
}

/// A node's configuration with a small ballast, unless it names a size. Writing and syncing the default of 64 MiB is most
/// of what a start costs, and delays the syncs of all other tests.
fn with_small_ballast(text: &str) -> String {
    const JOURNAL: &str = "[journal]\nballast_bytes = \"1MiB\"\n";
    if text.contains("\nballast_bytes") {
        text.to_owned()
    } else if text.contains("\n[journal]\n") {
        text.replacen("\n[journal]\n", &format!("\n{JOURNAL}"), 1)
    } else {
        // Not at the end, where tests add lines to the last section.
        text.replacen("\n[listen]\n", &format!("\n{JOURNAL}[listen]\n"), 1)
    }
}
