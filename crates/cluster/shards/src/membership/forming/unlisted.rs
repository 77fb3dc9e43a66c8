//! Handles a node that is missing from its own `[[node]]` list. It can't form a cluster, but a
//! formed one may let it join.

use std::time::Duration;

use base::NodeId;
use tokio::time::{sleep, timeout};

use super::Formation;
use crate::membership::forming::message::{FormingReply, FormingRequest};

/// Time in which any running node replies: name resolution takes 5 s if the first name server is
/// silent, and a connection takes up to 4 s.
const TIMEOUT: Duration = Duration::from_secs(12);

/// Time between two requests to a node that doesn't answer yet.
const RETRY_EVERY: Duration = Duration::from_millis(250);

impl Formation {
    /// Whether this node belongs to a cluster, or learns within `TIMEOUT` that a peer's cluster is
    /// formed.
    pub(crate) async fn may_join(&self) -> bool {
        if self.data_dir.identity().is_some() {
            return true;
        }
        let probes: Vec<_> =
            self.listed_peers().map(|peer| Box::pin(self.wait_until_formed(peer))).collect();
        if probes.is_empty() {
            return false;
        }
        timeout(TIMEOUT, futures::future::select_all(probes)).await.is_ok()
    }

    async fn wait_until_formed(&self, peer: NodeId) {
        loop {
            let reply = self.call(peer, FormingRequest::Status, TIMEOUT).await;
            if reply.is_some_and(FormingReply::is_formed) {
                return;
            }
            sleep(RETRY_EVERY).await;
        }
    }
}
