//! `ListPending`, `Requeue` and `Redrive`: a group's pending entries and dead letters.

use base::Feature;
use bytes::Bytes;
use futures::future::join_all;
use port_common::backend::Answer;
use port_common::checks::at_most;
use port_common::failure::{CallFailure, Code, Outcome};
use port_common::group::GroupCall;
use streams::command::{Command, Nack, NackMode, SettlementCommand};
use streams::limits::{NAME_BYTES_MAX, PAGE_NAMES_BYTES, READ_BYTES_MAX, REDRIVE_ENTRIES_MAX};
use streams::policy::RedriveRange;
use streams::query::Query;
use streams::reply::{PendingEntry, Reply};
use weir_proto::v1;

use super::messages::{page_range, page_token};
use crate::convert;
use crate::limits::ITEMS_MAX;

pub(super) async fn pending(
    call: GroupCall,
    request: v1::ListPendingRequest,
) -> Result<v1::ListPendingResponse, CallFailure> {
    let (start, end) = page_range(&request.page_token)?;
    let mut size = convert::page_size(request.page_size);
    let consumer = Some(Bytes::from(request.consumer)).filter(|name| !name.is_empty());
    let query = |size: u64| Query::PendingRange {
        key: call.key.clone(),
        group: call.group.clone(),
        min_idle_ms: request.idle_ms_min,
        start,
        end,
        // One more shows whether another page follows.
        count: size + 1,
        consumer: consumer.clone(),
    };
    let mut answer = call.backend.read(query(size)).await;
    if answer.as_ref().is_err_and(|failure| failure.reason() == "ANSWER_TOO_LARGE") {
        // So many lines fit one read, however long the names of their consumers are.
        size = READ_BYTES_MAX / NAME_BYTES_MAX as u64 - 1;
        answer = call.backend.read(query(size)).await;
    }
    let Reply::Pending(found) = answer? else {
        return Err(CallFailure::unexpected_reply("a list of pending entries"));
    };
    let ids = Vec::from_iter(found.iter().map(|entry| entry.id));
    let mut reasons = call.backend.reasons(&call.key, &call.group, &ids).await?;
    let mut response = v1::ListPendingResponse::default();
    let mut names_bytes = 0;
    for entry in found {
        if response.entries.len() as u64 == size || names_bytes >= PAGE_NAMES_BYTES {
            response.next_page_token = page_token(Some((entry.id, end)));
            break;
        }
        let reason =
            String::from_utf8_lossy(&reasons.remove(&entry.id).unwrap_or_default()).into_owned();
        names_bytes += entry.consumer.len() + reason.len();
        response.entries.push(message(entry, reason));
    }
    Ok(response)
}

pub(super) async fn requeue(
    call: GroupCall,
    request: v1::RequeueRequest,
) -> Result<v1::RequeueResponse, CallFailure> {
    let GroupCall { backend, key, group, deadline } = call;
    at_most("the number of ids", request.ids.len() as u64, ITEMS_MAX.into())?;
    let ids = request.ids.into_iter().map(convert::entry_id).collect();
    let cancelled = request.cancelled.filter(|_| backend.shards.format().has(Feature::FreedKeys));
    let freeing = cancelled.map(|it| SettlementCommand::FreeKeys {
        key: key.clone(),
        group: group.clone(),
        consumer: it.consumer,
        min_idle_ms: it.idle_ms,
    });
    let nack = Nack {
        key,
        group,
        mode: NackMode::Silent,
        ids,
        deliveries: Some(0),
        force: false,
        delay_ms: Some(0),
        reason: Bytes::new(),
    };
    let requeued =
        backend.count(Command::Settlement(SettlementCommand::Nack(nack)), deadline).await?;
    let freed = match freeing {
        Some(freeing) => backend
            .count(Command::Settlement(freeing), deadline)
            .await
            .map_err(CallFailure::after_changes)?,
        None => 0,
    };
    Ok(v1::RequeueResponse { requeued, freed })
}

pub(super) async fn redrive(
    call: GroupCall,
    request: v1::RedriveRequest,
) -> Result<v1::RedriveResponse, CallFailure> {
    at_most("the number of ids", request.ids.len() as u64, REDRIVE_ENTRIES_MAX)?;
    let ids = Vec::from_iter(request.ids.into_iter().map(convert::entry_id));
    if request.all != ids.is_empty() {
        return Err(CallFailure::invalid("IDS_OR_ALL", "set either `ids` or `all`"));
    }
    let Some(dead) = call.status().await?.policy.and_then(|policy| policy.dead_letter_stream)
    else {
        let message = "the group has no dead-letter stream";
        return Err(CallFailure::refused(
            Code::FailedPrecondition,
            "NO_DEAD_LETTER_STREAM",
            message,
        ));
    };
    let ranges = if request.all {
        vec![page_range(&request.page_token)?]
    } else {
        call.find_letters(&dead, &ids).await?.into_iter().map(|id| (id, id)).collect()
    };
    let propose = |(start, end)| {
        let origin = Some((call.key.clone(), call.group.clone()));
        let range = RedriveRange {
            key: dead.clone(),
            start,
            end,
            origin,
            add_missing: request.add_missing,
        };
        call.backend
            .write(Command::Settlement(SettlementCommand::RedriveRange(range)), call.deadline)
    };
    let answers = join_all(ranges.into_iter().map(propose)).await;
    let is_refused = |it: &Answer| it.as_ref().is_err_and(|it| it.outcome() == Outcome::None);
    let is_all_refused = answers.iter().all(is_refused);
    let mut response = v1::RedriveResponse::default();
    for answer in answers {
        let step = match answer {
            Ok(Reply::Redriven(step)) => step,
            Ok(_) => return Err(CallFailure::unexpected_reply("a redrive")),
            Err(failure) if is_all_refused => return Err(failure),
            // Other ids may have been redriven.
            Err(failure) => return Err(failure.after_changes()),
        };
        response.redriven += step.done;
        response.kept += step.kept;
        response.next_page_token = page_token(step.rest);
    }
    Ok(response)
}

fn message(entry: PendingEntry, reason: String) -> v1::PendingEntry {
    let (consumer, consumer_bytes) = convert::text_or_bytes(entry.consumer);
    let id = Some(convert::id_message(entry.id));
    v1::PendingEntry {
        id,
        consumer,
        consumer_bytes,
        idle_ms: entry.idle_ms,
        deliveries: entry.deliveries,
        reason,
    }
}
