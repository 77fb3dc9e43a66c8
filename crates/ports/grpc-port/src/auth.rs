//! Authenticates gRPC calls, and checks their permissions.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use port_common::access::caller::Caller;
use port_common::access::{Access, CURRENT_WITHIN};
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use port_common::permit::Permit;
use port_common::rights::Operation;
use tonic::Status;

use super::accept::ConnectionInfo;
use super::methods::{Method, Needs};

/// The layer in front of every service but health. It attaches the [`Caller`] and a [`Permit`] to the call.
pub(super) async fn admit(
    State(access): State<Arc<Access>>,
    mut request: Request,
    next: Next,
) -> Response {
    let operation = match Method::of(&request).needs {
        Needs::Nothing => return next.run(request).await,
        Needs::Login => None,
        Needs::Permission(operation) => Some(operation),
    };
    let mut admitted = permit(&access, &request, operation);
    if admitted.is_err() && !access.is_current() {
        let limit = request.extensions().get::<Deadline>().map_or(CURRENT_WITHIN, |it| {
            CURRENT_WITHIN.min((it.end - tokio::time::Instant::now()) / 2)
        });
        admitted = match tokio::time::timeout(limit, access.current()).await {
            Ok(()) => permit(&access, &request, operation),
            Err(_) => Err(CallFailure::users_not_current()),
        };
    }
    match admitted {
        Ok((caller, permit)) => {
            request.extensions_mut().insert(caller);
            request.extensions_mut().insert(permit);
            next.run(request).await
        }
        Err(failure) => Status::from(failure).into_http(),
    }
}

/// The caller that [`admit`] has attached to a call.
pub(super) fn caller_of<T>(request: &tonic::Request<T>) -> Arc<Caller> {
    let caller = request.extensions().get().cloned();
    caller.expect("every call is authenticated before it reaches a service")
}

/// Authenticates the caller, and creates its permit for `operation`. A call without an operation is checked
/// against the last known users, so that Status can say why a node is cut off.
fn permit(
    access: &Arc<Access>,
    request: &Request,
    operation: Option<Operation>,
) -> Result<(Arc<Caller>, Permit), CallFailure> {
    let header = request.headers().get("authorization").map(|value| value.as_bytes());
    let from = request.extensions().get::<ConnectionInfo>().and_then(|connection| connection.from);
    let from = from.map(|it| it.to_string()).unwrap_or_default();
    let caller = Arc::new(Caller::authenticate(access, header, from, "grpc")?);
    let permit = operation
        .map_or(Ok(Permit::unrestricted()), |operation| Permit::new(caller.clone(), operation))?;
    Ok((caller, permit))
}
