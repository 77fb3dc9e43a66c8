//! XGROUP JOBS, CANCELJOBS and REDRIVEJOBS: runs one step in `port-common`, and builds its reply from generic items.

use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;
use dialect::commands::xgroup_selections::{SelectionAction, SelectionRequest};
use port_common::access::caller::Caller;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code, OUT_OF_MEMORY, Outcome};
use port_common::group::GroupCall;
use port_common::group::selection::{JobSelection, Rest, SelectedJob};
use port_common::rights::Operation;
use port_common::search::{Conditions, Matching};
use port_common::shards::PortShards;
use streams::jobs::JobState;
use streams::reply::Reply;
use streams::scripting::Item;

use super::PendingAnswer;

/// Starts a step, which runs to its end even if the client disconnects. As at the other ports, each of its requests
/// needs its own permissions, also those for the dead-letter stream.
pub(crate) fn send(
    shards: &Arc<PortShards>,
    caller: Caller,
    request: SelectionRequest,
) -> PendingAnswer {
    let backend = Backend::new(Arc::clone(shards), Default::default());
    PendingAnswer::in_background(async move {
        let items = run(&backend, caller, request).await;
        Ok(Reply::Script(items.unwrap_or_else(|failure| vec![error(&failure)])))
    })
}

async fn run(
    backend: &Backend,
    caller: Caller,
    request: SelectionRequest,
) -> Result<Vec<Item>, CallFailure> {
    let SelectionRequest { key, group, selection: stated, action } = request;
    let operation = match action {
        SelectionAction::List { .. } => Operation::GetJobs,
        SelectionAction::Cancel { .. } => Operation::CancelJob,
        SelectionAction::Redrive(_) => Operation::Redrive,
    };
    let backend = backend.permitting(&Arc::new(caller), operation)?;
    let call = GroupCall { backend, key, group, deadline: None };
    let (start, end) = stated.ids.unwrap_or((EntryId::MIN, EntryId::MAX));
    let conditions =
        Conditions::new(&stated.containing.unwrap_or_default(), &stated.having.unwrap_or_default());
    let selection =
        JobSelection { entries: Matching { ids: start..=end, conditions }, state: stated.state };
    let rest = Rest::of_token(&stated.cursor.unwrap_or_default())?;
    Ok(match action {
        SelectionAction::List { count } => {
            let step = call.list_jobs(&selection, rest, count as usize).await?;
            let head = [list(2), cursor(step.rest), list(step.found.len())];
            head.into_iter().chain(step.found.into_iter().flat_map(job)).collect()
        }
        SelectionAction::Cancel { reason, is_dry_run } => {
            let step = call.cancel_jobs(&selection, rest, &reason, is_dry_run).await?;
            vec![list(2), cursor(step.rest), number(step.found)]
        }
        SelectionAction::Redrive(options) => {
            let step = call.redrive_jobs(&selection, rest, options).await?;
            vec![list(3), cursor(step.rest), number(step.found.done), number(step.found.kept)]
        }
    })
}

/// `[id, state, [name, value ...]]`. A scheduled job has its name in place of an id.
fn job(SelectedJob { job, fields, .. }: SelectedJob) -> Vec<Item> {
    let name = match &job.state {
        JobState::Scheduled { name, .. } => Some(name.clone()),
        _ => job.id.map(|id| id.to_string().into()),
    };
    let head = [
        list(3),
        name.map_or(Item::Nil, Item::Text),
        Item::Text(job.state.name().into()),
        list(fields.count()),
    ];
    head.into_iter()
        .chain(fields.iter().map(|text| Item::Text(Bytes::copy_from_slice(text))))
        .collect()
}

/// An error with the code that the other commands have for the same cause.
fn error(failure: &CallFailure) -> Item {
    let code = match (failure.outcome(), failure.code()) {
        (Outcome::None, Code::Unavailable) => "CLUSTERDOWN",
        (Outcome::None, Code::NotFound) => "NOGROUP",
        (Outcome::None, Code::PermissionDenied) => "NOPERM",
        (Outcome::None, _) if failure.reason() == "WRONG_TYPE" => "WRONGTYPE",
        (Outcome::None, _) if failure.reason() == OUT_OF_MEMORY => "OOM",
        (Outcome::None, _) => "ERR",
        _ => "UNKNOWN",
    };
    Item::Error(format!("{code} {}", failure.message()).into())
}

fn cursor(rest: Option<Rest>) -> Item {
    rest.map_or(Item::Nil, |_| Item::Text(Rest::token(rest)))
}

fn list(length: usize) -> Item {
    Item::List(length.try_into().expect("a page and an entry have few items"))
}

fn number(count: u64) -> Item {
    Item::Integer(count.try_into().unwrap_or(i64::MAX))
}
