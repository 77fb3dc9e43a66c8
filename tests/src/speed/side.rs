//! The servers that are compared: Weir's nodes, or a Redis primary whose clients wait for a replica.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use resp::Value;
use resp_load::Load;

use crate::cluster::{Cluster, Node, resident_bytes};
use crate::compared::redis::Redis;

const WEIR: &str = "weir";
const SYNCED: &str = "synced on 2 of 3";

/// How a client of Redis waits for a replica. It does so once for all appends that it sends together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    Received,
    Synced,
}

impl Wait {
    pub fn words(self) -> &'static str {
        match self {
            Self::Received => "WAIT 1 0",
            Self::Synced => "WAITAOF 1 1 0",
        }
    }

    /// Whether the reply to either wait counts a replica.
    pub fn has_replica(reply: &Value) -> bool {
        let replicas = reply.as_items().and_then(<[Value]>::last).unwrap_or(reply);
        replicas.as_integer() >= Some(1)
    }
}

/// One of the compared servers.
#[derive(Clone, Debug)]
pub struct Side {
    pub name: &'static str,
    /// Where a write is when it is acknowledged.
    pub promise: &'static str,
    /// Connections use these addresses in turn.
    pub addresses: Vec<String>,
    /// Address of the leader or the primary.
    pub leader: String,
    /// What follows the appends of a step, sent together with them.
    pub wait: Option<Wait>,
    /// The process of the leader or the primary, whose memory is measured.
    pub pid: Option<u32>,
    /// All of its processes, whose processor time is measured.
    pub pids: Vec<u32>,
}

impl Side {
    /// A Weir cluster.
    pub fn weir(cluster: &Cluster) -> Self {
        let leader = cluster.leader_of_most().and_then(|index| cluster.nodes.get(index));
        Self {
            name: WEIR,
            promise: SYNCED,
            addresses: cluster.nodes.iter().map(Node::resp).collect(),
            leader: leader.or(cluster.nodes.first()).map(Node::resp).unwrap_or_default(),
            wait: None,
            pid: leader.and_then(Node::pid),
            pids: cluster.nodes.iter().filter_map(Node::pid).collect(),
        }
    }

    /// A Redis primary.
    pub fn redis(redis: &Redis, wait: Wait) -> Self {
        let (name, promise) = match wait {
            Wait::Received => ("redis WAIT", "synced on 1, received by 2 of 3"),
            Wait::Synced => ("redis WAITAOF", SYNCED),
        };
        Self {
            name,
            promise,
            addresses: vec![redis.primary()],
            leader: redis.primary(),
            wait: Some(wait),
            pid: redis.pids().first().copied(),
            pids: redis.pids(),
        }
    }

    pub fn is_weir(&self) -> bool {
        self.name == WEIR
    }

    /// The same servers, with all connections at the leader or the primary.
    #[must_use]
    pub fn at_leader(&self) -> Self {
        Self { addresses: vec![self.leader.clone()], ..self.clone() }
    }

    /// A load of one turn after the other on each connection. An unexpected reply ends it.
    pub fn load(&self, connections: usize, duration: Duration) -> Load {
        let addresses = self.addresses.clone();
        let ends_at_error = true;
        Load { addresses, connections, pipeline: 1, duration, ends_at_error, ..Load::default() }
    }

    /// Processor time of all of its processes, which a busy machine changes less than a rate.
    pub fn cpu_seconds(&self) -> f64 {
        self.pids.iter().filter_map(|pid| cpu_seconds(*pid)).sum()
    }

    /// Resident memory of the leader or the primary.
    pub fn resident_bytes(&self) -> Option<u64> {
        resident_bytes(self.pid?)
    }
}

/// Units per second in which Linux reports the time of processes.
const TICKS: f64 = 100.0;

/// User and system time of a process.
pub(super) fn cpu_seconds(pid: u32) -> Option<f64> {
    seconds_in(&directory_of(pid))
}

/// User and system time of the threads of a process. Threads with the same name count together.
pub(super) fn thread_seconds(pid: u32) -> BTreeMap<String, f64> {
    let mut all = BTreeMap::new();
    for thread in std::fs::read_dir(directory_of(pid).join("task")).into_iter().flatten().flatten()
    {
        let name = std::fs::read_to_string(thread.path().join("comm")).unwrap_or_default();
        *all.entry(name.trim_end().to_owned()).or_default() +=
            seconds_in(&thread.path()).unwrap_or(0.0);
    }
    all
}

fn directory_of(pid: u32) -> PathBuf {
    Path::new("/proc").join(pid.to_string())
}

fn seconds_in(directory: &Path) -> Option<f64> {
    let [user, system] = stat_fields(directory, [11, 12])?;
    Some((user + system) as f64 / TICKS)
}

/// The page faults of a process that have needed no disk.
pub(super) fn page_faults(pid: u32) -> Option<u64> {
    stat_fields(&directory_of(pid), [7]).map(|[faults]| faults)
}

/// Numbers by their places after the name of a process in `proc_pid_stat(5)`.
fn stat_fields<const N: usize>(directory: &Path, places: [usize; N]) -> Option<[u64; N]> {
    let text = std::fs::read_to_string(directory.join("stat")).ok()?;
    let fields: Vec<&str> = text.rsplit_once(')')?.1.split_whitespace().collect();
    let numbers = places.iter().map(|at| fields.get(*at)?.parse().ok());
    numbers.collect::<Option<Vec<u64>>>()?.try_into().ok()
}

/// A counter of `proc_pid_io(5)`.
pub(super) fn io_counter(pid: u32, name: &str) -> anyhow::Result<u64> {
    let counters = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
    let text = counters.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    text.and_then(|text| text.trim().parse().ok()).with_context(|| format!("no {name}"))
}
