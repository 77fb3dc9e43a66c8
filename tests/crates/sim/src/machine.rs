//! One simulated machine: a disk, a store and a clock, which outlive the process on it; and the
//! process, which runs all of the product except its sockets.

mod clock;

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use base::{Clock, Entropy, NodeId, SeededEntropy, SimDisk};
use futures::FutureExt;
use grpc_port::{GroupsService, StreamsService};
use parking_lot::Mutex;
use port_common::access::Access;
use port_common::shards::PortShards;
use resp_port::PortMode;
use shard_api::tasks::Gate;
use shard_api::{NodeError, Shards};
use shards::{Driver, Environment, ShardService};
use store::Memory;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::cluster::network::SimNet;
use crate::pipe::{self, CutHandle, Delay, PipeEnd};
use clock::SimClock;

/// A machine, with or without a running process.
pub(crate) struct Machine {
    pub(crate) id: NodeId,
    pub(crate) disk: SimDisk,
    pub(crate) store: Memory,
    pub(crate) clock: Arc<SimClock>,
    /// The shortest and the longest time that a write and sync takes.
    pub(crate) sync_time: Arc<Mutex<(Duration, Duration)>>,
    pub(crate) process: Option<Process>,
    /// Number of processes started on it so far.
    pub(crate) generation: u64,
    entropy: Arc<SeededEntropy>,
}

/// A node's process. Clones refer to the same one.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) id: NodeId,
    pub(crate) began: Instant,
    pub(crate) gate: Gate,
    pub(crate) node: Arc<ShardService>,
    resp: resp_port::Handle,
    /// Client connections, including ones that have ended.
    connections: Arc<Mutex<Vec<CutHandle>>>,
    grpc: StreamsService,
    stop: CancellationToken,
}

impl Machine {
    /// Creates a machine on which nothing has run.
    pub(crate) fn new(id: NodeId, wall_ms: u64, seed: u64) -> Self {
        let entropy = Arc::new(SeededEntropy::new(seed));
        Self {
            id,
            disk: SimDisk::new(entropy.next_u64()),
            store: Memory::new(),
            clock: Arc::new(SimClock::at(wall_ms + entropy.below(200))),
            sync_time: Arc::default(),
            process: None,
            generation: 0,
            entropy,
        }
    }

    /// Another machine, with what a power cut would leave of this one's data.
    pub(crate) fn fork(&self, seed: u64) -> Self {
        let copy = Self {
            disk: self.disk.fork(seed),
            store: self.store.fork(),
            ..Self::new(self.id, self.clock.wall_ms(), seed)
        };
        copy.recover_from_power_cut();
        copy
    }

    /// Cuts the power of a machine without a process, and ends the faults of its disk.
    pub(crate) fn recover_from_power_cut(&self) {
        self.disk.crash();
        self.disk.forget_accidents();
        self.disk.set_capacity(u64::MAX);
        self.store.crash();
        self.store.clear_damage();
    }

    /// Replaces its disk with an empty one.
    pub(crate) fn empty(&mut self, seed: u64) {
        self.disk = SimDisk::new(seed);
        self.store = Memory::new();
    }

    /// Starts a process.
    pub(crate) async fn start(
        &mut self,
        options: shards::Options,
        net: &SimNet,
    ) -> Result<(), NodeError> {
        let gate = Gate::new(self.entropy.next_u64());
        let sync_time = self.sync_time.clone();
        let entropy = self.entropy.clone();
        let pace = move || {
            let (least, most) = *sync_time.lock();
            least + Duration::from_micros(entropy.below((most - least).as_micros() as u64 + 1))
        };
        let world = Environment {
            dialect: Some(&dialect::RedisDialect),
            threads: Vec::new(),
            disk: Arc::new(self.disk.clone()),
            clock: self.clock.clone(),
            entropy: self.entropy.clone(),
            link: net.link(self.id),
            stores: Arc::new(self.store.clone()),
            driver: Driver::Task(Arc::new(pace)),
        };
        self.take_refused();
        self.generation += 1;
        let began = Instant::now();
        let memory_bytes = options.memory_bytes;
        let node = gate.run(ShardService::start(options, world)).await;
        let node = node.inspect_err(|_| gate.kill())?;
        let process = gate.within(|| self.process(began, &gate, node, memory_bytes));
        self.process = Some(process);
        Ok(())
    }

    fn process(
        &self,
        began: Instant,
        gate: &Gate,
        node: Arc<ShardService>,
        memory_bytes: u64,
    ) -> Process {
        let shards = PortShards::new(node.clone(), Default::default());
        let access = Arc::new(Access::new(None, self.clock.clone()));
        access.attach(node.clone());
        let options = resp_port::Options {
            mode: PortMode::Standalone,
            node: self.id,
            access: Arc::clone(&access),
            tls: Default::default(),
            entry_bytes_max: 1 << 20,
            connections_max: 1_000,
            memory_bytes,
            output_bytes_max: 64 << 20,
            sentinel_names: Vec::new(),
            shares_database: false,
            unsupported: Default::default(),
        };
        let resp = resp_port::Handle::open(options, address(), shards.clone(), self.clock.clone());
        let stop = CancellationToken::new();
        let options = grpc_port::Options {
            node: None,
            entry_bytes_max: 1 << 20,
            connections_max: 1_000,
            access: Arc::clone(&access),
            tls: Default::default(),
        };
        let grpc = StreamsService::new(shards, &options, stop.clone());
        let connections = Arc::default();
        Process { id: self.id, began, gate: gate.clone(), node, resp, connections, grpc, stop }
    }

    /// Whether an injected disk fault has hit since the last call.
    pub(crate) fn take_refused(&self) -> bool {
        let disk = self.disk.take_refused();
        let store = self.store.take_refused();
        disk || store
    }

    /// Kills the process. Its writes stay, synced or not.
    pub(crate) fn kill(&mut self, net: &SimNet) {
        self.end(net);
        self.disk.kill();
    }

    /// Cuts the power. A part of the unsynced writes is lost.
    pub(crate) fn crash(&mut self, net: &SimNet) {
        self.end(net);
        self.disk.crash();
        self.store.crash();
    }

    fn end(&mut self, net: &SimNet) {
        if let Some(process) = self.process.take() {
            process.gate.kill();
            net.remove(self.id);
        }
    }
}

impl Process {
    /// Opens a connection to its RESP port.
    pub(crate) fn connect(&self, delay: &Delay) -> PipeEnd {
        let (client, server, cut) = pipe::pair(delay);
        self.connections.lock().push(cut);
        let serving =
            self.gate.within(|| self.resp.serve(server, address(), address(), self.stop.clone()));
        // A real node, too, answers its clients before it stops.
        let delay = self.node.stop_delays().add();
        tokio::spawn(self.gate.run(serving.map(|_| drop(delay))));
        client
    }

    /// Cuts all client connections, with the bytes in flight. Returns how many there were.
    pub(crate) fn cut_clients(&self) -> usize {
        let connections = std::mem::take(&mut *self.connections.lock());
        connections.iter().filter(|connection| connection.cut()).count()
    }

    /// Its gRPC service. Calls must run inside the process's gate.
    pub(crate) fn grpc(&self) -> StreamsService {
        self.grpc.clone()
    }

    /// Its gRPC service for groups. Calls must run inside the process's gate.
    pub(crate) fn groups(&self) -> GroupsService {
        GroupsService::new(
            PortShards::new(self.node.clone(), Default::default()),
            self.stop.clone(),
        )
    }

    /// Stops in order, as after SIGTERM: hands leadership over, finishes pending requests and ends.
    pub(crate) async fn stop(&self) {
        let node = self.node.clone();
        let stop = self.stop.clone();
        let stopping = async move {
            node.hand_over().await;
            stop.cancel();
            let finished = node.stop_delays().ended();
            drop(tokio::time::timeout(Duration::from_secs(10), finished).await);
            node.stop().await;
        };
        self.gate.run(stopping).await;
    }
}

/// A peer address for connections that have none.
fn address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, 1).into()
}
