//! Answers the peers that are forming or joining a cluster.

use std::sync::Arc;

use base::{ClusterId, NodeId};
use futures::future::try_join_all;
use journal::guard;
use replication::peers::router::call::{IncomingCall, Responder};
use replication::requests::replica_acks;
use tokio::time::timeout;
use topology::NodeState;

use super::{Formation, TIMEOUT};
use crate::fatal::FatalCause;
use crate::local::shards::LocalShards;
use crate::membership::forming::message::{FormingReply, FormingRequest, RequesterState, Stage};

/// Why this node doesn't adopt a cluster's id.
#[derive(Debug, thiserror::Error)]
enum AdoptError {
    #[error("this node belongs to cluster {0}")]
    OtherCluster(ClusterId),
    #[error("only the listed node with the lowest id forms a cluster")]
    NotFounder,
    #[error(transparent)]
    NotSaved(FatalCause),
}

impl Formation {
    /// Answers a peer that is forming or joining a cluster.
    pub(crate) fn answer(self: &Arc<Self>, call: IncomingCall) {
        let IncomingCall { from, content, responder, .. } = call;
        match FormingRequest::decode(&content.head) {
            Some(FormingRequest::Status) => self.answer_status(from, responder),
            Some(FormingRequest::Adopt(cluster)) => match self.adopt(from, cluster) {
                Ok(()) => responder.send(self.status_for(from).encode()),
                Err(error) => responder.refuse(&error.to_string()),
            },
            None => responder.refuse("a malformed request"),
        }
    }

    fn answer_status(self: &Arc<Self>, to: NodeId, responder: Responder) {
        let status = self.status_for(to);
        if status.requester != RequesterState::Joining {
            return responder.send(status.encode());
        }
        let formation = self.clone();
        shard_api::tasks::spawn(async move {
            if formation.is_current().await {
                responder.send(formation.status_for(to).encode())
            } else {
                responder.refuse("this node may not be up to date: ask another one")
            }
        });
    }

    fn status_for(&self, to: NodeId) -> FormingReply {
        let stage = match self.data_dir.identity().map(|identity| identity.forming) {
            None => Stage::Empty,
            Some(guard::Forming::Forming) => Stage::Forming,
            Some(guard::Forming::Formed) => Stage::Formed,
        };
        let requester = match self.groups.meta().and_then(|meta| meta.state_of(to)) {
            // A voter of any group may have cast votes already, even if the meta group still lists
            // it as joining.
            Some(NodeState::Joining { .. }) if self.is_voter(to) => RequesterState::Member,
            Some(state) if state.is_new() => RequesterState::Joining,
            Some(_) => RequesterState::Member,
            None => RequesterState::Unknown,
        };
        FormingReply { stage, cluster: self.router.me().cluster, requester }
    }

    /// Whether a node is a voter of any group, as far as this node knows.
    fn is_voter(&self, node: NodeId) -> bool {
        self.groups.all().iter().any(|group| group.voters().contains(&node))
    }

    /// Whether this node has applied everything that any group had committed when this was called.
    /// A node that was away may still see another as joining that has become a voter since. If that
    /// voter then lost its data, an outdated answer would let it join again without the votes that
    /// it has cast.
    async fn is_current(&self) -> bool {
        if !self.groups.shards().is_some_and(LocalShards::is_whole) {
            return false;
        }
        let mut groups = self.groups.all();
        // With placements, no node votes before the meta group has recorded that it has joined.
        if self.groups.meta().is_some_and(|meta| !meta.placements().is_empty()) {
            groups.retain(|group| group.shard.is_meta());
        }
        let all = try_join_all(groups.iter().map(|it| replica_acks::catch_up(&self.router, it)));
        matches!(timeout(TIMEOUT / 2, all).await, Ok(Ok(_)))
    }

    /// Adopts the cluster id that the founder has drawn.
    fn adopt(&self, from: NodeId, cluster: ClusterId) -> Result<(), AdoptError> {
        match self.data_dir.identity() {
            Some(identity) if identity.cluster == cluster => return Ok(()),
            Some(identity) => return Err(AdoptError::OtherCluster(identity.cluster)),
            None if self.founder() != Some(from) => return Err(AdoptError::NotFounder),
            None => {}
        }
        if let Err(cause) = self.set_first_identity(cluster, guard::Forming::Forming) {
            self.parts.fatal.raise(cause.clone());
            return Err(AdoptError::NotSaved(cause));
        }
        Ok(())
    }
}
