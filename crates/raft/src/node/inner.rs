//! The parts of a node, once its data directory is open. Groups are in `running`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::{NodeId, ShardId};
use journal::guard::Identity;
use parking_lot::Mutex;
use streams::command::{Command, Step};
use streams::string::StringCommand;
use tokio::task::JoinHandle;
use topology::{Addresses, NodeState};

use crate::api::answer::ProposeError;
use crate::api::failure::Failure;
use crate::api::options::Options;
use crate::api::status::{NodeStatus, PeerStatus, ShardStatus, reaches_majority};
use crate::api::users::KnownUsers;
use crate::group::refills::Refills;
use crate::group::sessions::Sessions;
use crate::group::shard::Group;
use crate::group::snapshot_receive::Transfers;
use crate::node::context::{Context, pending_bytes_max};
use crate::node::early_requests::{Destination, EarlyRequests};
use crate::node::leases::Leases;
use crate::node::running::Running;
use crate::node::world::World;

/// A node with an open data directory.
pub(crate) struct Inner {
    pub(crate) context: Arc<Context>,
    pub(crate) early_requests: EarlyRequests,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) transfers: Arc<Transfers>,
    pub(crate) refills: Arc<Refills>,
    /// Whether another node has reported that its cluster is formed.
    pub(crate) formed_elsewhere: AtomicBool,
    pub(super) users: KnownUsers,
    pub(super) leases: Mutex<Leases>,
    running: OnceLock<Running>,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Inner {
    /// Opens the data directory and, if the node belongs to a cluster, starts its groups.
    pub(crate) async fn open(options: Options, world: World) -> Result<Arc<Self>, Failure> {
        let (context, witness) = Context::open(options, world)?;
        let options = &context.options;
        let inner = Arc::new(Self {
            early_requests: EarlyRequests::new(pending_bytes_max(options), options.request_timeout),
            sessions: Arc::default(),
            transfers: Arc::default(),
            refills: Arc::default(),
            formed_elsewhere: AtomicBool::new(false),
            users: KnownUsers::default(),
            leases: Mutex::default(),
            running: OnceLock::new(),
            tasks: Mutex::default(),
            context,
        });
        if inner.context.identity().is_some() {
            let running = Running::start(&inner.context, &witness, true).await;
            let running = running.map_err(|failure| inner.context.with_data_dir(failure))?;
            inner.check_map(&running)?;
            inner.users.learn(Arc::clone(running.meta().unwrap_or_default().users()));
            if inner.context.is_formed() {
                inner.users.doubt();
            }
            inner.set_running(running);
        }
        Ok(inner)
    }

    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.tasks.lock();
        tasks.retain(|task| !task.is_finished());
        tasks.push(crate::runtime::spawn(task));
    }

    /// Checks that this program knows the cluster's format, and that the configured number of
    /// shards is the one with which the cluster was formed.
    pub(crate) fn check_map(&self, running: &Running) -> Result<(), Failure> {
        let meta = running.meta().unwrap_or_default();
        self.context.router.follow_format(&meta).map_err(Failure::Config)?;
        match meta.map() {
            Some(made) if made != self.context.map => Err(Failure::Config(format!(
                "cluster.toml says {} shards, but the cluster was made with {}: the number cannot \
                 change, so restore it",
                self.context.map.len(),
                made.len()
            ))),
            _ => Ok(()),
        }
    }

    pub(crate) fn running(&self) -> Option<&Running> {
        self.running.get()
    }

    /// The meta group on this node, or the reason why there is none.
    pub(crate) fn meta_group(&self) -> Result<Group, &'static str> {
        let running = self.running().ok_or("this node belongs to no cluster yet")?;
        running.group(ShardId::META).ok_or("the meta group doesn't run here")
    }

    pub(crate) fn set_running(&self, running: Running) {
        if self.running.set(running).is_err() {
            tracing::error!("the groups of this node were started twice");
        }
        self.send_early_requests();
    }

    /// Whether this node's shards accept requests.
    pub(crate) fn is_open(&self) -> bool {
        self.context.is_formed() && self.running().is_some()
    }

    /// Saves an identity durably and makes it this node's.
    pub(crate) fn set_identity(&self, identity: Identity) -> Result<(), Failure> {
        self.context.set_identity(identity)?;
        self.send_early_requests();
        Ok(())
    }

    fn send_early_requests(&self) {
        if let Some(running) = self.running().filter(|_| self.context.is_formed()) {
            self.early_requests.open(running);
        }
    }

    /// Where requests for a shard go: its gateway or, until the cluster is formed, a queue.
    pub(crate) fn gateway(&self, shard: ShardId) -> Result<Destination<'_>, ProposeError> {
        let Some(running) = self.running().filter(|_| self.context.is_formed()) else {
            return Ok(Destination::Early(&self.early_requests, shard));
        };
        // A shard that is being refilled has no group here yet.
        running.gateway(shard).map(Destination::Gateway).ok_or_else(|| match running.is_whole() {
            true => ProposeError::Stopped,
            false => ProposeError::Expired,
        })
    }

    /// If a command needs disk space, returns a node with too little of it: the shard's leader, or
    /// any such voter if no majority of the voters has enough.
    pub(crate) fn low_disk(&self, shard: ShardId, command: &Command) -> Option<NodeId> {
        if !needs_disk_space(command) {
            return None;
        }
        self.running()?.low_disk(shard, self.context.options.disk_free_min)
    }

    /// Gives the link the peers' addresses, from the meta group or else from the configured list,
    /// and gives the router the replaced nodes, which it ignores. Returns all nodes that aren't
    /// lost, including this one.
    pub(crate) fn update_peers(&self) -> Vec<NodeId> {
        let meta = self.running().and_then(Running::meta);
        let mut peers: BTreeMap<NodeId, String> = match &meta {
            Some(meta) if meta.map().is_some() => {
                let all = meta.nodes().iter();
                let (lost, there): (Vec<_>, Vec<_>) =
                    all.partition(|(_, node)| node.state.is_lost());
                self.context.router.set_replaced(lost.into_iter().map(|(id, _)| *id).collect());
                there.into_iter().map(|(id, node)| (*id, node.addresses.peer.clone())).collect()
            }
            _ => {
                let members = self.context.options.members.iter();
                members.map(|(id, member)| (*id, member.peer.clone())).collect()
            }
        };
        let members = peers.keys().copied().collect();
        peers.remove(&self.context.options.node);
        self.context.world.link.set_peers(peers);
        members
    }

    pub(crate) fn status(&self, hashed: bool) -> NodeStatus {
        self.status_with(self.running().map(|running| running.status(hashed)).unwrap_or_default())
    }

    /// This node's status, with the given status of its shards.
    pub(crate) fn status_with(&self, shards: Vec<ShardStatus>) -> NodeStatus {
        let meta = self.running().and_then(Running::meta).unwrap_or_default();
        let (known_peers, now) =
            (self.context.router.peers(), self.context.world.clock.monotonic());
        let peer = |(id, at): (NodeId, Addresses)| {
            let known = known_peers.get(&id);
            let here = id == self.context.options.node;
            PeerStatus {
                node: id,
                resp: at.resp,
                resp_cluster: at.resp_cluster,
                grpc: at.grpc,
                peer: at.peer,
                connected: here || known.is_some_and(|known| known.connected),
                silent: known.map_or(Duration::ZERO, |known| known.silent(now)),
                leaving: known.is_some_and(|known| known.leaving),
                clock_offset_ms: if here {
                    Some(0)
                } else {
                    known.and_then(|one| self.context.clock.offset_ms(one))
                },
                replaced_by: meta
                    .replacements()
                    .find_map(|(lost, new)| (lost == id).then_some(new)),
            }
        };
        let nodes: Vec<(NodeId, Addresses)> = if meta.map().is_some() {
            let there = meta.nodes().iter().filter(|(_, node)| node.state != NodeState::Gone);
            there.map(|(id, node)| (*id, node.addresses.clone())).collect()
        } else {
            let members = self.context.options.members.iter();
            members.map(|(id, member)| (*id, member.clone().into())).collect()
        };
        let peers: Vec<PeerStatus> = nodes.into_iter().map(peer).collect();
        NodeStatus {
            cluster: self.context.router.me().cluster,
            node: self.context.options.node,
            ready: self.context.is_formed()
                && self.running().is_some_and(Running::is_whole)
                && self.users.is_current()
                && shards.iter().all(is_ready)
                && reaches_majority(&peers),
            peers,
            shards,
            unsaved_bytes: self.running().map_or(0, |running| running.dirty_bytes() as u64),
            node_id_next: meta.node_next().0,
            format: crate::api::format::of(&meta),
            formed: self.context.is_formed() || self.formed_elsewhere.load(Ordering::Relaxed),
        }
    }

    pub(crate) async fn stop(&self) {
        let tasks = std::mem::take(&mut *self.tasks.lock());
        tasks.iter().for_each(JoinHandle::abort);
        if let Some(running) = self.running() {
            running.stop().await;
        }
        self.context.router.stop();
        self.context.unlock();
    }
}

/// A replica counts as caught up if it has fewer than this many committed log entries left to
/// apply: log entries are batches, and some are always in flight.
const BEHIND_MAX: u64 = 64;

fn is_ready(shard: &ShardStatus) -> bool {
    shard.leader.is_some() && shard.committed_index.saturating_sub(shard.applied_index) < BEHIND_MAX
}

fn needs_disk_space(command: &Command) -> bool {
    match command {
        Command::Transaction(transaction) => transaction.steps.iter().any(|step| match step {
            Step::Command(command) => needs_disk_space(command),
            Step::Query(_) => false,
        }),
        Command::String(command) => matches!(
            command,
            StringCommand::Set { .. }
                | StringCommand::Append { .. }
                | StringCommand::Increment { .. }
        ),
        command => matches!(
            command,
            Command::Add(_)
                | Command::AddIfLast { .. }
                | Command::GroupDue { .. }
                | Command::Redrive { .. }
                | Command::RedriveRange(_)
                | Command::GroupEnsure { .. }
                | Command::Copy { .. }
                | Command::GroupCreate { .. }
                | Command::ConsumerCreate { .. }
        ),
    }
}

/// How often waiting requests are checked for their timeout.
const EXPIRE_EVERY: Duration = Duration::from_millis(50);

/// Refuses requests that time out while they wait for the cluster to form. Returns once it has.
pub(crate) async fn expire_early_requests(node: Arc<Inner>) {
    while !node.is_open() {
        tokio::time::sleep(EXPIRE_EVERY).await;
        node.early_requests.expire();
    }
}
