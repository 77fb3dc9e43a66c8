//! Where this node's peers are reached. It opens no connection itself.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use parking_lot::Mutex;
use replication::peers::router::Router;
use replication::peers::router::call::Method;
use topology::{Meta, NodeState};

use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::options::Options;

const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// Gives the link the addresses of the peers: from the meta group, or else from `cluster.toml`.
pub(crate) struct AddressBook {
    me: NodeId,
    options: Arc<Options>,
    groups: Arc<Groups>,
    router: Arc<Router>,
    /// The meta group's state as a peer has sent it, until this node's own replica knows this node.
    introduction: Mutex<Option<Arc<Meta>>>,
}

impl AddressBook {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self {
            me: parts.me,
            options: parts.options.clone(),
            groups,
            router: parts.router.clone(),
            introduction: Mutex::default(),
        }
    }

    /// Gives the link the peers' addresses, and tells the router which nodes are replaced or standbys.
    /// Returns the nodes that have an address and are not standbys, including this node.
    pub(crate) fn update(&self) -> Vec<NodeId> {
        let mut addresses = match self.best_meta() {
            Some(meta) if meta.map().is_some() => {
                self.router.set_replaced(meta.nodes_that(NodeState::is_lost));
                self.router.set_standbys(meta.settled_standbys());
                meta.peer_addresses()
            }
            Some(_) | None => self.options.peer_addresses(),
        };
        let members = addresses.keys().copied().filter(|it| !self.router.is_standby(*it)).collect();
        addresses.remove(&self.me);
        self.router.link.set_peers(addresses);
        members
    }

    /// The meta group's state from this node's replica, if that state lists this node. Otherwise prefers the
    /// state that a peer has sent.
    fn best_meta(&self) -> Option<Arc<Meta>> {
        match self.groups.meta() {
            Some(own) if own.state_of(self.me).is_some() => Some(own),
            own => self.introduction.lock().clone().or(own),
        }
    }

    /// Learns the addresses of all nodes. A new node has to dial the meta group's leader, which its
    /// `cluster.toml` may not list.
    pub(super) async fn ask_peers(&self) {
        for peer in self.router.connected_peers() {
            if let Some(meta) = self.ask(peer).await
                && meta.state_of(self.me).is_some()
            {
                *self.introduction.lock() = Some(Arc::new(meta));
                return;
            }
        }
    }

    async fn ask(&self, peer: NodeId) -> Option<Meta> {
        let call =
            self.router.call(peer, ShardId::META, Method::Members, Bytes::new(), CALL_TIMEOUT);
        let reply = call.await.ok()?;
        Meta::decode(&reply.head).ok()
    }
}
