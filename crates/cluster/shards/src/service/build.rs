//! Builds the parts of a node, each from those that it needs, and starts their tasks.

use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use replication::group::refills::Refills;
use replication::group::sessions::Sessions;
use replication::group::snapshot_receive::IncomingSnapshots;
use shard_api::NodeError;
use shard_api::StopDelays;

use super::{NodeParts, ShardService};
use crate::common::CommonParts;
use crate::defaults::DefaultsSync;
use crate::environment::Environment;
use crate::fatal::FatalCause;
use crate::host::PeerRequests;
use crate::leadership::transfers::LeaderTransfers;
use crate::lineage::LineageKeeper;
use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::membership::addresses::AddressBook;
use crate::membership::admission::Admission;
use crate::membership::forming::Formation;
use crate::membership::relocation::Relocation;
use crate::membership::rounds::MemberRounds;
use crate::monitor::Monitor;
use crate::options::Options;
use crate::repair::keeper::ReplicaKeeper;
use crate::repair::reports;
use crate::repair::write_off::WriteOffs;
use crate::settings::SettingsSync;
use crate::split::runner::Splitter;
use crate::standby::lag::LagMeter;
use crate::standby::splits::SplitGuard;
use crate::status::diagnosis::Diagnoser;
use crate::status::figures::FiguresExchange;
use crate::status::reader::StatusReader;
use crate::supervisor::{CheckedParts, Supervisor};
use crate::tasks::Tasks;
use crate::upgrade::Upgrade;
use crate::users::sync::UserSync;
use crate::vacuum::turns::Vacuum;

/// The parts that no request of a client or an operator goes to.
struct BackgroundParts {
    addresses: Arc<AddressBook>,
    keeper: Arc<ReplicaKeeper>,
    lag: Arc<LagMeter>,
    snapshots: Arc<IncomingSnapshots>,
}

impl ShardService {
    /// Opens the data directory, starts a Raft group for each shard, and returns. The cluster forms
    /// and elects leaders in the background: see [`NodeStatus::ready`](shard_api::NodeStatus::ready).
    /// Must be called inside the tokio runtime that is to run the meta group: see
    /// [`Environment::threads`].
    ///
    /// # Errors
    /// The configuration, the data directory or the machine has a fault, which the error names.
    pub fn start(
        options: Options,
        environment: Environment,
    ) -> BoxFuture<'static, Result<Arc<Self>, NodeError>> {
        // An `async fn` is compiled in the crate that awaits it, here with all of openraft.
        Box::pin(async move {
            let data_dir = options.data_dir.clone();
            Self::open(options, environment).await.map_err(|cause| cause.in_directory(&data_dir))
        })
    }

    async fn open(options: Options, environment: Environment) -> Result<Arc<Self>, FatalCause> {
        let (common, witness) = CommonParts::open(options, environment)?;
        let (parts, background) = NodeParts::build(Arc::new(common));
        parts.formation.resume(&witness).await?;
        parts.start_tasks(background);
        Ok(Arc::new(Self { parts: Box::new(parts) }))
    }
}

impl NodeParts {
    fn build(common: Arc<CommonParts>) -> (Self, BackgroundParts) {
        let parts = &common;
        let groups = Arc::new(Groups::new(parts));
        let intake = Arc::new(Intake::new(parts, groups.clone()));
        let snapshots = Arc::new(IncomingSnapshots::default());
        let keeper = Arc::new(ReplicaKeeper::new(parts, groups.clone(), snapshots.clone()));
        let users = Arc::new(UserSync::new(parts, groups.clone()));
        let defaults = Arc::new(DefaultsSync::new(parts, groups.clone(), intake.clone()));
        let settings = Arc::new(SettingsSync::new(parts, groups.clone(), intake.clone()));
        let splitter = Arc::new(Splitter::new(parts, groups.clone(), intake.clone()));

        let addresses = Arc::new(AddressBook::new(parts, groups.clone()));
        let upgrade = Arc::new(Upgrade::new(parts, groups.clone()));
        let formation =
            Formation::new(parts, groups.clone(), intake.clone(), users.clone(), upgrade.clone());
        let formation = Arc::new(formation);
        let admission = Arc::new(Admission::new(parts, groups.clone()));
        let members =
            MemberRounds::new(parts, groups.clone(), addresses.clone(), admission.clone());

        let lineage = Arc::new(LineageKeeper::new(parts, groups.clone()));
        let lag = Arc::new(LagMeter::new(parts, groups.clone()));
        let status = StatusReader::new(
            parts,
            groups.clone(),
            intake.clone(),
            users.clone(),
            formation.clone(),
            lag.clone(),
        );
        let diagnoser = Diagnoser::new(
            parts,
            groups.clone(),
            intake.clone(),
            keeper.clone(),
            admission.clone(),
            lineage.clone(),
        );
        let vacuum = Vacuum::new(parts, groups.clone(), intake.clone(), snapshots.clone());
        let offload = parts.environment.driver.offload();
        let node = Self {
            leader_transfers: LeaderTransfers::new(parts),
            figures: Arc::new(FiguresExchange::new(parts.router.clone(), offload)),
            write_offs: Arc::new(WriteOffs {
                groups: groups.clone(),
                router: parts.router.clone(),
                intake: intake.clone(),
                keeper: keeper.clone(),
            }),
            vacuum: Arc::new(vacuum),
            common,
            groups,
            intake,
            users,
            settings,
            upgrade,
            defaults,
            formation,
            admission,
            members: Arc::new(members),
            splitter,
            lineage,
            status: Arc::new(status),
            diagnoser: Arc::new(diagnoser),
            tasks: Tasks::default(),
            stop_delays: StopDelays::default(),
            skipped: Mutex::default(),
        };
        (node, BackgroundParts { addresses, keeper, lag, snapshots })
    }

    /// Connects to the peers, and starts the work that goes on until the node stops.
    fn start_tasks(&self, background: BackgroundParts) {
        let BackgroundParts { addresses, keeper, lag, snapshots } = background;
        let CommonParts { router, bus, threads, .. } = &*self.common;
        let refills = Arc::new(Refills::default());
        let split_guard =
            Arc::new(SplitGuard { groups: self.groups.clone(), router: router.clone() });

        addresses.update();
        router.start(Arc::new(PeerRequests {
            client_memory: self.common.client_memory.clone(),
            main: threads.main.clone(),
            router: router.clone(),
            bus: bus.clone(),
            groups: self.groups.clone(),
            formation: self.formation.clone(),
            users: self.users.clone(),
            sessions: Arc::new(Sessions::new(split_guard.clone())),
            split_guard,
            snapshots: snapshots.clone(),
            refills: refills.clone(),
            figures: self.figures.clone(),
            write_offs: self.write_offs.clone(),
            vacuum: self.vacuum.clone(),
            lineage: self.lineage.clone(),
        }));

        let checked = CheckedParts {
            addresses,
            settings: self.settings.clone(),
            defaults: self.defaults.clone(),
            status: self.status.clone(),
            diagnoser: self.diagnoser.clone(),
            refills,
            snapshots,
        };
        self.spawn_vital(self.formation.clone().run());
        self.spawn_vital(keeper.run());
        self.tasks.spawn(self.members.clone().run());
        if let Some(relocation) = Relocation::new(&self.common, self.groups.clone()) {
            self.tasks.spawn(relocation.run());
        }
        self.tasks.spawn(reports::run(
            self.groups.clone(),
            router.clone(),
            self.common.memory.clone(),
            bus.clone(),
            lag.clone(),
        ));
        self.tasks.spawn(bus.clone().end_overdue_waits());
        self.tasks.spawn(lag.run());
        self.tasks.spawn(self.vacuum.clone().run());
        self.tasks.spawn(self.lineage.clone().run());
        self.spawn_vital(Supervisor::new(&self.common, self.groups.clone(), checked).run());
        let monitor = Monitor::new(
            self.common.clone(),
            self.groups.clone(),
            self.status.clone(),
            self.users.clone(),
        );
        self.spawn_vital(monitor.run());
        self.tasks.spawn(self.users.clone().run());
        self.spawn_vital(self.splitter.clone().run());
        self.tasks.spawn(self.splitter.clone().follow_map());
        if !self.intake.is_open() {
            self.tasks.spawn(self.intake.clone().expire_waiting());
        }
    }

    /// Starts a task whose error ends the node.
    fn spawn_vital(&self, task: impl Future<Output = Result<(), FatalCause>> + Send + 'static) {
        let fatal = self.common.fatal.clone();
        self.tasks.spawn(async move {
            if let Err(cause) = task.await {
                fatal.raise(cause);
            }
        });
    }
}
