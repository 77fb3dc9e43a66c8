//! Decides who answers a request: the shards' leaders or this node's own replica. On the port for
//! cluster-aware clients, a request for a slot that another node leads is redirected with MOVED.
//!
//! The decision rests on what this node knows of the leaders, which may be old. The shards check
//! every request again.

use base::ShardId;
use bytes::Bytes;
use dialect::protocol::entry_size::check_entry_size;
use dialect::protocol::error::SyntaxError;
use dialect::spec::DocGroup;
use streams::Routing;
use streams::command::Command;
use streams::query::Query;
use topology::slot_of;

use crate::address::host_and_port;
use crate::session::ClientState;
use crate::session::placement::{common_placement, placement_of};
use crate::shared::options::PortMode;
use crate::shared::port::PortState;
use crate::table::{Handler, Row};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The shards' leaders, on whichever nodes.
    Leaders,
    /// This node's replica of the shard, which can lag behind the leader.
    LocalReplica(ShardId),
}

/// The route of a request, or the error to reply instead.
///
/// A shard without a reachable leader gets the request all the same: the gateway holds it until
/// there is a new leader, so that the client sees a delay and no error.
pub(super) fn route(
    port: &PortState,
    session: &ClientState,
    row: &Row,
    args: &[Bytes],
) -> Result<Route, SyntaxError> {
    match port.options.mode {
        PortMode::Standalone if row.spec.doc.group == DocGroup::Cluster => {
            return Err(SyntaxError::ClusterDisabled);
        }
        PortMode::Standalone => return Ok(Route::Leaders),
        PortMode::Cluster => {}
    }
    let mut keys = row.spec.keys.of(args);
    let Some(first) = keys.next() else { return Ok(Route::Leaders) };
    let slot = slot_of(first);
    let shard = port.shards.shard_of(first);
    if keys.any(|key| slot_of(key) != slot) {
        return Err(SyntaxError::CrossSlot);
    }
    let Some(leader) = port.shards.leader(shard).filter(|it| *it != port.options.node) else {
        return Ok(Route::Leaders);
    };
    if session.reads_local_replica {
        match row.handler {
            Handler::Read(_) => return Ok(Route::LocalReplica(shard)),
            // It may block, and only leaders wake blocked reads.
            Handler::ReadStreams(_) => return Ok(Route::Leaders),
            _ => {}
        }
    }
    let peers = port.shards.outline().peers;
    let leader = peers.into_iter().find(|peer| peer.node == leader);
    match leader.map(|leader| leader.resp_cluster) {
        Some(address) if !address.is_empty() => {
            let (host, port) = host_and_port(&address);
            Err(SyntaxError::Moved { slot: slot.0, host: host.to_owned(), port })
        }
        _ => Ok(Route::Leaders),
    }
}

/// Refuses a command that is too large for the log, and an atomic one with keys of several shards.
pub(super) fn check_command(command: Command, port: &PortState) -> Result<Command, SyntaxError> {
    check_entry_size(&command, port.options.entry_bytes_max)?;
    if let Command::String(strings) = &command {
        // A script repeats its value for each key, so the command can be far larger than the request.
        let texts = strings.keys().into_iter().chain(strings.values());
        let bytes_max = port.transaction_bytes_max();
        if texts.map(Bytes::len).sum::<usize>() > bytes_max {
            return Err(SyntaxError::StringsTooBig { mib: bytes_max >> 20 });
        }
    }
    if matches!(command.routing(), Routing::KeysTogether) {
        common_placement(command.keys(), None, |key| placement_of(port, key))?;
    }
    Ok(command)
}

/// Refuses to combine sets of several shards.
pub(super) fn check_query(query: Query, port: &PortState) -> Result<Query, SyntaxError> {
    if let Query::CombinedSets { keys, .. } = &query {
        common_placement(keys.iter(), None, |key| placement_of(port, key))?;
    }
    Ok(query)
}
