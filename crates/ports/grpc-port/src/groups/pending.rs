//! `ListPending` and `Requeue`: a group's pending entries.

use base::EntryId;
use bytes::Bytes;
use port_common::checks::at_most;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::group::selection::{Place, Rest};
use streams::command::{Command, Nack, NackMode, SettlementCommand};
use streams::limits::{NAME_BYTES_MAX, PAGE_NAMES_BYTES, READ_BYTES_MAX};
use streams::query::Query;
use streams::reply::{PendingEntry, Reply};
use weir_proto::v1;

use crate::convert;
use crate::limits::ITEMS_MAX;

pub(super) async fn pending(
    call: GroupCall,
    request: v1::ListPendingRequest,
) -> Result<v1::ListPendingResponse, CallFailure> {
    let all = Rest { place: Place::Main, start: EntryId::MIN, end: EntryId::MAX };
    let Rest { start, end, .. } = Rest::of_token(&request.page_token)?.unwrap_or(all);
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
            response.next_page_token = Rest::token(Some(Rest { start: entry.id, end, ..all }));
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
    let freeing = request.cancelled.map(|it| SettlementCommand::FreeKeys {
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
