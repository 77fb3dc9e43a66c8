//! The fake's members: it replaces a node at once, and refuses other changes.

use base::{Format, NodeId};
use futures::FutureExt;
use futures::future::{BoxFuture, ready};
use shard_api::{AdminError, Member, MemberChange, Members, PeerStatus};

use crate::FakeShards;

impl FakeShards {
    /// Each replaced node, with the addresses of its successor.
    pub fn replacements(&self) -> Vec<(NodeId, Member)> {
        self.inner.lock().replacements.clone()
    }
}

impl Members for FakeShards {
    fn replace(&self, lost: NodeId, member: Member) -> BoxFuture<'_, Result<NodeId, AdminError>> {
        self.inner.lock().replacements.push((lost, member));
        self.update_status(|status| {
            let new = NodeId(status.node_id_next);
            status.node_id_next += 1;
            status.peers.push(PeerStatus { node: new, connected: true, ..PeerStatus::default() });
            let lost = status.peers.iter_mut().find(|peer| peer.node == lost);
            lost.expect("it was a member").replaced_by = Some(new);
            status.shards[0].voters = vec![NodeId(1), NodeId(2), new];
            ready(Ok(new)).boxed()
        })
    }

    fn change_members(&self, change: MemberChange) -> BoxFuture<'_, Result<(), AdminError>> {
        let error = match change {
            MemberChange::Drain(_) => AdminError::Unknown("no majority answers".to_owned()),
            _ => AdminError::refused("the members are fixed"),
        };
        ready(Err(error)).boxed()
    }

    fn finish_upgrade(&self) -> BoxFuture<'_, Result<Format, AdminError>> {
        ready(Ok(Format::NEWEST)).boxed()
    }
}
