//! The errors of links. Their texts reach operators, in the log and in the problems of a node.

use std::error::Error;
use std::io;
use std::sync::Arc;

use base::{ClusterId, Format, NodeId};
use tonic::Status;
use tonic::codegen::http::uri::InvalidUri;

/// Why a message was not accepted for sending. The sender may try again later.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// There is no connection.
    #[error("not connected")]
    Down,
    /// Too many bytes are queued for this peer.
    #[error("the peer is too far behind")]
    Full,
}

/// Why a node rejects a peer's greeting or frame. The peer's operator must act.
#[derive(Debug, thiserror::Error)]
pub enum Rejection {
    #[error("this is node {this}, not node {meant}")]
    WrongNode { this: NodeId, meant: NodeId },
    #[error("another node also claims to be node {0}")]
    SameId(NodeId),
    #[error("node {peer} belongs to cluster {theirs}, this one to {ours}")]
    OtherCluster { peer: NodeId, theirs: ClusterId, ours: ClusterId },
    #[error("node {0} was replaced or removed: switch it off for good")]
    Replaced(NodeId),
    #[error("the [cluster] section of cluster.toml differs between node {peer} and node {this}")]
    OtherSettings { peer: NodeId, this: NodeId },
    #[error(
        "the cluster uses format {used}, but the program of node {peer} supports only up to \
         {known}: start the version that the other nodes run"
    )]
    OldProgram { peer: NodeId, used: Format, known: Format },
    #[error(
        "node {0} runs a version before {release}, which forms no cluster with this one: upgrade all nodes to \
         {release} first and run `weir upgrade finish`, or stop all nodes and start them with the new version, \
         which can't be undone",
        release = Format::OLDEST_RELEASE
    )]
    TooOldProgram(NodeId),
    /// A message breaks the rules of the protocol that the handler speaks.
    #[error(transparent)]
    Protocol(Box<dyn Error + Send + Sync>),
}

/// Why a peer's address leads to no IP address.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    #[error("it is not HOST:PORT")]
    Syntax,
    #[error("{name} has no address")]
    Empty { name: String },
    #[error("{name} has no address: {source}")]
    Failed { name: String, source: Arc<io::Error> },
    #[error("no name server answers for {name}")]
    TimedOut { name: String },
    /// The lookup exceeded a probe's timeout, which is shorter than that of an attempt to connect.
    #[error("no name server answers")]
    TooSlowForProbe,
}

/// Why an attempt to connect to a peer failed. The link tries again; if the error stays, the
/// operator must act.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    #[error(transparent)]
    Lookup(#[from] LookupError),
    #[error(transparent)]
    Address(#[from] InvalidUri),
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// TCP, TLS or HTTP/2 could not be set up.
    #[error("{}", with_causes(.0))]
    Handshake(#[from] tonic::transport::Error),
    /// The peer rejected this node, or the connection broke while a lane was requested.
    #[error("{}", reason_of(.0))]
    LaneRefused(#[source] Status),
    /// A lane broke before the peer's greeting arrived.
    #[error("{}", .0.message())]
    LaneBroken(#[source] Status),
    #[error("no answer")]
    TimedOut,
    #[error("the peer sent no greeting")]
    NoGreeting,
    #[error("node {found} answers there, not node {expected}")]
    OtherNode { found: NodeId, expected: NodeId },
    /// This node rejected the peer.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    #[error("{with_tls}; without TLS: {without_tls}")]
    BothWays { with_tls: Box<DialError>, without_tls: Box<DialError> },
    #[error("it is configured by id, so it enrols no node")]
    NoEnrolment,
    /// A node runs at the address, but has not said which cluster it belongs to.
    #[error("it is starting, or runs a version that is too old")]
    NoAffiliation,
    #[error("its answer is unknown to this version")]
    UnknownAnswer,
    /// The link has no handler for its connections, as when the node is stopping.
    #[error("stopping")]
    Stopping,
}

/// Why an address does not lead to what is expected there.
#[derive(Debug, thiserror::Error)]
pub enum ProbeError {
    /// Nothing accepts a connection there.
    #[error(transparent)]
    Silent(io::Error),
    /// The host name doesn't resolve, the server at the address is not the expected node, or that node refuses
    /// this one.
    #[error(transparent)]
    Wrong(#[from] DialError),
}

impl ProbeError {
    /// Whether the peer has refused `node` because it was replaced or removed. Nodes of every version
    /// say that in the same words, and in no other way.
    pub fn says_replaced(&self, node: NodeId) -> bool {
        self.to_string().contains(&Rejection::Replaced(node).to_string())
    }
}

/// An error's text with its causes: tonic's own text is only "transport error".
fn with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}

/// The peer's reason for a refusal, or the error of the connection.
fn reason_of(status: &Status) -> String {
    match status.source() {
        Some(cause) => with_causes(cause),
        None => status.message().to_owned(),
    }
}
