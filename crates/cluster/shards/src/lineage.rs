//! Keeps this node's cluster apart from those before and after it: see `docs/internals/design/promotion.md`.
//!
//! ```text
//! a member without a connection   is asked which cluster it belongs to. It may have fenced this one
//! the nodes of a former cluster   are asked too, so that the status can name a cluster that runs there
//! a connected member              is told this node's lineage, which so reaches every node
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{ClusterId, NodeId, ShardId};
use bytes::Bytes;
use futures::future::{join, join_all};
use parking_lot::Mutex;
use replication::peers::router::Router;
use replication::peers::router::call::Method;
use shard_api::{AdminError, Unavailable};
use tokio::time::sleep;
use topology::Meta;
use topology::lineage::{Fence, Lineage, Successor};

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::fatal::FatalSignal;
use crate::local::groups::Groups;

/// The pause between two rounds of asking other nodes which cluster they belong to. After its network recovers,
/// a cluster may accept writes for about this long before it learns that it is fenced.
const EVERY: Duration = Duration::from_secs(1);

/// How long a newly started node delays its proposals while it asks the other members about a fence. This is
/// enough for a handshake with another continent. The node waits the full time only if a member doesn't answer.
const FIRST_ANSWERS_WAIT: Duration = Duration::from_secs(1);

/// How long a connected member may take to save a lineage. It is told again in the next round.
const TELL_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that has answered as a member of another cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ForeignNode {
    pub(crate) cluster: ClusterId,
    /// Whether that cluster knows that it is fenced.
    pub(crate) is_fenced: bool,
}

/// The nodes of other clusters that this node has met.
#[derive(Clone, Debug, Default)]
pub(crate) struct ForeignNodes {
    /// The members of this cluster whose last answer named another cluster, even if they are silent
    /// now.
    pub(crate) members: BTreeMap<NodeId, ForeignNode>,
    /// The nodes of the former cluster that have answered in the last round.
    pub(crate) former: BTreeMap<NodeId, ForeignNode>,
}

/// Learns of fences and of other clusters, and keeps the lineage on disk and on all members.
pub(crate) struct LineageKeeper {
    me: NodeId,
    groups: Arc<Groups>,
    router: Arc<Router>,
    data_dir: Arc<DataDir>,
    fatal: Arc<FatalSignal>,
    foreign_nodes: Mutex<ForeignNodes>,
    /// The lineage that each connected member has confirmed.
    told: Mutex<BTreeMap<NodeId, Arc<Lineage>>>,
    /// Held while the lineage is changed and saved, so that the file gets the changes in their order.
    changing: Mutex<()>,
}

impl LineageKeeper {
    pub(crate) fn new(parts: &CommonParts, groups: Arc<Groups>) -> Self {
        let must_ask = parts.data_dir.is_formed() && !is_planted(Bug::FenceIgnored);
        parts.router.fence.set_asking(must_ask);
        Self {
            me: parts.me,
            groups,
            router: parts.router.clone(),
            data_dir: parts.data_dir.clone(),
            fatal: parts.fatal.clone(),
            foreign_nodes: Mutex::default(),
            told: Mutex::default(),
            changing: Mutex::default(),
        }
    }

    pub(crate) fn foreign_nodes(&self) -> ForeignNodes {
        self.foreign_nodes.lock().clone()
    }

    /// Checks for fences and other clusters in repeated rounds, until the node stops.
    pub(crate) async fn run(self: Arc<Self>) {
        let stop_waiting = async {
            sleep(FIRST_ANSWERS_WAIT).await;
            self.router.fence.set_asking(false);
        };
        join(stop_waiting, self.run_rounds()).await;
    }

    async fn run_rounds(&self) {
        let mut saved_members = self.members();
        if is_planted(Bug::FenceIgnored) {
            sleep(10 * EVERY).await;
        }
        loop {
            let members = self.members();
            if members != saved_members {
                self.save_members();
                saved_members.clone_from(&members);
            }
            self.ask_members(&members).await;
            self.router.fence.set_asking(false);
            join(self.tell_members(), self.ask_former_nodes()).await;
            sleep(EVERY).await;
        }
    }

    /// The other members with their addresses for peers.
    fn members(&self) -> BTreeMap<NodeId, String> {
        let meta = self.groups.meta();
        let mut members = meta.as_deref().map(Meta::peer_addresses).unwrap_or_default();
        members.remove(&self.me);
        members
    }

    /// Requests a checkpoint of the meta group, so that the list of members is on disk. Until a leader is
    /// elected, a restarted node knows only the members in its last checkpoint, and it must ask the members
    /// about a fence before then.
    fn save_members(&self) {
        if let Ok(group) = self.groups.meta_group() {
            group.replica.request_checkpoint();
        }
    }

    async fn ask_members(&self, members: &BTreeMap<NodeId, String>) {
        let is_absent =
            |node: &NodeId| members.contains_key(node) && !self.router.is_connected(*node);
        self.foreign_nodes.lock().members.retain(|node, _| is_absent(node));
        let absent = members.iter().filter(|(node, _)| is_absent(node));
        join_all(absent.map(|(node, address)| self.ask_member(*node, address))).await;
    }

    async fn ask_member(&self, node: NodeId, address: &str) {
        let Some((foreign_node, theirs)) = self.ask(node, address).await else { return };
        if self.foreign_nodes.lock().members.insert(node, foreign_node) != Some(foreign_node) {
            let cluster = foreign_node.cluster;
            tracing::warn!(%node, %cluster, "a member now belongs to another cluster");
        }
        let own = self.router.me().cluster;
        let Some(id) = theirs.fence_on(own) else { return };
        let meta = self.groups.meta().unwrap_or_default();
        let Some(member) = meta.nodes().get(&node) else { return };
        let resp = member.addresses.resp.clone();
        let grpc = member.addresses.grpc.clone();
        let successor = Successor { cluster: foreign_node.cluster, node, resp, grpc };
        let fence = Fence { id, cluster: own, successor, is_lifted: false };
        self.change(|lineage| lineage.add_fence(fence));
    }

    async fn ask_former_nodes(&self) {
        let lineage = self.router.fence.lineage();
        let nodes = lineage.left_behind().into_iter().flat_map(|former| &former.nodes);
        let answers = nodes.map(async |(id, node)| Some((*id, self.ask(*id, &node.peer).await?.0)));
        let answers = join_all(answers).await;
        self.foreign_nodes.lock().former = answers.into_iter().flatten().collect();
    }

    /// The cluster of a node with its lineage, if the node answers and belongs to another cluster.
    async fn ask(&self, node: NodeId, address: &str) -> Option<(ForeignNode, Lineage)> {
        let answer = self.router.link.affiliation_of(node, address).await.ok()?;
        if answer.cluster == ClusterId(0) || answer.cluster == self.router.me().cluster {
            return None;
        }
        let lineage = Lineage::decode(&answer.lineage).ok()?;
        let is_fenced = lineage.successor().is_some();
        Some((ForeignNode { cluster: answer.cluster, is_fenced }, lineage))
    }

    /// Sends this node's lineage to the connected members that lack it.
    async fn tell_members(&self) {
        let lineage = self.router.fence.lineage();
        if lineage.is_empty() {
            return;
        }
        let mut untold = self.router.connected_peers();
        {
            let mut told = self.told.lock();
            told.retain(|peer, theirs| untold.contains(peer) && *theirs == lineage);
            untold.retain(|peer| !told.contains_key(peer));
        }
        join_all(untold.into_iter().map(|peer| self.tell(peer, lineage.clone()))).await;
    }

    async fn tell(&self, peer: NodeId, lineage: Arc<Lineage>) {
        let bytes = Bytes::from(lineage.encode());
        let call = self.router.call(peer, ShardId::META, Method::Lineage, bytes, TELL_TIMEOUT);
        if call.await.is_ok() {
            self.told.lock().insert(peer, lineage);
        }
    }

    /// Merges the lineage that another member has sent.
    pub(crate) fn receive(&self, bytes: &[u8]) -> Result<(), Unavailable> {
        let theirs = Lineage::decode(bytes).map_err(Unavailable::malformed)?;
        let theirs = theirs.of_cluster(self.router.me().cluster);
        self.change(|lineage| lineage.merge(theirs));
        Ok(())
    }

    /// Lifts this cluster's fence, and tells the connected members. Returns the successor cluster that
    /// the lineage named, if there was one.
    pub(crate) async fn lift(&self) -> Result<Option<Successor>, AdminError> {
        let successor = self.router.fence.lineage().successor().cloned();
        if !self.change(Lineage::lift) {
            return Err(AdminError::unknown("the node cannot write to its disk: see its log"));
        }
        self.tell_members().await;
        Ok(successor)
    }

    /// Changes the lineage and saves it. Returns false if the disk has failed, which ends the node.
    fn change(&self, change: impl FnOnce(&mut Lineage)) -> bool {
        let _changing = self.changing.lock();
        let before = self.router.fence.lineage();
        let mut lineage = Lineage::clone(&before);
        change(&mut lineage);
        if lineage == *before {
            return true;
        }
        match (before.successor(), lineage.successor()) {
            (None, Some(successor)) => {
                tracing::warn!("this cluster is fenced: it was replaced by {successor}");
            }
            (Some(_), None) => tracing::warn!("the fence is lifted: this cluster accepts writes"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        // A fence holds at once, and not only after the sync.
        self.router.fence.set_lineage(lineage.clone());
        self.data_dir.save_lineage(&lineage).map_err(|cause| self.fatal.raise(cause)).is_ok()
    }
}
