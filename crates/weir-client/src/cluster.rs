//! The cluster's status, its upgrade, and the replacement of a node.

use std::sync::atomic::Ordering;

use futures::Stream;
use tonic::codec::Streaming;
use tonic::{Response, Status};
use weir_proto::v1;

use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, never_sent, next_step};
use crate::{Client, Error};

pub use weir_proto::v1::{
    Lag, Node, ReplaceNodeProgress as Progress, Shard, StatusResponse as NodeStatus,
};

/// A request to replace a lost node by a new one.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Replacement {
    /// The lost node's id.
    pub old: u64,
    /// The new node's id and the addresses at which clients and peers reach it.
    pub new: Node,
}

impl Client {
    /// Returns one node's view of itself, its peers and its replicas. For the whole cluster, ask
    /// each node through [`Client::only`].
    ///
    /// # Errors
    ///
    /// If no node answers or the password is wrong.
    pub async fn status(&self) -> Result<NodeStatus, Error> {
        self.call(Effect::Read, |node| {
            let request = self.request(v1::StatusRequest {});
            async move { node.cluster().status(request).await }
        })
        .await
    }

    /// [`Client::status`] for frequent calls: without the hashes of replicas, which take a node time
    /// in proportion to its keys, and without moves that have not begun.
    ///
    /// # Errors
    ///
    /// If no node answers or the password is wrong.
    pub async fn brief_status(&self) -> Result<NodeStatus, Error> {
        self.call(Effect::Read, |node| self.brief_status_of(node)).await
    }

    /// [`Client::brief_status`] of the node at an address. Returns `None` at once if no connection can be
    /// made, where other calls try again until their timeout.
    ///
    /// # Errors
    ///
    /// If the address is not `host:port`, the node does not answer, or the password is wrong.
    pub async fn brief_status_at(&self, address: &str) -> Result<Option<NodeStatus>, Error> {
        let only = &self.only(address)?;
        let attempt = |node| async move {
            match only.brief_status_of(node).await {
                Err(status) if never_sent(&status) => Ok(Response::new(None)),
                result => Ok(result?.map(Some)),
            }
        };
        only.call(Effect::Read, attempt).await
    }

    /// Also remembers the format, so that no later call has to ask for it.
    pub(crate) async fn brief_status_of(
        &self,
        node: ChosenNode,
    ) -> Result<Response<NodeStatus>, Status> {
        let mut request = self.request(v1::StatusRequest {});
        request.metadata_mut().insert(v1::BRIEF, 1.into());
        let response = node.cluster().status(request).await?;
        self.0.format.fetch_max(response.get_ref().format, Ordering::Relaxed);
        Ok(response)
    }

    /// Returns whether the current node reports itself ready.
    ///
    /// # Errors
    ///
    /// If no node answers or the password is wrong.
    pub async fn ready(&self) -> Result<bool, Error> {
        Ok(self.brief_status().await?.ready)
    }

    /// Enables the newest format that all members know, and returns its number. Afterwards no node
    /// can return to an earlier version. May be repeated safely.
    ///
    /// # Errors
    ///
    /// If a member runs an earlier version or does not answer.
    pub async fn finish_upgrade(&self) -> Result<u32, Error> {
        let finished = self.call(Effect::Write, |node| {
            let request = self.request(v1::FinishUpgradeRequest {});
            async move { node.cluster().finish_upgrade(request).await }
        });
        Ok(finished.await?.format)
    }

    /// Replaces a lost node by a new one in every shard. The returned stream reports each step.
    /// After an interruption, repeat the call with the same arguments.
    ///
    /// # Errors
    ///
    /// Errors also arrive as the stream's last item. [`Error::Unknown`]: the replacement was
    /// interrupted; repeat it.
    pub async fn replace_node(
        &self,
        replacement: Replacement,
    ) -> Result<impl Stream<Item = Result<Progress, Error>> + Send + Unpin + use<>, Error> {
        let message = v1::ReplaceNodeRequest {
            old_node_id: replacement.old,
            new_node: Some(replacement.new),
        };
        let steps = self
            .call(Effect::Write, |node| {
                let request = self.request(message.clone());
                async move { node.cluster().replace_node(request).await }
            })
            .await?;
        Ok(Box::pin(futures::stream::try_unfold(steps, |steps| next_message(steps, Effect::Write))))
    }
}

/// Receives the next message of a streaming call, and returns it together with the call. Errors are never
/// retried.
pub(crate) async fn next_message<T>(
    mut call: Streaming<T>,
    effect: Effect,
) -> Result<Option<(T, Streaming<T>)>, Error> {
    match call.message().await {
        Ok(message) => Ok(message.map(|message| (message, call))),
        Err(status) => match next_step(&status, effect) {
            NextStep::Fail(error) | NextStep::Retry { error, .. } => Err(error),
        },
    }
}
