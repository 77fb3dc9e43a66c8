//! Measures this node's links, disks and threads twice a second, and keeps its view of health current.
//! [`topology::health`] does the judging.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use shard_api::problem::{ProblemKind, named};
use shard_api::{NodeError, NodeStatus, ShardPlacement};
use tokio::time::{Instant, sleep_until, timeout};
use topology::health::{Observer, SAMPLE_EVERY, Sample, ShardSample, Shedding};

use crate::common::CommonParts;
use crate::fatal::FatalCause;
use crate::leadership::sickness::SickTransfers;
use crate::local::groups::Groups;
use crate::local::shards::LocalShards;
use crate::options::timeout_scale;
use crate::status::reader::StatusReader;
use crate::status::sickness;
use crate::users::sync::UserSync;

/// The times between samples vary by this much. A container is throttled in periods of 100 ms, and samples
/// at a fixed pace would all meet the same part of the period.
const JITTER_MS: u64 = 100;

/// A node whose disk has done nothing for this long ends, if the others can do without it.
const DISK_STANDSTILL_MAX: Duration = Duration::from_secs(120);

pub(crate) struct Monitor {
    parts: Arc<CommonParts>,
    groups: Arc<Groups>,
    status: Arc<StatusReader>,
    users: Arc<UserSync>,
    observer: Observer,
    transfers: SickTransfers,
    /// The processor time of the process at the last sample.
    used: Duration,
    /// The problems of the last sample. They have been logged already.
    logged: Vec<(ProblemKind, Option<NodeId>)>,
}

impl Monitor {
    pub(crate) fn new(
        parts: Arc<CommonParts>,
        groups: Arc<Groups>,
        status: Arc<StatusReader>,
        users: Arc<UserSync>,
    ) -> Self {
        Self {
            observer: Observer::new(parts.me, timeout_scale(parts.options.election.1)),
            transfers: SickTransfers::new(&parts),
            used: Duration::ZERO,
            logged: Vec::new(),
            parts,
            groups,
            status,
            users,
        }
    }

    /// Runs until the node stops, or must end because its disk hangs.
    pub(crate) async fn run(mut self) -> Result<(), FatalCause> {
        let groups = self.groups.clone();
        let router = self.parts.router.clone();
        loop {
            let wait = self.sleep().await;
            let Some(shards) = groups.shards() else { continue };
            let sample = self.sample(shards, &self.status.outline(), wait);
            let shedding = self.observer.observe(&sample);
            self.log_changes(&shedding);
            router.set_health(self.observer.health().clone(), shedding);
            for peer in router.connected_peers() {
                router.send_bulletin(peer, &self.observer.bulletin_for(peer));
            }
            self.transfers.step(shards);
            self.check_disk(shards)?;
        }
    }

    /// Sleeps until the next sample is due. Returns the delay from that time until every shard thread has run
    /// a task. Waits for the threads for half of `SAMPLE_EVERY` at most.
    async fn sleep(&self) -> Duration {
        let jitter = Duration::from_millis(self.parts.environment.entropy.below(JITTER_MS));
        let due = Instant::now() + SAMPLE_EVERY + jitter - Duration::from_millis(JITTER_MS / 2);
        sleep_until(due).await;
        drop(timeout(SAMPLE_EVERY / 2, self.parts.threads.round_trip()).await);
        due.elapsed()
    }

    fn sample(&mut self, shards: &LocalShards, status: &NodeStatus, wait: Duration) -> Sample {
        let CommonParts { me, router, environment, .. } = &*self.parts;
        let used_before = std::mem::replace(&mut self.used, environment.clock.process_time());
        let peers = status.peers.iter().filter(|it| it.node != *me);
        let checkpoints = status.shards.iter().map(|it| it.checkpoint_index);
        let of_shard = |ShardPlacement { shard, .. }| ShardSample {
            shard,
            // A replica that has no link to the new leader goes on naming the former one.
            leader: shards.leader(shard).filter(|it| !router.denies_leading(*it, shard)),
            voters: shards.voters(shard),
        };
        Sample {
            links: peers.map(|it| (it.node, router.sample_link(it.node))).collect(),
            journal: shards.storage().journal().progress(),
            store: shards.storage().is_pressed().then(|| checkpoints.sum()),
            wait,
            used: self.used.saturating_sub(used_before),
            shards: status.all_shards().into_iter().map(of_shard).collect(),
            lacks_users: !self.users.known().is_current(),
            is_held_up: router.is_silence_expected(),
            is_in_service: status.is_in_service,
            is_resting: self.transfers.is_resting(),
        }
    }

    fn log_changes(&mut self, shedding: &Shedding) {
        let problems = sickness::problems(self.observer.health());
        for problem in
            problems.iter().filter(|it| !self.logged.contains(&(it.kind.clone(), it.node)))
        {
            tracing::warn!(node = problem.node.map(|it| it.0), "a node is sick: {}", problem.cause);
        }
        self.logged = problems.iter().map(|it| (it.kind.clone(), it.node)).collect();
        match (self.parts.router.shedding().borrow().is_empty(), shedding.is_empty()) {
            (true, false) => {
                let shards = named("shard", shedding.served_elsewhere.union(&shedding.cut_off));
                tracing::warn!("this node cannot serve {shards}, and sends those clients away");
            }
            (false, true) => tracing::info!("this node no longer sends clients away"),
            (true, true) | (false, false) => {}
        }
    }

    fn check_disk(&self, shards: &LocalShards) -> Result<(), FatalCause> {
        let standstill = self.observer.disk_standstill();
        let limit = timeout_scale(self.parts.options.election.1).apply(DISK_STANDSTILL_MAX);
        let is_spare =
            |shard: ShardId| self.observer.health().should_abstain(&shards.voters(shard));
        // Without the peers' vitals, their disks may hang as well.
        let knows_peers = self.observer.health().vitals.len() > 1;
        if standstill < limit
            || !knows_peers
            || !shards.groups().iter().all(|it| is_spare(it.shard))
        {
            return Ok(());
        }
        Err(FatalCause::unlocated(NodeError::Refused(format!(
            "the disk has finished no write for {} s; check it, and start the node again",
            standstill.as_secs()
        ))))
    }
}
