//! `DELETE /v1/streams/{name}` and `PUT /v1/streams/{name}/ttl`.

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use serde::Deserialize;
use serde_json::json;

use super::request::Submission;
use super::response;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TimeToLive {
    ttl_ms: u64,
}

pub(super) async fn delete(request: Submission<'_>) -> Result<Response, CallFailure> {
    let existed =
        request.doing(Operation::DeleteStream)?.delete_stream(request.names.key, None).await?;
    Ok(response::json(StatusCode::OK, json!({ "existed": existed }).to_string()))
}

pub(super) async fn expire(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let backend = request.doing(Operation::ExpireStream)?;
    let TimeToLive { ttl_ms } = request.options(body).await?;
    backend.expire_stream(request.names.key, ttl_ms, None).await?;
    Ok(response::json(StatusCode::OK, "{}".to_owned()))
}
