//! `POST /v1/streams/{name}/entries`: appends an entry or a list of them, or schedules one.

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use base::{EntryId, Feature, Format};
use bytes::Bytes;
use port_common::append::{self, Entries, RequestName};
use port_common::backend::Backend;
use port_common::entry_json::Text;
use port_common::failure::{CallFailure, Code, Outcome, REQUEST_ID_REUSED, SCHEDULED_DIFFERS};
use port_common::rights::Operation;
use serde_json::json;
use streams::schedule::{Naming, Schedule, When};

use super::request::Submission;
use super::response;
use crate::params::{self, Params};

pub(super) const PARAMS: &[&str] = &["first_wins", "delay_ms", "time_ms"];

/// The length is limited because a stream keeps request ids in memory.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

/// The result of appending one entry.
type Answer = Result<EntryId, CallFailure>;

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
    let format = backend.shards.format();
    let first_wins = params.flag("first_wins")?;
    let caller = &request.client.caller;
    let count = entries.all.len();
    let holder = caller.token.as_ref().map(|token| token.holder());
    let user = holder.as_ref().map_or(caller.name(), String::as_bytes);
    let with_count = idempotency_key.map(|it| match producer_with_count(format, user, it, count) {
        name if caller.token.is_some() => RequestName { former_name: None, first_wins, ..name },
        name => RequestName { first_wins, ..name },
    });
    let key = request.names.key;
    if let Some(when) = when {
        let naming = match with_count {
            Some(request) if format.has(Feature::ScheduleGuards) => Naming::Request(request.name),
            Some(request) => Naming::Given(request.name),
            None => Naming::Made,
        };
        let schedule =
            Schedule { key, when, naming, no_overlap: false, fields: entries.into_scheduled()? };
        let name = schedule_once(&backend, schedule, first_wins).await?;
        return Ok(response::json(StatusCode::OK, json!({ "name": Text(&name) }).to_string()));
    }
    let Entries { all, is_list } = entries;
    let last_id = expected_id(&backend, &key, &allowed_ids).await?;
    let producer = with_count
        .zip(idempotency_key)
        .map(|(with_count, it)| producer(format, user, it, with_count));
    let answers = append::run(&backend, &key, all, producer, last_id).await;
    if is_list {
        return Ok(respond_to_list(&answers));
    }
    let id = answers[0].clone()?;
    Ok(response::json(StatusCode::OK, json!({ "id": id.to_string() }).to_string()))
}

/// Schedules an entry, whose name stands for its `Idempotency-Key`, if it has one.
async fn schedule_once(
    backend: &Backend,
    schedule: Schedule,
    first_wins: bool,
) -> Result<Bytes, CallFailure> {
    let name = schedule.naming.name().cloned();
    match append::schedule(backend, schedule, None).await {
        Err(failure)
            if first_wins && [SCHEDULED_DIFFERS, REQUEST_ID_REUSED].contains(&failure.reason()) =>
        {
            name.ok_or(failure)
        }
        Err(failure) if failure.reason() == SCHEDULED_DIFFERS => {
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

/// Each `Idempotency-Key` is a producer of its own, so that no other request can crowd its entries out
/// of a producer's ids. A stream may still remember the request under the name `with_count`.
fn producer(
    format: Format,
    user: &[u8],
    idempotency_key: &[u8],
    with_count: RequestName,
) -> RequestName {
    if !format.has(Feature::ComparedRequests) {
        return with_count;
    }
    let name =
        [format!("http-key:{}:", user.len()).as_bytes(), user, idempotency_key].concat().into();
    RequestName { name, former_name: Some(with_count.name), ..with_count }
}

/// The name of a scheduled entry, and before format 18 of any request. It includes the number of entries, because a
/// stream didn't remember that number: the rest of a list, sent again, must not be taken for its beginning.
///
/// Keys count for each user. Before format 12 all users shared them, and what a stream remembers from
/// that time still counts for everybody.
fn producer_with_count(
    format: Format,
    user: &[u8],
    idempotency_key: &[u8],
    count: usize,
) -> RequestName {
    let shared = [format!("http:{count}:").as_bytes(), idempotency_key].concat().into();
    if !format.has(Feature::FormerProducers) {
        return RequestName { name: shared, former_name: None, first_wins: false };
    }
    let prefix = format!("http-user:{count}:{}:", user.len());
    let name = [prefix.as_bytes(), user, idempotency_key].concat().into();
    RequestName { name, former_name: Some(shared), first_wins: false }
}

fn respond_to_list(answers: &[Answer]) -> Response {
    let id_of = |answer: &Answer| answer.as_ref().ok().map(EntryId::to_string);
    let ids: Vec<Option<String>> = answers.iter().map(id_of).collect();
    let Some(failure) = answers.iter().find_map(|answer| answer.as_ref().err()) else {
        return response::json(StatusCode::OK, json!({ "ids": ids }).to_string());
    };
    let is_refused = |answer: &Answer| matches!(answer, Err(it) if it.outcome() == Outcome::None);
    if answers.iter().all(is_refused) {
        return response::failure(failure);
    }
    // Not the failure's own status: 429 and 503 invite a retry, which would double entries.
    let error = response::error(&failure.clone().after_changes());
    response::json(StatusCode::GATEWAY_TIMEOUT, json!({ "error": error, "ids": ids }).to_string())
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;
    use serde_json::Value;

    use super::*;

    /// The status code, the outcome and the ids.
    async fn response_to(answers: &[Answer]) -> Value {
        let (head, body) = respond_to_list(answers).into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        let reply: Value = serde_json::from_slice(&body).unwrap();
        json!([head.status.as_u16(), reply["error"]["outcome"], reply["ids"]])
    }

    #[test]
    fn users_share_no_key_but_each_finds_those_from_before_the_upgrade() {
        let newest = |user: &str, key: &str| {
            let with_count = producer_with_count(Format::NEWEST, user.as_ref(), key.as_ref(), 1);
            producer(Format::NEWEST, user.as_ref(), key.as_ref(), with_count)
        };
        assert_ne!(newest("ann", "7").name, newest("bob", "7").name);
        assert_ne!(newest("ann", "a7").name, newest("anna", "7").name);
        assert_eq!(newest("ann", "7").former_name.unwrap(), "http-user:1:3:ann7");
        let earliest = producer_with_count(Format::FIRST, b"bob", b"7", 1);
        assert_eq!((earliest.name, earliest.former_name), ("http:1:7".into(), None));
    }

    #[tokio::test]
    async fn a_list_invites_a_retry_only_if_none_of_it_was_appended() {
        let appended = || Ok(EntryId::new(1, 0));
        let refused = || Err(CallFailure::stopping());
        let unknown = || Err(CallFailure::unknown("UNKNOWN", ""));
        for (answers, expected) in [
            ([refused(), refused()], json!([503, "NONE", null])),
            ([appended(), refused()], json!([504, "UNKNOWN", ["1-0", null]])),
            ([refused(), unknown()], json!([504, "UNKNOWN", [null, null]])),
        ] {
            assert_eq!(response_to(&answers).await, expected);
        }
    }
}
