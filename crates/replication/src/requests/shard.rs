//! A shard whose group runs on this node, and the queues of its leader's tasks.

use tokio::sync::mpsc;

use crate::group::shard::RaftGroup;
use crate::requests::queued::{QueuedRun, ReadRequest};
use crate::requests::waits::serve::WaitRequest;

/// A shard whose group runs here. Its tasks end when it is dropped.
pub struct Shard {
    pub group: RaftGroup,
    pub proposer: mpsc::UnboundedSender<QueuedRun>,
    pub reader: mpsc::UnboundedSender<ReadRequest>,
    pub waits: mpsc::UnboundedSender<WaitRequest>,
}
