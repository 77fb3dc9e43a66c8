//! What nodes that are configured by name ask each other on the port for peers. A question needs
//! neither an id nor a connection between the two nodes. This crate decides no answer.

use std::collections::BTreeMap;

use base::{ClusterId, NodeId};
use futures::future::BoxFuture;

/// A question, with what authenticates it. Not `Debug`, because of the password.
#[derive(Clone, PartialEq, Eq)]
pub struct Question {
    pub cluster_name: String,
    /// Empty if the asking node has none.
    pub password: Vec<u8>,
    pub purpose: Purpose,
}

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Whether the answering node's cluster has formed. The asking node is reached at `peer`, and
    /// says why it waits.
    Stage { peer: String, obstacle: Option<Obstacle> },
    /// An id for an empty node.
    Enrol(Applicant),
    /// Whether this node was removed or replaced.
    Removal { cluster: ClusterId, node: NodeId },
}

/// An empty node that asks for an id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applicant {
    pub peer: String,
    pub resp: String,
    pub resp_cluster: String,
    pub grpc: String,
    /// It answers with this token at `peer`, which proves that the address is its own.
    pub token: u64,
    /// Whether it may replace a member that has the same address.
    pub may_replace: bool,
}

/// An answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The node is empty, or its cluster is forming. It would form one of the nodes in `peers`.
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
