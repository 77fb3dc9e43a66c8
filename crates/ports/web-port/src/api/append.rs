//! `POST /v1/streams/{name}/entries`: appends an entry or a list of them, or schedules one.

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use base::EntryId;
use bytes::Bytes;
use port_common::append::{self, Entries, RequestName};
use port_common::backend::Backend;
use port_common::entry_json::Text;
use port_common::failure::{CallFailure, Code, OF_OTHER_KIND, Outcome, REQUEST_ID_REUSED};
use port_common::rights::Operation;
use serde_json::json;
use streams::jobs::JobRequest;
use streams::schedule::{Naming, Schedule, When};

use super::request::Submission;
use super::response;
use crate::params::{self, Params};

pub(super) const PARAMS: &[&str] = &["first_wins", "delay_ms", "time_ms"];

/// The length is limited because a stream keeps request ids in memory.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

pub(super) async fn run(
    request: Submission<'_>,
    params: &Params,
    body: Body,
) -> Result<Response, CallFailure> {
    let when = when(params)?;
    let backend =
        request.doing(if when.is_some() { Operation::Schedule } else { Operation::Append })?;
    let idempotency_key = idempotency_key(request.headers)?;
    let allowed_ids = allowed_last_ids(request.headers)?;
    if !allowed_ids.is_empty() && when.is_some() {
        return Err(CallFailure::invalid(
            "BAD_PARAMETER",
            "a scheduled entry cannot have a condition",
        ));
    }

    let body = request.site.receive(body).await?;
    let entries = Entries::of_json(&body.bytes, request.site.settings.entry_bytes_max)?;
    let first_wins = params.flag("first_wins")?;
    let caller = &request.client.caller;
    let count = entries.all.len();
    let holder = caller.token.as_ref().map(|token| token.holder());
    let user = holder.as_ref().map_or(caller.name(), String::as_bytes);
    let with_count = idempotency_key.map(|it| match producer_with_count(user, it, count) {
        name if caller.token.is_some() => RequestName { former_name: None, first_wins, ..name },
        name => RequestName { first_wins, ..name },
    });
    let key = request.names.key;
    if let Some(when) = when {
        let naming = idempotency_key
            .map_or(Naming::Made, |it| Naming::SharedRequest(job_request(user, it).into()));
        let schedule =
            Schedule { key, when, naming, no_overlap: false, fields: entries.into_scheduled()? };
        let name = schedule_once(&backend, schedule, first_wins).await?;
        return Ok(response::json(StatusCode::OK, json!({ "name": Text(&name) }).to_string()));
    }
    let Entries { all, is_list } = entries;
    let last_id = expected_id(&backend, &key, &allowed_ids).await?;
    let producer =
        with_count.zip(idempotency_key).map(|(with_count, it)| producer(user, it, with_count));
    let ids = match append::run(&backend, &key, all, producer, last_id).await {
        Err(failure) if is_list && failure.outcome() != Outcome::None => {
            return Ok(unknown_list(failure, count));
        }
        appended => appended?,
    };
    let ids = Vec::from_iter(ids.iter().map(EntryId::to_string));
    let reply = if is_list { json!({ "ids": ids }) } else { json!({ "id": ids[0] }) };
    Ok(response::json(StatusCode::OK, reply.to_string()))
}

/// The response to a list that may have been appended. It doesn't have the failure's own status: 429 and 503 invite a retry,
/// which would double the entries.
fn unknown_list(failure: CallFailure, count: usize) -> Response {
    let error = response::error(&failure.after_changes());
    let reply = json!({ "error": error, "ids": vec![(); count] });
    response::json(StatusCode::GATEWAY_TIMEOUT, reply.to_string())
}

/// Schedules an entry, whose name stands for its `Idempotency-Key`, if it has one.
async fn schedule_once(
    backend: &Backend,
    schedule: Schedule,
    first_wins: bool,
) -> Result<Bytes, CallFailure> {
    let name = schedule.naming.name().cloned();
    match append::schedule(backend, schedule, None).await {
        Err(failure) if failure.metadata().contains_key(OF_OTHER_KIND) => Err(failure),
        Err(failure) if first_wins && failure.reason() == REQUEST_ID_REUSED => name.ok_or(failure),
        Err(failure) if failure.reason() == REQUEST_ID_REUSED => {
            let message = "this `Idempotency-Key` has already scheduled another entry; give this request a key of its own";
            Err(CallFailure::refused(Code::FailedPrecondition, REQUEST_ID_REUSED, message))
        }
        outcome => outcome,
    }
}

/// When a delayed entry is due.
fn when(params: &Params) -> Result<Option<When>, CallFailure> {
    let stated_count = params.iter().filter(|(name, _)| *name != "first_wins").count();
    match (params.number("delay_ms")?, params.number("time_ms")?, stated_count) {
        (None, None, 0) => Ok(None),
        (Some(ms), None, _) => Ok(Some(When::InMs(ms))),
        (None, Some(ms), _) => Ok(Some(When::AtMs(ms))),
        // An empty value is a script's unset variable, and no wish to append at once.
        _ => Err(CallFailure::invalid(
            "BAD_PARAMETER",
            "give either `delay_ms` or `time_ms` a number",
        )),
    }
}

/// The ids of which one must be the stream's last for a conditional append: those in `If-Match`, or 0-0 for
/// `If-None-Match: *`. Empty if there is no condition, as with `If-Match: *`.
fn allowed_last_ids(headers: &HeaderMap) -> Result<Vec<EntryId>, CallFailure> {
    let tags = |name| {
        let tags = headers
            .get_all(name)
            .into_iter()
            .flat_map(|it| it.as_bytes().split(|byte| *byte == b','));
        Vec::from_iter(tags.map(|tag| String::from_utf8_lossy(tag.trim_ascii())))
    };
    let matching = Some(tags(header::IF_MATCH)).filter(|tags| *tags != ["*"]).unwrap_or_default();
    let ids: Vec<_> = matching
        .iter()
        .map(|tag| params::id("If-Match", tag.trim_matches('"')))
        .collect::<Result<_, _>>()?;
    let message = match &tags(header::IF_NONE_MATCH)[..] {
        [] => return Ok(ids),
        others if others != ["*"] => {
            "`If-None-Match` can only be *; name the expected last id in `If-Match`"
        }
        _ if ids.is_empty() || ids.contains(&EntryId::MIN) => return Ok(vec![EntryId::MIN]),
        _ => "`If-None-Match: *` demands a new stream, which contradicts `If-Match`",
    };
    Err(CallFailure::invalid("BAD_PARAMETER", message))
}

/// The id that the append checks. Of several, it is the one that is the stream's last id now, if any.
async fn expected_id(
    backend: &Backend,
    key: &Bytes,
    allowed: &[EntryId],
) -> Result<Option<EntryId>, CallFailure> {
    let present = if allowed.len() > 1 { Some(backend.last_id(key).await?) } else { None };
    Ok(present.filter(|id| allowed.contains(id)).or(allowed.first().copied()))
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<&[u8]>, CallFailure> {
    let Some(key) = headers.get("idempotency-key") else { return Ok(None) };
    if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
        let message = format!("`Idempotency-Key` must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
        return Err(CallFailure::invalid("BAD_PARAMETER", message));
    }
    Ok(Some(key.as_bytes()))
}

/// Names the job that a user has appended or scheduled under an `Idempotency-Key`.
pub(super) fn job_request(user: &[u8], idempotency_key: &[u8]) -> JobRequest {
    let with_count = producer_with_count(user, idempotency_key, 1);
    let scheduled_name = with_count.name.clone();
    let producer = producer(user, idempotency_key, with_count).name;
    JobRequest { producer, id: append::SINGLE_ID, scheduled_name }
}

/// Each `Idempotency-Key` is a producer of its own, so that no other request can crowd its entries out
/// of a producer's ids. A stream may still remember the request under the name `with_count`.
fn producer(user: &[u8], idempotency_key: &[u8], with_count: RequestName) -> RequestName {
    let name =
        [format!("http-key:{}:", user.len()).as_bytes(), user, idempotency_key].concat().into();
    let scheduled_name = Some(producer_with_count(user, idempotency_key, 1).name);
    RequestName { name, former_name: Some(with_count.name), scheduled_name, ..with_count }
}

/// The name of a scheduled entry, and in the data of earlier releases that of any request. It includes the number of entries, because a
/// stream didn't remember that number: the rest of a list, sent again, must not be taken for its beginning.
///
/// Keys count for each user. In the data of early releases all users shared them, and what a stream remembers from
/// that time still counts for everybody.
fn producer_with_count(user: &[u8], idempotency_key: &[u8], count: usize) -> RequestName {
    let shared = [format!("http:{count}:").as_bytes(), idempotency_key].concat().into();
    let prefix = format!("http-user:{count}:{}:", user.len());
    let name = [prefix.as_bytes(), user, idempotency_key].concat().into();
    RequestName { name, former_name: Some(shared), first_wins: false, scheduled_name: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_share_no_key_but_each_finds_those_from_before_the_upgrade() {
        let newest = |user: &str, key: &str| {
            let with_count = producer_with_count(user.as_ref(), key.as_ref(), 1);
            producer(user.as_ref(), key.as_ref(), with_count)
        };
        assert_ne!(newest("ann", "7").name, newest("bob", "7").name);
        assert_ne!(newest("ann", "a7").name, newest("anna", "7").name);
        assert_eq!(newest("ann", "7").former_name.unwrap(), "http-user:1:3:ann7");
        assert_eq!(producer_with_count(b"bob", b"7", 1).former_name.unwrap(), "http:1:7");
    }

    #[tokio::test]
    async fn a_list_that_may_have_been_appended_invites_no_retry() {
        let (head, body) = unknown_list(CallFailure::unknown("UNKNOWN", ""), 2).into_parts();
        let body = http_body_util::BodyExt::collect(body).await.unwrap().to_bytes();
        let reply: serde_json::Value = serde_json::from_slice(&body).unwrap();
        let said = json!([head.status.as_u16(), reply["error"]["outcome"], reply["ids"]]);
        assert_eq!(said, json!([504, "UNKNOWN", [null, null]]));
    }
}
