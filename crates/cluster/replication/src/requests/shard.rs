//! A data shard whose group runs on this node, and the queues of its leader's tasks.

use tokio::sync::mpsc;

use crate::group::typed::DataGroup;
use crate::requests::queued::{QueuedRun, ReadRequest};
use crate::requests::waits::server::WaitRequest;

/// A data shard whose group runs here. Its tasks end when it is dropped.
pub struct Shard {
    pub group: DataGroup,
    pub proposer: mpsc::UnboundedSender<QueuedRun>,
    pub reader: mpsc::UnboundedSender<ReadRequest>,
    pub waits: mpsc::UnboundedSender<WaitRequest>,
}
