//! Lets a new node in only if it and the members reach each other. The member that is asked checks
//! a node that runs already; the meta group's leader checks every node again when it joins.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use parking_lot::Mutex;
use replication::peers::router::Router;
use replication::requests::newcomer;
use shard_api::Unreached;
use tokio::time::{Instant, sleep};
use topology::{Addresses, MemberChange};

use crate::common::CommonParts;
use crate::local::groups::Groups;
use crate::membership::relocation;
use crate::options::Options;

/// How long a node that answers may take to connect to a member. It dials ten times a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(2500);
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Checks new nodes, and asks for this node's own admission.
pub(crate) struct Admission {
    options: Arc<Options>,
    groups: Arc<Groups>,
    router: Arc<Router>,
    last_error: Mutex<Option<String>>,
}

impl Admission {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        Self {
            options: parts.options.clone(),
            groups,
            router: parts.router.clone(),
            last_error: Mutex::default(),
        }
    }

    /// Checks a node that is about to be admitted. A request that the meta group will refuse, or has
    /// recorded already, needs no check.
    pub(crate) async fn check(&self, new: NodeId, at: &Addresses) -> Result<(), Unreached> {
        let current = self.groups.current_meta().await.ok();
        let Some(meta) = current.or_else(|| self.groups.meta()) else { return Ok(()) };
        if new < meta.node_next() {
            return Ok(());
        }
        let deadline = Instant::now() + CONNECT_TIMEOUT;
        loop {
            match newcomer::check_peers(&self.router, &meta, new, &at.peer).await {
                Ok(()) => return newcomer::check_ports(&self.router, &meta, new, at).await,
                Err(Unreached::Unconnected(_)) if Instant::now() < deadline => {
                    sleep(CHECK_EVERY).await
                }
                // A single node that grows gets its host name seconds before the others are added.
                Err(Unreached::Refused(_)) if relocation::is_pending(&self.options, &meta) => {
                    return Err(Unreached::NotYet(format!(
                        "the cluster has not accepted the new addresses of node {}; if that lasts, \
                         `weir status` says why",
                        self.options.node
                    )));
                }
                Err(unreached) => return Err(unreached),
            }
        }
    }

    /// Runs on a new node: has the meta group record that it has joined, after which it may get
    /// votes. Logs each new reason for a failure.
    pub(super) async fn join(&self) {
        let joined = self.groups.change_members(MemberChange::Joined(self.options.node)).await;
        let error = joined.err().map(|error| error.to_string());
        let mut last_error = self.last_error.lock();
        if error != *last_error
            && let Some(why) = &error
        {
            tracing::warn!(why, "this node cannot join yet");
        }
        *last_error = error;
    }

    /// Why the other nodes refuse to let this one join.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.last_error.lock().clone()
    }
}
