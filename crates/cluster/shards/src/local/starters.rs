//! Starts the tasks of one shard: those that serve this node's clients, and those of its group.
//! `LocalShards` decides when.

use std::sync::{Arc, Weak};
use std::time::Duration;

use archive::Archive;
use base::{NodeId, ShardId};
use journal::Journal;
use journal::guard::Identity;
use replica::machine::OnBroken;
use replica::machine::data::{EventReceiver, ReplicaMachine};
use replica::state::Replica;
use replica::{read_ahead, state_machine};
use replication::group::pulse;
use replication::group::shard::{GroupSetup, RaftGroup, Times};
use replication::group::typed::{DataGroup, GroupOf};
use replication::peers::clock::LeaderClock;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use replication::requests::barrier::Barrier;
use replication::requests::block_check::BlockCheck;
use replication::requests::empty_reads::EmptyReads;
use replication::requests::gateway::handle::{Budget, Handle};
use replication::requests::gateway::{Gateway, GatewaySetup};
use replication::requests::outages::OutageWatch;
use replication::requests::propose::{Checks, Proposer};
use replication::requests::route::Route;
use replication::requests::routing::Routing;
use replication::requests::shard::Shard;
use replication::requests::waits::server::WaitServer;
use replication::requests::waits::subscriptions::{Subscriptions, SubscriptionsSetup};
use replication::requests::{read, scheduled, upkeep};
use shard_api::{Bus, BusMessage, ClientMemory, NodeError, Subscriber};
use streams::Origin;
use tokio::sync::{mpsc, watch};
use topology::ShardMap;

use crate::common::CommonParts;
use crate::disk::gauge::DiskGauge;
use crate::environment::ShardThreads;
use crate::fatal::FatalCause;
use crate::options::Options;
use crate::tasks::Tasks;

/// Starts the gateway and the subscriptions of a data shard, which need no replica on this node.
pub(super) struct GatewayStarter {
    origin: Origin,
    router: Arc<Router>,
    routing: Arc<Routing>,
    budget: Arc<Budget>,
    client_memory: ClientMemory,
    request_timeout: Duration,
    threads: ShardThreads,
}

impl GatewayStarter {
    pub(super) fn new(parts: &CommonParts, identity: Identity) -> Self {
        Self {
            origin: Origin {
                node: identity.node,
                read_session: None,
                incarnation: identity.incarnation,
            },
            router: parts.router.clone(),
            routing: parts.routing.clone(),
            budget: parts.budget.clone(),
            client_memory: parts.client_memory.clone(),
            request_timeout: parts.options.request_timeout,
            threads: parts.threads.clone(),
        }
    }

    /// Starts the gateway and the subscriptions of a data shard, and returns their handles. `running`
    /// holds the shard's Raft group whenever that runs on this node.
    pub(super) fn start(
        &self,
        shard: ShardId,
        running: &watch::Sender<Option<Arc<Shard>>>,
        tasks: &Tasks,
    ) -> (Handle, Subscriber) {
        let thread = self.threads.of(shard);
        let route = || Route::new(shard, running.subscribe(), self.router.clone());

        let budget = self.budget.share();
        let (gateway, requests) = Handle::new(budget.clone());
        let setup = GatewaySetup {
            origin: self.origin,
            shard,
            route: route(),
            router: self.router.clone(),
            routing: self.routing.clone(),
            budget,
            memory: self.client_memory.clone(),
            timeout: self.request_timeout,
            requests,
        };
        tasks.keep(thread.spawn(Gateway::new(setup).run()));

        let (subscriber, changes) = Subscriber::new();
        let setup = SubscriptionsSetup {
            shard,
            origin: self.origin,
            timeout: self.request_timeout,
            route: route(),
            router: self.router.clone(),
            routing: self.routing.clone(),
            changes,
        };
        tasks.keep(thread.spawn(Subscriptions::new(setup).run()));
        (gateway, subscriber)
    }
}

/// Starts a replica's Raft group and the tasks that answer its requests. Its methods must be called
/// on the shard's thread.
pub(super) struct GroupStarter {
    options: Arc<Options>,
    journal: Journal,
    archive: Arc<Archive>,
    router: Arc<Router>,
    routing: Arc<Routing>,
    clock: Arc<LeaderClock>,
    bus: Arc<Bus>,
    on_broken: OnBroken,
    gauge: Arc<DiskGauge>,
    memory: Arc<MemoryGauge>,
    client_memory: ClientMemory,
}

impl GroupStarter {
    pub(super) fn new(parts: &CommonParts, journal: Journal, archive: Arc<Archive>) -> Self {
        Self {
            options: parts.options.clone(),
            journal,
            archive,
            router: parts.router.clone(),
            routing: parts.routing.clone(),
            clock: parts.clock.clone(),
            bus: parts.bus.clone(),
            gauge: parts.gauge.clone(),
            memory: parts.memory.clone(),
            client_memory: parts.client_memory.clone(),
            on_broken: parts.data_dir.on_broken(&parts.fatal),
        }
    }

    /// Starts the Raft group of `replica`. `map` is a shard map that contains the shard, if this node
    /// knows one. A group that is `restarted` doesn't vote until old leases have expired.
    pub(super) async fn start<M: ReplicaMachine>(
        &self,
        replica: Arc<Replica<M>>,
        map: Option<ShardMap>,
        restarted: bool,
        tasks: &Tasks,
    ) -> Result<GroupOf<M>, FatalCause> {
        let Self { options, router, .. } = self;
        let times = Times { heartbeat: options.heartbeat, election: options.election };
        let setup = GroupSetup {
            node: options.node,
            map,
            replica: replica.clone(),
            journal: self.journal.clone(),
            router: router.clone(),
            times,
            fatal: self.on_broken.clone(),
            quiet: restarted,
        };
        let group = RaftGroup::start(setup)
            .await
            .map_err(|error| FatalCause::unlocated(NodeError::Untrusted(error.to_string())))?;
        tasks.spawn(state_machine::follow(group.raft.clone(), group.replica.positions()));
        tasks.spawn(group.elector.clone().run(group.clone()));
        tasks.spawn(pulse::run(group.clone(), router.clone(), times));
        Ok(GroupOf { group, replica })
    }

    /// Starts the tasks that answer a data shard's writes, reads and waits, and the shard's background
    /// tasks.
    pub(super) fn serve(&self, group: DataGroup, gateway: Handle, tasks: &Tasks) -> Arc<Shard> {
        let Self { options, router, clock, .. } = self;
        let (proposer, runs) = mpsc::unbounded_channel();
        let barrier = Arc::new(Barrier::new(group.clone(), router.clone(), options.reads));
        let empty_reads = EmptyReads::new(group.clone(), clock.clone(), barrier.clone());
        let blocks = BlockCheck::new(group.clone(), self.archive.clone());
        let (waits, wait_requests) = mpsc::unbounded_channel();
        let wait_server =
            WaitServer::new(group.clone(), clock.clone(), router.clone(), wait_requests);
        let proposing = Proposer::new(
            group.clone(),
            clock.clone(),
            runs,
            empty_reads,
            wait_server,
            Checks { blocks, memory: self.memory.clone() },
            router.clone(),
        );
        let outages = proposing.outages();
        tasks.spawn(proposing.run());

        let (reader, reads) = mpsc::unbounded_channel();
        tasks.spawn(read::serve(barrier, clock.clone(), self.client_memory.clone(), reads));

        let shard = Arc::new(Shard { group, proposer, reader, waits });
        self.start_background_tasks(&shard, gateway, outages, tasks);
        shard
    }

    /// Starts the tasks for reading ahead, for events, for scheduled entries and for upkeep.
    fn start_background_tasks(
        &self,
        shard: &Arc<Shard>,
        gateway: Handle,
        outages: OutageWatch,
        tasks: &Tasks,
    ) {
        let Self { router, routing, clock, bus, .. } = self;
        tasks.spawn(read_ahead::run(Arc::downgrade(&shard.group.replica)));
        shard.group.replica.with(|data| data.publish_to(bus.clone()));
        let wanted = bus.events_wanted();
        let events = shard.group.replica.with(|data| data.events_while(wanted));
        let shard = Arc::downgrade(shard);
        tasks.spawn(forward_events(bus.clone(), router.clone(), shard.clone(), events));
        let gauge = self.gauge.clone();
        let timer = scheduled::Timer {
            shard: shard.clone(),
            clock: clock.clone(),
            memory: self.memory.clone(),
            has_space: Box::new(move |voters| gauge.blocking_voter(voters).is_none()),
            gateway: gateway.clone(),
        };
        tasks.spawn(timer.run(routing.clone()));
        tasks.spawn(upkeep::run(
            shard,
            clock.clone(),
            gateway,
            routing.clone(),
            router.clone(),
            outages,
        ));
    }
}

/// Forwards a shard's events to the subscribers on this node, until the shard's state machine is
/// gone. The leader also sends them to nodes that want them and have no replica.
async fn forward_events(
    bus: Arc<Bus>,
    router: Arc<Router>,
    shard: Weak<Shard>,
    mut events: EventReceiver,
) {
    while let Some(events) = events.next().await {
        bus.deliver_events(&events);
        let Some(led) = shard.upgrade().filter(|shard| shard.group.leads()) else { continue };
        let lacking = peers_wanting_events(&router, led.group.shard);
        for peer in lacking {
            for notice in bus.notices_of(&events) {
                router.notify(peer, &BusMessage::Plain(notice));
            }
        }
    }
}

/// The peers that want events and have no replica of a shard.
fn peers_wanting_events(router: &Router, shard: ShardId) -> Vec<NodeId> {
    let reports = router.reports.borrow();
    let lacking =
        reports.iter().filter(|(_, it)| it.wants_events && !it.replicas.contains_key(&shard));
    lacking.map(|(peer, _)| *peer).collect()
}
