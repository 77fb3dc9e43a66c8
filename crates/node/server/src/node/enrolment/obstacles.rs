//! The messages that say why a node waits for its enrolment. Each cause names its subject, because other
//! nodes repeat it in their lists of problems. No message changes with time, so each is logged once.

use std::fmt::Display;

use base::NodeId;
use shards::EnrolError;
use transport::enrolment::Obstacle;

use super::record::{Record, RecordError};

const BY_ITSELF: &str = "wait: the node tries again by itself";

fn obstacle(cause: impl Into<String>, next_step: impl Into<String>) -> Obstacle {
    Obstacle { cause: cause.into(), next_step: next_step.into() }
}

/// The reason to wait when the cluster cannot form because some of its first nodes don't answer.
/// `silent` has each such peer, with the reason.
pub(super) fn peers_missing(silent: &[String]) -> Obstacle {
    let cause = format!("the cluster forms once all its first nodes answer; {}", silent.join("; "));
    obstacle(cause, "start all nodes of enrolment.peers")
}

pub(super) fn peers_differ(peer: &str, theirs: &[String]) -> Obstacle {
    let cause = format!("{peer} would form a cluster of other nodes: {}", theirs.join(", "));
    obstacle(cause, "give all nodes the same enrolment.peers")
}

pub(super) fn not_formed(peers: &[String]) -> Obstacle {
    let cause = format!("{} have not formed the cluster yet", peers.join(", "));
    obstacle(cause, "start them; if this node is one of them, correct its name")
}

pub(super) fn forming() -> Obstacle {
    obstacle("the node is forming or joining its cluster", "wait; if this lasts, its log says why")
}

/// The reason to wait when the cluster has formed, but no peer is known to have its data.
pub(super) fn no_member(recorded: &str, record: &Record, silent: &[String]) -> Obstacle {
    let formed = format!("the cluster {recorded} has formed, says {}", record.place());
    if !silent.is_empty() {
        let cause = format!("{formed}, but no node with its data answers; {}", silent.join("; "));
        return obstacle(cause, "start a node of enrolment.peers that has its data");
    }
    let next_step = format!(
        "check that their volumes are mounted. If the data of all nodes is lost for good, {} to form \
         a new cluster, and restore a backup",
        record.how_to_delete()
    );
    obstacle(format!("{formed}, but all nodes of enrolment.peers are empty"), next_step)
}

pub(super) fn record_fails(record: &Record, error: &RecordError) -> Obstacle {
    let cause = format!("{} cannot record that the cluster has formed: {error}", record.place());
    let next_step = match error {
        RecordError::File(_) | RecordError::Api(_) => record.requirement().to_owned(),
        RecordError::OtherCluster { .. } => format!(
            "check that this node has the right volume; if the other cluster is gone, {}",
            record.how_to_delete()
        ),
    };
    obstacle(cause, next_step)
}

pub(super) fn zone_unknown(machine: &str, error: impl Display) -> Obstacle {
    let cause = format!("the zone of the Node {machine} is unknown: {error}");
    obstacle(cause, "allow the pod to get Nodes, or set node.zone, or remove kubernetes.node")
}

pub(super) fn removed(node: NodeId) -> Obstacle {
    let cause = format!("its data directory is that of node {node}, which was removed or replaced");
    obstacle(cause, "stop it for good; to make it a member again, start it with an empty volume")
}

pub(super) fn wrong_password() -> Obstacle {
    let cause = "its peers refuse its password";
    obstacle(cause, "the first password in its security.password_file must be in theirs")
}

pub(super) fn other_cluster_name() -> Obstacle {
    obstacle("its peers have another cluster.name", "correct cluster.name or enrolment.peers")
}

pub(super) fn no_answer(peer: &str, why: impl Display) -> Obstacle {
    obstacle(format!("{peer} has the cluster's data, but gives no id: {why}"), BY_ITSELF)
}

pub(super) fn not_called_back(address: &str, why: impl Display) -> Obstacle {
    let cause = format!("the members do not reach it at {address}: {why}");
    obstacle(
        cause,
        "a new name takes some seconds; if this lasts, check node.name and enrolment.domain",
    )
}

/// Why a member gives no id to the node at `address`.
pub(super) fn of_member(error: &EnrolError, address: &str) -> Obstacle {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let next_step = match error {
        EnrolError::NotAllowed(_) => format!(
            "if its volume is mounted wrongly, correct that. If the data is lost, run `weir node \
             replace {host}`; enrolment.replace_empty = true does that unasked"
        ),
        EnrolError::NoMajority(_) => "bring back a majority of the nodes with their data. If that \
            is lost, back up the remaining nodes with `weir backup --data-dir`, and restore a new \
            cluster"
            .to_owned(),
        EnrolError::Connected(_)
        | EnrolError::Leaving(_)
        | EnrolError::NotReplaced { .. }
        | EnrolError::NotAdded(_) => BY_ITSELF.to_owned(),
    };
    let cause = match error {
        EnrolError::NoMajority(_) => format!("its data directory is empty, and {error}"),
        _ => error.to_string(),
    };
    obstacle(cause, next_step)
}
