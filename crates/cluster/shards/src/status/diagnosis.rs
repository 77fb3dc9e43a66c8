//! Lists the problems that this node can see, from its status and its own work. A node that is cut
//! off cannot tell who is at fault: `weir status` compares the lists of all nodes.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use parking_lot::Mutex;
use replication::peers::clock::LeaderClock;
use replication::peers::memory::MemoryGauge;
use shard_api::board::ProblemBoard;
use shard_api::problem::{
    Diagnosis, Problem, ProblemKind, Resources, is_loopback, named, of_obstacles,
};
use shard_api::{ClientMemory, NodeStatus, PeerStatus, ShardPlacement, problem};
use streams::command::Stamp;
use streams::controls::Obstacle;
use streams::memory::MemoryLevel;
use topology::{Meta, NodeState};
use transport::Link;

use crate::common::CommonParts;
use crate::disk::gauge::DiskGauge;
use crate::lineage::LineageKeeper;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::local::memory::MemorySurvey;
use crate::local::shards::{LocalShards, Presence};
use crate::membership::admission::Admission;
use crate::repair::keeper::{ReplicaKeeper, all_shards};
use crate::split::state::fork_of;
use crate::status::delays::Delays;
use crate::status::{clusters, memory, sickness, storage, zones};
use crate::transfer_record::TransferRecord;

const FREE_SPACE: &str = "enlarge its volume, or delete data with XTRIM or DEL";

/// Finds the problems that this node can see.
pub(crate) struct Diagnoser {
    me: NodeId,
    /// Problems that the rest of the program has found.
    board: ProblemBoard,
    link: Arc<dyn Link>,
    clock: Arc<LeaderClock>,
    transfers: Arc<TransferRecord>,
    data_dir: PathBuf,
    gauge: Arc<DiskGauge>,
    memory: Arc<MemoryGauge>,
    client_memory: ClientMemory,
    groups: Arc<Groups>,
    intake: Arc<Intake>,
    keeper: Arc<ReplicaKeeper>,
    admission: Arc<Admission>,
    lineage: Arc<LineageKeeper>,
    delays: Mutex<Delays>,
}

impl Diagnoser {
    pub(crate) fn new(
        parts: &CommonParts,
        groups: Arc<Groups>,
        intake: Arc<Intake>,
        keeper: Arc<ReplicaKeeper>,
        admission: Arc<Admission>,
        lineage: Arc<LineageKeeper>,
    ) -> Self {
        Self {
            me: parts.me,
            board: parts.options.problems.clone(),
            link: parts.environment.link.clone(),
            clock: parts.clock.clone(),
            transfers: parts.transfers.clone(),
            data_dir: parts.options.data_dir.clone(),
            gauge: parts.gauge.clone(),
            memory: parts.memory.clone(),
            client_memory: parts.client_memory.clone(),
            groups,
            intake,
            keeper,
            admission,
            lineage,
            delays: Mutex::default(),
        }
    }

    /// Notes the progress of moves and splits. Must be called regularly.
    pub(crate) fn observe(&self, shards: &LocalShards) {
        let meta = shards.meta().unwrap_or_default();
        let copies = self.keeper.copies();
        let fork = meta.split().and_then(|split| fork_of(shards, &split));
        let mut delays = self.delays.lock();
        delays.observe_moves(self.me, &meta, &copies);
        delays.observe_fork(fork);
    }

    pub(crate) fn diagnose(&self, status: &NodeStatus) -> Diagnosis {
        let mut problems = self.board.of(self.me);
        let survey = LazyCell::new(|| MemorySurvey::of(&self.groups));
        let foreign_nodes = self.lineage.foreign_nodes();
        for peer in status.peers.iter().filter(|it| !foreign_nodes.members.contains_key(&it.node)) {
            problems.extend(self.unreachable(status, peer));
            problems.extend(loopback(status, peer));
            problems.extend(self.disk(peer));
            let low = self.memory.of(peer.node).filter(|it| it.level() >= MemoryLevel::Low);
            problems.extend(low.map(|it| memory::of_node(status, peer, it, &survey)));
            problems.extend(standby_behind(peer));
        }
        problems.extend(sickness::problems(&status.health));
        problems.extend(self.transfers.problems());
        problems.extend(problem::of_clocks(&status.clock_offsets_ms()));
        problems.extend(self.clock.awaited_jump().map(problem::of_clock_jump));
        problems.extend(problem::of_shard_clocks(&status.shards));
        let unrepaired = self.keeper.unrepaired.all();
        let damage = |it| storage::archive_damage(self.me, it, &unrepaired);
        problems.extend(self.groups.storage().and_then(damage));
        problems.extend(storage::stuck_shards(self.me, &unrepaired));
        problems.extend(storage::full_archive(self.me, &self.gauge));
        problems.extend(storage::foreign_copy(self.me, &self.data_dir));
        problems.extend(archive_backlog(status));
        problems.extend(memory::of_dropped_ids(status));
        problems.extend(problem::of_full_shards(&status.shards));
        let meta = self.groups.meta().unwrap_or_default();
        problems.extend(zones::problems(&meta));
        problems.extend(clusters::problems(&meta, &status.lineage, &foreign_nodes));
        if let Some(shards) = self.groups.shards() {
            let placements = status.all_shards();
            problems.extend(few_replicas(status, &placements));
            problems.extend(problem::of_leaderless(&placements));
            problems.extend(self.refused_appends(&placements));
            problems.extend(self.damage(shards, &meta));
            problems.extend(status.peers.iter().filter_map(|peer| self.stuck_join(peer)));
            problems.extend(self.stuck_moves(status));
            problems.extend(self.stuck_split(shards, &meta));
        }
        problems.extend(self.waiting_replies());
        let obstacles = self.obstacles();
        let by_kind = obstacles.chunk_by(|one, next| one.kind == next.kind);
        problems.extend(by_kind.map(|all| of_obstacles(&all[0], &all[1..])));
        problems.sort();
        let copies = self.keeper.copies();
        Diagnosis {
            unsupported: self.board.unsupported.counts(),
            node: self.me,
            problems,
            obstacles,
            copies,
            archive: status.archive,
            resources: self.resources(),
            zones: zones::of_nodes(&meta),
        }
    }

    fn resources(&self) -> Resources {
        let (disk_free_bytes, disk_size_bytes) = self.gauge.fullest_volume();
        let memory = self.memory.of(self.me);
        Resources {
            disk_free_bytes,
            disk_size_bytes,
            state_memory_bytes: memory.map_or(0, |it| it.held_bytes),
            state_memory_limit_bytes: memory.map_or(0, |it| it.limit_bytes),
        }
    }

    /// The stream entries that hold back the delivery or removal of other entries in this node's replicas,
    /// sorted by kind of obstacle.
    fn obstacles(&self) -> Vec<Obstacle> {
        let now = Stamp { now_ms: self.clock.median_ms() };
        let mut all = Vec::new();
        for group in self.groups.all_data() {
            all.extend(group.replica.with(|data| data.obstacles(now)));
        }
        all.sort_by_key(|it| it.kind);
        all
    }

    /// The problem to report if the member `peer` is not connected. The reason is included only if this node is
    /// the one that dials.
    fn unreachable(&self, status: &NodeStatus, peer: &PeerStatus) -> Option<Problem> {
        if peer.connected || peer.state.is_lost() || peer.state.is_new() {
            return None;
        }
        let me = self.me;
        let PeerStatus { node: id, peer: address, .. } = peer;
        let cause = match self.link.failure(*id) {
            Some(why) => format!("node {me} cannot reach node {id} at {address}: {why}"),
            None => format!("node {id} is not connected to node {me}"),
        };
        let remedy =
            problem::Remedy::of(status.waits_for().is_none(), status.lineage.successor().is_some());
        Some(problem::of_link(*id, cause, remedy))
    }

    fn waiting_replies(&self) -> Option<Problem> {
        const NAMED_AFTER: Duration = Duration::from_secs(2);
        let cause =
            "large replies wait for memory, because its clients take earlier replies too slowly";
        let next_step =
            "look for slow readers, spread them over more nodes, or raise limits.memory";
        (self.client_memory.longest_wait() >= NAMED_AFTER)
            .then(|| ProblemKind::RepliesWaiting.at(self.me, cause, next_step))
    }

    fn disk(&self, peer: &PeerStatus) -> Option<Problem> {
        if peer.connected && self.gauge.is_full(peer.node) {
            let cause = "its disk is full: less than limits.disk_free_min is free. It gives up its \
                         leaderships, and stops if no space is left at all";
            return Some(ProblemKind::DiskFull.at(peer.node, cause, FREE_SPACE));
        }
        // The margin depends on the node's volume, which its peers don't know.
        if peer.node == self.me && !self.gauge.has_spare(self.me) {
            let cause = "its disk is nearly full: less than journal.kept_bytes is left above \
                         limits.disk_free_min";
            return Some(ProblemKind::DiskShort.at(peer.node, cause, FREE_SPACE));
        }
        None
    }

    /// The problem to report if data shards refuse appends for lack of disk space.
    fn refused_appends(&self, placements: &[ShardPlacement]) -> Option<Problem> {
        let mut full: Vec<ShardId> = placements.iter().map(|it| it.shard).collect();
        full.retain(|shard| !shard.is_meta() && self.intake.full_voter(*shard).is_some());
        if full.is_empty() {
            return None;
        }
        let cause = format!(
            "appends to {} are refused: no majority of the replicas is up and has disk space",
            named("shard", full)
        );
        Some(ProblemKind::AppendsRefused.at(None, cause, "free disk space on the full nodes"))
    }

    /// The problem to report if replicas that should run on this node are damaged and wait for a peer's
    /// checkpoint.
    fn damage(&self, shards: &LocalShards, meta: &Meta) -> Option<Problem> {
        let unrepaired = self.keeper.unrepaired.all();
        let mut damaged = all_shards(meta);
        damaged.retain(|shard| {
            meta.keeps_replica(self.me, *shard)
                && !unrepaired.contains_key(shard)
                && matches!(shards.presence(*shard), Presence::Damaged(_))
        });
        if damaged.is_empty() {
            return None;
        }
        let damaged = named("shard", damaged);
        let mut cause = format!("its store lacks {damaged}, which it copies from another node");
        if let Some(why) = self.keeper.last_error() {
            cause = format!("{cause}; the last attempt failed: {why}");
        }
        Some(ProblemKind::Damage.at(
            self.me,
            cause,
            "keep the other nodes running, and check its disk",
        ))
    }

    /// The problem to report if an admitted node has not connected, or cannot join because it was found
    /// unreachable.
    fn stuck_join(&self, peer: &PeerStatus) -> Option<Problem> {
        if !peer.state.is_new() {
            return None;
        }
        let id = peer.node;
        let give_up = match peer.state {
            NodeState::Joining { .. } => format!("replace it with `weir node replace {id}`"),
            _ => format!("remove it with `weir node remove {id}`"),
        };
        if !peer.connected {
            let cause = format!("it was admitted at {}, and has not connected", peer.peer);
            return Some(ProblemKind::JoinStuck.at(id, cause, format!("start it, or {give_up}")));
        }
        if id != self.me {
            return None;
        }
        let why = self.admission.last_error()?;
        let next_step = format!("make that address work, or {give_up}");
        Some(ProblemKind::JoinStuck.at(id, format!("it cannot join: {why}"), next_step))
    }

    /// Moves to a node that is down or full, and moves to this node that make no progress.
    fn stuck_moves(&self, status: &NodeStatus) -> Vec<Problem> {
        let mut arriving: BTreeMap<NodeId, Vec<ShardId>> = BTreeMap::new();
        for placed in &status.placements {
            for to in placed.moving_to.iter().flatten().filter(|it| !placed.voters.contains(it)) {
                arriving.entry(*to).or_default().push(placed.shard);
            }
        }
        arriving.iter().filter_map(|(to, shards)| self.stuck_move(status, *to, shards)).collect()
    }

    fn stuck_move(&self, status: &NodeStatus, to: NodeId, shards: &[ShardId]) -> Option<Problem> {
        let stuck = |why: &str, next_step: &str| {
            let cause = format!("the move of {} to it {why}", named("shard", shards));
            Some(ProblemKind::MoveStuck.at(to, cause, next_step))
        };
        if !status.peers.iter().any(|peer| peer.node == to && peer.connected) {
            return stuck("waits until it is reached", "start it, or remove it");
        }
        if self.gauge.is_full(to) {
            return stuck("waits for disk space", "enlarge its volume, or remove it");
        }
        if to != self.me {
            return None;
        }
        let lacks_memory = |shard: &ShardId| {
            self.groups.get(*shard).is_none() && !self.memory.has_room_for(*shard)
        };
        if shards.iter().any(lacks_memory) {
            return stuck("waits for memory", "give it more memory, or remove it");
        }
        let seconds = self.delays.lock().stuck_moves()?.as_secs();
        let why = match self.keeper.last_error() {
            Some(error) => format!("has made no progress for {seconds} s: {error}"),
            None => format!("has made no progress for {seconds} s"),
        };
        stuck(
            &why,
            "check its disk and network, those of the leaders, and limits.move_bytes_per_second",
        )
    }

    /// The problem to report if this node's copy for a split waits for disk space or makes no progress.
    fn stuck_split(&self, shards: &LocalShards, meta: &Meta) -> Option<Problem> {
        let split = meta.split()?;
        let fork = fork_of(shards, &split)?;
        let (why, remedy) = if fork.waits_for_space {
            ("waits for disk space".to_owned(), FREE_SPACE)
        } else {
            let seconds = self.delays.lock().stuck_fork()?.as_secs();
            (format!("has made no progress for {seconds} s"), "check its disk")
        };
        let cancel = if fork.is_awaited { "" } else { "; or run `weir shards split --cancel`" };
        let cause = format!("its copy for the split of shard {} {why}", split.shard);
        Some(ProblemKind::SplitStuck.at(self.me, cause, format!("{remedy}{cancel}")))
    }
}

/// The problem to report if `peer` has a loopback address, while another member's address of the same kind is
/// not loopback.
fn loopback(status: &NodeStatus, peer: &PeerStatus) -> Option<Problem> {
    if !peer.state.stays() {
        return None;
    }
    let kinds: [fn(&PeerStatus) -> &String; 4] =
        [|it| &it.peer, |it| &it.grpc, |it| &it.resp_cluster, |it| &it.resp];
    let is_remote = |address: &String| !address.is_empty() && !is_loopback(address);
    for address_of in kinds {
        if is_loopback(address_of(peer))
            && let Some(other) =
                status.peers.iter().find(|it| it.state.stays() && is_remote(address_of(it)))
        {
            let cause = format!(
                "it is registered as {}, which works only on its own machine, beside node {} at {}",
                address_of(peer),
                other.node,
                address_of(other)
            );
            return Some(ProblemKind::Address.at(
                peer.node,
                cause,
                problem::new_address_step(peer.node),
            ));
        }
    }
    None
}

fn standby_behind(peer: &PeerStatus) -> Option<Problem> {
    if !peer.is_active_standby() {
        return None;
    }
    let cause = match peer.standby_lag {
        Some(lag) if lag <= problem::STANDBY_LAG_MAX => return None,
        Some(lag) => format!("this standby may lack the writes of the last {} s", lag.as_secs()),
        None => "this standby is not known to have caught up, and may lack whole shards".to_owned(),
    };
    let next_step = if peer.connected {
        "wait while it copies shards; otherwise see \"A standby is behind\" in docs/operations/recovery.md"
    } else {
        "bring it back, or remove it"
    };
    Some(ProblemKind::StandbyBehind.at(peer.node, cause, next_step))
}

fn archive_backlog(status: &NodeStatus) -> Option<Problem> {
    let lacking_mib = status.archive.lacking_bytes.div_ceil(1 << 20);
    if lacking_mib == 0 {
        return None;
    }
    let cause = format!(
        "its history stays in the store, which makes starts slow: moving it to the archive needs \
         {lacking_mib} MiB more of free disk space"
    );
    Some(ProblemKind::DiskShort.at(status.node, cause, FREE_SPACE))
}

fn few_replicas(status: &NodeStatus, placements: &[ShardPlacement]) -> Vec<Problem> {
    let voters = problem::settled_voters(placements);
    let nodes = status.peers.iter().filter(|peer| peer.state.stays() || peer.state.is_new());
    problem::of_replicas(status.replicas, nodes.filter(|peer| !peer.is_standby).count(), &voters)
}
