//! The regular round of a node: it measures the disk, follows the peers' addresses, rebuilds groups
//! whose core panicked, checks the leaderships, and sends new settings to the shards. The work itself
//! is done by the parts that it calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use replication::group::leadership::LeaseWarnings;
use replication::group::refills::Refills;
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::group::typed::DataGroup;
use replication::peers::clock::LeaderClock;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use tokio::time::{Instant, sleep};
use topology::health::Leaders;

use crate::common::CommonParts;
use crate::defaults::DefaultsSync;
use crate::disk::gauge::DiskGauge;
use crate::fatal::FatalCause;
use crate::leadership::stalls::Stalls;
use crate::leadership::transfers::LeaderTransfers;
use crate::local::groups::Groups;
use crate::local::memory;
use crate::local::shards::LocalShards;
use crate::membership::addresses::AddressBook;
use crate::settings::SettingsSync;
use crate::status::diagnosis::Diagnoser;
use crate::status::reader::StatusReader;

/// Time between two rounds.
const EVERY: Duration = Duration::from_millis(500);

/// How long all leaders must have been unchanged before one is moved for balance: after a failure
/// the cluster settles first.
const BALANCE_PAUSE: Duration = Duration::from_secs(10);

/// Calls the regular checks of the other parts in a fixed order, and logs what changes.
pub(super) struct Supervisor {
    groups: Arc<Groups>,
    router: Arc<Router>,
    clock: Arc<LeaderClock>,
    gauge: Arc<DiskGauge>,
    memory: Arc<MemoryGauge>,
    checked: CheckedParts,
    leader_transfers: LeaderTransfers,
    stalls: Stalls,
    lease_warnings: LeaseWarnings,
    leaders: Leaders,
    /// When a leader last changed, or this node last requested a transfer for balance or to the preferred
    /// zone.
    settled_since: Instant,
    /// The nodes that this one waits for, as last logged.
    missing: Option<String>,
}

/// The parts that the supervisor calls in each round.
pub(super) struct CheckedParts {
    pub(super) addresses: Arc<AddressBook>,
    pub(super) settings: Arc<SettingsSync>,
    pub(super) defaults: Arc<DefaultsSync>,
    pub(super) status: Arc<StatusReader>,
    pub(super) diagnoser: Arc<Diagnoser>,
    pub(super) refills: Arc<Refills>,
    pub(super) snapshots: Arc<IncomingSnapshots>,
}

impl Supervisor {
    pub(super) fn new(parts: &CommonParts, groups: Arc<Groups>, checked: CheckedParts) -> Self {
        Self {
            groups,
            router: parts.router.clone(),
            clock: parts.clock.clone(),
            gauge: parts.gauge.clone(),
            memory: parts.memory.clone(),
            checked,
            leader_transfers: LeaderTransfers::new(parts),
            stalls: Stalls::new(parts),
            lease_warnings: LeaseWarnings::default(),
            leaders: Leaders::new(),
            settled_since: Instant::now(),
            missing: None,
        }
    }

    /// Runs the regular checks in rounds, until the node stops or a fatal error occurs.
    pub(super) async fn run(mut self) -> Result<(), FatalCause> {
        let groups = self.groups.clone();
        loop {
            sleep(EVERY).await;
            self.log_missing();
            match groups.shards() {
                Some(shards) => self.round(shards).await?,
                None => {
                    self.gauge.measure();
                }
            }
        }
    }

    async fn round(&mut self, shards: &LocalShards) -> Result<(), FatalCause> {
        self.inform_peers(shards);
        memory::save_if_low(&self.groups, &self.memory);
        let CheckedParts { addresses, refills, snapshots, diagnoser, .. } = &self.checked;
        let members = addresses.update();
        refills.drop_abandoned();
        snapshots.drop_abandoned();
        shards.rebuild_panicked().await?;
        diagnoser.observe(shards);
        self.check_leaderships(shards, &members).await;
        self.checked.settings.follow()?;
        self.checked.defaults.follow();
        Ok(())
    }

    /// Updates the disk state that this node reports to its peers. Resends the report if the clock has recently
    /// jumped or if `Meta::is_spread` holds, because some peers otherwise get few frames from this node.
    fn inform_peers(&self, shards: &LocalShards) {
        shards.storage().measure_disk();
        self.router.set_pressed(shards.storage().is_pressed());
        // Each frame tells free space and clock. Nodes that share no shard exchange little else, and
        // neither do two followers.
        let has_jumped = self.clock.has_jumped_lately();
        if has_jumped || shards.meta().is_some_and(|meta| meta.is_spread()) {
            self.router.repeat_report();
        }
    }

    async fn check_leaderships(&mut self, shards: &LocalShards, members: &[NodeId]) {
        self.leader_transfers.give_up_if_full(shards).await;
        self.stalls.transfer_stalled(shards).await;
        let groups = shards.groups();
        let expired = groups.iter().filter_map(|group| Some((group.shard, group.expired_lease()?)));
        self.lease_warnings.log(expired);
        self.observe_leaders();
        self.leader_transfers.judge_earlier(shards, &self.leaders);
        self.clock.follow(members, || latest_clock_ms(&shards.data_groups()));
        if !self.clock.may_lead() {
            self.leader_transfers.give_up_one_for_clock(shards).await;
        } else if self.settled_since.elapsed() >= BALANCE_PAUSE {
            let has_transferred = self.leader_transfers.return_to_zone(shards, &self.leaders).await
                || self.leader_transfers.balance(shards, &self.leaders).await;
            // A leader accepts no writes during a transfer, so a failed transfer costs an election.
            // The next one waits for `BALANCE_PAUSE` again, whether this one succeeds or not.
            if has_transferred {
                self.settled_since = Instant::now();
            }
        }
    }

    fn observe_leaders(&mut self) {
        let placements = self.checked.status.outline().all_shards();
        let leaders: Leaders = placements.iter().map(|it| (it.shard, it.leader)).collect();
        if leaders != self.leaders {
            log_leaders(&self.leaders, &leaders);
            self.leaders = leaders;
            self.settled_since = Instant::now();
        }
    }

    /// Logs which nodes must be reached before shards can have leaders, whenever that changes.
    fn log_missing(&mut self) {
        let status = self.checked.status.of_nodes();
        let waits_for = status.waits_for();
        if waits_for == self.missing {
            return;
        }
        match &waits_for {
            Some(missing) if status.formed => {
                tracing::warn!("no shard has a leader until {missing} can be reached");
            }
            Some(missing) => tracing::info!("the cluster is formed once {missing} can be reached"),
            None => tracing::info!("enough nodes are connected"),
        }
        self.missing = waits_for;
    }
}

/// Logs the shards whose leader has changed, in one line per new leader.
fn log_leaders(before: &Leaders, now: &Leaders) {
    let mut led: BTreeMap<Option<NodeId>, Vec<String>> = BTreeMap::new();
    for (shard, leader) in now {
        if before.get(shard).copied().flatten() != *leader {
            led.entry(*leader).or_default().push(shard.to_string());
        }
    }
    for (leader, shards) in led {
        let shards = shards.join(",");
        match leader {
            Some(leader) => tracing::info!(%leader, %shards, "shards have a new leader"),
            None => tracing::info!(%shards, "shards have no leader"),
        }
    }
}

/// The latest clock of these shards.
fn latest_clock_ms(groups: &[DataGroup]) -> u64 {
    let clock_ms = |group: &DataGroup| group.replica.with(|data| data.state().clock().now_ms);
    groups.iter().map(clock_ms).max().unwrap_or(0)
}
