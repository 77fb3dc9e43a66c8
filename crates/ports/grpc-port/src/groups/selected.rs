//! `ListJobs`, `CancelJobs` and `Redrive`: the calls for many jobs.

use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::selection::{JobSelection, Rest, SelectedJob, Step, state_named};
use streams::policy::RedriveOptions;
use streams::reply::Entry;
use weir_proto::v1;

use super::jobs;
use crate::convert;

pub(super) async fn list(
    call: GroupCall,
    request: v1::ListJobsRequest,
) -> Result<v1::ListJobsResponse, CallFailure> {
    let rest = Rest::of_token(&request.page_token)?;
    let count = convert::page_size(request.page_size) as usize;
    let Step { found, rest } = call.list_jobs(&selection(request.selection)?, rest, count).await?;
    let listed = |SelectedJob { job, fields, position, .. }| {
        let id = job.id.map(convert::id_message);
        let entry = convert::entry_message(Entry { id: position, fields: Some(fields) });
        v1::ListedJob {
            job: Some(jobs::message(job)),
            entry: entry.map(|it| v1::Entry { id, ..it }),
        }
    };
    Ok(v1::ListJobsResponse {
        jobs: found.into_iter().map(listed).collect(),
        next_page_token: Rest::token(rest),
    })
}

pub(super) async fn cancel(
    call: GroupCall,
    request: v1::CancelJobsRequest,
) -> Result<v1::CancelJobsResponse, CallFailure> {
    let rest = Rest::of_token(&request.page_token)?;
    let selection = selection(request.selection)?;
    let extent =
        if request.dry_run && rest.is_none() { Some(call.extent(&selection).await?) } else { None };
    let step = call
        .cancel_jobs(&selection, rest.or(extent), request.reason.as_bytes(), request.dry_run)
        .await?;
    Ok(v1::CancelJobsResponse {
        cancelled: step.found,
        next_page_token: Rest::token(step.rest),
        first_page_token: Rest::token(extent),
    })
}

pub(super) async fn redrive(
    call: GroupCall,
    request: v1::RedriveRequest,
) -> Result<v1::RedriveResponse, CallFailure> {
    let options = RedriveOptions { add_missing: request.add_missing, afresh: request.afresh };
    let Step { found, rest } = match (&request.ids[..], request.all, request.selection) {
        (ids @ [_, ..], false, None) => {
            let ids = Vec::from_iter(ids.iter().copied().map(convert::entry_id));
            Step { found: call.redrive(&ids, options).await?, rest: None }
        }
        ([], all @ true, stated @ None) | ([], all @ false, stated @ Some(_)) => {
            let selection = selection(stated)?;
            if !all && selection.state.is_none() && selection.entries.is_everything() {
                return Err(CallFailure::invalid(
                    "EMPTY_SELECTION",
                    "`selection` has no condition; to redrive all dead letters, set `all`",
                ));
            }
            call.redrive_jobs(&selection, Rest::of_token(&request.page_token)?, options).await?
        }
        _ => {
            return Err(CallFailure::invalid(
                "IDS_OR_ALL",
                "set one of `ids`, `all` and `selection`",
            ));
        }
    };
    Ok(v1::RedriveResponse {
        redriven: found.done,
        kept: found.kept,
        next_page_token: Rest::token(rest),
    })
}

fn selection(stated: Option<v1::Selection>) -> Result<JobSelection, CallFailure> {
    let v1::Selection { after, end, filter, having, state } = stated.unwrap_or_default();
    Ok(JobSelection {
        entries: convert::matching(after, end, &filter, &having),
        state: state_named(&state)?,
    })
}
