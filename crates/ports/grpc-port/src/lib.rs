//! The gRPC API of `proto/weir/v1`, `grpc.health.v1` and reflection, on top of `port-common`.
//!
//! It translates a request into a `Command` or `Query` and its reply into a message or a
//! status. It decides nothing about streams and knows nothing of RESP.

mod accept;
mod append_all;
mod append_many;
mod archive;
mod auth;
mod authority;
mod backup;
mod calls;
mod clock;
mod cluster;
mod convert;
mod cut_off;
mod defaults;
mod diagnosis;
mod erase;
mod error;
mod fences;
mod framing;
mod groups;
mod health;
mod heartbeat;
mod joining;
mod leaders;
pub mod limits;
mod list;
mod memory;
mod methods;
mod newcomers;
mod options;
mod range;
mod reads;
mod remove;
mod restore;
mod scheduled;
mod serving;
mod splits;
mod streams;
mod tokens;
mod tonic_errors;
mod unenrolled;
mod users;
mod waiting;

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::middleware::{from_fn, from_fn_with_state};
use port_common::shards::PortShards;
use shard_api::Members;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use weir_proto::v1;

use calls::CallsService;
use cluster::ClusterService;
use cut_off::CutOff;
pub use groups::GroupsService;
pub use options::Options;
pub use reads::ReadsService;
pub use streams::StreamsService;
pub use unenrolled::NOT_ENROLLED;
pub use unenrolled::serve_unenrolled;

/// Why gRPC could not be served.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The descriptors compiled into the binary do not decode.
    #[error("gRPC reflection: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
}

/// Serves gRPC until `stopping` is cancelled. Then it accepts no more calls, finishes the running
/// ones and returns, after [`limits::DRAIN_TIMEOUT`] at the latest. Connections go to the `threads` in turn.
///
/// # Errors
///
/// If reflection cannot be set up.
pub async fn serve(
    listener: TcpListener,
    threads: Vec<Handle>,
    shards: Arc<PortShards>,
    members: Arc<dyn Members>,
    options: Options,
    stopping: CancellationToken,
) -> Result<(), Error> {
    let cut_off = CutOff::new(shards.shedding());
    let routes = routes(Arc::clone(&shards), members, &options, stopping.clone(), cut_off.clone())?;
    let sockets = accept::sockets(listener, options.connections_max);
    let served = serving::serve_all(sockets, &threads, &options.tls, routes, &stopping);
    let drain_timeout = async {
        stopping.cancelled().await;
        tokio::time::sleep(limits::DRAIN_TIMEOUT).await;
    };
    tokio::select! {
        () = served => Ok(()),
        () = drain_timeout => Ok(()),
        never = cut_off.watch(shards) => match never {},
    }
}

fn routes(
    shards: Arc<PortShards>,
    members: Arc<dyn Members>,
    options: &Options,
    stopping: CancellationToken,
    cut_off: CutOff,
) -> Result<Routes, Error> {
    let message_bytes_max = options.entry_bytes_max + limits::MESSAGE_ROOM_BYTES;
    let streams = StreamsService::new(Arc::clone(&shards), options, stopping.clone());
    let groups =
        GroupsService::new(Arc::clone(&shards), stopping.clone()).accepting(message_bytes_max);
    let reads = ReadsService::new(groups.clone());
    let calls = CallsService { streams: streams.clone(), reads: reads.clone() };
    let calls = v1::calls_server::CallsServer::new(calls)
        .max_decoding_message_size(message_bytes_max)
        .max_encoding_message_size(usize::MAX);
    let streams = v1::streams_server::StreamsServer::new(streams)
        .max_decoding_message_size(message_bytes_max)
        .max_encoding_message_size(usize::MAX);
    let reads = v1::reads_server::ReadsServer::new(reads)
        .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES)
        .max_encoding_message_size(usize::MAX);
    let groups = v1::groups_server::GroupsServer::new(groups)
        .max_decoding_message_size(limits::CLIENT_MESSAGE_BYTES)
        .max_encoding_message_size(usize::MAX);
    let cluster = ClusterService::new(Arc::clone(&shards), members, options, stopping.clone());
    let cluster = v1::cluster_server::ClusterServer::new(cluster)
        .max_decoding_message_size(message_bytes_max + limits::RESTORE_ROOM_BYTES);
    let memory_limits =
        memory::Limits { memory: shards.client_memory().clone(), message_bytes_max };
    let health = health::service(shards, stopping);
    let routes = Routes::new(streams)
        .add_service(groups)
        .add_service(reads)
        .add_service(calls)
        .add_service(cluster)
        .add_service(reflection()?.build_v1()?)
        .add_service(reflection()?.build_v1alpha()?)
        .add_service(health);
    let router = routes
        .into_axum_router()
        // The innermost layer, because it may replace the body that the others hold on to.
        .layer(from_fn_with_state(memory_limits, memory::count))
        .layer(from_fn(waiting::admit))
        .layer(from_fn_with_state(Arc::clone(&options.access), auth::admit))
        .layer(from_fn_with_state(options.node.clone(), fences::admit))
        .layer(from_fn_with_state(options.entry_bytes_max, tonic_errors::translate))
        .layer(from_fn_with_state(cut_off, cut_off::send_away))
        .layer(from_fn(waiting::time));
    Ok(Routes::from(router))
}

fn reflection() -> Result<tonic_reflection::server::Builder<'static>, Error> {
    Ok(tonic_reflection::server::Builder::configure()
        .register_encoded_file_descriptor_set(v1::DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET))
}
