//! `POST /v1/streams/{name}/entries`.

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use futures::future::join_all;
use serde_json::json;

use super::response;
use crate::http::site::{Client, Site};
use crate::service::append::{self, Entries};
use crate::service::failure::{CallFailure, Outcome};
use crate::service::rights::Operation;

/// A stream keeps request ids in memory.
const IDEMPOTENCY_KEY_BYTES_MAX: usize = 255;

pub(super) async fn run(
    site: &Site,
    client: &Client,
    key: Bytes,
    headers: &HeaderMap,
    body: Body,
) -> Result<Response, CallFailure> {
    let backend = client.doing(Operation::Append)?;
    backend.permit.check_keys([&key].into_iter())?;
    let producer = producer(headers)?;
    let body = site.receive(body).await?;
    let Entries { all, is_list } = Entries::of_json(&body.bytes, site.settings.entry_bytes_max)?;
    let answers = join_all(append::propose(&backend, &key, all, producer.as_ref())).await;

    let ids: Vec<_> = answers.iter().map(|it| it.as_ref().ok().map(ToString::to_string)).collect();
    let Some(failure) = answers.iter().find_map(|it| it.as_ref().err()) else {
        let result = if is_list { json!({ "ids": ids }) } else { json!({ "id": ids[0] }) };
        return Ok(response::json(StatusCode::OK, result.to_string()));
    };
    if answers.iter().all(|it| it.as_ref().is_err_and(|it| it.outcome() == Outcome::None))
        || !is_list
    {
        return Err(failure.clone());
    }
    Ok(response::failure_with(&failure.clone().after_changes(), json!({ "ids": ids })))
}

/// The producer that stands for the request's `Idempotency-Key`. Each key is a producer of its own, so
/// that no other request can crowd its entries out of a producer's ids.
fn producer(headers: &HeaderMap) -> Result<Option<Bytes>, CallFailure> {
    let Some(key) = headers.get("idempotency-key").map(|it| it.as_bytes()) else { return Ok(None) };
    if !(1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()) {
        let message = format!("`Idempotency-Key` must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes");
        return Err(CallFailure::invalid("BAD_PARAMETER", message));
    }
    Ok(Some([b"http:", key].concat().into()))
}
