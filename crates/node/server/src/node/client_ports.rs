//! `ClientPorts`: the RESP and gRPC servers of a node. They open and close together and use the
//! same shards. The HTTP port has a life of its own, but their close waits for its requests, too.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use node_config::Config;
use port_common::access::Access;
use port_common::threads::Threads;
use resp_port::PortMode;
use shard_api::board::ProblemBoard;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use web_port::Pages;

use super::World;
use super::listeners::ClientListeners;
use crate::failure::{MachineError, ServerFailure};

/// The running servers.
pub(super) struct ClientPorts {
    stopping: CancellationToken,
    tasks: Vec<JoinHandle<Result<(), ServerFailure>>>,
    resp: resp_port::Handle,
}

impl ClientPorts {
    /// Starts every server. Must be called within the runtime.
    pub(super) fn open(
        config: &Config,
        world: &World,
        node: &Arc<shards::ShardService>,
        pages: &Pages,
        listeners: ClientListeners,
        threads: &Threads,
        problems: &ProblemBoard,
    ) -> Result<Self, ServerFailure> {
        let stopping = pages.stopping.clone();
        let shards = pages.shards().expect("the caller has opened them");
        let outside = shards.outside(&config.cluster.members);
        let mut tasks = Vec::new();
        let grpc = [(Some(listeners.grpc), &shards), (listeners.outside.grpc, &outside)];
        for (listener, shards) in grpc {
            let Some(listener) = listener else { continue };
            let listener = TcpListener::from_std(listener).map_err(cannot)?;
            let members = Arc::clone(node);
            let shards = Arc::clone(shards);
            let options = grpc_options(config, &pages.access, node);
            let threads = threads.in_turn().collect();
            let serving =
                grpc_port::serve(listener, threads, shards, members, options, stopping.clone());
            tasks.push(tokio::spawn(async move {
                serving.await.map_err(|error| MachineError::GrpcEnded(error.into()).into())
            }));
        }
        let options = resp_options(config, &pages.access, problems, PortMode::Standalone);
        let clock = Arc::clone(&world.clock);
        let any =
            resp_port::Service::new(listeners.resp, options, shards, clock).map_err(cannot)?;
        let resp = any.handle();
        let beside = |listener, mode| {
            let options = resp_options(config, &pages.access, problems, mode);
            resp_port::Service::beside(&resp, listener, options).map_err(cannot)
        };
        let mut services = vec![any, beside(listeners.resp_cluster, PortMode::Cluster)?];
        for (listener, mode) in [
            (listeners.outside.resp, PortMode::Standalone),
            (listeners.outside.resp_cluster, PortMode::Cluster),
        ] {
            let Some(listener) = listener else { continue };
            services.push(beside(listener, mode)?.with_shards(Arc::clone(&outside)));
        }
        for service in services {
            let running = service.on_threads(threads.clone()).run(stopping.clone());
            tasks.push(tokio::spawn(async move {
                running.await;
                Ok(())
            }));
        }
        tasks.push(tokio::spawn(pages.clone().drained().map(Ok)));
        Ok(Self { stopping, tasks, resp })
    }

    /// Waits until a client sends SHUTDOWN or a server ends by itself. The latter is a failure,
    /// because the node could no longer be reached.
    pub(super) async fn ended(&mut self) -> Option<ServerFailure> {
        let (ended, ..) = tokio::select! {
            () = self.resp.shutdown_requested() => return None,
            ended = futures::future::select_all(&mut self.tasks) => ended,
        };
        Some(match ended {
            Ok(Ok(())) => MachineError::ClientPortEnded.into(),
            Ok(Err(failure)) => failure,
            Err(panic) => MachineError::ClientPortPanicked(panic).into(),
        })
    }

    /// Accepts no more requests, and waits until the running ones are answered and `then` has
    /// ended, or `limit` has passed.
    pub(super) async fn close(self, limit: Duration, then: impl Future<Output = ()>) {
        self.stopping.cancel();
        let drained = futures::future::join_all(self.tasks).then(|_| then);
        if tokio::time::timeout(limit, drained).await.is_err() {
            tracing::warn!("some requests were not answered before the node stopped");
        }
    }
}

fn cannot(error: std::io::Error) -> ServerFailure {
    ServerFailure::cannot("listen", error)
}

fn resp_options(
    config: &Config,
    access: &Arc<Access>,
    problems: &ProblemBoard,
    mode: PortMode,
) -> resp_port::Options {
    let limits = &config.node.limits;
    let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
    resp_port::Options {
        mode,
        node: config.node.id,
        access: Arc::clone(access),
        tls: config.node.security.clients.policy.clone(),
        entry_bytes_max: size(limits.entry_bytes_max),
        connections_max: limits.connections_max,
        memory_bytes: limits.memory,
        output_bytes_max: size(limits.output_bytes_max),
        unsupported: problems.unsupported.clone(),
        shares_database: config.node.security.shares_database,
        sentinel_names: [
            &config.cluster.sentinel_names[..],
            std::slice::from_ref(&config.cluster.name),
        ]
        .concat(),
    }
}

fn grpc_options(
    config: &Config,
    access: &Arc<Access>,
    node: &Arc<shards::ShardService>,
) -> grpc_port::Options {
    let limits = &config.node.limits;
    grpc_port::Options {
        node: Some(node.clone()),
        entry_bytes_max: usize::try_from(limits.entry_bytes_max).unwrap_or(usize::MAX),
        connections_max: limits.connections_max,
        access: Arc::clone(access),
        tls: config.node.security.clients.policy.clone(),
    }
}
