//! Forms the cluster, exactly once:
//!
//! 1. All listed nodes reach each other and are empty.
//! 2. The node with the lowest id draws the cluster's id, and syncs its own identity before it
//!    sends it to any other node.
//! 3. The other nodes adopt the id and sync their identities.
//! 4. The shards are initialised, and every node becomes formed.
//!
//! Forming resumes after a crash at any step. An empty node whose id a formed cluster already knows
//! never votes: either its data was deleted, or it is joining.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use base::{ClusterId, Entropy, Format, Incarnation, NodeId, ShardId};
use futures::future::join_all;
use journal::guard::{GuardError, Identity};
use journal::{Witness, guard};
use openraft::errors::{InitializeError, RaftError};
use replica::meta::view;
use replication::group::shard::RaftGroup;
use replication::peers::router::Router;
use replication::peers::router::call::Method;
use replication::requests::meta;
use tokio::time::sleep;
use topology::meta::{FORMAT_SETTING, REPLICAS_SETTING};
use topology::{MetaCommand, ShardMap};

use crate::common::CommonParts;
use crate::disk::data_dir::DataDir;
use crate::fatal::FatalCause;
use crate::leadership::successors::take_turn;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::shards::LocalShards;
use crate::membership::forming::message::{FormingReply, FormingRequest, RequesterState, Stage};
use crate::options::Options;
use crate::upgrade::Upgrade;
use crate::users::sync::UserSync;

mod answers;
pub(crate) mod message;
mod unlisted;

/// Time between two rounds of requests to the other nodes.
const EVERY: Duration = Duration::from_millis(100);

/// Timeout for a peer's reply. The peer may first sync its identity, or ask leaders that are far
/// from it.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Why an empty node waits until an operator acts.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Obstacle {
    #[error(
        "the cluster of node {0} has formed and does not know this node: run `weir node add`, or \
         `weir node replace`"
    )]
    NotAdmitted(NodeId),
    #[error(
        "this node, the first in the list, lost its data while the cluster was forming: stop all \
         nodes, empty the data directories of nodes {} too, and start all nodes again",
        forming.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ")
    )]
    LostWhileForming { forming: Vec<NodeId> },
}

/// Brings this node into a formed cluster, and starts its shards if it had none.
pub(crate) struct Formation {
    me: NodeId,
    /// For starting the shards.
    parts: Arc<CommonParts>,
    options: Arc<Options>,
    entropy: Arc<dyn Entropy>,
    data_dir: Arc<DataDir>,
    router: Arc<Router>,
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    users: Arc<UserSync>,
    upgrade: Arc<Upgrade>,
    /// Whether another node has reported that its cluster is formed.
    is_formed_elsewhere: AtomicBool,
}

impl Formation {
    pub(crate) fn new(
        parts: &Arc<CommonParts>,
        groups: Arc<Groups>,
        intake: Arc<Intake>,
        users: Arc<UserSync>,
        upgrade: Arc<Upgrade>,
    ) -> Self {
        Self {
            me: parts.me,
            parts: parts.clone(),
            options: parts.options.clone(),
            entropy: parts.environment.entropy.clone(),
            data_dir: parts.data_dir.clone(),
            router: parts.router.clone(),
            groups,
            intake,
            users,
            upgrade,
            is_formed_elsewhere: AtomicBool::new(false),
        }
    }

    /// Whether the cluster has formed, with this node or without it.
    pub(crate) fn has_formed(&self) -> bool {
        self.data_dir.is_formed() || self.is_formed_elsewhere.load(Ordering::Relaxed)
    }

    /// Starts the shards at once if the data directory belongs to a cluster.
    pub(crate) async fn resume(&self, witness: &Witness) -> Result<(), FatalCause> {
        let Some(identity) = self.data_dir.identity() else { return Ok(()) };
        let shards = LocalShards::start(&self.parts, identity, witness, true).await?;
        self.intake.open(&shards)?;
        let meta = shards.meta().unwrap_or_default();
        self.users.known().learn(Arc::clone(meta.users()), false);
        if self.data_dir.is_formed() {
            self.users.known().doubt();
        }
        self.groups.publish(shards);
        Ok(())
    }

    /// Returns once this node belongs to a formed cluster and routes requests by its map.
    pub(crate) async fn run(self: Arc<Self>) -> Result<(), FatalCause> {
        let identity = self.get_identity().await?;
        let restarted = self.groups.shards().is_some();
        if !restarted {
            let shards =
                LocalShards::start(&self.parts, identity, &Witness::default(), false).await?;
            self.groups.publish(shards);
        }
        if identity.forming == guard::Forming::Forming {
            while !self.try_to_form(identity.cluster).await {
                sleep(EVERY).await;
            }
            self.set_identity(Identity { forming: guard::Forming::Formed, ..identity })?;
            tracing::info!(cluster = %identity.cluster, "the cluster is formed");
        }
        self.upgrade.reach_oldest().await;
        let shards = self.groups.shards().expect("they were published above");
        shards.start_data(restarted).await?;
        self.intake.open(shards)
    }

    /// Waits until this node has a cluster id. The node generates the id as the founder, adopts it from the
    /// founder, or gets it by joining a formed cluster.
    async fn get_identity(&self) -> Result<Identity, FatalCause> {
        let mut logged = None;
        loop {
            if let Some(identity) = self.data_dir.identity() {
                return Ok(identity);
            }
            if let Some(obstacle) = self.probe_peers().await?
                && logged.as_ref() != Some(&obstacle)
            {
                tracing::info!("{obstacle}");
                logged = Some(obstacle);
            }
            sleep(EVERY).await;
        }
    }

    /// Runs on a node without data. Asks all other nodes for their `Stage`, and joins or founds a cluster if
    /// their replies allow it. Returns an obstacle if an operator must act.
    async fn probe_peers(&self) -> Result<Option<Obstacle>, FatalCause> {
        let replies = self.call_all(FormingRequest::Status).await;
        let is_formed = replies.values().any(|reply| reply.is_formed());
        self.is_formed_elsewhere.store(is_formed, Ordering::Relaxed);
        let formed_peer = |knows_me_as: RequesterState| {
            replies.iter().find(|(_, reply)| reply.is_formed() && reply.requester == knows_me_as)
        };
        // The reply of the node that knows most about this one decides.
        if let Some((peer, _)) = formed_peer(RequesterState::Member) {
            let dir = &self.options.data_dir;
            return Err(GuardError::emptied(dir, self.me, format!("node {peer}")).into());
        }
        if let Some((_, reply)) = formed_peer(RequesterState::Joining) {
            self.join(reply.cluster)?;
            return Ok(None);
        }
        if let Some((peer, _)) = formed_peer(RequesterState::Unknown) {
            return Ok(Some(Obstacle::NotAdmitted(*peer)));
        }
        if self.founder() != Some(self.me) {
            return Ok(None);
        }
        let mut forming: Vec<NodeId> = replies.keys().copied().collect();
        forming.retain(|peer| replies[peer].stage == Stage::Forming);
        if !forming.is_empty() {
            return Ok(Some(Obstacle::LostWhileForming { forming }));
        }
        // Every reply is now that of an empty node.
        if self.is_from_all(&replies) && self.data_dir.identity().is_none() {
            // The id is synced before any other node learns it. If a crash lost it, this node would
            // announce a different one.
            self.set_first_identity(ClusterId::draw(&*self.entropy), guard::Forming::Forming)?;
        }
        Ok(None)
    }

    /// Joins a formed cluster as a new node. Once a node has an identity, data without a witness is
    /// an error. An empty witness is therefore saved first, in case power fails in between.
    fn join(&self, cluster: ClusterId) -> Result<(), FatalCause> {
        self.data_dir.save_empty_witness()?;
        // Requests that wait were accepted without the cluster's users.
        self.users.known().doubt();
        self.intake.refuse_waiting();
        self.set_first_identity(cluster, guard::Forming::Formed)
    }

    /// The listed node with the lowest id: it forms the cluster.
    fn founder(&self) -> Option<NodeId> {
        self.options.members.keys().next().copied()
    }

    fn set_first_identity(
        &self,
        cluster: ClusterId,
        forming: guard::Forming,
    ) -> Result<(), FatalCause> {
        let incarnation = Incarnation { count: 1, random: self.entropy.next_u64() };
        self.set_identity(Identity { cluster, node: self.me, incarnation, forming })
    }

    fn set_identity(&self, identity: Identity) -> Result<(), FatalCause> {
        self.data_dir.set_identity(identity, &self.router)
    }

    /// Takes this node's next steps. Returns whether the cluster is formed.
    async fn try_to_form(&self, cluster: ClusterId) -> bool {
        self.initialize_groups().await;
        // The node that formed the cluster may be lost by now, so a shard map in the meta group is
        // enough.
        if self.map().is_some() {
            return true;
        }
        if self.founder() == Some(self.me) {
            return self.adopt_everywhere(cluster).await && self.record_cluster().await;
        }
        let replies = self.call_all(FormingRequest::Status).await;
        replies.values().any(|reply| reply.is_formed() && reply.cluster == cluster)
    }

    fn map(&self) -> Option<ShardMap> {
        self.groups.meta()?.map()
    }

    /// Initialises the Raft groups that are assigned to this node. Groups are assigned round-robin to the
    /// listed nodes, so that leaders are spread.
    async fn initialize_groups(&self) {
        let members: Vec<NodeId> = self.options.members.keys().copied().collect();
        let formed_with = self.map().map_or(u16::MAX, |map| map.formed_with());
        for group in self.groups.all() {
            let turn = match group.shard {
                ShardId::META => 0,
                ShardId(number) if number < formed_with => usize::from(number),
                // A split may have added shards while this node was away. They never begin empty.
                ShardId(_) => continue,
            };
            if take_turn(&members, turn) == Some(self.me) {
                initialize_group(&group, &members).await;
            }
        }
    }

    /// Runs on the founder. Returns whether all other nodes have adopted the cluster.
    async fn adopt_everywhere(&self, cluster: ClusterId) -> bool {
        // If another node is formed already, one of the rest may have lost its data since. It must
        // not adopt the cluster again: it would vote without knowing the votes that it has cast.
        let replies = self.call_all(FormingRequest::Status).await;
        if !self.is_from_all(&replies) || replies.values().any(|reply| reply.is_formed()) {
            return false;
        }
        let replies = self.call_all(FormingRequest::Adopt(cluster)).await;
        self.is_from_all(&replies) && replies.values().all(|reply| reply.cluster == cluster)
    }

    /// Runs on the founder. Records the members in the meta group once every group has a leader.
    /// Returns whether that is done.
    async fn record_cluster(&self) -> bool {
        if self.groups.all().iter().any(|group| group.leader().is_none()) {
            return false;
        }
        let Ok(group) = self.groups.meta_group() else { return false };
        let members = &self.options.members;
        // If all members know the newest format, the cluster starts with it: a new cluster has no
        // earlier version to return to.
        let known = meta::check_format_known(&self.router, members.keys().copied(), Format::NEWEST);
        let format = if known.is_ok() { Format::NEWEST } else { Format::OLDEST };
        let format = format.max(view(&group.replica).format());
        let values = BTreeMap::from([
            (FORMAT_SETTING.to_owned(), format.number().into()),
            (REPLICAS_SETTING.to_owned(), self.options.replicas),
        ]);
        let command = MetaCommand::Configure { values };
        if meta::propose(&self.router, &group, &command, TIMEOUT).await.is_err() {
            return false;
        }
        let nodes = members.iter().map(|(id, member)| (*id, member.clone().into())).collect();
        let command = MetaCommand::Form { shards: self.options.shards, nodes };
        let recorded = meta::propose(&self.router, &group, &command, TIMEOUT).await;
        if let Err(why) = &recorded {
            tracing::info!(%why, "the cluster has not formed yet");
        }
        recorded.is_ok()
    }

    /// Sends a request to a peer. Returns `None` if there is no valid reply in time.
    async fn call(
        &self,
        peer: NodeId,
        request: FormingRequest,
        limit: Duration,
    ) -> Option<FormingReply> {
        let reply =
            self.router.call(peer, ShardId::META, Method::Form, request.encode(), limit).await;
        FormingReply::decode(&reply.ok()?.head)
    }

    fn listed_peers(&self) -> impl Iterator<Item = NodeId> {
        self.options.members.keys().copied().filter(|peer| *peer != self.me)
    }

    /// The replies of those listed peers that answer.
    async fn call_all(&self, request: FormingRequest) -> BTreeMap<NodeId, FormingReply> {
        let call = |peer| async move {
            let reply = self.call(peer, request, TIMEOUT).await?;
            Some((peer, reply))
        };
        join_all(self.listed_peers().map(call)).await.into_iter().flatten().collect()
    }

    /// Whether every listed node but one, the founder, has replied.
    fn is_from_all(&self, replies: &BTreeMap<NodeId, FormingReply>) -> bool {
        replies.len() + 1 == self.options.members.len()
    }
}

async fn initialize_group(group: &RaftGroup, members: &[NodeId]) {
    let ids: BTreeSet<u64> = members.iter().map(|member| member.0).collect();
    if group.raft.is_initialized().await.unwrap_or(true) {
        return;
    }
    match group.raft.initialize(ids).await {
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => tracing::warn!(shard = %group.shard, %error, "cannot initialise a shard"),
    }
}
