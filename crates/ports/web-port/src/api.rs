//! The HTTP API: appending, reading and following a stream, working in a group, and the status.
//! `api/openapi.json` describes it.

mod append;
mod events;
mod groups;
mod jobs;
mod lifetime;
mod new_group;
mod read;
mod request;
mod response;
mod status;
mod tokens;

use std::net::SocketAddr;

use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::Response;
use http_body_util::BodyExt;
use percent_encoding::percent_decode_str;
use port_common::access::caller::{Caller, Rejection};
use port_common::access::tokens::TokenError;
use port_common::failure::{CallFailure, Code};

use super::cors;
use super::params::Params;
use super::site::{Client, Site};
use request::{Names, Submission};

pub(super) const PREFIX: &str = "/v1/";

const OPENAPI: &str = include_str!("api/openapi.json");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handler {
    Append,
    Read,
    Follow,
    Delete,
    Expire,
    IssueToken,
    CreateGroup,
    Fetch,
    Settle,
    GetJob,
    CancelJob,
    Status,
    Description,
}

#[derive(Debug)]
struct Route {
    method: Method,
    pattern: &'static str,
    /// The names of the query parameters that the route accepts.
    params: &'static [&'static str],
    handler: Handler,
}

static ROUTES: [Route; 13] = [
    route(Method::POST, "/v1/streams/{name}/entries", append::PARAMS, Handler::Append),
    route(Method::GET, "/v1/streams/{name}/entries", read::PARAMS, Handler::Read),
    route(Method::GET, "/v1/streams/{name}/events", events::PARAMS, Handler::Follow),
    route(Method::DELETE, "/v1/streams/{name}", &[], Handler::Delete),
    route(Method::PUT, "/v1/streams/{name}/ttl", &[], Handler::Expire),
    route(Method::POST, "/v1/tokens", &[], Handler::IssueToken),
    route(Method::PUT, "/v1/streams/{name}/groups/{group}", &[], Handler::CreateGroup),
    route(Method::POST, "/v1/streams/{name}/groups/{group}/fetch", &[], Handler::Fetch),
    route(Method::POST, "/v1/streams/{name}/groups/{group}/settle", &[], Handler::Settle),
    route(Method::GET, "/v1/streams/{name}/groups/{group}/job", jobs::PARAMS, Handler::GetJob),
    route(Method::POST, "/v1/streams/{name}/groups/{group}/cancel", &[], Handler::CancelJob),
    route(Method::GET, "/v1/status", &[], Handler::Status),
    route(Method::GET, "/v1/openapi.json", &[], Handler::Description),
];

const fn route(
    method: Method,
    pattern: &'static str,
    params: &'static [&'static str],
    handler: Handler,
) -> Route {
    Route { method, pattern, params, handler }
}

pub(super) async fn serve(site: &Site, from: SocketAddr, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let answered = answer(site, from, &head, body).await;
    answered.unwrap_or_else(|failure| refuse(&head, &failure))
}

pub(super) fn has_token(request: &Request) -> bool {
    tokens::find(&Params::of_query(request.uri().query()), request.headers()).is_some()
}

/// The response to a request that has failed.
pub(super) fn refuse(head: &Parts, failure: &CallFailure) -> Response {
    let path = head.uri.path();
    if find(&head.method, path).is_ok_and(|(route, _)| route.handler == Handler::Follow) {
        return events::refuse(&head.headers, failure);
    }
    let mut response = response::failure(failure);
    if response.status() == StatusCode::METHOD_NOT_ALLOWED {
        let methods = HeaderValue::try_from(methods_of(path)).expect("methods are ASCII");
        response.headers_mut().insert(header::ALLOW, methods);
    }
    response
}

async fn answer(
    site: &Site,
    from: SocketAddr,
    head: &Parts,
    body: Body,
) -> Result<Response, CallFailure> {
    let Parts { method, uri, headers, .. } = head;
    let (route, names) = find(method, uri.path())?;
    let params = Params::of_query(uri.query());
    route.check_params(&params)?;
    let token = tokens::find(&params, headers);
    let takes_tokens = matches!(
        route.handler,
        Handler::Append | Handler::Read | Handler::Follow | Handler::Description
    );
    if token.is_some() && !takes_tokens {
        return Err(TokenError::OutOfScope.into());
    }
    let current_client = async || {
        site.wait_for_users().await;
        match token {
            None => log_in(site, from, headers),
            // This node may lack the key. After a 401, a browser would not try again.
            Some(_) if !site.access.is_current() => Err(CallFailure::users_not_current()),
            Some(token) => {
                site.admit(Caller::with_token(&site.access, token, from.to_string())?, headers)
            }
        }
    };
    let key = names.key.clone();
    let submission = async || -> Result<_, CallFailure> {
        if cors::listed_origin(headers, &site.settings.origins).is_none() {
            site.check_origin(headers)?;
        }
        Ok(Submission { site, client: current_client().await?, names, headers })
    };
    match route.handler {
        Handler::Append => append::run(submission().await?, &params, body).await,
        Handler::CreateGroup => groups::create(submission().await?, body).await,
        Handler::Fetch => groups::fetch(submission().await?, body).await,
        Handler::Settle => groups::settle(submission().await?, body).await,
        Handler::GetJob => jobs::get(submission().await?, &params).await,
        Handler::CancelJob => jobs::cancel(submission().await?, body).await,
        Handler::Delete => lifetime::delete(submission().await?).await,
        Handler::Expire => lifetime::expire(submission().await?, body).await,
        Handler::IssueToken => tokens::issue(submission().await?, body).await,
        Handler::Read => {
            let client = current_client().await?;
            Ok(keeping_place(read::page(site, &client, key, &params).await?, client))
        }
        Handler::Follow => {
            let client = current_client().await?;
            Ok(keeping_place(events::follow(site, &client, key, &params, headers).await?, client))
        }
        Handler::Status => {
            // The last known users count, because the status says why a node is cut off.
            let client = log_in(site, from, headers)?;
            Ok(status::show(site, &client).await)
        }
        Handler::Description => Ok(response::json(StatusCode::OK, OPENAPI.to_owned())),
    }
}

/// Makes a response count against the holder of a token until its body is dropped.
fn keeping_place(response: Response, client: Client) -> Response {
    let Some(place) = client.place else { return response };
    // The body owns this closure, and with it the place.
    response.map(|body| {
        Body::new(body.map_err(move |error| {
            let _kept = &place;
            error
        }))
    })
}

fn log_in(site: &Site, from: SocketAddr, headers: &HeaderMap) -> Result<Client, CallFailure> {
    let header = headers.get(header::AUTHORIZATION).map(HeaderValue::as_bytes);
    let caller = Caller::authenticate(&site.access, header, from.to_string(), "http");
    site.admit(caller.map_err(rejected)?, headers)
}

fn rejected(rejection: Rejection) -> CallFailure {
    let message = "send a user and a password, or the header `Authorization: Bearer <password>`";
    match rejection {
        Rejection::NoPassword => {
            CallFailure::refused(Code::Unauthenticated, "UNAUTHENTICATED", message)
        }
        Rejection::WrongPassword | Rejection::Denied(_) | Rejection::Token(_) => rejection.into(),
    }
}

/// The route of a request, and the names in its path.
fn find(method: &Method, path: &str) -> Result<(&'static Route, Names), CallFailure> {
    // hyper sends no body in reply to HEAD.
    let served_as = if method == Method::HEAD { &Method::GET } else { method };
    for route in ROUTES.iter().filter(|route| route.method == served_as) {
        if let Some(names) = route.names_in(path) {
            return Ok((route, names));
        }
    }
    let methods = methods_of(path);
    if methods.is_empty() {
        let message = "no such path; /v1/openapi.json lists them. None ends with a /, and a / in \
                       a stream's name is written %2F";
        return Err(CallFailure::refused(Code::NotFound, "NO_SUCH_PATH", message));
    }
    let message = if method == Method::OPTIONS {
        "a page may only call this API if its origin is listed in web.origins".to_owned()
    } else {
        format!("this path does not take {method}, only {methods}")
    };
    Err(CallFailure::refused(Code::Unimplemented, "NO_SUCH_METHOD", message))
}

/// The methods that a path takes, as in the header `Allow`.
fn methods_of(path: &str) -> String {
    let routes = ROUTES.iter().filter(|route| route.names_in(path).is_some());
    let mut methods: Vec<&str> = routes.map(|route| route.method.as_str()).collect();
    if methods.contains(&Method::GET.as_str()) {
        methods.push(Method::HEAD.as_str());
    }
    methods.join(", ")
}

impl Route {
    /// Extracts the stream key and the group name from `path`. Returns `None` if the path does not match this
    /// route's pattern.
    fn names_in(&self, path: &str) -> Option<Names> {
        let mut names = Names::default();
        let mut segments = path.split('/');
        for expected in self.pattern.split('/') {
            let segment = segments.next()?;
            let name = || (!segment.is_empty()).then(|| percent_decode_str(segment).collect());
            match expected {
                "{name}" => names.key = name()?,
                "{group}" => names.group = name()?,
                _ if segment == expected => {}
                _ => return None,
            }
        }
        segments.next().is_none().then_some(names)
    }

    /// Refuses a parameter that would be ignored: an unknown one, or a repeated one.
    fn check_params(&self, params: &Params) -> Result<(), CallFailure> {
        let invalid = |message| Err(CallFailure::invalid("BAD_PARAMETER", message));
        if let Some((name, _)) = params.iter().find(|(name, _)| !self.params.contains(name)) {
            let known = match self.params {
                [] => "none".to_owned(),
                names => names.join(", "),
            };
            return invalid(format!(
                "`{name:.100}` is no parameter of this request; it has {known}"
            ));
        }
        match self.params.iter().find(|name| params.all(name).count() > 1) {
            Some(name) => invalid(format!("`{name}` is given more than once")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use bytes::Bytes;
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
            ROUTES.iter().map(|it| (it.method.to_string(), it.pattern, it.params.to_vec()));
        assert_eq!(described, routes.collect());
        assert_eq!(description["info"]["version"], env!("CARGO_PKG_VERSION"));
    }

    #[test]
    fn a_key_is_one_segment_of_any_bytes() {
        let key =
            |path| find(&Method::GET, path).map(|(_, names)| names.key).map_err(|it| it.reason());
        assert_eq!(key("/v1/streams/a%2F+%ff/events"), Ok(Bytes::from_static(b"a/+\xff")));
        assert_eq!(key("/v1/streams/a/b/entries"), Err("NO_SUCH_PATH"));
        assert_eq!(key("/v1/streams//entries"), Err("NO_SUCH_PATH"));
    }

    #[test]
    fn a_wrong_method_is_answered_with_the_right_ones() {
        let (head, ()) = Request::put("/v1/streams/s/entries").body(()).unwrap().into_parts();
        let failure = find(&head.method, head.uri.path()).unwrap_err();
        assert_eq!(failure.message(), "this path does not take PUT, only POST, GET, HEAD");
        assert_eq!(refuse(&head, &failure).headers()[header::ALLOW], "POST, GET, HEAD");
    }

    #[test]
    fn a_refused_append_never_gets_the_200_of_an_event_stream() {
        let request = Request::post("/v1/streams/s/entries");
        let request = request.header(header::ACCEPT, "text/event-stream").body(()).unwrap();
        let response = refuse(&request.into_parts().0, &CallFailure::stopping());
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
    }
}
