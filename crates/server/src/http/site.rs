//! `Site`: what the API and the console share. It admits callers, and keeps the limits of the port.

use std::sync::Arc;
use std::time::Duration;

use acl::Object;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use base::{Clock, NodeId};
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use shards::problem::Diagnosis;
use shards::{ClusterView, NodeStatus, ShardService, Shards};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::guard;
use crate::access::caller::Caller;
use crate::access::{Access, CURRENT_WITHIN};
use crate::config::Config;
use crate::service::backend::Backend;
use crate::service::failure::{CallFailure, Code};
use crate::service::limits::RETRY_AFTER;
use crate::service::permit::Permit;
use crate::service::rights::Operation;

/// A body may exceed the largest entry by this much, as a request over RESP may.
const BODY_ROOM_BYTES: usize = 16 << 20;

/// The bodies of all requests may take this part of the node's memory, and at least that of one.
const BODIES_PART: u64 = 8;

/// A client that sends nothing of its body for this long has given up.
const BODY_STALL: Duration = Duration::from_secs(30);

/// The reason of a body that is too large, which has a status code of its own.
const TOO_BIG: &str = "MESSAGE_TOO_BIG";

/// What the configuration says of the API and the console.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) node: NodeId,
    pub(super) cluster_name: String,
    /// The address at which Redis clients reach this node.
    pub(super) resp: String,
    pub(super) entry_bytes_max: usize,
    hosts: Vec<String>,
    connections_max: usize,
    bodies_bytes: usize,
}

pub(super) struct Site {
    pub(super) settings: Settings,
    pub(super) node: Arc<ShardService>,
    pub(super) access: Arc<Access>,
    pub(super) clock: Arc<dyn Clock>,
    backend: Backend,
    /// One permit for each response that has no end in sight.
    places: Arc<Semaphore>,
    /// One permit for each byte of bodies.
    bodies: Arc<Semaphore>,
}

/// A caller whom the site has admitted.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) caller: Arc<Caller>,
    backend: Backend,
}

/// A request's body. It counts against the limit for all bodies until it is dropped.
pub(super) struct Received {
    pub(super) bytes: Bytes,
    _permits: Option<OwnedSemaphorePermit>,
}

impl Settings {
    pub(super) fn of(config: &Config) -> Self {
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let limits = &config.node.limits;
        let advertised = config.advertised();
        Self {
            node: config.node.id,
            cluster_name: config.cluster.name.clone(),
            resp: advertised.outside.resp.unwrap_or(advertised.resp),
            entry_bytes_max: size(limits.entry_bytes_max),
            hosts: [&config.node.web.hosts[..], &[advertised.grpc]].concat(),
            connections_max: limits.connections_max,
            bodies_bytes: size(limits.memory / BODIES_PART),
        }
    }

    fn body_bytes_max(&self) -> usize {
        self.entry_bytes_max + BODY_ROOM_BYTES
    }
}

impl Site {
    pub(super) fn new(
        settings: Settings,
        node: Arc<ShardService>,
        shards: Arc<dyn Shards>,
        access: Arc<Access>,
        clock: Arc<dyn Clock>,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            places: Arc::new(Semaphore::new(settings.connections_max)),
            bodies: Arc::new(Semaphore::new(settings.bodies_bytes.max(settings.body_bytes_max()))),
            backend: Backend::new(shards, stopping),
            settings,
            node,
            access,
            clock,
        }
    }

    pub(super) fn check_origin(&self, headers: &HeaderMap) -> Result<(), CallFailure> {
        guard::check_origin(headers, &self.settings.hosts)
    }

    pub(super) fn check_host(&self, headers: &HeaderMap) -> Result<(), CallFailure> {
        guard::check_host(headers, self.settings.hosts.iter())
    }

    pub(super) fn admit(&self, caller: Caller, headers: &HeaderMap) -> Result<Client, CallFailure> {
        if !caller.needs_password() {
            self.check_host(headers)?;
        }
        Ok(Client { caller: Arc::new(caller), backend: self.backend.clone() })
    }

    /// Waits a while until this node's users are current. [`Client::doing`] fails if they aren't.
    pub(super) async fn wait_for_users(&self) {
        if !self.access.is_current() {
            drop(timeout(CURRENT_WITHIN, self.access.current()).await);
        }
    }

    /// The node's status and problems. They are read on another thread, because that may block.
    pub(super) async fn survey(&self) -> (NodeStatus, Diagnosis) {
        let node = self.node.clone();
        let surveying = tokio::task::spawn_blocking(move || (node.outline(), node.diagnosis()));
        surveying.await.unwrap_or_default()
    }

    /// A place for a response that lasts as long as its client likes.
    pub(super) fn take_place(&self) -> Result<OwnedSemaphorePermit, CallFailure> {
        self.places.clone().try_acquire_owned().map_err(|_| {
            let count = self.settings.connections_max;
            let message =
                format!("this node has {count} followers and exports: limits.connections_max");
            CallFailure::refused(Code::ResourceExhausted, "TOO_MANY_CALLS", message)
        })
    }

    /// Reads a body of at most the size for the largest entry.
    pub(super) async fn receive(&self, body: Body) -> Result<Received, CallFailure> {
        self.receive_at_most(self.settings.body_bytes_max(), body).await
    }

    pub(super) async fn receive_at_most(
        &self,
        bytes_max: usize,
        mut body: Body,
    ) -> Result<Received, CallFailure> {
        let broken = || CallFailure::invalid("MALFORMED", "the body of the request is incomplete");
        let mut bytes = BytesMut::new();
        let mut held: Option<OwnedSemaphorePermit> = None;
        while let Some(frame) = timeout(BODY_STALL, body.frame()).await.map_err(|_| broken())? {
            let Ok(data) = frame.map_err(|_| broken())?.into_data() else { continue };
            if bytes.len() + data.len() > bytes_max {
                return Err(CallFailure::invalid(
                    TOO_BIG,
                    format!("a body may have {bytes_max} bytes"),
                ));
            }
            let permits = self
                .bodies
                .clone()
                .try_acquire_many_owned(data.len().try_into().unwrap_or(u32::MAX));
            let permits = permits.map_err(|_| overloaded())?;
            match &mut held {
                Some(held) => held.merge(permits),
                None => held = Some(permits),
            }
            bytes.extend_from_slice(&data);
        }
        Ok(Received { bytes: bytes.freeze(), _permits: held })
    }
}

impl Client {
    /// The backend for one operation. Fails if the caller may not use that at all.
    pub(super) fn doing(&self, operation: Operation) -> Result<Backend, CallFailure> {
        Ok(Backend { permit: Permit::new(self.caller.clone(), operation)?, ..self.backend.clone() })
    }

    /// Whether the caller may use an operation on these objects. It logs no denial.
    pub(super) fn may<'a>(
        &self,
        operation: Operation,
        objects: impl IntoIterator<Item = Object<'a>>,
    ) -> bool {
        self.caller.may(operation.command(), objects)
    }

    pub(super) fn may_use(&self, operation: Operation, key: &[u8]) -> bool {
        self.may(operation, [operation.key(key)])
    }
}

fn overloaded() -> CallFailure {
    let message = "this node is receiving too many large requests; retry later";
    CallFailure::refused(Code::ResourceExhausted, "OVERLOADED", message).retry_after(RETRY_AFTER)
}

/// The status code that stands for a failure.
pub(super) fn status_of(failure: &CallFailure) -> StatusCode {
    match (failure.code(), failure.reason()) {
        (_, TOO_BIG | "ENTRY_TOO_BIG") => StatusCode::PAYLOAD_TOO_LARGE,
        (_, "DISK_FULL") => StatusCode::INSUFFICIENT_STORAGE,
        (Code::InvalidArgument, _) => StatusCode::BAD_REQUEST,
        (Code::Unauthenticated, _) => StatusCode::UNAUTHORIZED,
        (Code::PermissionDenied, _) => StatusCode::FORBIDDEN,
        (Code::NotFound, _) => StatusCode::NOT_FOUND,
        (Code::Unimplemented, _) => StatusCode::METHOD_NOT_ALLOWED,
        (Code::AlreadyExists | Code::FailedPrecondition, _) => StatusCode::CONFLICT,
        (Code::ResourceExhausted, _) => StatusCode::TOO_MANY_REQUESTS,
        (Code::Internal | Code::DataLoss, _) => StatusCode::INTERNAL_SERVER_ERROR,
        (Code::Unavailable, _) => StatusCode::SERVICE_UNAVAILABLE,
        (Code::DeadlineExceeded, _) => StatusCode::GATEWAY_TIMEOUT,
    }
}
