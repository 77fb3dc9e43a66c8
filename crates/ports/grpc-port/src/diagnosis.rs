//! The messages of `Diagnose` and `DiagnosePeers`.

use std::sync::Arc;

use base::NodeId;
use port_common::access::caller::Caller;
use port_common::metrics::figures::{Figures, ProblemFigures};
use shard_api::problem::{CopyStatus, Diagnosis, Problem};
use shard_api::{Management, Zone};
use tonic::Request;
use weir_proto::v1;

pub(super) fn message(diagnosis: Diagnosis) -> v1::Diagnosis {
    v1::Diagnosis {
        node_id: diagnosis.node.0,
        problems: diagnosis.problems.into_iter().map(problem_message).collect(),
        copies: diagnosis.copies.into_iter().map(copy_message).collect(),
        archive: Some(v1::ArchiveStatus {
            files: diagnosis.archive.files_count,
            bytes_on_disk: diagnosis.archive.bytes_on_disk,
            entries_bytes: diagnosis.archive.parts_bytes,
            to_move_bytes: diagnosis.archive.to_move_bytes,
        }),
        zones: diagnosis.zones.iter().map(zone_message).collect(),
    }
}

pub(super) async fn of_peers(node: Option<&dyn Management>) -> v1::DiagnosePeersResponse {
    let Some(node) = node else { return v1::DiagnosePeersResponse::default() };
    let answers = node.figures_of_peers().await.into_iter();
    let peers =
        answers.filter_map(|(peer, bytes)| Some(peer_message(peer, Figures::decode(&bytes)?)));
    v1::DiagnosePeersResponse { peers: peers.collect() }
}

/// Hides key names in the causes of `problems` if the caller may not use those keys.
pub(super) fn hide_keys<T>(request: &Request<T>, problems: &mut [v1::Problem]) {
    let Some(caller) = request.extensions().get::<Arc<Caller>>() else { return };
    for problem in problems {
        problem.cause = caller.cause_shown(&problem.kind, &problem.cause);
    }
}

fn peer_message(peer: NodeId, figures: Figures) -> v1::PeerDiagnosis {
    let problem = |ProblemFigures { kind, node, cause, next_step }| v1::Problem {
        kind,
        node_id: node,
        cause,
        next_step,
    };
    v1::PeerDiagnosis {
        node_id: peer.0,
        ready: figures.is_ready,
        version: figures.version,
        problems: figures.problems.into_iter().map(problem).collect(),
    }
}

fn zone_message((node, zone): (&NodeId, &Zone)) -> v1::NodeZone {
    v1::NodeZone { node_id: node.0, zone: zone.to_string() }
}

fn problem_message(problem: Problem) -> v1::Problem {
    let Problem { kind, node, cause, next_step } = problem;
    v1::Problem { kind: kind.name().to_owned(), node_id: node.map(|it| it.0), cause, next_step }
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
