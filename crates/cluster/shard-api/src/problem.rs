//! Problems that an operator should act on, each with its node, cause and next step. The functions
//! here judge facts and gather none, so `weir status` can apply them to nodes of any version.

mod cause;
mod kind;
mod obstacles;
mod record;

pub use cause::{Cause, name_shown};
pub use kind::ProblemKind;
pub use obstacles::of_obstacles;
pub use record::ProblemRecord;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use base::{NodeId, ShardId};
use streams::controls::Obstacle;
use streams::limits::{ELEMENT_BYTES_MAX, STRING_BYTES_MAX};
use topology::Zone;

use crate::status::{ShardPlacement, ShardStatus};

/// Largest difference between a node's clock and the median with which it may lead. NTP keeps clocks
/// far closer.
pub const CLOCK_OFFSET_MAX_MS: u64 = 1000;

/// A standby with more lag is behind. That is far more than an election or a restart of a leader adds.
pub const STANDBY_LAG_MAX: Duration = Duration::from_secs(30);

/// The most shards or nodes that a problem's text lists. The rest are only counted.
const NAMED_MAX: usize = 8;

/// With fewer replicas, a shard stops when one of its nodes fails.
const TOLERANT_REPLICAS: usize = 3;

/// What a node knows to be wrong, and the copies that it is receiving.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diagnosis {
    pub node: NodeId,
    /// Ordered by kind and node.
    pub problems: Vec<Problem>,
    /// The entries that hold others back, by kind. `problems` names only the first of each kind.
    pub obstacles: Vec<Obstacle>,
    /// The result of [`crate::board::UnsupportedRequests::counts`].
    pub unsupported: Vec<(String, u64)>,
    pub copies: Vec<CopyStatus>,
    pub archive: crate::status::ArchiveStatus,
    pub resources: Resources,
    /// The zones of the nodes that have one.
    pub zones: BTreeMap<NodeId, Zone>,
}

/// How much disk space and memory a node has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resources {
    /// Those of its fullest volume. The size is 0 if it is unknown.
    pub disk_free_bytes: u64,
    pub disk_size_bytes: u64,
    /// What its shards hold, and may hold.
    pub state_memory_bytes: u64,
    pub state_memory_limit_bytes: u64,
}

/// A shard's checkpoint that this node is receiving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyStatus {
    pub shard: ShardId,
    pub from: NodeId,
    /// Bytes received so far.
    pub bytes: u64,
    /// The transfer rate over the last seconds.
    pub bytes_per_second: u64,
}

/// Something that an operator should act on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    pub kind: ProblemKind,
    /// The node at which to act; `None` if no single node is at fault.
    pub node: Option<NodeId>,
    pub cause: Cause,
    pub next_step: String,
}

impl Problem {
    pub fn is(&self, kind: ProblemKind, node: NodeId) -> bool {
        self.kind == kind && self.node == Some(node)
    }

    /// The node to which a connection is missing, if that is the problem.
    pub fn unconnected_node(&self) -> Option<NodeId> {
        self.node.filter(|_| {
            matches!(self.kind, ProblemKind::Unreachable | ProblemKind::PeerCertificate)
        })
    }
}

impl ProblemKind {
    /// Builds a problem of this kind. `node` is where the operator should act, if one node is at
    /// fault.
    pub fn at(
        self,
        node: impl Into<Option<NodeId>>,
        cause: impl Into<Cause>,
        next_step: impl Into<String>,
    ) -> Problem {
        Problem { kind: self, node: node.into(), cause: cause.into(), next_step: next_step.into() }
    }
}

/// Formats a list after its noun, such as `shard 1` or `shards 1, 2`. A long list ends with the number
/// of items that are left out.
pub fn named<T: Display>(noun: &str, all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|it| it.to_string()).collect();
    match all.len() {
        1 => format!("{noun} {}", all[0]),
        ..=NAMED_MAX => format!("{noun}s {}", all.join(", ")),
        count => format!("{noun}s {} and {} more", all[..NAMED_MAX].join(", "), count - NAMED_MAX),
    }
}

/// Whether the host in `host:port` is a loopback IP address or `localhost`.
pub fn is_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>();
    ip.is_ok_and(|ip| ip.is_loopback()) || host.eq_ignore_ascii_case("localhost")
}

/// The time on which a majority of the clocks agrees, if there is one. `offsets_ms` and the result
/// are relative to any one clock.
pub fn agreed_clock_ms(offsets_ms: &[(NodeId, i64)]) -> Option<i64> {
    let mut sorted: Vec<i64> = offsets_ms.iter().map(|(_, offset)| *offset).collect();
    sorted.sort_unstable();
    let median = *sorted.get(sorted.len().saturating_sub(1) / 2)?;
    let near = sorted.iter().filter(|offset| offset.abs_diff(median) <= CLOCK_OFFSET_MAX_MS);
    (near.count() * 2 > sorted.len()).then_some(median)
}

/// Blames the nodes whose clocks differ from those of a majority. Without a majority it blames
/// none.
pub fn of_clocks(offsets_ms: &[(NodeId, i64)]) -> Vec<Problem> {
    let Some(agreed) = agreed_clock_ms(offsets_ms) else {
        return Vec::from_iter(of_scattered_clocks(offsets_ms));
    };
    let wrong = offsets_ms.iter().filter(|(_, it)| it.abs_diff(agreed) > CLOCK_OFFSET_MAX_MS);
    let problem = |(node, offset): &(NodeId, i64)| {
        let span = span(offset.abs_diff(agreed));
        let side = if *offset > agreed { "ahead of" } else { "behind" };
        let cause =
            format!("its clock is {span} {side} the others, so it gives up its leaderships");
        ProblemKind::Clock.at(*node, cause, "synchronise its clock with NTP")
    };
    wrong.map(problem).collect()
}

/// Names the fastest and the slowest clock. `None` if there are no clocks.
fn of_scattered_clocks(offsets_ms: &[(NodeId, i64)]) -> Option<Problem> {
    let (slowest, least) = offsets_ms.iter().min_by_key(|(node, offset)| (*offset, *node))?;
    let (fastest, most) = offsets_ms.iter().max_by_key(|(node, offset)| (*offset, *node))?;
    let span = span(most.abs_diff(*least));
    let cause = format!(
        "the clock of node {fastest} is {span} ahead of that of node {slowest}, and no majority of \
         the clocks agrees"
    );
    Some(ProblemKind::Clock.at(None, cause, "synchronise the clocks of all nodes with NTP"))
}

/// The problem that the clocks of a majority have jumped `ahead_ms` ahead. The shards' clocks will
/// follow after `wait`.
pub fn of_clock_jump((ahead_ms, wait): (u64, Duration)) -> Problem {
    let cause = format!(
        "the nodes' clocks have jumped {} ahead. In {} s the shards follow them, and remove what is \
         old by then",
        span(ahead_ms),
        wait.as_secs()
    );
    ProblemKind::ClockJump.at(None, cause, "if the clocks are wrong, correct them now")
}

/// Names the shards whose clocks are far ahead of the nodes' clocks.
pub fn of_shard_clocks(shards: &[ShardStatus]) -> Option<Problem> {
    let ahead = || shards.iter().filter(|it| it.clock_ahead_ms > 0);
    let cause = format!(
        "the time of {} is {} ahead of the nodes' clocks, and stands still: nothing is retried, \
         expires or is removed for its age",
        named("shard", ahead().map(|it| it.shard)),
        span(ahead().map(|it| it.clock_ahead_ms).max()?)
    );
    let next_step =
        "make sure that the nodes' clocks are right, then run `weir shards lower-clock`";
    Some(ProblemKind::ShardClock.at(None, cause, next_step))
}

/// Formats a duration in seconds, or in days if it is at least one day.
fn span(ms: u64) -> String {
    const DAY_S: f64 = 86_400.0;
    match Duration::from_millis(ms).as_secs_f64() {
        seconds if seconds < DAY_S => format!("{seconds:.1} s"),
        seconds => format!("{:.1} days", seconds / DAY_S),
    }
}

/// Names the data shards that have fewer replicas than their cluster could give them, or than it
/// wants. `nodes` counts those that stay, and `shards` has the voters of each shard that is not
/// moving. A single node has no such problem.
pub fn of_replicas(wanted: usize, nodes: usize, shards: &[(ShardId, Vec<NodeId>)]) -> Vec<Problem> {
    if wanted < TOLERANT_REPLICAS && nodes >= TOLERANT_REPLICAS {
        let mut alone: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
        for (shard, voters) in shards {
            if let [node] = voters[..] {
                alone.entry(node).or_default().push(*shard);
            }
        }
        let problem = |(node, shards)| {
            let cause = format!(
                "it has the only replica of {}, although there are {nodes} nodes: that data is \
                 lost with its disk",
                named::<ShardId>("shard", shards)
            );
            ProblemKind::FewReplicas.at(node, cause, "run `weir node replicas 3`")
        };
        return alone.into_iter().map(problem).collect();
    }
    if nodes == 1 || nodes >= wanted || shards.is_empty() {
        return Vec::new();
    }
    let cause = format!(
        "{nodes} nodes are too few for {wanted} replicas: a shard survives the loss of {} of them",
        nodes.saturating_sub(1) / 2
    );
    vec![ProblemKind::FewReplicas.at(None, cause, "add a node with `weir node add`")]
}

/// The voters of each data shard that is not moving.
pub fn settled_voters(all: &[ShardPlacement]) -> Vec<(ShardId, Vec<NodeId>)> {
    let settled = all.iter().filter(|it| !it.shard.is_meta() && it.moving_to.is_none());
    settled.map(|it| (it.shard, it.voters.clone())).collect()
}

/// What a cluster can do about a node that is lost.
#[derive(Clone, Copy, Debug)]
pub enum Remedy {
    Replacement,
    /// The nodes that remain are no majority, so they cannot replace the lost node.
    Promotion,
    /// The cluster is fenced: a promotion has happened already.
    Successor,
}

impl Remedy {
    pub fn of(has_majority: bool, is_fenced: bool) -> Self {
        match (is_fenced, has_majority) {
            (true, _) => Self::Successor,
            (false, true) => Self::Replacement,
            (false, false) => Self::Promotion,
        }
    }
}

/// Whether a connection has failed because one end refuses the other's certificate. Nodes of any version
/// report such an error, and they send only its text.
pub fn is_about_certificates(error: &str) -> bool {
    ["certificate", "fatal alert"].iter().any(|word| error.contains(word))
}

/// Blames a node for a missing connection between nodes. `cause` ends with the error of the
/// connection, if that is known.
pub fn of_link(node: NodeId, cause: String, remedy: Remedy) -> Problem {
    if is_about_certificates(&cause) {
        let next_step = "give it a valid security.peer_cert, and all nodes a security.peer_ca \
                         with the authority of each";
        return ProblemKind::PeerCertificate.at(node, cause, next_step);
    }
    let if_lost = match remedy {
        Remedy::Replacement => {
            format!("if it is lost for good, run `weir node replace {node}`")
        }
        Remedy::Successor => {
            "if it is lost for good, use the cluster that has replaced this one".to_owned()
        }
        Remedy::Promotion => {
            "if a majority of the nodes is lost for good, stop the others, and run `weir promote` at \
             one; or save their data with `weir backup --data-dir`, and restore it into a new cluster"
                .to_owned()
        }
    };
    let next_step = format!("start it, or check the network and its log; {if_lost}");
    ProblemKind::Unreachable.at(node, cause, next_step)
}

/// The problem that a member answers as a node of another cluster, as it does after its promotion.
pub fn of_departed(node: NodeId, cluster: impl Display) -> Problem {
    let cause = format!(
        "it now belongs to another cluster, {cluster}, as after `weir promote`. Keep its data \
         directory, which may be the only copy of that cluster"
    );
    let next_step = format!(
        "if that cluster has replaced this one, stop all nodes of this one: see \"When the old region \
         returns\" in docs/operations/regions.md. If it is a drill, run `weir node remove {node}` here"
    );
    ProblemKind::OtherCluster.at(node, cause, next_step)
}

/// The next step for a node that is registered with a wrong address.
pub fn new_address_step(node: NodeId) -> String {
    format!(
        "write the right addresses into its [[node]] in cluster.toml, by hand or with `weir config \
         move {node}`, and restart it"
    )
}

/// Names the shards without a leader.
pub fn of_leaderless(all: &[ShardPlacement]) -> Option<Problem> {
    let shards = Vec::from_iter(all.iter().filter(|it| it.leader.is_none()).map(|it| it.shard));
    (!shards.is_empty()).then(|| {
        let cause = format!("no leader is known for {}", named("shard", shards));
        let next_step = "bring back a majority of the replicas; an election then takes seconds";
        ProblemKind::NoLeader.at(None, cause, next_step)
    })
}

/// Names the shards whose strings or collections leave no room for a value of the largest size. Of a
/// small limit, less than a tenth must be left.
pub fn of_full_shards(shards: &[ShardStatus]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for shard in shards {
        let limits = [
            ("strings", shard.strings_bytes, STRING_BYTES_MAX, shard.value_limits.strings_bytes),
            (
                "collections",
                shard.collections_bytes,
                ELEMENT_BYTES_MAX,
                shard.value_limits.collections_bytes,
            ),
        ];
        for (noun, bytes, value_bytes_max, bytes_max) in limits {
            if bytes + (value_bytes_max as u64).min(bytes_max / 10) > bytes_max {
                let cause = format!(
                    "the {noun} of shard {} fill their {} MiB: writes that don't fit get -OOM",
                    shard.shard,
                    bytes_max >> 20
                );
                let next_step = format!(
                    "delete some, raise `shard-{noun}-max-bytes`, or run `weir shards split {}`",
                    shard.shard
                );
                problems.push(ProblemKind::ShardFull.at(None, cause, next_step));
            }
        }
    }
    problems
}

/// The lag of a standby, for people.
pub fn lag_text(lag: Option<Duration>) -> String {
    lag.map_or("lag unknown".to_owned(), |lag| format!("lag {:.1} s", lag.as_secs_f64()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: i64 = 3_600_000;

    fn blamed(offsets_ms: &[i64]) -> Vec<Option<u64>> {
        let offsets: Vec<_> = (1..).map(NodeId).zip(offsets_ms.iter().copied()).collect();
        of_clocks(&offsets).iter().map(|it| it.node.map(|node| node.0)).collect()
    }

    #[test]
    fn the_clock_that_differs_from_a_majority_is_blamed_from_every_point_of_view() {
        assert_eq!(blamed(&[0, -HOUR_MS, -HOUR_MS + 5]), [Some(1)]);
        assert_eq!(blamed(&[HOUR_MS, 0, 5]), [Some(1)]);
        assert_eq!(blamed(&[0, 3, -HOUR_MS, 900, HOUR_MS]), [Some(3), Some(5)]);
        assert_eq!(blamed(&[0, 900, -900]), []);
        assert_eq!(blamed(&[0]), []);
        assert_eq!(blamed(&[]), []);
    }

    #[test]
    fn without_a_majority_of_clocks_no_node_is_blamed() {
        assert_eq!(blamed(&[0, HOUR_MS]), [None]);
        assert_eq!(blamed(&[0, 0, HOUR_MS, HOUR_MS]), [None]);
        assert_eq!(blamed(&[0, HOUR_MS, -HOUR_MS]), [None]);
    }

    #[test]
    fn too_few_replicas_are_a_problem_unless_there_is_only_one_node() {
        let on = |nodes: &[u64]| [(ShardId(0), nodes.iter().copied().map(NodeId).collect())];
        let blamed = |wanted, nodes, voters: &[u64]| -> Vec<_> {
            of_replicas(wanted, nodes, &on(voters)).iter().map(|it| it.node).collect()
        };
        assert_eq!(blamed(1, 3, &[2]), [Some(NodeId(2))]);
        assert_eq!(blamed(3, 2, &[1, 2]), [None]);
        assert_eq!(blamed(3, 1, &[1]), []);
        assert_eq!(blamed(3, 5, &[1, 2, 3]), []);
    }

    #[test]
    fn without_a_majority_the_next_step_is_a_backup_and_no_replacement() {
        let next_step = |has_majority| {
            of_link(NodeId(2), String::new(), Remedy::of(has_majority, false)).next_step
        };
        assert!(next_step(true).contains("`weir node replace 2`"));
        assert!(next_step(false).contains("`weir backup --data-dir`"));
        assert!(!next_step(false).contains("replace"));
    }

    #[test]
    fn a_shard_is_full_once_the_largest_value_does_not_fit() {
        let causes = |strings_bytes, collections_bytes| -> Vec<_> {
            let shard = ShardStatus { strings_bytes, collections_bytes, ..ShardStatus::default() };
            of_full_shards(&[shard]).into_iter().map(|it| it.cause.to_string()).collect()
        };
        let most = 127 << 20;
        assert!(causes(most, most).is_empty());
        let full = |noun| {
            format!("the {noun} of shard 0 fill their 128 MiB: writes that don't fit get -OOM")
        };
        assert_eq!(causes(most + 1, most), [full("strings")]);
        assert_eq!(causes(0, most + 1), [full("collections")]);
    }

    #[test]
    fn a_text_stays_short_with_many_shards() {
        assert_eq!(named("shard", [4]), "shard 4");
        assert_eq!(named("node", [1, 2]), "nodes 1, 2");
        assert_eq!(named("shard", 0..1024), "shards 0, 1, 2, 3, 4, 5, 6, 7 and 1016 more");
    }

    #[test]
    fn loopback_addresses_are_known_in_every_spelling() {
        assert!(
            ["127.0.0.1:1", "127.8.0.1:1", "[::1]:1", "LocalHost:1"].into_iter().all(is_loopback)
        );
        assert!(!is_loopback("10.0.0.1:1") && !is_loopback("localhost.example:1"));
    }
}
