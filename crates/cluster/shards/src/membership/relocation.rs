//! Makes the cluster follow when this node's addresses change in its configuration. The node tells
//! the peers that dial it where it is, and then has the meta group register the addresses. It
//! never changes those of another node.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use futures::future::join_all;
use replication::peers::router::Router;
use shard_api::AdminError;
use shard_api::problem::ProblemKind;
use tokio::time::sleep;
use topology::{Addresses, MemberChange, Meta};

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::local::groups::Groups;
use crate::membership::changes;
use crate::options::Options;

/// Time between two attempts.
const EVERY: Duration = Duration::from_secs(1);

/// The key of this part's problem on the board.
const PROBLEM: &str = "addresses";

/// Keeps this node reachable under the addresses of its own `[[node]]`.
pub(crate) struct Relocation {
    /// The addresses in the configuration.
    configured: Addresses,
    options: Arc<Options>,
    data_dir: Arc<DataDir>,
    groups: Arc<Groups>,
    router: Arc<Router>,
}

impl Relocation {
    /// Creates the task that announces this node's configured addresses. `None` if the configuration
    /// doesn't list this node, which then keeps its current addresses.
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Option<Self> {
        Some(Self {
            configured: parts.options.members.get(&parts.me)?.clone().into(),
            options: parts.options.clone(),
            data_dir: parts.data_dir.clone(),
            groups,
            router: parts.router.clone(),
        })
    }

    /// Keeps this node's configured addresses announced and registered, until the node stops.
    pub(crate) async fn run(self) {
        tokio::join!(self.keep_announcing(), self.keep_registered());
    }

    /// Regularly announces this node's address to the peers that should have dialled it. Continues after the
    /// addresses are registered, because a peer that was down may not know them.
    async fn keep_announcing(&self) {
        loop {
            sleep(EVERY).await;
            let meta = self.groups.meta().unwrap_or_default();
            let announces = self.data_dir.is_formed();
            self.router.link.set_own_address(announces.then(|| self.configured.peer.clone()));
            if announces {
                let absent = self.absent_diallers(&meta);
                join_all(absent.iter().map(|(id, at)| self.router.link.probe(at, Some(*id)))).await;
            }
        }
    }

    /// The peers that should dial this node but are not connected. Each is listed with both its registered and
    /// its configured address, because it may have moved at the same time as this node.
    fn absent_diallers(&self, meta: &Meta) -> BTreeSet<(NodeId, String)> {
        let registered = meta.peer_addresses();
        let mut listed = self.options.peer_addresses();
        listed.retain(|id, _| registered.contains_key(id) || meta.map().is_none());
        let is_absent = |id: NodeId| id > self.options.node && !self.router.is_connected(id);
        registered.into_iter().chain(listed).filter(|(id, _)| is_absent(*id)).collect()
    }

    async fn keep_registered(&self) {
        let mut logged = None;
        loop {
            sleep(EVERY).await;
            let why = self.register().await.err().map(|error| error.to_string());
            match &why {
                Some(why) => self.list_problem(why),
                None => self.options.problems.clear(PROBLEM),
            }
            if why != logged
                && let Some(why) = &why
            {
                tracing::warn!(why, "the cluster has not accepted this node's new addresses");
            }
            logged = why;
        }
    }

    async fn register(&self) -> Result<(), AdminError> {
        if !self.has_moved() {
            return Ok(());
        }
        // What this node has applied may be older than the last change.
        self.groups.current_meta().await?;
        if self.has_moved() {
            let addresses = self.configured.clone();
            let change = MemberChange::SetAddresses { node: self.options.node, addresses };
            changes::change(&self.groups, change).await?;
            tracing::info!(
                peer = self.configured.peer,
                "the cluster has this node's new addresses"
            );
        }
        Ok(())
    }

    fn has_moved(&self) -> bool {
        self.groups.meta().is_some_and(|meta| is_pending(&self.options, &meta))
    }

    fn list_problem(&self, why: &str) {
        let cause =
            format!("the cluster has not accepted the addresses in its cluster.toml: {why}");
        let next_step = "if its [[node]] in cluster.toml is wrong, correct it and restart the node; \
                         otherwise the node tries again by itself";
        self.options.problems.set(PROBLEM, ProblemKind::Address, cause, next_step.to_owned());
    }
}

/// Whether this node is a member whose configuration has other addresses than the meta group.
pub(super) fn is_pending(options: &Options, meta: &Meta) -> bool {
    let Some(listed) = options.members.get(&options.node) else { return false };
    let own = meta.nodes().get(&options.node);
    own.is_some_and(|node| node.state.stays() && node.addresses != listed.clone().into())
}
