//! One shard's Raft group on this node: configures openraft, and reports who leads. Does not
//! interpret commands.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::FutureExt;
use journal::Journal;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::{Fatal, RaftError};
use openraft::{Config, ServerState, SnapshotPolicy};
use openraft_rt::Instant as _;
use replica::log::LogStore;
use replica::machine::OnBroken;
use replica::runtime::types::{LogId, Metrics, TypeConfig, Vote, decode_vote, is_quorum};
use replica::state::Replica;
use replica::state_machine::StateMachine;
use shard_api::ShardStatus;
use shard_api::tasks::Thread;
use tokio::time::Instant;
use topology::ShardMap;

use crate::group::continuation::Continuation;
use crate::group::elections::Elector;
use crate::group::error::StartError;
use crate::group::feed::Feed;
use crate::group::history::HistoryCheck;
use crate::group::leadership::Leadership;
use crate::group::network::Network;
use crate::group::role::{self, RoleChanges};
use crate::group::slots::Slots;
use crate::group::spares::Followers;
use crate::peers::router::Router;

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Heartbeat interval and election timeouts of a group.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    pub heartbeat: Duration,
    pub election: (Duration, Duration),
}

impl Times {
    /// How long a node that starts with data neither campaigns nor votes: longer than any lease
    /// that was granted before the start.
    pub fn quiet(&self) -> Duration {
        self.election.1 + self.election.1 / 10
    }

    /// How long a leader may answer reads without another majority, after a majority has answered
    /// it: four fifths of the time in which those followers vote for nobody else. The last fifth
    /// allows for clocks that run at different speeds.
    fn lease(&self) -> Duration {
        self.election.1 * 4 / 5
    }
}

/// A shard's Raft group that runs on this node.
#[derive(Clone)]
pub struct RaftGroup {
    pub shard: ShardId,
    pub raft: Raft,
    pub replica: Arc<Replica>,
    role: RoleChanges,
    /// The node grants no vote and doesn't campaign before this time.
    pub(crate) quiet_until: Instant,
    /// How long a majority's answer allows reads: see [`Times::lease`].
    pub(crate) lease: Duration,
    pub feed: Feed,
    /// The keys that the shard serves.
    pub slots: Slots,
    pub leadership: Leadership,
    pub elector: Elector,
    pub history: Arc<HistoryCheck>,
    pub(crate) followers: Followers,
    pub continuation: Continuation,
    /// The thread on which the group was started. Tasks that serve it run there.
    pub thread: Thread,
}

/// Parameters of [`RaftGroup::start`].
pub struct GroupSetup {
    pub node: NodeId,
    pub map: Option<ShardMap>,
    pub replica: Arc<Replica>,
    pub journal: Journal,
    pub router: Arc<Router>,
    pub times: Times,
    pub fatal: OnBroken,
    /// The node has been part of the group before. It grants no vote until leases from that time
    /// have expired.
    pub quiet: bool,
}

fn config(shard: ShardId, times: Times) -> Config {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Config {
        cluster_name: shard.to_string(),
        heartbeat_interval: ms(times.heartbeat),
        election_timeout_min: ms(times.election.0),
        election_timeout_max: ms(times.election.1),
        // The checkpointer creates the snapshots, and decides how far the log is purged.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        purge_batch_size: 1000,
        // The pulse sends the heartbeats, and decides when the election timer runs.
        enable_heartbeat: false,
        enable_elect: false,
        enable_pre_vote: Some(true),
        enable_leader_restore: Some(false),
        // A follower loses acknowledged log entries if its disk lied about a sync, or if its files
        // were damaged. With this option the leader sends them again. Otherwise the follower would
        // stay behind for as long as this leader leads.
        allow_log_reversion: Some(true),
        // A log entry already holds a whole batch of commands, and the log reader bounds the bytes.
        max_payload_entries: 64,
        max_append_entries: Some(64),
        install_snapshot_timeout: 600_000,
        ..Config::default()
    }
}

/// What a replica knows of the elected leader that its vote names.
pub(super) struct LeaderContact {
    pub(super) vote: Vote,
    /// Time since the leader's last heartbeat or log entry.
    pub(super) silence: Duration,
    /// The end of this replica's log at the same moment.
    pub(super) last_log_id: Option<LogId>,
}

impl RaftGroup {
    /// Starts openraft for the group. It needs a [pulse](super::pulse) to send heartbeats and to campaign.
    pub async fn start(setup: GroupSetup) -> Result<Self, StartError> {
        let GroupSetup { node, map, replica, journal, router, times, fatal, quiet } = setup;
        let shard = replica.shard();
        let config = config(shard, times).validate()?;
        let leadership = Leadership::new(router.clone(), times.election.1);
        let elector = Elector::new(router.clone(), times);
        let timeout = times.election.1;
        let history = HistoryCheck::new(router.clone(), timeout);
        let followers = Followers::default();
        let network =
            Network { router, replica: replica.clone(), timeout, followers: followers.clone() };
        let log = LogStore::new(journal, node, shard, fatal);
        log.raise_vote_to_log();
        let machine = StateMachine(replica.clone());
        let raft = Raft::new(node.0, Arc::new(config), network, log, machine).await;
        let raft = raft.map_err(|error| match error {
            RaftError::APIError(config) => StartError::from(config),
            RaftError::Fatal(fatal) => StartError::Load(Box::new(fatal)),
        })?;
        let quiet_until = Instant::now() + if quiet { times.quiet() } else { Duration::ZERO };
        let slots = Slots { shard, map };
        let lease = times.lease();
        let feed = Feed::default();
        let thread = Thread(tokio::runtime::Handle::current());
        Ok(Self {
            shard,
            role: role::watch(&raft),
            raft,
            replica,
            quiet_until,
            lease,
            feed,
            slots,
            leadership,
            elector,
            history,
            followers,
            continuation: Continuation::default(),
            thread,
        })
    }

    /// False also for a group that was started for the same shard at another time.
    pub fn is_clone_of(&self, other: &Self) -> bool {
        self.role.same_channel(&other.role)
    }

    /// The changes of this replica's role from now on.
    pub(crate) fn role_changes(&self) -> RoleChanges {
        let mut changes = self.role.clone();
        changes.mark_unchanged();
        changes
    }

    /// Returns `None` while no leader is known for the current term.
    pub(super) async fn leader_contact(&self) -> Result<Option<LeaderContact>, Fatal<TypeConfig>> {
        let state = self.raft.with_raft_state(|state| {
            (*state.vote_ref(), state.vote_last_modified(), state.log_ids.last().copied())
        });
        let (vote, heard, last_log_id) = state.await?;
        let silence = heard.filter(|_| vote.committed).map(|heard| heard.elapsed());
        Ok(silence.map(|silence| LeaderContact { vote, silence, last_log_id }))
    }

    /// Waits until this node holds the leader's lease, or the group has ended.
    pub(crate) async fn lease_renewed(&self) {
        let mut metrics = self.raft.metrics();
        loop {
            let has_lease = self.has_lease(&metrics.borrow_and_update());
            if has_lease || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Whether this node holds the leader's lease: a majority has answered it within the lease time.
    pub(crate) fn has_lease(&self, metrics: &Metrics) -> bool {
        metrics.last_quorum_acked.is_some_and(|at| at.into_inner().elapsed() < self.lease)
    }

    /// openraft's metrics, as a copy: a long borrow would block its core.
    pub fn metrics(&self) -> Metrics {
        self.raft.metrics().borrow_watched().clone()
    }

    /// The leader, as far as this replica knows.
    pub fn leader(&self) -> Option<NodeId> {
        let server = self.raft.server_metrics();
        let leader = server.borrow_watched().current_leader;
        leader.map(NodeId)
    }

    pub fn leads(&self) -> bool {
        self.raft.server_metrics().borrow_watched().state == ServerState::Leader
    }

    /// The leader according to the local replica `group`, or the `reported` leader if its term is later
    /// or there is no replica. A replica that is joining or leaving its group hears nothing from the
    /// leader.
    pub fn leader_or(group: Option<&Self>, reported: Option<(u64, NodeId)>) -> Option<NodeId> {
        let Some(group) = group else { return reported.map(|(_, leader)| leader) };
        let server = group.raft.server_metrics();
        let server = server.borrow_watched();
        let later = reported.filter(|(term, _)| *term > server.vote.leader_id.term);
        later.map(|(_, leader)| leader).or(server.current_leader.map(NodeId))
    }

    /// The current term, if this node leads in it.
    pub fn leading_term(&self) -> Option<u64> {
        let server = self.raft.server_metrics();
        let server = server.borrow_watched();
        (server.state == ServerState::Leader).then_some(server.vote.leader_id.term)
    }

    /// The highest term in which this replica has voted or followed a leader. It comes from the
    /// journal, which gets a vote before any peer does; openraft's metrics may be behind.
    pub fn term(&self) -> Option<u64> {
        let vote = self.replica.journal.log_state(self.shard).vote?;
        decode_vote(&vote).ok().map(|vote| vote.leader_id.term)
    }

    /// Whether these nodes are a quorum of the membership in effect.
    pub fn is_quorum(&self, nodes: &[NodeId]) -> bool {
        let server = self.raft.server_metrics();
        is_quorum(&server.borrow_watched().membership_config, |node| nodes.contains(&node))
    }

    /// Waits until this replica no longer considers `leader` the leader, or the group has ended.
    pub async fn leader_other_than(&self, leader: NodeId) {
        let mut role = self.role_changes();
        while self.leader() == Some(leader) {
            if role.changed().await.is_err() {
                return;
            }
        }
    }

    /// The error that ended the group, if it has ended. A panic leaves no other trace.
    pub async fn ended(&self) -> Option<Fatal<TypeConfig>> {
        let mut metrics = self.raft.metrics();
        drop(metrics.borrow_and_update());
        let ended = matches!(metrics.changed().now_or_never(), Some(Err(_)));
        if ended { self.raft.with_raft_state(|_| ()).await.err() } else { None }
    }

    /// The voters of the membership in effect.
    pub fn voters(&self) -> Vec<NodeId> {
        self.raft.voter_ids().map(NodeId).collect()
    }

    /// If this node leads the group but accepts no writes: the reason.
    pub fn expired_lease(&self) -> Option<String> {
        self.leadership.expired_lease(&self.metrics())
    }

    /// The shard's status. `hashed` adds the hash of its state, for `weir status`; frequent callers
    /// leave it out.
    pub fn status(&self, hashed: bool) -> ShardStatus {
        let metrics = self.metrics();
        let last_index = metrics.last_log_index.unwrap_or(0);
        let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
        let (applied, state_hash) =
            if hashed { self.replica.hash() } else { (self.replica.applied(), 0) };
        let lag = metrics.replication.as_ref().map(|followers| {
            let lag = |(node, matched): (&u64, &Option<_>)| {
                (NodeId(*node), last_index.saturating_sub(index(*matched)))
            };
            followers.iter().filter(|(node, _)| **node != metrics.id).map(lag).collect()
        });
        let synced = self.raft.watch_log_progress().get().and_then(|point| point.last_log_id);
        let voted = self.raft.watch_vote_progress().get();
        let checkpoint = self.replica.checkpoint().and_then(|it| it.meta.last_log_id);
        let (leader, leaderless) = self.leadership.observe(&metrics);
        ShardStatus {
            shard: self.shard,
            leader,
            leaderless,
            elected: metrics.current_leader.map(NodeId),
            term: metrics.current_term,
            is_quiet: Instant::now() < self.quiet_until,
            quick_elections_count: self.elector.quick_count(),
            last_index,
            committed_index: index(metrics.cluster_committed),
            applied_index: index(applied),
            synced_index: index(synced),
            synced_term: synced.map_or(0, |id| id.leader_id.term),
            voted_term: voted.map_or(0, |vote| vote.leader_id.term),
            voted_for: voted.map(|vote| NodeId(vote.leader_id.voted_for)),
            checkpoint_index: index(checkpoint),
            checkpoint_term: checkpoint.map_or(0, |id| id.leader_id.term),
            voters: metrics.membership_config.voter_ids().map(NodeId).collect(),
            lag: lag.unwrap_or_default(),
            state_hash,
            ..ShardStatus::default()
        }
    }
}
