//! What every backup of a running cluster needs: its manifest, and a replica for each shard.

use std::time::Duration;

use backup_format::{Manifest, Piece};
use base::{Clock, Entropy, OsEntropy, SystemClock};
use bytes::Bytes;
use weir_client::backup as message;
use weir_client::{Client, Error, NodeStatus};

use super::cluster;
use crate::cli::Cluster;
use crate::cli::backup::Backup;
use crate::command_error::CommandError;
use crate::out;

/// How many rounds of attempts are made over a shard's replicas. With `ROUND_PAUSE` between them, the rounds
/// outlast a failover.
const ROUNDS: u32 = 3;
const ROUND_PAUSE: Duration = Duration::from_secs(2);

/// Why a shard was not copied.
pub(super) enum Stop {
    /// The node that was asked has failed. Another replica of the shard may succeed.
    Node(Error),
    Final(CommandError),
}

/// Connects, and begins a backup.
pub(super) async fn connect(args: &Backup) -> Result<(Client, Manifest), CommandError> {
    let client = cluster::connect(&args.cluster).await?;
    let manifest = cluster::report_delay(manifest(args, &client), cluster::obstacle(&client))
        .await
        .map_err(|error| cluster::failed(&args.cluster, &error))?;
    Ok((client, manifest))
}

/// Tells a node that a backup of all keys is complete, for the node's metrics. The backup is valid even if this
/// call fails.
pub(super) async fn report(client: &Client, manifest: &Manifest) {
    if !manifest.streams.is_empty() {
        return;
    }
    if let Err(error) = client.report_backup().await {
        out::note(format!("the metrics will not show this backup: {error}"));
    }
}

async fn manifest(args: &Backup, client: &Client) -> Result<Manifest, Error> {
    let began_ms = SystemClock.wall_ms();
    let data =
        if args.stream.is_empty() { client.back_up_cluster().await? } else { Default::default() };
    let status = client.brief_status().await?;
    // Without placements, only a ready node is sure to list every shard.
    if status.placements.is_empty() && !status.ready {
        return Err(Error::Unavailable(weir_client::Detail {
            message: format!("node {} is not ready", status.node_id),
            ..Default::default()
        }));
    }
    if let Some(split) = &status.split {
        return Err(Error::Refused(weir_client::Detail {
            message: format!("shard {} is being split; back up when that has ended", split.shard),
            ..Default::default()
        }));
    }
    let shards = shards_count(&status);
    Ok(Manifest {
        id: OsEntropy.next_u64(),
        began_ms,
        cluster: status.cluster_id.into(),
        format: status.format,
        shards,
        streams: args.stream.iter().cloned().map(Into::into).collect(),
        settings: data.settings.into_iter().map(|it| (it.name.into(), it.value)).collect(),
        users: data.users.into_iter().map(|it| (it.name, it.value)).collect(),
        defaults: data.defaults.into_iter().map(|it| (it.name, it.value)).collect(),
    })
}

/// The number of data shards: all Raft groups but the meta group.
pub(super) fn shards_count(status: &NodeStatus) -> u32 {
    let groups_count = status.placements.len().max(status.shards.len());
    u32::try_from(groups_count.saturating_sub(1)).unwrap_or(u32::MAX)
}

/// Copies a shard from the first replica that delivers all of it.
pub(super) async fn from_any_replica(
    client: &Client,
    args: &Cluster,
    shard: u32,
    mut copy_from: impl AsyncFnMut(&Client) -> Result<(), Stop>,
) -> Result<(), CommandError> {
    let mut last = CommandError::machine("no node with a replica answers");
    for round in 0..ROUNDS {
        if round > 0 {
            tokio::time::sleep(ROUND_PAUSE).await;
        }
        let status = client.brief_status().await.map_err(|error| cluster::failed(args, &error))?;
        for replica in replicas(client, &status, shard) {
            match copy_from(&replica).await {
                Ok(()) => return Ok(()),
                Err(Stop::Final(failed)) => return Err(failed),
                Err(Stop::Node(error @ (Error::Denied(_) | Error::Refused(_)))) => {
                    return Err(cluster::failed(args, &error));
                }
                Err(Stop::Node(error)) => last = cluster::failed(args, &error),
            }
        }
    }
    Err(last.with_context(&format!("shard {shard}")))
}

/// Clients for the nodes with a replica. The answering node comes first: it is known to be reachable.
fn replicas(client: &Client, status: &NodeStatus, shard: u32) -> Vec<Client> {
    let placed = status.placements.iter().find(|it| it.shard == shard);
    let has_it = |node| placed.is_none_or(|it| it.voters.contains(&node));
    let mut replicas = Vec::new();
    if has_it(status.node_id) {
        replicas.push(client.clone());
    }
    for node in &status.nodes {
        if node.connected
            && node.id != status.node_id
            && has_it(node.id)
            && let Ok(client) = client.only(&node.grpc)
        {
            replicas.push(client);
        }
    }
    replicas
}

pub(super) fn piece_of(message: message::Piece) -> Piece {
    let message::Piece { key, number, last, parts } = message;
    Piece { key, number, is_last: last, parts: parts_of(parts) }
}

pub(super) fn parts_of(messages: Vec<message::Part>) -> Vec<(Bytes, Bytes)> {
    messages.into_iter().map(|part| (part.name, part.value)).collect()
}
