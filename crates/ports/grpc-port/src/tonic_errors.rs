//! Translates errors made by tonic into the codes and details that `types.proto` promises. Errors
//! made by Weir pass unchanged.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use port_common::deadline::Deadline;
use port_common::failure::{CallFailure, Code, Effect};
use tokio::time::timeout_at;
use tonic::Status;

use super::methods::{METHODS, Method};

const TOO_BIG: &str = "MESSAGE_TOO_BIG";

/// The header that tells a client whose compression was refused which ones it may use.
const ACCEPT_ENCODING: &str = "grpc-accept-encoding";

/// The most characters of an unknown method that an error repeats. Unauthenticated clients choose
/// the name.
const SHOWN_CHARS_MAX: usize = 100;

/// Middleware that ends a call at its deadline and translates tonic's errors.
pub(super) async fn translate(
    State(entry_bytes_max): State<usize>,
    request: Request,
    next: Next,
) -> Response {
    let uri = request.uri().clone();
    let method = Method::of(&request);
    let deadline = request.extensions().get::<Deadline>().copied();
    let response = next.run(request);
    let response = match deadline {
        None => response.await,
        Some(deadline) => match timeout_at(deadline.end, response).await {
            Ok(response) => response,
            Err(_) => return Status::from(unanswered(method.effect)).into_http(),
        },
    };
    // The headers have the status only if the call failed before its first response message.
    let failure = Status::from_header_map(response.headers()).and_then(|status| {
        let is_missing = status.code() == tonic::Code::Unimplemented && status.message().is_empty();
        if is_missing {
            return Some(no_such_method(uri.path()));
        }
        let failure = translated(&status)?;
        let has_large_entries = failure.reason() == TOO_BIG && method.has_entries;
        Some(if has_large_entries { entries_too_big(entry_bytes_max) } else { failure })
    });
    let Some(failure) = failure else { return response };
    let mut translated: Response = Status::from(failure).into_http();
    if let Some(encodings) = response.headers().get(ACCEPT_ENCODING) {
        translated.headers_mut().insert(ACCEPT_ENCODING, encodings.clone());
    }
    translated
}

/// The status that ends a call whose next request could not be read.
pub(super) fn of_request_stream(status: Status) -> Status {
    translated(&status).map_or(status, Status::from)
}

/// Weir's error for a status made by tonic; `None` if the status stays as it is.
fn translated(status: &Status) -> Option<CallFailure> {
    if !status.details().is_empty() {
        return None;
    }
    let (code, reason) = match status.code() {
        tonic::Code::OutOfRange => (Code::InvalidArgument, TOO_BIG),
        tonic::Code::Internal => (Code::InvalidArgument, "MALFORMED"),
        tonic::Code::Unimplemented => (Code::Unimplemented, "NO_COMPRESSION"),
        _ => return None,
    };
    Some(CallFailure::refused(code, reason, status.message()))
}

/// Replaces tonic's error for a request that is too large. That error names the limit for a message, which is
/// higher than the limit for an entry.
fn entries_too_big(entry_bytes_max: usize) -> CallFailure {
    let message = format!(
        "the request is too large: an entry may have at most {entry_bytes_max} bytes \
         (`entry_bytes_max`), and all entries of a request together may exceed that only slightly"
    );
    CallFailure::invalid(TOO_BIG, message)
}

/// The failure of a request that the call's deadline has ended.
pub(super) fn unanswered(effect: Effect) -> CallFailure {
    let message = "no reply before the call's deadline";
    CallFailure::new(effect.unanswered(), Code::DeadlineExceeded, "DEADLINE", message)
}

/// The error for an unknown method. It names an alternative.
fn no_such_method(path: &str) -> CallFailure {
    let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or_default();
    let of_service = METHODS.iter().filter(|it| it.service.name() == service);
    let methods = Vec::from_iter(of_service.map(|it| it.name));
    let alternative = match (service, method) {
        (
            "weir.v1.Streams",
            "Consume" | "Ack" | "Nack" | "Claim" | "Pending" | "CreateGroup" | "DeleteGroup",
        ) => "consumer groups are in the service weir.v1.Groups",
        _ if !methods.is_empty() => &format!("the service has {}", methods.join(", ")),
        _ => {
            "there are weir.v1.Streams, weir.v1.Groups, weir.v1.Reads, weir.v1.Calls, weir.v1.Cluster, health and reflection"
        }
    };
    let version = env!("CARGO_PKG_VERSION");
    let name: String = path.chars().take(SHOWN_CHARS_MAX).collect();
    let message = format!("Weir {version} has no method {name}: {alternative}");
    CallFailure::refused(Code::Unimplemented, "NO_SUCH_METHOD", message)
}
