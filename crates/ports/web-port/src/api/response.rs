//! The API's responses. No I/O.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use port_common::failure::{CallFailure, Code};
use port_common::metrics::{Port, observe_failure};
use serde_json::{Value, json};

use crate::site::status_of;

pub(super) fn json(status: StatusCode, mut text: String) -> Response {
    if !text.ends_with('\n') {
        text.push('\n');
    }
    (status, [(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// The member `error` of a response: the reason, the message, the outcome and further metadata. Counts the error.
pub(super) fn error(failure: &CallFailure) -> Value {
    observe_failure(Port::Http, failure);
    let mut error = json!(failure.metadata());
    error["reason"] = failure.reason().into();
    error["message"] = failure.message().into();
    error
}

pub(super) fn failure(failure: &CallFailure) -> Response {
    let body = json!({ "error": error(failure) });
    let mut response = json(status_of(failure), body.to_string());
    let headers = response.headers_mut();
    if let Some(delay) = failure.retry_delay() {
        headers.insert(header::RETRY_AFTER, delay.as_secs().max(1).into());
    }
    if failure.code() == Code::Unauthenticated {
        // `Basic` would make a browser ask its visitor for a password.
        let is_for_token = failure.reason().starts_with("TOKEN_");
        let challenge =
            if is_for_token { "Bearer error=\"invalid_token\"" } else { "Basic realm=\"weir\"" };
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(challenge));
    }
    response
}
