//! What nodes that are configured by name ask each other on the port for peers. A question needs
//! neither an id nor a connection between the two nodes. This crate decides no answer.

use std::collections::BTreeMap;

use base::{ClusterId, NodeId};
use futures::future::BoxFuture;

/// An enrolment request to another node, with the cluster name and password that authenticate it. Not
/// `Debug`, because of the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Question {
    pub cluster_name: String,
    /// The asking node's password; empty if it has none.
    pub password: Vec<u8>,
    pub purpose: Purpose,
}

/// What a `Question` asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Whether the answering node's cluster has formed. The asking node is reached at `peer`, and
    /// says why it waits.
    Stage { peer: String, obstacle: Option<Obstacle> },
    /// Asks for a node id for a node without data.
    Enrol(Applicant),
    /// Asks whether `node` was removed from `cluster` or replaced.
    Removal { cluster: ClusterId, node: NodeId },
}

/// An empty node that asks for an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applicant {
    pub peer: String,
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
    /// The applicant answers with this token at the address `peer`, which proves that the address is
    /// its own.
    pub token: u64,
    /// Whether the applicant may replace a member that has the same address.
    pub may_replace: bool,
}

/// A node's reply to a `Question`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The answering node has no data, or its cluster is still forming. `peers` lists the nodes of the
    /// cluster that it would form.
    Unformed {
        peers: Vec<String>,
        token: u64,
    },
    /// The node has data of a cluster that has formed.
    Formed,
    /// The applicant has this id. `members` has the address for peers of each member.
    Admitted {
        node: NodeId,
        members: BTreeMap<NodeId, String>,
    },
    Refused(Obstacle),
    Removed,
}

/// Why a node waits, and what an operator can do about it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{cause}; {next_step}")]
pub struct Obstacle {
    pub cause: String,
    pub next_step: String,
}

/// Answers the questions that reach a node.
pub trait Answerer: Send + Sync + 'static {
    fn answer(&self, question: Question) -> BoxFuture<'_, Answer>;
}
