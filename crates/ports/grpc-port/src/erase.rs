//! `Erase` and `Vacuum`.

use port_common::checks::at_most;
use port_common::deadline::Deadline;
use port_common::erase::{Counts, EraseCall, Position, Wanted};
use port_common::failure::CallFailure;
use shard_api::{Management, NodeVacuum, VacuumId, VacuumStage};
use weir_proto::v1;

use super::convert;
use super::splits::required;
use super::streams::StreamsService;

/// The most ids of one erasure. Each of its calls carries them all.
const IDS_MAX: u64 = 10_000;

impl StreamsService {
    pub(super) async fn erase_some(
        &self,
        request: v1::EraseRequest,
        deadline: Option<Deadline>,
    ) -> Result<v1::EraseResponse, CallFailure> {
        at_most("the number of `ids`", request.ids.len() as u64, IDS_MAX)?;
        let ids = request.ids.into_iter().map(convert::entry_id).collect();
        let matching =
            convert::matching(request.after, request.end, &request.filter, &request.having);
        let call = EraseCall {
            backend: &self.backend,
            key: convert::key_with_bytes_twin(request.stream, request.stream_bytes)?,
            wanted: Wanted::new(ids, matching)?,
            removes_unmatched: request.remove_unmatched_results,
            is_dry_run: request.dry_run,
            deadline,
        };
        let from = Position::decode(&request.page_token).ok_or_else(CallFailure::bad_page_token)?;
        let (Counts { entries, dead_letters, scheduled, results, unmatched_results }, next) =
            call.run(from).await?;
        let next_page_token = next.as_ref().map(Position::encode).unwrap_or_default();
        Ok(v1::EraseResponse {
            entries,
            dead_letters,
            scheduled,
            results,
            unmatched_results,
            next_page_token,
        })
    }
}

pub(super) async fn vacuum(
    node: Option<&dyn Management>,
    id: u64,
) -> Result<v1::VacuumResponse, CallFailure> {
    let nodes = required(node)?.vacuum(VacuumId(id)).await?;
    let done = nodes.iter().all(|it| it.stage == VacuumStage::Done);
    Ok(v1::VacuumResponse { done, nodes: nodes.into_iter().map(progress_message).collect() })
}

fn progress_message(NodeVacuum { node, stage, bytes, cause }: NodeVacuum) -> v1::NodeVacuum {
    let stage = match stage {
        VacuumStage::Away => v1::VacuumStage::Away,
        VacuumStage::Failed => v1::VacuumStage::Failed,
        VacuumStage::Preparing => v1::VacuumStage::Preparing,
        VacuumStage::Waiting => v1::VacuumStage::Waiting,
        VacuumStage::Blocks => v1::VacuumStage::Blocks,
        VacuumStage::Archive => v1::VacuumStage::Archive,
        VacuumStage::Store => v1::VacuumStage::Store,
        VacuumStage::Journal => v1::VacuumStage::Journal,
        VacuumStage::Done => v1::VacuumStage::Done,
    };
    v1::NodeVacuum { node: node.0, stage: stage.into(), bytes, cause: cause.unwrap_or_default() }
}
