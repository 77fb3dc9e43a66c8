//! The interface through which the router delivers to its node.

use std::sync::Arc;

use base::{NodeId, ShardId};
use shard_api::BusMessage;

use crate::peers::router::call::IncomingCall;
use crate::peers::wire::Append;

/// The node behind a router. No call may block.
pub trait Host: Send + Sync + 'static {
    /// Handles a call from a peer.
    fn call(self: Arc<Self>, call: IncomingCall);

    /// Delivers log entries or a heartbeat to a shard's group. Returns `false` if the session can't
    /// continue; the router then notifies its sender.
    fn append(&self, session: AppendSession, arrived: IncomingAppend) -> bool;

    /// The sender has closed an append session.
    fn append_ended(&self, from: NodeId, session: u64);

    /// Ends a peer's append sessions: its connection closed, or its frames are refused from now on.
    fn forget_appends(&self, peer: NodeId);

    /// Takes a message from the bus of another node.
    fn deliver_to_bus(&self, _from: NodeId, _message: BusMessage) {}

    /// A peer's connection opened or closed.
    fn connected(&self, peer: NodeId, up: bool);
}

/// An append request, and the bytes that it counts against limits.
pub struct IncomingAppend {
    pub append: Append,
    pub bytes: usize,
}

/// Identifies an append session.
#[derive(Clone, Copy)]
pub struct AppendSession {
    pub from: NodeId,
    pub shard: ShardId,
    pub session: u64,
}
