//! Programs of real client libraries, run against every node and while the leader is killed. They are in `tests/clients`.

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::anyhow;

use crate::balancer::Balancer;
use crate::cluster::{Cluster, Node};
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// Seconds that a program works against each node, and while the leader is killed.
const SECONDS: (&str, &str) = ("1", "5");
/// Time before the leader is killed, and until it is started again.
const BEFORE_KILL: Duration = Duration::from_millis(1_500);
const AWAY: Duration = Duration::from_secs(2);

/// A program with the environment that it needs.
pub struct Program {
    pub name: &'static str,
    /// Name of the environment in `tests/clients/install`.
    environment: &'static str,
    /// Path below `tests/clients`, or the name of the binary for programs in Rust.
    file: &'static str,
    /// With `--pause` it waits for the leader's death at a chosen moment.
    pauses: bool,
    /// Its transactions name keys that have no common tag.
    pub needs_one_shard: bool,
}

/// Every program.
#[rustfmt::skip]
pub const PROGRAMS: &[Program] = &[
    program("redis-py", "redis-py", "python/redis_sync.py"),
    program("redis-py asyncio", "redis-py", "python/redis_asyncio.py"),
    program("coredis", "coredis", "python/coredis_app.py"),
    program("walrus", "walrus", "python/walrus_app.py"),
    program("FastStream", "faststream", "python/faststream_app.py"),
    program("taskiq-redis", "taskiq", "python/taskiq_app.py"),
    program("node-redis", "node", "node/node_redis.cjs"),
    program("ioredis", "node", "node/ioredis.cjs"),
    program("socket.io redis-streams-adapter", "node", "node/socketio.cjs"),
    program("socket.io session recovery", "node", "node/socketio_recovery.cjs"),
    program("locks in Node.js", "node", "node/locks.cjs"),
    program("locks in Python", "locks", "python/locks.py"),
    program("redis-rs", "rust", "redis_rs"),
    program("fred", "rust", "fred"),
    program("redis-rb", "ruby", "ruby/redis_rb.rb"),
    Program { pauses: true, ..program("Symfony Messenger", "php", "php/symfony_messenger.php") },
    Program { pauses: true, needs_one_shard: true, ..program("prefect-redis", "prefect", "python/prefect_events.py") },
    Program { pauses: true, needs_one_shard: true, ..program("Docket", "docket", "python/task_queues.py") },
    Program { pauses: true, needs_one_shard: true, ..program("arq", "arq", "python/task_queues.py") },
    Program { pauses: true, needs_one_shard: true, ..program("Laravel", "laravel", "php/laravel_queue.php") },
];

/// Whole applications. Their keys have fixed names, so each run needs an empty server.
#[rustfmt::skip]
pub const APPLICATIONS: &[Program] = &[
    Program { pauses: true, needs_one_shard: true, ..program("Icinga DB", "icinga", "python/icinga_db.py") },
    Program { pauses: true, needs_one_shard: true, ..program("Prefect", "prefect", "python/prefect_server.py") },
];

/// Programs of cluster-aware clients, which use the nodes' `resp_cluster` ports.
#[rustfmt::skip]
pub const CLUSTER_PROGRAMS: &[Program] = &[
    program("redis-py cluster", "redis-py", "redis_py_cluster.py"),
    program("node-redis cluster", "node", "node/node_redis_cluster.cjs"),
    program("ioredis cluster", "node", "node/ioredis_cluster.cjs"),
    program("redis-rs cluster", "rust", "redis_rs_cluster"),
];

const fn program(name: &'static str, environment: &'static str, file: &'static str) -> Program {
    Program { name, environment, file, pauses: false, needs_one_shard: false }
}

impl Program {
    /// Whether its library is installed below `dir`.
    pub fn is_installed(&self, dir: &Path) -> bool {
        dir.join("installed").join(self.environment).exists()
    }

    fn command(&self, dir: &Path) -> Command {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(self.file);
        let run = |interpreter: PathBuf| {
            let mut command = Command::new(interpreter);
            command.arg(&file);
            command
        };
        match self.environment {
            "rust" => Command::new(dir.join("rust/debug").join(self.file)),
            "ruby" | "php" => run(self.environment.into()),
            "laravel" => run("php".into()),
            "icinga" => run("python3".into()),
            "node" => {
                let mut command = run("node".into());
                command.env("NODE_PATH", dir.join("node/node_modules"));
                command
            }
            python => {
                let mut command = run(dir.join(python).join("bin/python"));
                command.env("PYTHONDONTWRITEBYTECODE", "1");
                command
            }
        }
    }

    fn start(&self, dir: &Path, address: &str, seconds: &str) -> anyhow::Result<Child> {
        Ok(self.command_for(dir, address, seconds).spawn()?)
    }

    fn command_for(&self, dir: &Path, address: &str, seconds: &str) -> Command {
        let port = address.rsplit(':').next().unwrap_or_default();
        let stream = format!("{}:{port}:{seconds}", self.name.replace(' ', "-"));
        let mut command = self.command(dir);
        command.args([port, &stream, seconds]);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs it against any server, and returns the last line of output.
    ///
    /// # Errors
    /// It failed; contains its output.
    pub fn against(&self, address: &str, dir: &Path) -> anyhow::Result<String> {
        finish(self.start(dir, address, SECONDS.0)?)
    }

    /// Runs one instance against each node, all at the same time. Returns the last line of output.
    ///
    /// # Errors
    /// An instance failed; contains its output.
    pub fn against_every_node(&self, cluster: &Cluster, dir: &Path) -> anyhow::Result<String> {
        let start = |node: &Node| self.start(dir, &node.resp(), SECONDS.0);
        let children: Vec<Child> = cluster.nodes.iter().map(start).collect::<Result<_, _>>()?;
        let said: Vec<_> = children.into_iter().map(finish).collect();
        let mut last = String::new();
        for said in said {
            last = said?;
        }
        Ok(last)
    }

    /// Runs it behind a load balancer for the other nodes, while the leader is killed and started again. Returns the
    /// last line of output.
    ///
    /// # Errors
    /// It failed; contains its output.
    pub fn through_a_kill(&self, cluster: &mut Cluster, dir: &Path) -> anyhow::Result<String> {
        let leader = cluster.leader_of_most().unwrap_or_default();
        let mut others = Vec::from_iter(cluster.nodes.iter().map(Node::resp));
        others.remove(leader);
        let balancer = Balancer::start(others)?;
        let address = &balancer.address;
        let said = if self.pauses {
            let child = self.start_until_paused(dir, address)?;
            cluster.nodes[leader].kill();
            let said = finish(child);
            cluster.nodes[leader].start()?;
            said
        } else {
            let child = self.start(dir, address, SECONDS.1)?;
            wait::pause(BEFORE_KILL);
            cluster.nodes[leader].kill();
            wait::pause(AWAY);
            cluster.nodes[leader].start()?;
            finish(child)
        };
        cluster.wait_ready(HANG_LIMIT)?;
        said
    }

    /// The program goes on when its input is closed.
    fn start_until_paused(&self, dir: &Path, address: &str) -> anyhow::Result<Child> {
        let mut command = self.command_for(dir, address, "0");
        let mut child = command.arg("--pause").stdin(Stdio::piped()).spawn()?;
        let mut said = String::new();
        BufReader::new(child.stdout.as_mut().expect("it was piped")).read_line(&mut said)?;
        if said.trim() == "producing" {
            return Ok(child);
        }
        let ended = finish(child).unwrap_or_else(|error| error.to_string());
        Err(anyhow!("it did not pause: {said}{ended}"))
    }

    /// Runs a cluster-aware program as [`through_a_death`] does. Returns the last line of output.
    ///
    /// # Errors
    /// It failed; contains its output.
    pub fn learns_a_new_leader(&self, cluster: &mut Cluster, dir: &Path) -> anyhow::Result<String> {
        let mut command = self.command(dir);
        command.arg(self.name.replace(' ', "-")).args(cluster.nodes.iter().map(cluster_port));
        let (said, ended) = through_a_death(cluster, command)?;
        cluster.wait_ready(HANG_LIMIT)?;
        anyhow::ensure!(ended, "{said}");
        Ok(said.trim_end().lines().last().unwrap_or_default().to_owned())
    }
}

/// The port of a node for cluster-aware clients.
pub fn cluster_port(node: &Node) -> String {
    node.resp_cluster().rsplit(':').next().unwrap_or_default().to_owned()
}

/// Runs a program, kills the leader of most shards when it prints `producing`, and starts that node again. Returns the
/// program's output, and whether it succeeded.
///
/// # Errors
/// The program or the node could not be started.
pub fn through_a_death(
    cluster: &mut Cluster,
    mut command: Command,
) -> anyhow::Result<(String, bool)> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn()?;
    let mut output = BufReader::new(child.stdout.take().expect("it was piped"));
    let mut said = String::new();
    output.read_line(&mut said)?;
    if said.trim() == "producing" {
        let leader = cluster.leader_of_most().unwrap_or_default();
        cluster.nodes[leader].kill();
        let dead = cluster.nodes[leader].id;
        // The node stays away until all shards have new leaders, since it may lead again after its return.
        wait::until("others to lead", HANG_LIMIT, || match cluster.leaders() {
            leaders if leaders.iter().any(|it| *it == dead || *it == 0) => {
                Err(anyhow!("{leaders:?}"))
            }
            _ => Ok(()),
        })?;
        wait::pause(AWAY);
        cluster.nodes[leader].start()?;
    }
    // Ends in any case, since the program gives up after a while.
    output.read_to_string(&mut said)?;
    let output = child.wait_with_output()?;
    let is_good = output.status.success() && said.trim_end().ends_with("as expected");
    said += &String::from_utf8_lossy(&output.stderr);
    Ok((said, is_good))
}

/// Waits for a program. Returns the last line of its output if it succeeded.
fn finish(mut child: Child) -> anyhow::Result<String> {
    drop(child.stdin.take());
    let ended = wait::until_exit("the program", HANG_LIMIT, &mut child);
    if ended.is_err() {
        child.kill()?;
    }
    let output = child.wait_with_output()?;
    let said = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    let is_good = output.status.success() && said.trim_end().ends_with("as expected");
    anyhow::ensure!(is_good, "{said}{errors}");
    ended?;
    Ok(said.trim_end().lines().last().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_program_exists_and_the_script_installs_its_environment() {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
        let script = std::fs::read_to_string(dir.join("install")).unwrap();
        for program in PROGRAMS.iter().chain(CLUSTER_PROGRAMS).chain(APPLICATIONS) {
            let file = match program.environment {
                "rust" => dir.join(format!("rust/src/bin/{}.rs", program.file)),
                _ => dir.join(program.file),
            };
            assert!(file.exists(), "{}", file.display());
            let line = format!("installed {} ", program.environment);
            assert!(script.contains(&line), "{}", program.environment);
        }
    }
}
