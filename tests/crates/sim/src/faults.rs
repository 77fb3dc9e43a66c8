//! Injects faults, and ends each after its time. Any kinds may coincide, but damage to disks is
//! limited to a minority of the nodes, which the cluster must survive.

pub(crate) mod archive;
mod damage;
mod files;
mod kind;
mod members;
mod network;
mod replace;
mod split;
mod standbys;
pub(crate) mod vacuum;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::{Entropy, NodeId, ShardId};
use shard_api::ClusterView;
use store::SwitchFault;
use tokio::time::{Instant, sleep};

use crate::clients::Shared;
use crate::cluster::Cluster;
use crate::commits::CommitChecks;
use crate::durability::DurabilityChecks;
use crate::invariants::{Invariants, Statuses};
use crate::machine::Process;
use crate::promotion::Survivor;
pub(crate) use kind::Kind;

/// Time between two steps.
const TICK: Duration = Duration::from_millis(50);

/// Time allowed to replace all lost nodes one by one once no new faults are injected.
const REPLACE_TIMEOUT: Duration = Duration::from_secs(90);

/// The cluster counts as repaired after this time without an event: damage may be found late, when
/// it is read.
const CALM_TIME: Duration = Duration::from_secs(3);

/// The highest deviation of a monotonic clock, far above that of real ones. Two such clocks still
/// keep a lease apart from the next vote.
const TIMERS_PERMILLE_MAX: u64 = 90;

/// A scheduled event that ends or continues a fault.
#[derive(Clone, Copy, Debug)]
enum Recovery {
    Start(NodeId),
    /// Ends the network partition with this number.
    Heal(u64),
    /// Ends the refusal of a node's connections.
    Admit(NodeId),
    Continue(NodeId),
    FastLink(NodeId),
    InOrder,
    FastDisk(NodeId),
    RoomOnDisk(NodeId),
    ReleaseCheckpoints(NodeId),
    SteadyClock(NodeId),
    SteadyTimers(NodeId),
    /// Kills and restarts a node that had this long to stop in order.
    Stopped(NodeId),
    CutAgain(NodeId, u32),
    /// Starts a replaced node again.
    StartReplaced(NodeId),
    /// Cuts the power of a machine and applies the planned damage to its disk.
    ApplyDamage(NodeId),
    /// Checks whether a node with a damaged disk has recovered.
    CheckDamaged(NodeId),
    /// Puts back the archives that all nodes have lost.
    PutBack,
}

/// All current faults.
#[derive(Default)]
pub(crate) struct Faults {
    scheduled: BTreeMap<(Instant, u64), Recovery>,
    numbered: u64,
    /// Nodes that lost durable data and must be replaced.
    lost: Vec<NodeId>,
    /// Nodes with damaged disks, planned damage included, until they have recovered or been
    /// replaced. They are exempt from checks.
    damaged: Vec<NodeId>,
    plans: Vec<(NodeId, damage::Plan)>,
    /// Nodes whose archives were ever damaged.
    harmed: Vec<NodeId>,
    /// Their files as they were, until the damage is undone.
    originals: Vec<(NodeId, archive::Original)>,
    /// Whether all nodes have ever lost their archives together.
    have_all_lost_blocks: bool,
    /// Nodes with emptied disks that haven't noticed it yet.
    emptied: Vec<NodeId>,
    replacement: Option<replace::Replacement>,
    durability: DurabilityChecks,
    commits: CommitChecks,
    /// The standbys that have once caught up, and have not been damaged since.
    complete_standbys: BTreeSet<NodeId>,
    /// What is left to promote.
    pub(crate) survivors: Vec<Survivor>,
    /// Blocked links (from, to) by partition: partitions end independently.
    blocked_links: BTreeMap<u64, Vec<(NodeId, NodeId)>>,
    pub(crate) replaced: u64,
}

impl Faults {
    /// Injects random faults for the configured time.
    pub(crate) async fn inject_all(
        &mut self,
        cluster: &mut Cluster,
        invariants: &mut Invariants,
        shared: &Shared,
    ) {
        let end = Instant::now() + cluster.options.faults_for;
        let mut next = Instant::now();
        while Instant::now() < end {
            sleep(TICK).await;
            self.step(cluster).await;
            self.check(cluster, invariants.check_all(cluster));
            if next <= Instant::now() {
                let every = u64::try_from(cluster.options.faults_every.as_millis());
                next = Instant::now() + cluster.below(every.unwrap_or(u64::MAX));
                let kinds = cluster.options.kinds.clone();
                let kind = cluster.one_of(&kinds).expect("some kind is chosen");
                self.inject(cluster, kind).await;
            }
            shared.publish(cluster.processes().cloned().collect());
        }
    }

    /// Checks the invariants of all running nodes with undamaged disks.
    pub(crate) fn check(&mut self, cluster: &Cluster, mut statuses: Statuses<'_>) {
        statuses.retain(|(process, _)| !self.damaged.contains(&process.id));
        self.durability.check_all(cluster, &self.damaged, &statuses);
        self.commits.check_all(cluster, &statuses);
        // Peers would repair such damage before any client notices it.
        for process in cluster.processes().filter(|it| !self.harmed.contains(&it.id)) {
            let status = process.node.archive_status();
            assert!(
                status.damaged_files_count == 0,
                "the archive of node {} is damaged without injected damage: {:?}",
                process.id,
                status.damage
            );
        }
    }

    /// Runs due events and handles nodes that ended.
    async fn step(&mut self, cluster: &mut Cluster) {
        for (id, _, failure) in cluster.take_ended() {
            cluster.trace.note(format!("node {id} ends: {failure}"));
            // The machine may keep running: then writes that weren't synced are still there.
            let goes_on = !cluster.machines[&id].disk.is_off();
            match cluster.entropy.below(2) {
                0 if goes_on => cluster.kill(id),
                _ => cluster.crash(id),
            }
            self.failed(cluster, id, &failure);
        }
        while let Some(due) = self.scheduled.first_entry().filter(|it| it.key().0 <= Instant::now())
        {
            let recovery = due.remove();
            self.recover(cluster, recovery).await;
        }
        self.replace_lost(cluster).await;
        self.follow_members(cluster);
        self.follow_standbys(cluster);
    }

    /// Ends all faults and starts every node. Returns since when nothing has gone wrong.
    pub(crate) async fn end_all(
        &mut self,
        cluster: &mut Cluster,
        invariants: &mut Invariants,
    ) -> Instant {
        for (_, recovery) in std::mem::take(&mut self.scheduled) {
            self.recover(cluster, recovery).await;
        }
        cluster.net.cut_transfer(0);
        for machine in cluster.machines.values() {
            machine.disk.forget_accidents();
            // Nobody may have read the damage yet: a later leader would end because of it.
            machine.store.clear_damage();
        }
        for id in cluster.all() {
            self.undo_harm(cluster, id);
        }
        let deadline = Instant::now() + REPLACE_TIMEOUT;
        let mut calm_since = Instant::now();
        while calm_since.elapsed() < CALM_TIME {
            sleep(TICK).await;
            self.step(cluster).await;
            self.check(cluster, invariants.check_all(cluster));
            if !self.scheduled.is_empty()
                || !self.lost.is_empty()
                || !self.emptied.is_empty()
                || !cluster.is_settled()
            {
                calm_since = Instant::now();
            }
            assert!(
                Instant::now() < deadline,
                "{:?} not replaced, or shards not moved, in time: {:#?}",
                self.lost,
                cluster.statuses()
            );
        }
        calm_since
    }

    fn schedule(&mut self, after: Duration, recovery: Recovery) {
        self.numbered += 1;
        self.scheduled.insert((Instant::now() + after, self.numbered), recovery);
    }

    /// Whether a node is down or about to stop. Such nodes get no further faults.
    fn is_down(&self, id: NodeId) -> bool {
        let is_due = |recovery: &Recovery| match recovery {
            Recovery::Start(of) | Recovery::Stopped(of) | Recovery::ApplyDamage(of) => *of == id,
            _ => false,
        };
        self.scheduled.values().any(is_due) || self.lost.contains(&id)
    }

    /// Handles a node that couldn't start or ended by itself.
    fn failed(&mut self, cluster: &Cluster, id: NodeId, failure: &shard_api::NodeError) {
        if failure.exit_code() == 3 {
            let refused = cluster.machines[&id].take_refused() || self.damaged.contains(&id);
            assert!(refused, "node {id} ends without an injected cause: {failure}");
            // An I/O error: the machine is repaired and the node restarted.
            return self.schedule(cluster.below(3_000), Recovery::Start(id));
        }
        if self.have_all_lost_blocks && failure.to_string().contains(archive::ARCHIVE_DIR) {
            // Its log needs a lost block. After a restart it waits for one.
            return self.schedule(cluster.below(1_000), Recovery::Start(id));
        }
        assert!(
            self.damaged.contains(&id),
            "node {id} refuses its data without injected damage: {failure}"
        );
        cluster.trace.note(format!("node {id} is lost"));
        self.lose(id);
    }

    async fn start(&mut self, cluster: &mut Cluster, id: NodeId) {
        if cluster.machines.get(&id).is_none_or(|machine| machine.process.is_some()) {
            return;
        }
        if let Err(failure) = cluster.start(id).await {
            cluster.kill(id);
            self.failed(cluster, id, &failure);
        }
    }

    async fn recover(&mut self, cluster: &mut Cluster, recovery: Recovery) {
        cluster.trace.note(format!("-- {recovery:?}"));
        match recovery {
            Recovery::Start(id) => self.start(cluster, id).await,
            Recovery::Heal(number) => {
                self.blocked_links.remove(&number);
                cluster.net.heal();
                self.blocked_links
                    .values()
                    .flatten()
                    .for_each(|(from, to)| cluster.net.block(*from, *to));
            }
            Recovery::Continue(id) => {
                if let Some(process) = self.process(cluster, id) {
                    process.gate.open();
                }
            }
            Recovery::Admit(id) => cluster.net.admit(id),
            Recovery::FastLink(id) => cluster.net.slow_down(id, Duration::ZERO),
            Recovery::InOrder => cluster.net.set_delay(cluster.options.delay),
            Recovery::FastDisk(id) => cluster.set_pace(id, cluster.options.disk),
            Recovery::RoomOnDisk(id) => {
                if let Some(machine) = cluster.machines.get(&id) {
                    machine.disk.set_capacity(u64::MAX);
                    machine.store.set_full(false);
                }
            }
            Recovery::ReleaseCheckpoints(id) => {
                if let Some(process) = self.process(cluster, id) {
                    process.node.hold_checkpoints(false);
                }
            }
            Recovery::SteadyClock(id) => {
                if let Some(machine) = cluster.machines.get(&id) {
                    machine.clock.drift(0);
                }
            }
            Recovery::SteadyTimers(id) => {
                if let Some(process) = self.process(cluster, id) {
                    process.gate.set_drift(0);
                }
            }
            Recovery::Stopped(id) => {
                cluster.kill(id);
                self.start(cluster, id).await;
            }
            Recovery::CutAgain(id, times) => self.cut_again(cluster, id, times),
            Recovery::ApplyDamage(id) => self.apply_damage(cluster, id).await,
            Recovery::CheckDamaged(id) => self.check_damaged(cluster, id),
            Recovery::PutBack => self.put_back_all(cluster),
            Recovery::StartReplaced(id) => {
                cluster.trace.fault(format!("replaced node {id} is started again"));
                if let Err(failure) = cluster.start_replaced(id).await {
                    cluster.trace.note(format!("{id} can't start: {failure}"));
                }
            }
        }
    }

    fn process(&self, cluster: &Cluster, id: NodeId) -> Option<Process> {
        cluster.machines.get(&id)?.process.clone()
    }

    /// Injects one fault.
    async fn inject(&mut self, cluster: &mut Cluster, kind: Kind) {
        let up: Vec<NodeId> = cluster.up().into_iter().filter(|id| !self.is_down(*id)).collect();
        let Some(one) = cluster.one_of(&up) else { return };
        match kind {
            Kind::Crash
            | Kind::CrashAll
            | Kind::CrashZone
            | Kind::Torn
            | Kind::Kill
            | Kind::Restart
            | Kind::StepDown
            | Kind::Pause
            | Kind::Panic => self.disturb_process(cluster, kind, one, &up).await,
            Kind::Isolate
            | Kind::IsolateZone
            | Kind::Partition
            | Kind::OneWay
            | Kind::Cut
            | Kind::Proxy
            | Kind::Reject
            | Kind::CutClients
            | Kind::CutTransfer
            | Kind::SlowLink
            | Kind::Reorder => self.break_network(cluster, kind, one),
            Kind::SlowDisk
            | Kind::FullDisk
            | Kind::FailSync
            | Kind::FailStore
            | Kind::HoldCheckpoints => self.disturb_disk(cluster, kind, one),
            Kind::ClockJump => {
                let by_ms = cluster.entropy.below(7_200_000).cast_signed() - 3_600_000;
                cluster.trace.fault(format!("the clock of {one} jumps by {by_ms} ms"));
                cluster.machines[&one].clock.jump(by_ms);
            }
            Kind::ClockDrift => {
                let permille = cluster.entropy.below(401).cast_signed() - 200;
                cluster.trace.fault(format!("the clock of {one} drifts by {permille} in 1000"));
                cluster.machines[&one].clock.drift(permille);
                self.schedule(cluster.below(20_000), Recovery::SteadyClock(one));
            }
            Kind::TimerDrift => {
                let permille = cluster.entropy.below(2 * TIMERS_PERMILLE_MAX + 1).cast_signed()
                    - TIMERS_PERMILLE_MAX.cast_signed();
                cluster.trace.fault(format!("timers of {one} are fast by {permille} in 1000"));
                cluster.process(one).gate.set_drift(permille);
                self.schedule(cluster.below(20_000), Recovery::SteadyTimers(one));
            }
            Kind::AddNode | Kind::RemoveNode | Kind::DrainNode | Kind::MoveNode => {
                self.change_members(cluster, kind, one)
            }
            Kind::Promote => self.copy_survivor(cluster, one),
            Kind::Switch => Self::switch(cluster, one),
            Kind::Split => split::request(cluster, one),
            Kind::Vacuum => vacuum::request(cluster, one),
            Kind::LoseBlocks => self.lose_blocks(cluster),
            Kind::Flip | Kind::OldFile | Kind::Wipe | Kind::Replace => {
                self.damage(cluster, kind, one);
            }
        }
    }

    /// Faults of processes.
    async fn disturb_process(
        &mut self,
        cluster: &mut Cluster,
        kind: Kind,
        one: NodeId,
        up: &[NodeId],
    ) {
        match kind {
            Kind::CrashAll => self.crash_together(cluster, up, Duration::ZERO),
            Kind::CrashZone => {
                let mut zone = cluster.zone_with(one);
                zone.retain(|id| up.contains(id));
                self.crash_together(cluster, &zone, down_time(cluster));
            }
            Kind::Torn => {
                let steps = 1 + cluster.entropy.below(40);
                cluster.trace.fault(format!("power cut on {one} after {steps} disk operations"));
                cluster.machines[&one].disk.power_off_after(steps);
            }
            Kind::Kill => {
                cluster.trace.fault(format!("{one} is killed"));
                cluster.kill(one);
                self.schedule(down_time(cluster), Recovery::Start(one));
            }
            Kind::Restart => {
                cluster.trace.fault(format!("{one} is asked to stop"));
                let process = cluster.process(one);
                tokio::spawn(async move { process.stop().await });
                self.schedule(
                    Duration::from_secs(1) + cluster.below(6_000),
                    Recovery::Stopped(one),
                );
            }
            Kind::StepDown => {
                let shard = random_shard(cluster);
                let leads = |id: &NodeId| {
                    let mut shards = cluster.node(*id).outline().shards.into_iter();
                    shards.any(|of| of.shard == shard && of.leader == Some(*id))
                };
                let Some(one) = up.iter().copied().find(leads) else { return };
                cluster.trace.fault(format!("{one} is asked to hand over shard {shard}"));
                let gate = cluster.process(one).gate;
                let node = cluster.node(one);
                tokio::spawn(gate.run(async move { node.step_down(shard).await }));
            }
            Kind::Pause => {
                let time = Duration::from_secs(1) + cluster.below(29_000);
                cluster.trace.fault(format!("{one} is paused for {time:?}"));
                cluster.process(one).gate.close();
                self.schedule(time, Recovery::Continue(one));
            }
            Kind::Panic => {
                let shard = random_shard(cluster);
                cluster.trace.fault(format!("openraft panics on {one} in shard {shard}"));
                let gate = cluster.process(one).gate;
                let node = cluster.node(one);
                tokio::spawn(gate.run(async move { node.panic_core(shard).await }));
            }
            Kind::Crash => {
                cluster.trace.fault(format!("power cut on {one}"));
                cluster.crash(one);
                self.schedule(down_time(cluster), Recovery::Start(one));
            }
            _ => unreachable!("{kind:?} isn't a fault of a process"),
        }
    }

    /// Cuts the power of several machines. They return one by one, after `outage` or a little later.
    fn crash_together(&mut self, cluster: &mut Cluster, nodes: &[NodeId], outage: Duration) {
        cluster.trace.fault(format!("power cut on {nodes:?}"));
        for id in nodes {
            cluster.crash(*id);
            self.schedule(outage + cluster.below(2_000), Recovery::Start(*id));
        }
    }

    /// Faults of disks.
    fn disturb_disk(&mut self, cluster: &mut Cluster, kind: Kind, one: NodeId) {
        let machine = &cluster.machines[&one];
        match kind {
            Kind::SlowDisk => {
                let most = Duration::from_millis(20) + cluster.below(500);
                cluster
                    .trace
                    .fault(format!("the disk of {one} takes up to {most:?} for each write"));
                cluster.set_pace(one, most);
                self.schedule(cluster.below(15_000), Recovery::FastDisk(one));
            }
            Kind::FullDisk => {
                let left = cluster.entropy.below(100 << 10);
                let full = cluster.entropy.below(2) == 0;
                let store = if full { " and its store none" } else { "" };
                cluster.trace.fault(format!("the disk of {one} has {left} B free{store}"));
                machine.disk.set_capacity(machine.disk.used() + left);
                machine.store.set_full(full);
                self.schedule(cluster.below(10_000), Recovery::RoomOnDisk(one));
            }
            Kind::FailSync => {
                let count = 1 + cluster.entropy.below(20);
                cluster.trace.fault(format!("sync {count} of {one} from now fails"));
                machine.disk.fail_sync_after(count);
            }
            Kind::FailStore => {
                let count = 1 + cluster.entropy.below(8);
                let fault = if cluster.entropy.below(2) == 0 {
                    SwitchFault::Lost
                } else {
                    SwitchFault::Kept
                };
                cluster.trace.fault(format!("switch {count} of {one}'s store fails: {fault:?}"));
                machine.store.fail_switch(count, fault);
            }
            Kind::HoldCheckpoints => {
                cluster.trace.fault(format!("{one} writes no checkpoints"));
                cluster.node(one).hold_checkpoints(true);
                self.schedule(cluster.below(15_000), Recovery::ReleaseCheckpoints(one));
            }
            _ => unreachable!("{kind:?} isn't a fault of a disk"),
        }
    }
}

/// A random shard, or the meta group.
fn random_shard(cluster: &Cluster) -> ShardId {
    let shards = cluster.shards_count();
    let shard = u16::try_from(cluster.entropy.below(u64::from(shards) + 1)).unwrap_or(0);
    if shard == shards { ShardId::META } else { ShardId(shard) }
}

/// How long a node is down: half of the time so briefly that the others hardly notice.
fn down_time(cluster: &Cluster) -> Duration {
    let most_ms = if cluster.entropy.below(2) == 0 { 300 } else { 4_000 };
    cluster.below(most_ms)
}
