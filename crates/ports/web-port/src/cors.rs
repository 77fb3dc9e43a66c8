//! Lets the pages of the sites in `web.origins` use the API. No I/O.
//!
//! No response allows credentials. So a page states its own user, and can't act as the visitor.

use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};

/// The origin of a request, if it is one of `origins`.
pub(super) fn listed_origin(headers: &HeaderMap, origins: &[String]) -> Option<HeaderValue> {
    let origin = headers.get(header::ORIGIN)?;
    let is_it = |listed: &String| listed.as_bytes().eq_ignore_ascii_case(origin.as_bytes());
    origins.iter().any(is_it).then(|| origin.clone())
}

/// The response to a CORS preflight request, with which a browser asks what a page may send.
pub(super) fn preflight() -> Response {
    let names = "Authorization, Cache-Control, Content-Type, Idempotency-Key, If-Match, If-None-Match, \
                 Last-Event-ID";
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "DELETE, GET, POST, PUT"),
        (header::ACCESS_CONTROL_ALLOW_HEADERS, names),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, headers).into_response()
}

/// Lets the pages of `origin` read the response with these headers.
pub(super) fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, header::RETRY_AFTER.into());
    headers.insert(header::VARY, header::ORIGIN.into());
}
