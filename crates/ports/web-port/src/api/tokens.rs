//! `POST /v1/tokens`, and finding the access token of a request.

use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use port_common::access::tokens::{is_token, issuing};
use port_common::failure::CallFailure;
use serde_json::json;

use super::request::Submission;
use super::response;
use crate::guard;
use crate::params::Params;

pub(super) async fn issue(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let wanted = request.options(body).await?;
    let issued = issuing::issue(&request.client.caller, request.site.shards(), wanted).await?;
    let body = json!({ "token": issued.token, "expires_ms": issued.expires_ms });
    Ok(response::json(StatusCode::OK, body.to_string()))
}

/// Only the routes that read have the parameter `token`. A `Bearer` that is no token is a password.
pub(super) fn find<'a>(params: &'a Params, headers: &'a HeaderMap) -> Option<&'a str> {
    params.all("token").next().or_else(|| {
        let (scheme, text) =
            guard::text(headers, header::AUTHORIZATION.as_str())?.split_once(' ')?;
        (scheme.eq_ignore_ascii_case("bearer") && is_token(text)).then_some(text)
    })
}
