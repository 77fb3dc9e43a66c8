//! A node's life: `run` binds its ports, opens its data, serves clients, and stops in reverse
//! order.

mod client_ports;
mod enrolment;
mod listeners;
mod options;
mod predecessor;
mod rotation;
mod signals;
mod stop_deadline;
mod user_requests;

use std::sync::Arc;
use std::time::Duration;

use base::{Clock, Disk, Entropy, threads_of};
use node_config::Config;
use port_common::access::Access;
use port_common::descriptors;
use port_common::threads::{self, BLOCKING, Threads};
use shard_api::ClusterView;
use shard_api::board::ProblemBoard;
use tokio::runtime::Runtime;
use transport::GrpcLink;
use web_port::Pages;

use crate::failure::{MachineError, ServerFailure};
use crate::ports;
use crate::watchdog::Watchdog;
use client_ports::ClientPorts;
use enrolment::Enroller;
use listeners::{ClientListeners, Listeners};
use signals::Signals;
use stop_deadline::StopDeadline;

/// How often a stopping node checks whether a peer can still take over its leaderships.
const PEERS_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// How long the node waits for blocking calls after everything else has ended.
const BLOCKING_TIMEOUT: Duration = Duration::from_millis(500);

/// The clock, the source of randomness and the file system of a node.
#[derive(Clone)]
pub struct World {
    pub clock: Arc<dyn Clock>,
    pub entropy: Arc<dyn Entropy>,
    pub disk: Arc<dyn Disk>,
}

/// Runs a node until SIGTERM, SIGINT, a client's SHUTDOWN or a failure.
pub fn run(config: &Config, world: &World) -> Result<(), ServerFailure> {
    predecessor::wait_for_end(config, &*world.disk);
    let listeners = Listeners::bind(&config.node.listen)?;

    descriptors::raise(config.node.limits.connections_max);
    let pages = Pages::new(config, Arc::clone(&world.clock));
    let tls = config.node.security.clients.policy.clone();
    let http = web_port::Server::start(listeners.http, tls, pages.clone());
    let http = http.map_err(|error| ServerFailure::cannot("serve HTTP", error))?;
    let deadline = StopDeadline::watch(config.node.limits.request_timeout);
    let deadline = deadline.map_err(no_thread)?;
    let runtime = runtime()?;
    let ended = runtime.block_on(serve(config, world, &pages, listeners.clients, &deadline));
    deadline.start(ended.as_ref().err());
    http.stop();
    shut_down(runtime);
    ended
}

/// Ends the runtime, and logs the threads whose blocking calls have not returned.
fn shut_down(runtime: Runtime) {
    runtime.shutdown_timeout(BLOCKING_TIMEOUT);
    let threads = threads_of("self");
    let left: Vec<&str> =
        threads.split("; ").filter(|thread| thread.starts_with(BLOCKING)).collect();
    if !left.is_empty() {
        let threads = left.join("; ");
        tracing::warn!(
            %threads,
            "stopped without waiting for blocking calls that hang, such as the DNS lookup of a peer"
        );
    }
}

fn no_thread(error: std::io::Error) -> ServerFailure {
    ServerFailure::cannot("start a thread", error)
}

async fn serve(
    config: &Config,
    world: &World,
    pages: &Pages,
    listeners: ClientListeners,
    deadline: &StopDeadline,
) -> Result<(), ServerFailure> {
    let cannot_listen = |error| ServerFailure::cannot("listen for signals", error);
    let mut signals = Signals::listen().map_err(cannot_listen)?;
    let security = config.node.security.clone();
    let hangup = signals::hangup(security.has_files()).map_err(cannot_listen)?;
    let problems = pages.problems.clone();
    let access = Arc::clone(&pages.access);
    let clock = Arc::clone(&world.clock);
    tokio::spawn(rotation::follow(security, access, clock, hangup, problems.clone()));
    let tls = config.node.security.peers.policy.clone();
    let scale = shards::timeout_scale(config.cluster.election.1);
    let (threads, _running) = Threads::start(config.node.threads).map_err(no_thread)?;
    let link = GrpcLink::bind(config.node.listen.peer, tls, scale, threads.for_links()).await;
    let link = link.map_err(|error| ports::refused("peer", config.node.listen.peer, error))?;
    let link = Arc::new(link);
    warn_if_hidden_from_peers(config);
    let enroller =
        Enroller::new(config, &*world.disk, &*world.entropy, &link, &problems, &pages.obstacle);
    let world_of_shards = options::world(world, link, config.node.limits.memory, &threads);
    let (config, node) = &tokio::select! {
        opened = open(config, enroller.as_ref(), &listeners, world_of_shards, problems.clone()) => opened?,
        name = signals.next() => {
            tracing::info!(signal = name, "stopping before the data is open");
            return Ok(());
        }
    };
    node.end_on_panic();
    pages.access.attach(node.clone());
    warn_without_password(config, &pages.access);
    warn_of_lowered_memory(config);
    tokio::spawn(user_requests::serve(config.node.data_dir.clone(), Arc::clone(&pages.access)));
    pages.open(node.clone());
    let _watchdog =
        Watchdog::start(&[threads.workers(), threads.for_links()].concat()).map_err(no_thread)?;
    let mut client_ports =
        ClientPorts::open(config, world, node, pages, listeners, &threads, &problems)?;
    if cfg!(debug_assertions) {
        tracing::info!("this is not a release build, and several times slower");
    }
    tracing::info!(node = %config.node.id, resp = %config.node.listen.resp, "serving");
    let failed = tokio::select! {
        name = signals.next() => {
            tracing::info!(signal = name, "stopping");
            None
        }
        failure = client_ports.ended() => {
            if failure.is_none() {
                tracing::info!("stopping: a client sent SHUTDOWN");
            }
            failure
        }
        failure = removed(node, enroller.as_ref()) => failure,
        failure = node.failed() => Some(ServerFailure::from(failure)),
    };
    deadline.start(failed.as_ref());
    if let Some(failure) = failed {
        // End without answering clients: the state may be wrong.
        return Err(failure);
    }
    hand_over(node).await;
    client_ports.close(config.node.limits.request_timeout, finish_writes(node)).await;
    node.stop().await;
    stopped(config, node)
}

/// Opens the node's data, and returns the configuration with the node's id. A node that `cluster.toml`
/// does not list may only join a formed cluster.
async fn open(
    config: &Config,
    enroller: Option<&Enroller<'_>>,
    listeners: &ClientListeners,
    world: shards::Environment,
    problems: ProblemBoard,
) -> Result<(Config, Arc<shards::ShardService>), ServerFailure> {
    let start =
        |config: &Config| shards::ShardService::start(options::for_shards(config, problems), world);
    if let Some(enroller) = enroller {
        let identified = enroller.identify(listeners).await?;
        let node = start(&identified.config).await?;
        return Ok((enroller.confirm(identified, &node).await?, node));
    }
    let node = start(config).await?;
    match config.unlisted() {
        Some(unlisted) if !node.may_join().await => Err(unlisted.into()),
        _ => Ok((config.clone(), node)),
    }
}

/// Waits until the node is removed from its cluster. Returns a failure if the removal cannot be recorded in the
/// data directory.
async fn removed(
    node: &shards::ShardService,
    enroller: Option<&Enroller<'_>>,
) -> Option<ServerFailure> {
    let failure = match enroller {
        Some(enroller) => enroller.until_removed(node).await.err(),
        None => {
            node.removed().await;
            None
        }
    };
    tracing::info!("stopping: this node is removed, and its data directory may be deleted");
    failure
}

/// Transfers the node's leaderships, as long as another node can take them.
async fn hand_over(node: &shards::ShardService) {
    tokio::select! {
        () = node.hand_over() => {}
        () = no_successor(node) => {
            tracing::info!("no other node can take over this node's leaderships");
        }
    }
}

/// Waits for the writes that no client waits for, as long as they can be committed.
async fn finish_writes(node: &shards::ShardService) {
    let no_majority = async {
        while shard_api::reaches_majority(&node.outline().peers) {
            tokio::time::sleep(PEERS_CHECK_INTERVAL).await;
        }
    };
    tokio::select! {
        () = shard_api::Shards::stop_delays(node).ended() => {}
        () = no_majority => {}
    }
}

/// The result of a stop: a failure if part of the node hung and was not waited for.
fn stopped(config: &Config, node: &shards::ShardService) -> Result<(), ServerFailure> {
    let Some(skipped) = node.skipped() else {
        tracing::info!("stopped");
        return Ok(());
    };
    let data_dir = config.node.data_dir.clone();
    Err(MachineError::Hung { data_dir, parts: skipped }.into())
}

/// Waits until no connected peer can take over leaderships: all are stopping, or there is no
/// majority. Without this, a cluster whose nodes all stop at once would wait for itself.
async fn no_successor(node: &shards::ShardService) {
    loop {
        let status = node.outline();
        let can_lead = |peer: &shard_api::PeerStatus| {
            peer.connected && !peer.leaving && !peer.is_standby && peer.node != status.node
        };
        if !status.peers.iter().any(can_lead) || !shard_api::reaches_majority(&status.peers) {
            return;
        }
        tokio::time::sleep(PEERS_CHECK_INTERVAL).await;
    }
}

fn runtime() -> Result<Runtime, ServerFailure> {
    threads::runtime().map_err(|error| ServerFailure::cannot("start a runtime", error))
}

fn warn_without_password(config: &Config, access: &Access) {
    if access.anonymous().is_some_and(|login| login.user.may_do_everything()) {
        let who = if config.node.security.insecure {
            "everyone who can reach the listeners"
        } else {
            "every user of this machine"
        };
        tracing::warn!("security.password_file is not set: {who} may read and write");
    }
}

fn warn_if_hidden_from_peers(config: &Config) {
    if config.is_hidden_from_peers() {
        tracing::warn!(
            "the other nodes look for this one at {}, but listen.peer is {}, which only this machine \
             can reach; `weir config init` writes matching files",
            config.advertised().peer,
            config.node.listen.peer
        );
    }
}

fn warn_of_lowered_memory(config: &Config) {
    let limits = &config.node.limits;
    if let Some(configured) = limits.memory_lowered_from {
        tracing::warn!(
            "limits.memory is lowered from {} MiB to {} MiB, to fit the memory limit of this process; \
             remove the setting, or raise that limit",
            configured >> 20,
            limits.memory >> 20
        );
    }
}
