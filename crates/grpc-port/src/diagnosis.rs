//! The messages of `Diagnose`.

use base::NodeId;
use shard_api::Zone;
use shard_api::problem::{CopyStatus, Diagnosis, Problem};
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
