//! Support for tests of one node's messages: routers whose links reach nobody, or keep what is sent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base::{ClusterId, Incarnation, ManualClock, NodeId, ShardId, SystemClock};
use parking_lot::Mutex;
use replica::runtime::types::log_id;
use transport::{Envelope, Frame, Lane, Link, LinkHandler, Message, SendError};

use crate::peers::router::{Me, Router, kind};
use crate::peers::wire::encode_appended;

/// A link that reaches nobody: messages are lost.
pub(crate) struct DiscardingLink;

impl Link for DiscardingLink {
    fn start(&self, _: Arc<dyn LinkHandler>) {}

    fn send(&self, _: NodeId, _: Lane, _: Message) -> Result<(), SendError> {
        Ok(())
    }

    fn cut(&self, _: NodeId) {}

    fn set_peers(&self, _: BTreeMap<NodeId, String>) {}

    fn stop(&self) {}
}

/// The router of a node for which these peers count as connected. Messages to them are lost.
pub(crate) fn router_connected_to(
    clock: Arc<ManualClock>,
    peers: impl IntoIterator<Item = u64>,
) -> Arc<Router> {
    let me = Me { cluster: ClusterId(7), node: NodeId(1), ..Me::default() };
    let router = Router::new(Arc::new(DiscardingLink), clock, me);
    peers.into_iter().for_each(|peer| router.up(NodeId(peer)));
    router
}

pub(crate) fn router_without_peers() -> Arc<Router> {
    router_connected_to(Arc::default(), [])
}

pub(crate) const ME: NodeId = NodeId(1);

pub(crate) const PEER: NodeId = NodeId(2);

/// A link that keeps sent messages.
#[derive(Default)]
pub(crate) struct RecordingLink {
    pub(crate) sent: Mutex<Vec<Message>>,
    /// While this is set, [`Lane::Bulk`] takes no message.
    pub(crate) is_bulk_full: AtomicBool,
}

impl Link for RecordingLink {
    fn start(&self, _: Arc<dyn LinkHandler>) {}

    fn send(&self, _: NodeId, lane: Lane, message: Message) -> Result<(), SendError> {
        if lane == Lane::Bulk && self.is_bulk_full.load(Ordering::SeqCst) {
            return Err(SendError::Full);
        }
        self.sent.lock().push(message);
        Ok(())
    }

    fn cut(&self, _: NodeId) {}

    fn set_peers(&self, _: BTreeMap<NodeId, String>) {}

    fn stop(&self) {}
}

/// Router and link of a node that is connected with its peer. `random` identifies its
/// incarnation.
pub(crate) fn router_with_peer(random: u64) -> (Arc<Router>, Arc<RecordingLink>) {
    let incarnation = Incarnation { count: 1, random };
    let me = Me { cluster: ClusterId(7), node: ME, incarnation, cluster_checksum: 0 };
    let link = Arc::new(RecordingLink::default());
    let router = Router::new(link.clone(), Arc::new(SystemClock), me);
    router.up(PEER);
    (router, link)
}

pub(crate) fn arrive(router: &Router, message: Message) {
    let cluster = ClusterId(7);
    let envelope = Envelope { cluster, from: PEER, to: ME, ..Envelope::default() };
    router.frame(Frame { envelope, messages: vec![message] }).unwrap();
}

pub(crate) fn appended(shard: ShardId, session: u64) -> Message {
    let head = encode_appended(&Ok(Some(log_id(1, 500))));
    Message { shard, kind: kind::APPENDED, session, head, ..Message::default() }
}
