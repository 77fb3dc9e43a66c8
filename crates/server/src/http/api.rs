//! The HTTP API: appending, reading and following a stream, and the status. `api/openapi.json`
//! describes it.

mod append;
mod read;
mod response;
mod status;

use std::net::SocketAddr;

use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;

use super::params::Params;
use super::site::Site;
use crate::access::caller::{Caller, Rejection};
use crate::service::failure::{CallFailure, Code};

pub(super) const PREFIX: &str = "/v1/";

const OPENAPI: &str = include_str!("api/openapi.json");

/// Stands for the key of a stream in a path.
const NAME: &str = "{name}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Append,
    Read,
    Follow,
    Status,
    Description,
}

/// Each route with its method, its path and the parameters of its query.
const ROUTES: [(Route, Method, &str, &[&str]); 5] = [
    (Route::Append, Method::POST, "/v1/streams/{name}/entries", &[]),
    (Route::Read, Method::GET, "/v1/streams/{name}/entries", &["after", "limit"]),
    (Route::Follow, Method::GET, "/v1/streams/{name}/events", &["after"]),
    (Route::Status, Method::GET, "/v1/status", &[]),
    (Route::Description, Method::GET, "/v1/openapi.json", &[]),
];

pub(super) async fn serve(site: &Site, from: SocketAddr, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    let mut response =
        answer(site, from, request).await.unwrap_or_else(|it| response::failure(&it));
    if response.status() == StatusCode::METHOD_NOT_ALLOWED {
        let routes =
            ROUTES.into_iter().filter(|(_, _, pattern, _)| key_in(&path, pattern).is_some());
        let allowed =
            routes.map(|(_, method, ..)| method.to_string()).collect::<Vec<_>>().join(", ");
        response.headers_mut().extend(HeaderValue::try_from(allowed).map(|it| (header::ALLOW, it)));
    }
    response
}

/// The response while the node opens its data.
pub(super) fn opening() -> Response {
    let message = "the node is opening its data directory; retry, or try another node";
    response::failure(&CallFailure::refused(Code::Unavailable, "OPENING", message))
}

async fn answer(site: &Site, from: SocketAddr, request: Request) -> Result<Response, CallFailure> {
    let (head, body) = request.into_parts();
    let params = Params::of_query(head.uri.query());
    let (route, key) = find(&head.method, head.uri.path(), &params)?;
    let admitted = async || {
        // The last known users count for the status, which says why a node is cut off.
        if route != Route::Status {
            site.wait_for_users().await;
        }
        let header = head.headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
        let caller = Caller::authenticate(&site.access, header, from.to_string(), "http");
        site.admit(caller.map_err(rejected)?, &head.headers)
    };
    match route {
        Route::Append => {
            site.check_origin(&head.headers)?;
            append::run(site, &admitted().await?, key, &head.headers, body).await
        }
        Route::Read => read::page(&admitted().await?, key, &params).await,
        Route::Follow => read::follow(site, &admitted().await?, key, &params, &head.headers).await,
        Route::Status => {
            admitted().await?;
            Ok(status::show(site).await)
        }
        Route::Description => Ok(response::json(StatusCode::OK, OPENAPI.to_owned())),
    }
}

fn rejected(rejection: Rejection) -> CallFailure {
    let message = "send a user and a password, or the header `Authorization: Bearer <password>`";
    match rejection {
        Rejection::NoPassword => {
            CallFailure::refused(Code::Unauthenticated, "UNAUTHENTICATED", message)
        }
        Rejection::WrongPassword | Rejection::Denied(_) => rejection.into(),
    }
}

/// The route of a request, and the key in its path.
fn find(method: &Method, path: &str, params: &Params) -> Result<(Route, Bytes), CallFailure> {
    let message = "no such path; /v1/openapi.json has them. A / in a stream's name is %2F";
    let mut failure = CallFailure::refused(Code::NotFound, "NO_SUCH_PATH", message);
    for (route, own_method, pattern, known) in ROUTES {
        let Some(key) = key_in(path, pattern) else { continue };
        if own_method != *method {
            failure = CallFailure::refused(
                Code::Unimplemented,
                "NO_SUCH_METHOD",
                format!("this path has no {method}"),
            );
            continue;
        }
        if let Some((name, _)) = params.iter().find(|(name, _)| !known.contains(name)) {
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            let message = format!("`{name:.100}` is no parameter of this request; it has {known}");
            return Err(CallFailure::invalid("BAD_PARAMETER", message));
        }
        return Ok((route, key));
    }
    Err(failure)
}

/// The key in a path that has this pattern; empty for a pattern without one.
fn key_in(path: &str, pattern: &str) -> Option<Bytes> {
    let Some((before, behind)) = pattern.split_once(NAME) else {
        return (path == pattern).then(Bytes::new);
    };
    let name = path.strip_prefix(before)?.strip_suffix(behind)?;
    (!name.is_empty() && !name.contains('/')).then(|| percent_decode_str(name).collect())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::Value;

    use super::*;

    #[test]
    fn the_description_has_exactly_the_routes_and_their_parameters() {
        let description: Value = serde_json::from_str(OPENAPI).unwrap();
        let mut described = BTreeSet::new();
        for (path, methods) in description["paths"].as_object().unwrap() {
            for (method, operation) in methods.as_object().unwrap() {
                let parameters = operation["parameters"].as_array().into_iter().flatten();
                let in_query = parameters.filter(|it| it["in"] == "query");
                let names: Vec<&str> = in_query.map(|it| it["name"].as_str().unwrap()).collect();
                described.insert((method.to_uppercase(), path.as_str(), names));
            }
        }
        let routes =
            ROUTES.map(|(_, method, path, known)| (method.to_string(), path, known.to_vec()));
        assert_eq!(described, routes.into());
        assert_eq!(description["info"]["version"], env!("CARGO_PKG_VERSION"));
    }

    #[test]
    fn a_key_is_one_segment_of_any_bytes() {
        let found = |path| find(&Method::GET, path, &Params::default()).map_err(|it| it.reason());
        assert_eq!(
            found("/v1/streams/a%2F+%ff/events"),
            Ok((Route::Follow, Bytes::from_static(b"a/+\xff")))
        );
        assert_eq!(found("/v1/streams/a/b/entries"), Err("NO_SUCH_PATH"));
        assert_eq!(found("/v1/streams//entries"), Err("NO_SUCH_PATH"));
    }
}
