//! The interface between a node and its link, and the messages that cross it.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::{ClusterId, Incarnation, NodeId, ShardId};
use bytes::Bytes;
use futures::future::BoxFuture;

use crate::error::{DialError, ProbeError, Rejection, SendError};

/// The lane of a connection that a message uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Small and urgent messages: votes, heartbeats, queries, small replies.
    Urgent,
    /// Log entries for followers, and batches of commands for leaders.
    Log,
    /// Snapshot chunks, large replies, and notices that clients publish.
    Bulk,
}

impl Lane {
    /// Every lane, in the order of its number.
    pub const ALL: [Lane; 3] = [Lane::Urgent, Lane::Log, Lane::Bulk];

    /// The lane's index in [`Lane::ALL`].
    pub fn number(self) -> usize {
        match self {
            Lane::Urgent => 0,
            Lane::Log => 1,
            Lane::Bulk => 2,
        }
    }

    /// Which of the two TCP connections to a peer carries the lane.
    pub fn socket_number(self) -> usize {
        usize::from(self != Lane::Urgent)
    }

    /// Most bytes that the lane may queue for one peer. This exceeds the followers' append windows
    /// of all shards together, so only a stalled peer fills it.
    pub fn queued_bytes_max(self) -> usize {
        match self {
            Lane::Urgent => 16 << 20,
            Lane::Log => 128 << 20,
            Lane::Bulk => 16 << 20,
        }
    }
}

/// One message. Its receiver defines the meaning of `kind`, `session` and `number`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    pub shard: ShardId,
    pub kind: u8,
    pub session: u64,
    pub number: u64,
    pub head: Bytes,
    /// Payloads, passed through unchanged: log entries are encoded once for the disk and both
    /// peers.
    pub body: Vec<Bytes>,
}

/// Approximate cost of a message beside its bytes, so that a flood of empty messages is bounded
/// too.
const MESSAGE_OVERHEAD_BYTES: usize = 64;

/// Approximate cost of a part of the body beside its bytes.
const PART_OVERHEAD_BYTES: usize = 8;

impl Message {
    /// Bytes that the message counts against limits.
    pub fn bytes(&self) -> usize {
        let body: usize = self.body.iter().map(|part| part.len() + PART_OVERHEAD_BYTES).sum();
        MESSAGE_OVERHEAD_BYTES + self.head.len() + body
    }
}

/// The header of every frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Envelope {
    pub cluster: ClusterId,
    pub from: NodeId,
    pub to: NodeId,
    /// The sender's clock in milliseconds since the Unix epoch.
    pub clock_ms: u64,
    /// Bytes free on the sender's disk.
    pub disk_free: u64,
    /// The sender's limit for `disk_free`; `None` from earlier versions.
    pub disk_free_min: Option<u64>,
    /// The sender accepts no log entries until its checkpoints have caught up.
    pub pressed: bool,
    /// The sender is shutting down and accepts no leadership.
    pub leaving: bool,
}

/// Messages that are sent together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frame {
    pub envelope: Envelope,
    pub messages: Vec<Message>,
}

/// The first message of a node on a new connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Greeting {
    /// Zero if the node belongs to no cluster yet.
    pub cluster: ClusterId,
    pub from: NodeId,
    /// The node that the sender means to reach.
    pub to: NodeId,
    pub incarnation: Incarnation,
    /// Checksum of the `[cluster]` settings.
    pub cluster_checksum: u32,
    /// The newest format that the sender's program supports; 0 if it announces none, which counts
    /// as 1.
    pub format: u32,
}

/// A node's statement of which cluster it belongs to. Nodes of other clusters may ask for it, too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Affiliation {
    /// Zero if the node belongs to no cluster yet.
    pub cluster: ClusterId,
    pub node: NodeId,
    /// The encoded lineage of that cluster.
    pub lineage: Bytes,
}

/// The transport of one node.
pub trait Link: Send + Sync + 'static {
    /// Starts dialling and accepting connections. Called once, inside a tokio runtime.
    fn start(&self, handler: Arc<dyn LinkHandler>);

    /// Queues a message. It is delivered, or lost if the connection closes.
    fn send(&self, to: NodeId, lane: Lane, message: Message) -> Result<(), SendError>;

    /// Closes the connection to a peer. It is opened again.
    fn cut(&self, peer: NodeId);

    /// Sets the peers to connect to, and their addresses.
    fn set_peers(&self, peers: BTreeMap<NodeId, String>);

    /// Sets the address that this node announces in its greetings, including the greetings of probes. A peer
    /// that fails to reach this node at its known address tries the announced address next.
    fn set_own_address(&self, _address: Option<String>) {}

    /// The bytes that have arrived from a peer, by [`Lane::socket_number`]. Unlike whole frames, they show
    /// progress while a large log entry crosses a slow line.
    fn received_bytes(&self, _peer: NodeId) -> Option<[u64; 2]> {
        None
    }

    /// Why the last attempt to dial a peer failed. `None` after a success, and for a peer that dials
    /// this node.
    fn failure(&self, _peer: NodeId) -> Option<Arc<DialError>> {
        None
    }

    /// Tries an address once, for a few seconds at most. With `peer`, that node must answer there
    /// and accept this one. A link without addresses always succeeds.
    fn probe<'a>(
        &'a self,
        _address: &'a str,
        _peer: Option<NodeId>,
    ) -> BoxFuture<'a, Result<(), ProbeError>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Exchanges greetings with a peer over a new connection, whichever of the two dials otherwise.
    /// Returns whether that succeeded. A link without addresses always succeeds.
    fn greet(&self, _peer: NodeId) -> BoxFuture<'_, bool> {
        Box::pin(std::future::ready(true))
    }

    /// Asks the node `peer` at this address which cluster it belongs to, for a few seconds at most.
    /// Where TLS is set up, only an answer under that node's certificate counts.
    fn affiliation_of<'a>(
        &'a self,
        _peer: NodeId,
        _address: &'a str,
    ) -> BoxFuture<'a, Result<Affiliation, DialError>> {
        Box::pin(std::future::ready(Err(DialError::TimedOut)))
    }

    /// Closes all connections for good.
    fn stop(&self);
}

/// Handles what happens on a link. Calls come from the link's tasks and must not block.
pub trait LinkHandler: Send + Sync + 'static {
    /// The greeting for `peer` on a new connection.
    fn greeting(&self, peer: NodeId) -> Greeting;

    /// Decides whether to accept the peer that sent this greeting. The error is sent to the peer.
    fn check_greeting(&self, greeting: &Greeting) -> Result<(), Rejection>;

    /// The answer to [`Link::affiliation_of`].
    fn affiliation(&self) -> Affiliation;

    /// The header of the next frame to `peer`.
    fn envelope(&self, peer: NodeId) -> Envelope;

    /// A connection is open in both directions.
    fn up(&self, peer: NodeId);

    /// The connection is closed. Everything in transit on it is lost.
    fn down(&self, peer: NodeId);

    /// A frame arrived. An error closes the connection. Frames of different lanes or peers may be
    /// delivered at once, on different threads, and one may still be under way when its connection closes.
    fn frame(&self, frame: Frame) -> Result<(), Rejection>;
}
