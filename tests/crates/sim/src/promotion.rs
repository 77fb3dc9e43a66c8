//! Promotes a copy of a machine, as if all others had been lost at the moment of the copy. The cluster
//! itself goes on, so one simulation tries many moments.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use base::{Entropy, NodeId};
use shard_api::{ClusterView, MemberChange, Members, NodeError};
use shards::{OfflineEnvironment, PromotionSurvey};
use store::SwitchFault;
use tokio::time::Instant;

use crate::clients::{Client, Shared};
use crate::cluster::{Cluster, DATA_DIR, member};
use crate::machine::Machine;
use crate::options::Options;

const READY_TIMEOUT: Duration = Duration::from_secs(10);
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

/// About as many operations on the disk as a promotion has.
const DISK_STEPS: u64 = 60;

/// A node measures its lag by its own timers, which may be slow.
const LAG_MARGIN: f64 = 1.25;

/// The copy of a machine, after a power cut.
pub(crate) struct Survivor {
    machine: Machine,
    copied_at: Duration,
    /// By its lag, it has every write that was acknowledged before this time.
    complete_until: Duration,
    /// Whether it is a standby that has once caught up. Any other node may lack shards.
    must_succeed: bool,
    /// Whether the promotion fences the old cluster.
    pub(crate) fences: bool,
}

impl Survivor {
    pub(crate) fn of(cluster: &Cluster, id: NodeId, must_succeed: bool) -> Self {
        let copied_at = cluster.trace.now();
        let lag = lag_of(cluster, id).map_or(copied_at, |lag| lag.mul_f64(LAG_MARGIN));
        let machine = cluster.machines[&id].fork(cluster.entropy.next_u64());
        let complete_until = copied_at.saturating_sub(lag);
        Self { machine, copied_at, complete_until, must_succeed, fences: false }
    }

    /// Promotes it, and checks what it has of the clients' steps. Returns false after a refusal.
    pub(crate) async fn judge(self, old: &Cluster, shared: &Arc<Shared>) -> bool {
        let id = self.machine.id;
        let complete_until = self.complete_until;
        let Some(mut new) = self.promote(old).await else { return false };
        Client::at(usize::MAX, &new.process(id), shared).check_steps(complete_until).await;
        new.kill(id);
        true
    }

    /// Returns the new cluster once it is ready; `None` after a refusal. A first attempt meets a power
    /// cut, or a failing store.
    pub(crate) async fn promote(self, old: &Cluster) -> Option<Cluster> {
        let Self { machine, copied_at, must_succeed, fences, .. } = self;
        let id = machine.id;
        let what = format!("node {id} as of {copied_at:?}");
        old.trace.note(format!("{what} is promoted"));
        let plan = || {
            let environment = OfflineEnvironment {
                disk: Arc::new(machine.disk.clone()),
                stores: Arc::new(machine.store.clone()),
                dialect: Some(&dialect::RedisDialect),
            };
            let survey =
                PromotionSurvey::read(environment, Path::new(DATA_DIR), Path::new("/scratch"))?;
            let findings = format!("{:?}", survey.findings());
            let mut promotion = survey
                .into_promotion()
                .map_err(|why| NodeError::Untrusted(format!("{why}: {findings}")))?;
            if fences {
                promotion.fence(&*old.entropy)?;
            }
            Ok::<_, NodeError>(promotion)
        };
        let first =
            plan().inspect_err(|why| assert!(!must_succeed, "{what} is refused: {why}")).ok()?;
        machine.disk.power_off_after(1 + old.entropy.below(DISK_STEPS));
        machine.store.fail_switch(1 + old.entropy.below(20), SwitchFault::Lost);
        let is_done = first.run(&*old.entropy, machine.clock.clone()).is_ok();
        machine.recover_from_power_cut();
        if !is_done {
            let repeated = plan().and_then(|it| it.run(&*old.entropy, machine.clock.clone()));
            repeated
                .unwrap_or_else(|why| panic!("the promotion of {what} can't be repeated: {why}"));
        }

        let mut new = Cluster::new(
            Options { nodes: 0, ..old.options.clone() },
            old.entropy.clone(),
            old.trace.clone(),
        );
        new.add(id);
        new.machines.insert(id, machine);
        new.start_all().await;
        let deadline = Instant::now() + READY_TIMEOUT;
        while !new.is_ready() || !new.is_settled() {
            new.wait_longer(&format!("serving with {what}"), deadline).await;
        }
        Some(new)
    }
}

/// The lag of a running standby, by its own account.
pub(crate) fn lag_of(cluster: &Cluster, id: NodeId) -> Option<Duration> {
    let process = cluster.process(id);
    let status = process.gate.within(|| process.node.outline());
    status.peers.iter().find(|peer| peer.node == id)?.standby_lag
}

/// Adds a standby to a healthy cluster, and waits until it has caught up.
pub(crate) async fn add_standby(cluster: &mut Cluster) -> NodeId {
    let asked = cluster.process(cluster.up()[0]);
    let node = NodeId(asked.node.outline().node_id_next);
    let change = MemberChange::AddStandby { node, addresses: member(node).into() };
    asked
        .gate
        .run(asked.node.change_members(change))
        .await
        .expect("a healthy cluster admits a node");
    cluster.add(node);
    cluster.start(node).await.expect("an empty node starts");
    let deadline = Instant::now() + CATCH_UP_TIMEOUT;
    while lag_of(cluster, node).is_none() {
        cluster.wait_longer("caught up", deadline).await;
    }
    node
}
