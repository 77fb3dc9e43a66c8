//! The messages of `Diagnose` and `DiagnosePeers`.

use std::sync::Arc;

use base::NodeId;
use port_common::access::caller::Caller;
use port_common::metrics::figures::Figures;
use shard_api::problem::{CopyStatus, Diagnosis, Problem, ProblemRecord};
use shard_api::{Management, Zone};
use tonic::Request;
use weir_proto::v1;

pub(super) fn message(diagnosis: Diagnosis, caller: Option<&Caller>) -> v1::Diagnosis {
    v1::Diagnosis {
        node_id: diagnosis.node.0,
        problems: diagnosis.problems.iter().map(|it| problem_message(it, caller)).collect(),
        copies: diagnosis.copies.into_iter().map(copy_message).collect(),
        archive: Some(v1::ArchiveStatus {
            files: diagnosis.archive.files_count,
            bytes_on_disk: diagnosis.archive.bytes_on_disk,
            entries_bytes: diagnosis.archive.parts_bytes,
            to_move_bytes: diagnosis.archive.to_move_bytes,
        }),
        resources: Some(v1::NodeResources {
            disk_free_bytes: diagnosis.resources.disk_free_bytes,
            disk_size_bytes: diagnosis.resources.disk_size_bytes,
            state_memory_bytes: diagnosis.resources.state_memory_bytes,
            state_memory_limit_bytes: diagnosis.resources.state_memory_limit_bytes,
        }),
        zones: diagnosis.zones.iter().map(zone_message).collect(),
    }
}

pub(super) async fn of_peers(
    node: Option<&dyn Management>,
    caller: Option<&Caller>,
) -> v1::DiagnosePeersResponse {
    let Some(node) = node else { return v1::DiagnosePeersResponse::default() };
    let answers = node.figures_of_peers().await.into_iter();
    let peers = answers
        .filter_map(|(peer, bytes)| Some(peer_message(peer, Figures::decode(&bytes)?, caller)));
    v1::DiagnosePeersResponse { peers: peers.collect() }
}

fn peer_message(peer: NodeId, figures: Figures, caller: Option<&Caller>) -> v1::PeerDiagnosis {
    let (state_memory_bytes, state_memory_limit_bytes) = figures.state_memory_bytes;
    v1::PeerDiagnosis {
        node_id: peer.0,
        ready: figures.is_ready,
        version: figures.version,
        problems: figures
            .problems
            .into_iter()
            .map(|it| problem_message(&it.into(), caller))
            .collect(),
        resources: Some(v1::NodeResources {
            disk_free_bytes: figures.disk_free_bytes,
            disk_size_bytes: figures.disk_size_bytes,
            state_memory_bytes,
            state_memory_limit_bytes,
        }),
    }
}

fn zone_message((node, zone): (&NodeId, &Zone)) -> v1::NodeZone {
    v1::NodeZone { node_id: node.0, zone: zone.to_string() }
}

fn problem_message(problem: &Problem, caller: Option<&Caller>) -> v1::Problem {
    let ProblemRecord { kind, node, cause, next_step, .. } =
        caller.map_or_else(|| problem.in_full(), |it| it.shown(problem));
    v1::Problem { kind, node_id: node, cause, next_step }
}

pub(super) fn caller_of<T>(request: &Request<T>) -> Option<&Caller> {
    request.extensions().get::<Arc<Caller>>().map(Arc::as_ref)
}

fn copy_message(copy: CopyStatus) -> v1::ShardCopy {
    v1::ShardCopy {
        shard: copy.shard.0.into(),
        meta: copy.shard.is_meta(),
        from_node_id: copy.from.0,
        bytes: copy.bytes,
        bytes_per_second: copy.bytes_per_second,
    }
}
