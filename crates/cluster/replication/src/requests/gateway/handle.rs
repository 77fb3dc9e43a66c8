//! Passes requests to a shard's gateway, and limits the bytes of commands pending in all gateways
//! of a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use shard_api::{Outcome, ProposeError, ReplySender, SendState, Turn};
use streams::command::Command;
use streams::query::Query;
use tokio::sync::{mpsc, oneshot};
use topology::ShardMap;

use crate::requests::queued::Caller;

/// A request of a client, on its way to a gateway.
pub enum Request {
    Write { command: Command, answer: ReplySender, send_state: SendState, turn: Turn },
    Read { query: Query, caller: Caller, answer: ReplySender },
}

impl Request {
    /// Creates the write request for a command that the node issues itself, not a client. Also returns
    /// the receiver of the reply.
    pub fn own(command: Command) -> (Self, oneshot::Receiver<Outcome>) {
        let (answer, answered) = oneshot::channel();
        (
            Self::Write {
                command,
                answer: answer.into(),
                send_state: SendState::default(),
                turn: Turn::default(),
            },
            answered,
        )
    }

    /// Completes the request with `outcome`, without sending it to a shard.
    pub fn answer(self, outcome: Outcome) {
        match self {
            Self::Write { answer, turn, .. } => {
                if let Err(error) = &outcome {
                    turn.note_failed(error);
                }
                answer.send(outcome);
            }
            Self::Read { answer, .. } => answer.send(outcome),
        }
    }
}

/// A message for a gateway.
pub enum GatewayRequest {
    Write { command: Command, answer: ReplySender, bytes: usize, send_state: SendState, turn: Turn },
    Read { query: Query, caller: Caller, answer: ReplySender },
    Split(Box<NextMap>),
}

/// The map after the next split of a gateway's shard.
pub struct NextMap {
    pub map: ShardMap,
    /// The gateway of the new shard.
    pub new: Handle,
}

/// Memory that a pending command takes in addition to its own bytes: the request and the pending
/// reply at the client's connection, the record in the gateway, and the place in a run. Measured as
/// the growth of a leader without followers for each of 50,000 XADD of 100 bytes over 100
/// connections: 1,404 bytes, the command included.
pub const PENDING_OVERHEAD_BYTES: usize = 1_300;

/// The memory charged for a pending command in addition to its own bytes. A command that joins several
/// appends is charged once for each, so that the limits mean the same as for single appends.
pub fn overhead_bytes(command: &Command) -> usize {
    command.requests_count() * PENDING_OVERHEAD_BYTES
}

/// With this many bytes pending, a gateway is *crowded*. That is some 3,600 small commands: enough to fill
/// all calls that the gateway may have in flight, and too few for its backlog to refuse any.
const CROWDED_BYTES: usize = 5 << 20;

/// Limits the bytes of commands pending in all gateways of a node. Each gateway has its own `Budget`,
/// which also counts that gateway's part of the total.
pub struct Budget {
    used: Arc<AtomicUsize>,
    used_here: AtomicUsize,
    bytes_max: usize,
}

impl Budget {
    pub fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self { used: Arc::default(), used_here: AtomicUsize::new(0), bytes_max })
    }

    /// Creates the budget of another gateway. It shares the node's total and limit with this budget.
    pub fn share(&self) -> Arc<Self> {
        Arc::new(Self {
            used: self.used.clone(),
            used_here: AtomicUsize::new(0),
            bytes_max: self.bytes_max,
        })
    }

    pub fn take(&self, bytes: usize) -> bool {
        self.used_here.fetch_add(bytes, Ordering::Relaxed);
        let before = self.used.fetch_add(bytes, Ordering::Relaxed);
        // A command larger than the whole budget is accepted while nothing else is pending.
        if before > 0 && before.saturating_add(bytes) > self.bytes_max {
            self.give_back(bytes);
            return false;
        }
        true
    }

    pub(crate) fn give_back(&self, bytes: usize) {
        self.used_here.fetch_sub(bytes, Ordering::Relaxed);
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Whether this gateway has `CROWDED_BYTES` pending, or half of the budget is in use. The other half is
    /// kept for clients that have nothing pending.
    fn is_crowded(&self) -> bool {
        self.used_here.load(Ordering::Relaxed) >= CROWDED_BYTES
            || self.used.load(Ordering::Relaxed) >= self.bytes_max / 2
    }
}

/// Sends requests to a gateway.
#[derive(Clone)]
pub struct Handle {
    requests: mpsc::UnboundedSender<GatewayRequest>,
    budget: Arc<Budget>,
}

impl Handle {
    pub fn new(budget: Arc<Budget>) -> (Self, mpsc::UnboundedReceiver<GatewayRequest>) {
        let (requests, receiver) = mpsc::unbounded_channel();
        (Self { requests, budget }, receiver)
    }

    pub fn write(&self, command: Command, answer: ReplySender, send_state: SendState, turn: Turn) {
        let bytes = command.approximate_bytes();
        let charged_bytes = bytes + overhead_bytes(&command);
        if !self.budget.take(charged_bytes) {
            let over =
                ProposeError::Overloaded("memory for pending commands is exhausted on this node");
            turn.note_failed(&over);
            answer.send(Err(over));
            return;
        }
        turn.note_crowded(self.budget.is_crowded());
        let request = GatewayRequest::Write { command, answer, bytes, send_state, turn };
        if self.requests.send(request).is_err() {
            // The node is stopping. The sender of the reply is dropped with the request.
            self.budget.give_back(charged_bytes);
        }
    }

    pub fn send(&self, request: Request) {
        match request {
            Request::Write { command, answer, send_state, turn } => {
                self.write(command, answer, send_state, turn)
            }
            Request::Read { query, caller, answer } => {
                drop(self.requests.send(GatewayRequest::Read { query, caller, answer }));
            }
        }
    }

    /// Has the gateway switch the node's routing to the next map.
    pub fn split(&self, next: NextMap) {
        drop(self.requests.send(GatewayRequest::Split(Box::new(next))));
    }
}
