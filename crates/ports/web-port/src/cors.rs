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

/// The response to a CORS preflight request, with which a browser asks what a page may send. The page of a listed origin may
/// send any header, such as those that its tracing library adds.
pub(super) fn preflight(request: &HeaderMap) -> Response {
    let names = request.get_all(header::ACCESS_CONTROL_REQUEST_HEADERS).iter();
    let names = names.map(|it| (header::ACCESS_CONTROL_ALLOW_HEADERS, it.clone()));
    let headers = [
        (header::ACCESS_CONTROL_ALLOW_METHODS, "DELETE, GET, POST, PUT"),
        (header::ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, HeaderMap::from_iter(names), headers).into_response()
}

/// Lets the pages of `origin` read the response with these headers.
pub(super) fn allow(origin: HeaderValue, headers: &mut HeaderMap) {
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, header::RETRY_AFTER.into());
    headers.insert(header::VARY, header::ORIGIN.into());
}
